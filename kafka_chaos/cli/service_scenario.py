"""Drafts the scenario file of a service from what its Compose file shows."""

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from harness.app_records.schema_files import files_below
from harness.cluster.docker.compose_files.app_service import AppService, instance_service
from harness.cluster.docker.compose_files.read import ComposeFile, read_compose_file, read_document
from harness.cluster.docker.compose_files.roles import kafka_services
from harness.cluster.docker.compose_files.service_urls import is_registry, urls_in
from harness.cluster.docker.compose_files.services import (
    Services,
    host_names,
    is_own_address,
    services_at,
)
from harness.core.errors import UsageError
from harness.core.secrets.passwords import without_passwords
from kafka_chaos.cli.dump_hints import dump_command, may_store, used_database
from kafka_chaos.cli.program_hints import ComposeSurvey
from kafka_chaos.cli.scenario_file import FILL_IN
from kafka_chaos.cli.topic_hints import Role, TopicHint, topic_hints

_GUESS = "guess:"


def compose_scenario(
    paths: Sequence[Path], names: Sequence[str], destination: Path, cluster: str | None = None
) -> str:
    """Return the file's text, or raise UsageError. It has no variable that may be a secret.

    Several `names` are the stages of a pipeline. Without any, the programs that use Kafka are.
    """
    survey = ComposeSurvey(read_document(paths, [*names, *filter(None, [cluster])]))
    names = names or survey.programs(cluster)
    survey.require_programs(names)
    cluster, folder = survey.cluster_of(names, cluster), destination.parent
    file, cluster_lines = _cluster(paths, names, cluster, survey)
    files = [_relative(path, folder) for path in paths]
    guide = (
        "pipelines.md describes the stages" if names[1:] else "services.md describes all settings"
    )
    lines = [
        f"# Replace each {FILL_IN}, and check each guess. A line that is a comment is optional.",
        f"# docs/guides/{guide}.",
        _line("compose", files if files[1:] else files[0]),
        *([] if names[1:] else [_line("app-service", names[0])]),
        *cluster_lines,
        "",
        *(_stages(names, file, folder) if names[1:] else _program(names[0], file, folder)),
        "",
    ]
    return "\n".join(lines)


def _cluster(
    paths: Sequence[Path], names: Sequence[str], cluster: str | None, survey: ComposeSurvey
) -> tuple[ComposeFile, list[str]]:
    """Return the services that the run would start, and the settings for its cluster."""
    lines = [_line("compose-cluster", cluster, "the file has several clusters")] if cluster else []
    try:
        file = _read(paths, names, cluster)
        undeclared = [other for other, naming in file.undeclared.items() if {*names} & {*naming}]
        file = _read(paths, names, cluster, undeclared) if undeclared else file
    except UsageError as error:
        # Its remedy may be a setting of the run, which `init` does not take as a flag.
        lines += [
            "# A run would refuse the Compose file. You can add a flag to this file as a setting:",
            f"# {' '.join(without_passwords(str(error)).split())}",
        ]
        document = {"services": survey.needed_by(names)}
        return ComposeFile(paths=tuple(paths), document=document, nodes=()), lines
    if file.replaced:
        lines.append(_line("brokers", 3, "built-in brokers, so that failover is tested"))
    if undeclared:
        subject = "a stage" if names[1:] else names[0]
        reason = f"{_GUESS} {subject} names these, but not in depends_on"
        lines.append(_line("compose-service", undeclared, reason))
    lines += [
        f"# Not started: {other}, which {' and '.join(naming)} may need. Add it to compose-service."
        for other, naming in file.undeclared.items()
    ]
    return file, lines


def _read(
    paths: Sequence[Path], names: Sequence[str], cluster: str | None, extra: Sequence[str] = ()
) -> ComposeFile:
    """Keep the file's own brokers if they can fail over, or cannot be replaced."""
    app = AppService(names[0], 1, others=tuple((name, 1) for name in names[1:]))
    read = partial(read_compose_file, *paths, cluster=cluster, app=app, extra_services=extra)
    try:
        own = read()
    except UsageError:
        with suppress(UsageError):
            return read(replaces_kafka=True)
        if kafka_services(read_document(paths, names)):
            raise
        return read(replaces_kafka=True)
    with suppress(UsageError):
        return own if own.brokers >= 3 else read(replaces_kafka=True)
    return own


