"""Drafts the scenario file of a service from what its Compose file shows."""

import json
import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from harness.app_records.schema_files import files_below
from harness.cli.dump_hints import dump_command, may_store, used_database
from harness.cli.scenario_file import FILL_IN
from harness.cluster.docker.compose_files.app_service import AppService, instance_service
from harness.cluster.docker.compose_files.read import ComposeFile, read_compose_file
from harness.cluster.docker.compose_files.service_urls import is_registry, urls_in
from harness.cluster.docker.compose_files.services import (
    Service,
    Services,
    host_names,
    is_own_address,
    services_at,
)
from harness.core.errors import UsageError
from harness.core.secrets.passwords import is_secret_name

_GUESS = "guess:"
_ROLES = {
    "dead letters": r"dl[qt]|dead(letters?)?|errors?",
    "retries": r"retry|retries",
    "input": r"input|inbound|incoming|source|src|consumer?|requests?",
    "output": r"output|outbound|outgoing|sink|target|dest(ination)?|producer?|results?",
}
"""Words in the name of a variable with a topic."""
_DIRECTION = re.compile(r"(?:^|topics?_|kafka_)(in|out)(?:_topics?(?:_name)?)?$")
"""Elsewhere these words belong to the topic's meaning, as in PAID_IN_FULL and CHECK_OUT."""
_NO_TOPIC = re.compile(r"(?i)(prefix|suffix|pattern|group(_id)?|strategy|policy|retention\w*)$")
_TOPICS = re.compile(r"(?!\d+$|true$|false$)[^\W_][\w.-]*(, ?[^\W_][\w.-]*)*", re.ASCII)


def service_scenario(paths: Sequence[Path], name: str, destination: Path) -> str:
    """Return the file's text, or raise UsageError. It has no variable that may be a secret."""
    file, folder = _read(paths, [name]), destination.parent
    if undeclared := [other for other, naming in file.undeclared.items() if name in naming]:
        file = _read(paths, [name], undeclared)
    services, files = file.other_services, [_relative(path, folder) for path in paths]
    lines = [
        f"# Replace each {FILL_IN}, and check each guess. A line that is a comment is optional.",
        "# docs/guides/services.md describes all settings.",
        _line("compose", files if files[1:] else files[0]),
        _line("app-service", name),
    ]
    if file.replaced:
        lines.append(_line("brokers", 3, "built-in brokers, so that failover is tested"))
    if undeclared:
        reason = f"{_GUESS} {name} names these, but not in depends_on"
        lines.append(_line("compose-service", undeclared, reason))
    lines += [
        f"# Not started: {other}, which {' and '.join(naming)} may need. Add it to compose-service."
        for other, naming in file.undeclared.items()
    ]
    return "\n".join([*lines, "", *_inputs(name, services, folder), "", *_outputs(name, file), ""])


def pipeline_scenario(paths: Sequence[Path], names: Sequence[str], destination: Path) -> str:
    """As `service_scenario`, with a stage for each name or else each service that uses Kafka."""
    names = names or _kafka_users(_read(paths, []))
    if len(names) == 1:
        return service_scenario(paths, names[0], destination)
    file, folder = _read(paths, names), destination.parent
    services, files = file.other_services, [_relative(path, folder) for path in paths]
    lines = [
        f"# Replace each {FILL_IN}, and check each guess. A line that is a comment is optional.",
        "# docs/guides/pipelines.md describes the stages.",
        _line("compose", files if files[1:] else files[0]),
        *[_line("brokers", 3, "built-in brokers, so that failover is tested")]
        * bool(file.replaced),
        "",
        "# Remove a service that only produces, because the run sends the inputs.",
        "# The output of a stage may be dump or endpoint, with the setting for it below.",
        "stages:",
    ]
    for name in names:
        own = [
            _line("service", name),
            _topic_line("input", services[name], "input", "the topics that it reads"),
            _topic_line("output", services[name], "output", "its topics, with any dead letters"),
        ]
        lines += [f"  {json.dumps(name)}:", *(f"    {line}" for line in own)]
    first = min(names, key=lambda name: _is_downstream(name, names, services))
    hints = (line for name in names for line in _outputs(name, file) if line.startswith("# app-"))
    guarantee = _line("guarantee", "at-least-once", f"{_GUESS} for the whole path")
    records = (line for line in _inputs(first, services, folder) if "app-input" not in line)
    return "\n".join([*lines, "", *records, "", *dict.fromkeys(hints), guarantee, ""])


