"""Read and change a service's broker properties, wherever its image takes them from."""

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path, PurePosixPath

from harness.cluster.broker_properties import properties_of, variable_of
from harness.cluster.docker.compose_files.mounts import Document, escape
from harness.cluster.docker.compose_files.services import Service, command_of, image_name
from harness.core.errors import UsageError
from harness.core.support.input_limits import read_limited
from harness.core.support.user_text import text_of

PROPERTIES_CONFIG = "kafka-chaos-properties-"
"""The prefix of the Compose configs that replace mounted properties files."""

_KAFKA_IMAGE = re.compile(
    r"(.*/)?(kafka|kafka-native|cp-kafka|cp-server|cp-enterprise-kafka|confluent-local)"
)
# The start script and its arguments, up to the end of that shell command.
_START = re.compile(
    r"""kafka-server-start(?:\.sh)?(?P<arguments>[ \t]"""
    r"""(?:\\\n|"[^"]*"|'[^']*'|\$\([^)]*\)|(?!\s\d>|\s#)[^;&|<>\n"'])*)"""
)
_VARIABLE = re.compile(r"\$\{(\w+)\}|\$(\w+)")
_FILE_NAMES = (
    "server.properties",
    "kafka.properties",
    "broker.properties",
    "controller.properties",
)
_ZOOKEEPER_FILE_NAMES = ("zoo.cfg", "zookeeper.properties")
# Variables without the KAFKA_ prefix that mean the same in any image.
_UNPREFIXED = {
    "BROKER_ID": "broker.id",
    "ZOOKEEPER_CONNECT": "zookeeper.connect",
    "ZK_CONNECT": "zookeeper.connect",
    "PROCESS_ROLES": "process.roles",
    "CONTROLLER_QUORUM_VOTERS": "controller.quorum.voters",
}
_DEBEZIUM = {
    **_UNPREFIXED,
    "NODE_ID": "node.id",
    "ADVERTISED_HOST_NAME": "advertised.host.name",
    "ADVERTISED_PORT": "advertised.port",
    "NODE_ROLE": "process.roles",
}
# What Kafka's own KRaft server.properties sets.
_SINGLE_NODE = {
    "node.id": "1",
    "process.roles": "broker,controller",
    "controller.quorum.voters": "1@localhost:9093",
    "listeners": "PLAINTEXT://:9092,CONTROLLER://:9093",
    "advertised.listeners": "PLAINTEXT://localhost:9092",
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


@dataclass(frozen=True, slots=True)
class _MountedFile:
    target: str
    text: str


def has_kafka_image(service: Service) -> bool:
    return _KAFKA_IMAGE.fullmatch(image_name(service)) is not None


def has_default_listener(service: Service) -> bool:
    """Whether the image listens on Kafka's default port, and takes listeners from `KAFKA_…`."""
    environment = service.get("environment") or {}
    is_unprefixed = environment.keys() & _UNPREFIXED and not properties_of(environment)
    return has_kafka_image(service) and (not is_unprefixed or "debezium/" in image_name(service))


def read_properties(service: Service, document: Document) -> dict[str, str]:
    """Merge a mounted properties file, the environment and `--override`, in rising precedence."""
    file = _mounted_file(service, document)
    arguments = _start_arguments(service)
    # With the start script on a mounted file, nothing translates the environment.
    is_direct = file is not None and arguments[:1] == [file.target]
    from_environment = {} if is_direct else _from_environment(service)
    from_file = parse_properties(file.text) if file else {}
    given = from_file | from_environment | start_overrides(service)
    return _image_defaults(service, given, has_file=file is not None) | given


def start_overrides(service: Service) -> dict[str, str]:
    """Return the properties that `--override` arguments of kafka-server-start set."""
    arguments = pairwise(_start_arguments(service))
    return dict(value.partition("=")[::2] for flag, value in arguments if flag == "--override")


def with_variables(text: str, service: Service) -> str:
    """Substitute the service's variables as a shell would. Unknown ones are left as they are."""
    environment = service.get("environment") or {}
    return _VARIABLE.sub(lambda match: str(environment.get(match[1] or match[2]) or match[0]), text)


def _image_defaults(
    service: Service, given: Mapping[str, str], *, has_file: bool
) -> dict[str, str]:
    image = image_name(service)
    if "debezium/" in image and has_kafka_image(service):
        return {"broker.id": "1"}
    if image.endswith("confluent-local"):
        return {"node.id": "1"}
    if has_file or "zookeeper.connect" in given or not has_kafka_image(service):
        return {}
    if _start_arguments(service):
        defaults = dict(_SINGLE_NODE)
        if "listeners" in given:
            del defaults["advertised.listeners"]
        return defaults
    return dict(_SINGLE_NODE) if _uses_apache_defaults(service) else {}


def _uses_apache_defaults(service: Service) -> bool:
    """Whether Apache's image uses its default file, which it does only if no property is set."""
    names = properties_of(service.get("environment") or {})
    is_configured = any(not name.endswith("opts") for name in names)
    return "apache/kafka" in image_name(service) and not is_configured


def _from_environment(service: Service) -> dict[str, str]:
    environment, image = service.get("environment") or {}, image_name(service)
    if "strimzi/" in image and _start_arguments(service):
        return {}  # only the command reads its variables
    properties = {name: environment[k] for k, name in _UNPREFIXED.items() if environment.get(k)}
    properties |= properties_of(environment)
    if "debezium/" in image:
        properties |= {
            name: environment[key].replace("combined", "broker,controller")
            for key, name in _DEBEZIUM.items()
            if environment.get(key)
        }
    # wurstmeister's image runs these commands on the Docker host's socket to find its address.
    if environment.get("HOSTNAME_COMMAND") and "advertised.listeners" not in properties:
        properties.setdefault("advertised.host.name", "_{HOSTNAME_COMMAND}")
    return {name: value for name, value in properties.items() if value}


def _start_arguments(service: Service) -> list[str]:
    """Return the arguments of kafka-server-start, with the service's variables substituted."""
    command = [word.replace("$$", "$") for word in command_of(service)]
    for position, word in enumerate(command):
        if _is_start_script(word):
            return command[position + 1 :]
        if match := _START.search(word):
            with suppress(ValueError):
                arguments = shlex.split(match["arguments"].replace("\\\n", " "))
                return [with_variables(argument, service) for argument in arguments]
    return []


def _is_start_script(word: str) -> bool:
    return re.fullmatch(r"\S*kafka-server-start(\.sh)?", word) is not None


def _mounted_file(service: Service, document: Document) -> _MountedFile | None:
    for target, source in _mounted_properties(service, document, _named_file(service)):
        if isinstance(source, str):
            return _MountedFile(target, source)
        # The container's user may be able to read a file that this user cannot.
        with suppress(OSError):
            content = read_limited(source, what="broker properties file")
            return _MountedFile(target, text_of(content, errors="replace"))
    return None


def mounted_files(service: Service, document: Document) -> dict[str, str]:
    """Return, by container path, the text of the mounted files that may configure a service.

    These are the small files that are mounted on their own, and those with the usual names in
    mounted directories.
    """
    sources = mount_sources(service, document)
    for names in (_named_file(service), list(_ZOOKEEPER_FILE_NAMES)):
        sources.update(_mounted_properties(service, document, names))
    texts = {target: read_mounted(source) for target, source in sources.items()}
    return {target: text for target, text in texts.items() if text is not None}


def read_mounted(source: Path | str) -> str | None:
    """Return the text of one of `mount_sources`; None unless it is a small, readable file."""
    if isinstance(source, str):
        return source
    with suppress(OSError, UsageError):
        if os.path.isfile(source):
            return text_of(read_limited(source, what="mounted file"), errors="replace")
    return None


def _named_file(service: Service) -> list[str]:
    return [word for word in _start_arguments(service)[:1] if word.endswith(".properties")]


def mount_sources(service: Service, document: Document) -> dict[str, Path | str]:
    """Return the host path or text of each bind mount and config, by container path."""
    sources: dict[str, Path | str] = {
        mount["target"]: Path(mount["source"].replace("$$", "$"))
        for mount in service.get("volumes") or []
        if mount["type"] == "bind"
    }
    for config in service.get("configs") or []:
        definition = (document.get("configs") or {}).get(config["source"]) or {}
        text = str(definition.get("content") or "").replace("$$", "$")
        sources[_config_target(config)] = Path(definition["file"]) if "file" in definition else text
    return sources


def _mounted_properties(
    service: Service, document: Document, named: list[str]
) -> Iterator[tuple[str, Path | str]]:
    """Yield the container path, and the host path or text, of each broker properties file."""
    suffixes = [f"/{name.removeprefix('./').lstrip('/')}" for name in named or _FILE_NAMES]
    for target, source in mount_sources(service, document).items():
        candidates = {target: source}
        if isinstance(source, Path):
            inner = [name.removeprefix(f"{target}/") for name in named or _FILE_NAMES]
            inner += [PurePosixPath(name).name for name in named]
            candidates |= {f"{target}/{name}": source / name for name in inner if name[0] != "/"}
        for path, content in candidates.items():
            is_file = isinstance(content, str) or os.path.isfile(content)
            if is_file and path.endswith(tuple(suffixes)):
                yield path, content


def _config_target(config: Document) -> str:
    return "/" + str(config.get("target") or config["source"]).lstrip("/")


def parse_properties(text: str) -> dict[str, str]:
    import javaproperties

    try:
        return {name: value.strip() for name, value in javaproperties.loads(text).items()}
    except ValueError as error:
        raise UsageError("A mounted broker properties file has a malformed \\u escape.") from error


def write_properties(name: str, document: Document, changes: Mapping[str, str]) -> None:
    """Set properties of a service in place, where they take precedence over the existing ones."""
    service = document["services"][name]
    if not changes or _append_overrides(service, changes):
        return
    file = _mounted_file(service, document)
    is_in_file = file is not None and _replace_file(name, document, file, changes)
    environment = service["environment"] = dict(service.get("environment") or {})
    is_bitnami = "bitnami" in image_name(service) or any("KAFKA_CFG_" in k for k in environment)
    if file and is_bitnami and not is_in_file:
        raise UsageError(
            f"{name} needs other listeners, but reads {file.target} from a mounted directory: "
            "mount the file itself."
        )
    if is_in_file:
        changes = {k: v for k, v in changes.items() if k in _from_environment(service)}
    elif file is None and _uses_apache_defaults(service):
        changes = _SINGLE_NODE | dict(changes)
    prefix = "KAFKA_CFG_" if is_bitnami else "KAFKA_"
    for key, value in changes.items():
        environment.pop(variable_of(key, "KAFKA_"), None)
        environment[variable_of(key, prefix)] = escape(value)
    environment |= {
        k: escape(changes[key])
        for k, key in _UNPREFIXED.items()
        if k in environment and key in changes
    }
    if "broker.id" in changes and "debezium/" in image_name(service):
        environment["BROKER_ID"] = environment["NODE_ID"] = changes["broker.id"]
    if "advertised.listeners" in changes:
        # These would conflict with the listeners, or need the Docker socket, which is not mounted.
        for key in (
            "KAFKA_ADVERTISED_HOST_NAME",
            "KAFKA_ADVERTISED_PORT",
            "HOSTNAME_COMMAND",
            "PORT_COMMAND",
        ):
            environment.pop(key, None)
        if is_bitnami:
            environment["ALLOW_PLAINTEXT_LISTENER"] = "yes"


def _append_overrides(service: Service, changes: Mapping[str, str]) -> bool:
    """Extend a kafka-server-start command, if there is one. The last `--override` wins."""
    added = [word for key, value in changes.items() for word in ("--override", f"{key}={value}")]
    for key in ("entrypoint", "command"):
        for position, word in enumerate(service.get(key) or []):
            if _is_start_script(word):
                service["command"] = [*(service.get("command") or []), *map(escape, added)]
                return True
            if match := _START.search(word):
                end = match.start() + len(match[0].rstrip())
                service[key][position] = f"{word[:end]} {escape(shlex.join(added))}{word[end:]}"
                return True
    return False


def _replace_file(
    name: str, document: Document, file: _MountedFile, changes: Mapping[str, str]
) -> bool:
    """Replace a file that is mounted on its own by an inline config with the changes."""
    import javaproperties

    service = document["services"][name]
    mounts, configs = service.get("volumes") or [], service.get("configs") or []
    other_mounts = [mount for mount in mounts if mount["target"] != file.target]
    other_configs = [config for config in configs if _config_target(config) != file.target]
    if (other_mounts, other_configs) == (mounts, configs):
        return False
    text = javaproperties.dumps(parse_properties(file.text) | dict(changes), timestamp=False)
    config = f"{PROPERTIES_CONFIG}{name}"
    # Start scripts search the file with grep, so colons and equals signs stay unescaped.
    content = escape(re.sub(r"\\([\\:=])", lambda m: m[0] if m[1] == "\\" else m[1], text))
    document["configs"] = {**(document.get("configs") or {}), config: {"content": content}}
    service["volumes"] = other_mounts
    service["configs"] = [*other_configs, {"source": config, "target": file.target, "mode": 0o666}]
    return True