def _program(name: str, file: ComposeFile, folder: Path) -> Iterator[str]:
    hints = _hints(name, file)
    yield _topic_line("app-input", hints, "input", "the topics that it reads")
    yield from _inputs(name, file.other_services, folder)
    yield ""
    yield "# Give every place that it writes to, and remove the others."
    yield _topic_line("app-output", hints, "output", "its topics, with any dead letters")
    yield from _outputs(name, file, [name])
    yield _line("guarantee", "at-least-once", f"{_GUESS} or exactly-once")


def _stages(names: Sequence[str], file: ComposeFile, folder: Path) -> Iterator[str]:
    hints = {name: _hints(name, file) for name in names}
    yield "# Remove a service that only produces, because the run sends the inputs."
    yield "# The output of a stage may be dump or endpoint, with the setting for it below."
    yield "stages:"
    for name in names:
        own = [
            _line("service", name),
            _topic_line("input", hints[name], "input", "the topics that it reads"),
            _topic_line("output", hints[name], "output", "its topics, with any dead letters"),
        ]
        yield from (f"  {json.dumps(name)}:", *(f"    {line}" for line in own))
    written = {topic for own in hints.values() for topic in _topics(own, "output")}
    first = min(names, key=lambda name: not written.isdisjoint(_topics(hints[name], "input")))
    yield ""
    yield from _inputs(first, file.other_services, folder)
    yield ""
    outputs = [line for name in names for line in _outputs(name, file, names)]
    for name in names:
        is_dumped = any(f"-T {instance_service(name, 0)} " in line for line in outputs)
        if not (is_dumped or _topics(hints[name], "output")):
            dump = f"docker compose exec -T {instance_service(name, 0)} {FILL_IN}"
            reason = f"{_GUESS} if {name} stores its results itself; give it instances: 1"
            yield "# " + _line("app-dump", dump, reason)
    yield from dict.fromkeys(outputs)
    yield _line("guarantee", "at-least-once", f"{_GUESS} for the whole path")


def _inputs(name: str, services: Services, folder: Path) -> Iterator[str]:
    service = services[name]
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


def _outputs(name: str, file: ComposeFile, programs: Sequence[str]) -> Iterator[str]:
    """Yield the optional lines for the places besides topics that one of the programs writes to."""
    services = {**file.other_services, **file.skipped_services}
    urls = [
        (url, set(services_at(url.hostname or "", file.document["services"] | services)))
        for url in map(urlsplit, urls_in(services[name]))
    ]
    others = {node.service for node in file.nodes} | {*programs}
    awaited = services[name].get("depends_on") or {}
    stores = {
        other
        for other in file.other_services.keys() - others
        if "completed" not in awaited.get(other, {}).get("condition", "")
        and may_store(other, services[other])
    }
    for other in (each for each in services if each == name or each not in programs):
        container = instance_service(name, 0) if other == name else other
        uses_tls = any(url.scheme == "https" and other in called for url, called in urls)
        dump = dump_command(
            container,
            services[other],
            uses_tls=uses_tls,
            is_program=other == name,
            database=used_database(services[name], host_names(other, services[other])),
        )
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


def _hints(name: str, file: ComposeFile) -> list[TopicHint]:
    services = {**file.document["services"], **file.skipped_services}
    hosts = {host for other in services for host in host_names(other, services[other])}
    return topic_hints(services[name], hosts - {*file.app.programs} if file.app else hosts)


def _topics(hints: Sequence[TopicHint], role: Role) -> list[str]:
    return [topic for hint in hints if hint.role == role for topic in hint.topics]


def _topic_line(setting: str, hints: Sequence[TopicHint], role: Role, meaning: str) -> str:
    """Guess from the names of the variables, and show every topic that is not chosen."""
    opposite = set(_topics(hints, "output" if role == "input" else "input"))
    own = [hint for hint in hints if hint.role == role and opposite.isdisjoint(hint.topics)]
    chosen = dict.fromkeys(_topics(own, role))
    rest = ", ".join(dict.fromkeys(t for hint in hints for t in hint.topics if t not in chosen))
    if not own:
        return _line(setting, FILL_IN, meaning + (rest and f"; its variables name {rest}"))
    places = ", ".join(hint.place for hint in own)
    others = rest and f"; its other variables name {rest}"
    return _line(setting, ",".join(chosen), f"{_GUESS} from {places}{others}")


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