def _kafka_users(file: ComposeFile) -> list[str]:
    """Return the services that are built here or name topics, and are no job or registry."""
    services = {**file.other_services, **file.skipped_services}
    jobs = {
        name
        for service in services.values()
        for name, own in (service.get("depends_on") or {}).items()
        if "completed" in own["condition"]
    }
    brokers = {node.service for node in file.nodes}

    def uses_kafka(service: Service) -> bool:
        text = " ".join(map(str, (service.get("environment") or {}).values()))
        named = {*(service.get("depends_on") or {}), *re.findall(r"([\w.-]+):\d+", text)}
        return bool(_topics(service) or (service.get("build") and named & brokers))

    names = [
        n for n, s in services.items() if uses_kafka(s) and not (n in jobs or is_registry(n, s))
    ]
    if not names:
        raise UsageError("No service of the file seems to use Kafka: name it with --app-service.")
    return names


def _is_downstream(name: str, names: Sequence[str], services: Services) -> bool:
    def topics(service: str, role: str) -> set[str]:
        return {t for v, own in _topics(services[service]).items() if _role(v) == role for t in own}

    return any(topics(name, "input") & topics(other, "output") for other in names)


def _read(paths: Sequence[Path], names: Sequence[str], extra: Sequence[str] = ()) -> ComposeFile:
    """Keep the file's own brokers if they can fail over, or cannot be replaced."""
    app = names and AppService(names[0], 1, others=tuple((name, 1) for name in names[1:]))
    read = partial(read_compose_file, *paths, app=app or None, extra_services=extra)
    try:
        own = read()
    except UsageError:
        return read(replaces_kafka=True)
    with suppress(UsageError):
        return own if own.brokers >= 3 else read(replaces_kafka=True)
    return own


def _inputs(name: str, services: Services, folder: Path) -> Iterator[str]:
    service = services[name]
    yield _topic_line("app-input", service, "input", "the topics that it reads")
    ports = [
        *(port["target"] for port in service.get("ports") or []),
        *(service.get("expose") or []),
    ]
    for port in ports[:1]:
        yield "# " + _line(
            "app-feed", f"http://{name}:{port}/{FILL_IN}", "instead, if it takes POSTs"
        )
    yield """# One input, such as '{"id": "{uuid}", "customer": "c{key}", "at": "{now}"}'."""
    yield "# It needs {id}, {uuid} or {number} in a field that reaches the output."
    yield _line("app-record", FILL_IN)
    yield "# app-key: 'int64:{number}'  # by default {key}, which is the text 0 to 119"
    yield "# app-header: {__TypeId__: com.example.Order}"
    context = (service.get("build") or {}).get("context")
    schemas = files_below(Path(context), (".avsc", ".avdl", ".proto")) if context else ()
    for schema in islice(schemas, 3):
        yield "# " + _line("app-schema", _relative(schema, folder), f"{_GUESS} encodes the input")
    for registry in [other for other in services if is_registry(other, services[other])][:1]:
        yield _line("app-registry", registry, f"{_GUESS} from its name or image")


