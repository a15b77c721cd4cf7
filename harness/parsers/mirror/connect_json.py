"""Finds MirrorMaker's connectors in the requests and responses of Connect's REST API."""

from collections.abc import Iterator
from dataclasses import replace

from harness.parsers.mirror.connectors import (
    CHECKPOINT,
    HEARTBEAT,
    SOURCE,
    ConnectCluster,
    Connector,
    settings_in,
)
from harness.parsers.mirror.model import UnusableFile

_PACKAGE = "org.apache.kafka.connect.mirror."
_OF_A_TASK = "task.class", "task.index", "task.assigned.partitions", "task.assigned.groups"


def connect_cluster(document: object) -> ConnectCluster:
    """Take any object with a `connector.class` for a configuration, or raise UnusableFile.

    That covers POST /connectors, PUT and GET /connectors/NAME/config, GET /connectors/NAME and its
    tasks, GET /connectors?expand=info, and lists of them.
    """
    connectors: list[Connector] = []
    for config in _configs(document):
        own = {name: text for name, text in config.items() if name not in _OF_A_TASK}
        if (kind := kind_of(own["connector.class"])) and all(c.config != own for c in connectors):
            connectors.append(Connector(kind=kind, config=own))
    if not connectors:
        raise UnusableFile(f"has no connector whose connector.class is {_PACKAGE}{SOURCE}.")
    return ConnectCluster(
        connectors=[
            each if each.kind == SOURCE else replace(each, place=f"{each.kind}'s ")
            for each in connectors
        ]
    )


def kind_of(connector_class: str) -> str | None:
    """Connect also takes the name without its package, and without "Connector"."""
    name = connector_class.strip().removeprefix(_PACKAGE).removesuffix("Connector") + "Connector"
    return name if name in (SOURCE, CHECKPOINT, HEARTBEAT) else None


def _configs(node: object) -> Iterator[dict[str, str]]:
    if isinstance(node, dict) and node.get("connector.class"):
        yield settings_in(node)
    elif isinstance(node, dict | list):
        for child in node.values() if isinstance(node, dict) else node:
            yield from _configs(child)
