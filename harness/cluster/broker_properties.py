"""Kafka broker properties: their spelling as environment variables, listeners and directories."""

import re
from collections.abc import Iterable, Mapping, Sequence

from harness.core.version import numbers

_LISTENER = re.compile(r"\s*([\w.-]+)://(.*):(\d+)\s*")
_JAR = re.compile(r"kafka-(?:server-common|clients)-(\d[\w.+-]*)\.jar")


def version_in_jars(texts: Iterable[str]) -> str:
    """Return the versions in the names of Kafka's jars, oldest first, or "unknown"."""
    versions = {match[1] for text in texts for match in _JAR.finditer(text)}
    return " and ".join(sorted(versions, key=lambda name: (numbers(name), name))) or "unknown"


def variable_of(name: str, prefix: str) -> str:
    """Return the environment variable from which common images read a property."""
    return prefix + name.upper().replace("_", "__").replace("-", "___").replace(".", "_")


def properties_of(environment: Mapping[str, str | None]) -> dict[str, str]:
    """Return the Kafka properties that common images read from `KAFKA_…` or `KAFKA_CFG_…`."""
    properties = {}
    # Bitnami's image reads both prefixes, and KAFKA_CFG_ wins.
    for key, value in sorted(environment.items(), key=lambda item: "KAFKA_CFG_" in item[0]):
        name = key.removeprefix("KAFKA_").removeprefix("CFG_")
        if key.startswith("KAFKA_") and value is not None:
            # As in the images, three underscores mean a dash and two mean an underscore.
            parts = name.lower().replace("___", "-").replace("__", "\0").replace("_", ".")
            properties[parts.replace("\0", "_")] = value.replace("$$", "$")
    return properties


def listeners(text: str) -> dict[str, tuple[str, int]]:
    """Parse a `listeners` property into host and port by listener name."""
    matches = (_LISTENER.fullmatch(part) for part in text.split(","))
    return {match[1]: (match[2], int(match[3])) for match in matches if match}


def security_protocol(properties: Mapping[str, str], listener: str) -> str:
    """Return a listener's protocol. Without an entry in the map, its name may be one."""
    entries = split_list(properties.get("listener.security.protocol.map", ""))
    protocols = {name.upper(): value for name, _, value in (e.partition(":") for e in entries)}
    own = listener if listener.upper().endswith(("SSL", "SASL_PLAINTEXT")) else "PLAINTEXT"
    return protocols.get(listener.upper(), own).strip().upper()


def host_of(address: str) -> str:
    """Return the host in `[id@][LISTENER://]host[:port[:directory id]]`, without brackets."""
    text = address.strip(" \t\n\"'").rpartition("@")[2].rpartition("://")[2]
    return text[1:].partition("]")[0] if text.startswith("[") else text.partition(":")[0]


def replication_port(properties: Mapping[str, str]) -> int | None:
    """Return the inter-broker listener's port; None if the properties do not determine it."""
    ports = {name: port for name, (_, port) in listeners(properties.get("listeners", "")).items()}
    for name in split_list(properties.get("controller.listener.names", "")):
        ports.pop(name, None)
    preferred = properties.get("inter.broker.listener.name") or properties.get(
        "security.inter.broker.protocol", "PLAINTEXT"
    )
    return ports.get(preferred) or (next(iter(ports.values())) if len(ports) == 1 else None)


def controller_port(properties: Mapping[str, str]) -> int | None:
    """Return the controller listener's port; None if the properties name none."""
    known = listeners(properties.get("listeners", ""))
    names = split_list(properties.get("controller.listener.names", ""))
    return next((known[name][1] for name in names if name in known), None)


def metadata_folder(properties: Mapping[str, str]) -> str | None:
    """Return the metadata log directory; None if the properties name none."""
    folders = data_folders(properties)
    return properties.get("metadata.log.dir") or (folders[0] if folders else None)


def data_folders(properties: Mapping[str, str]) -> Sequence[str]:
    folders = split_list(properties.get("log.dirs") or properties.get("log.dir") or "")
    return [folder.rstrip("/") for folder in folders]


def split_list(text: str) -> list[str]:
    return [part.strip() for part in text.split(",") if part.strip()]