def _outputs(name: str, file: ComposeFile) -> Iterator[str]:
    services = {**file.other_services, **file.skipped_services}
    yield "# Give every place that it writes to, and remove the others."
    yield _topic_line("app-output", services[name], "output", "its topics, with any dead letters")
    urls = [
        (url, set(services_at(url.hostname or "", file.document["services"] | services)))
        for url in map(urlsplit, urls_in(services[name]))
    ]
    others = {node.service for node in file.nodes} | {name}
    awaited = services[name].get("depends_on") or {}
    stores = {
        other
        for other in file.other_services.keys() - others
        if "completed" not in awaited.get(other, {}).get("condition", "")
        and may_store(other, services[other])
    }
    for other in services:
        container = instance_service(name, 0) if other == name else other
        uses_tls = any(url.scheme == "https" and other in called for url, called in urls)
        dump = dump_command(
            container, services[other], uses_tls=uses_tls, is_program=other == name,
            database=used_database(services[name], host_names(other, services[other])),
        )  # fmt: skip
        if dump:
            yield "# " + _line("app-dump", dump, f"{_GUESS} if it stores its results in {other}")
            if other == name:
                yield "# " + _line("app-instances", 1, "that dump reads only one instance")
        if dump or is_registry(other, services[other]):
            others.add(other)
        elif other in stores:
            dump = f"docker compose exec -T {other} {FILL_IN}"
            yield "# " + _line(
                "app-dump", dump, f"{_GUESS} prints its results, if {other} has them"
            )
    for address in dict.fromkeys(
        url.netloc
        for url, called in urls
        if url.scheme == "http" and not (others & called or is_own_address(url.hostname or ""))
    ):
        yield "# " + _line("app-endpoint", address, f"{_GUESS} records its requests there")
    yield "# app-setup: ./migrate.sh  # runs once, before the service starts"
    yield _line("guarantee", "at-least-once", f"{_GUESS} or exactly-once")


def _topics(service: Service) -> dict[str, list[str]]:
    """Return the topics that a service names, by variable."""
    return {
        variable: re.split(", ?", value)
        for variable, value in (service.get("environment") or {}).items()
        if "topic" in variable.lower()
        and not (is_secret_name(variable) or _NO_TOPIC.search(variable))
        and _TOPICS.fullmatch(value or "")
    }


def _topic_line(setting: str, service: Service, role: str, meaning: str) -> str:
    """Guess from the names of the variables, and show every topic that is not chosen."""
    topics = _topics(service)
    roles = {variable: _role(variable) for variable in topics}
    opposite = {t for v in topics if roles[v] not in (role, None) for t in topics[v]}
    own = [v for v in topics if roles[v] == role and opposite.isdisjoint(topics[v])]
    chosen = dict.fromkeys(topic for variable in own for topic in topics[variable])
    rest = ", ".join(dict.fromkeys(t for each in topics.values() for t in each if t not in chosen))
    if not own:
        return _line(setting, FILL_IN, meaning + (rest and f"; its variables name {rest}"))
    others = rest and f"; its other variables name {rest}"
    return _line(setting, ",".join(chosen), f"{_GUESS} from {', '.join(own)}{others}")


def _role(variable: str) -> str | None:
    """Return "input" or "output", unless the variable's name suggests both or neither."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])|[._-]+", "_", variable).lower()
    roles = [role for role in _ROLES if re.search(rf"(^|_)({_ROLES[role]})(_|$)", words)]
    if direction := _DIRECTION.search(words):
        roles.append(f"{direction[1]}put")
    if "dead letters" in roles:
        return "output"
    return roles[0] if len(set(roles)) == 1 and "retries" not in roles else None


def _relative(path: Path, folder: Path) -> str:
    """Return a path from the scenario file, unless it means another file in this directory."""
    relative = Path(os.path.relpath(path, folder))
    return str(path if relative.exists() and not relative.samefile(path) else relative)


def _line(setting: str, value: object, comment: str = "") -> str:
    is_list = isinstance(value, list)
    text = yaml.safe_dump(
        {setting: value},
        default_flow_style=None if is_list else False,
        width=10_000,
        allow_unicode=True,
    )
    return " ".join((f"{text.strip()}  # {comment}" if comment else text).splitlines())
