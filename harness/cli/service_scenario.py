"""Drafts the scenario file of a service from what its Compose file shows."""

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from harness.cli.scenario_file import FILL_IN
from harness.cluster.compose_files.app_service import AppService
from harness.cluster.compose_files.read import ComposeFile, read_compose_file
from harness.cluster.compose_files.service_urls import is_registry, urls_in
from harness.cluster.compose_files.services import Service, Services, image_name, services_at
from harness.core.errors import UsageError
from harness.core.passwords import is_secret_name

_INPUT = re.compile(
    r"(?i)(^|[._-])(in|input|inbound|incoming|source|src|consumer?|requests?)([._-]|$)"
)
_OUTPUT = re.compile(
    r"(?i)(^|[._-])(out\w*|sink|target|dest\w*|producer?|dl[qt]|dead\w*|results?)([._-]|$)"
)
_DUMPS = {
    "postgres|postgis|timescale": "psql -U {user} -d {database} -Atc 'SELECT * FROM my_table'",
    "mysql|mariadb": """sh -c 'mysql -p$MYSQL_ROOT_PASSWORD -Ne "SELECT * FROM db.my_table"'""",
    "mongo": "mongoexport --quiet --db my_database --collection my_collection",
    "redis|valkey": "redis-cli --scan",
}
"""By a pattern for the image."""
_GENERATED = ("node_modules", "target", "build", "vendor", "venv")


def service_scenario(paths: Sequence[Path], name: str, destination: Path) -> str:
    """Return the file's text, or raise UsageError. It has no variable that may be a secret."""
    file, folder = _read(paths, name), destination.parent
    if undeclared := list(file.undeclared):
        file = _read(paths, name, undeclared)
    services, files = file.other_services, [_relative(path, folder) for path in paths]
    lines = [
        f"# Replace each {FILL_IN}. docs/guides/services.md describes all settings.",
        _line("compose", files if files[1:] else files[0]),
        _line("app-service", name),
    ]
    if file.replaced:
        lines.append(_line("brokers", 3, "replaces the file's Kafka, so that failover is tested"))
    if undeclared:
        lines.append(_line("compose-service", undeclared, "it names these, but not in depends_on"))
    return "\n".join(
        [*lines, "", *_inputs(name, services, folder), "", *_outputs(name, services), ""]
    )


def _read(paths: Sequence[Path], name: str, extra: Sequence[str] = ()) -> ComposeFile:
    """Keep the file's own brokers if they can fail over, or cannot be replaced."""
    read = partial(read_compose_file, *paths, app=AppService(name, 1), extra_services=extra)
    try:
        own = read()
    except UsageError:
        return read(replaces_kafka=True)
    with suppress(UsageError):
        return own if own.brokers >= 3 else read(replaces_kafka=True)
    return own


def _inputs(name: str, services: Services, folder: Path) -> Iterator[str]:
    service = services[name]
    yield _topic_line("app-input", service, _INPUT, "the topics that it reads")
    ports = [
        *(port["target"] for port in service.get("ports") or []),
        *(service.get("expose") or []),
    ]
    for port in ports[:1]:
        yield "# " + _line("app-feed", f"http://{name}:{port}/path", "instead, if it takes POSTs")
    yield """# One input, such as '{"id": "{uuid}", "customer": "c{key}", "at": "{now}"}'."""
    yield "# It needs {id}, {uuid} or {number} in a field that reaches the output."
    yield _line("app-record", FILL_IN)
    yield "# app-key: 'int64:{number}'  # by default {key}, which is the text 0 to 119"
    yield "# app-header: {__TypeId__: com.example.Order}"
    for schema in islice(_schemas(service), 3):
        yield "# " + _line("app-schema", _relative(schema, folder), "encodes the input")
    for registry in [other for other in services if is_registry(other, services[other])][:1]:
        yield _line("app-registry", registry)


def _outputs(name: str, services: Services) -> Iterator[str]:
    yield "# Give every place that it writes to, and remove the others."
    yield _topic_line(
        "app-output", services[name], _OUTPUT, "its topics, with any for dead letters"
    )
    for other, service in services.items():
        variables = service.get("environment") or {}
        user = variables.get("POSTGRES_USER") or "postgres"
        names = {
            "user": shlex.quote(user),
            "database": shlex.quote(variables.get("POSTGRES_DB") or user),
        }
        for images, command in _DUMPS.items():
            if other != name and re.search(images, image_name(service)):
                yield "# " + _line(
                    "app-dump", f"docker compose exec -T {other} {command.format(**names)}"
                )
    for url in map(urlsplit, urls_in(services[name])):
        called = services_at(url.hostname or "", services)
        if url.scheme == "http" and not any(
            n == name or is_registry(n, services[n]) for n in called
        ):
            yield "# " + _line("app-endpoint", url.netloc, "records its requests to that address")
    yield "# app-setup: ./migrate.sh  # runs once, before the service starts"
    yield _line("guarantee", "at-least-once", "or exactly-once")


def _topic_line(setting: str, service: Service, role: re.Pattern[str], meaning: str) -> str:
    topics = {
        variable: value
        for variable, value in (service.get("environment") or {}).items()
        if "topic" in variable.lower()
        and not is_secret_name(variable)
        and re.fullmatch(r"(?!\d+$|true$|false$)[\w.,-]+", value or "")
    }
    if own := [variable for variable in topics if role.search(variable)]:
        return _line(setting, ",".join(topics[each] for each in own), f"from {', '.join(own)}")
    seen = f"; its variables name {', '.join(topics.values())}" if topics else ""
    return _line(setting, FILL_IN, meaning + seen)


def _schemas(service: Service) -> Iterator[Path]:
    for folder, folders, files in os.walk((service.get("build") or {}).get("context", "")):
        folders[:] = sorted(each for each in folders if each[0] != "." and each not in _GENERATED)
        yield from (
            Path(folder, name) for name in sorted(files) if name.endswith((".avsc", ".proto"))
        )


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
