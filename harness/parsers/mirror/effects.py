"""Finds the keys that have no effect on a flow, and where MirrorMaker would read them."""

import re

from harness.parsers.mirror.flow import Flow, Routes
from harness.parsers.mirror.keys import (
    FIRST_CLIENT_PREFIXES,
    declared_names,
    is_read_by_connectors,
    is_read_by_worker,
)
from harness.parsers.mirror.model import MirrorFile

_OF_THE_PROCESS = "clusters", "dedicated.mode.enable.internal.rest"
_OF_THE_WORKER = re.compile(
    r"(?:^|\.)(exactly\.once\.source\.support|offset\.flush\.\w+\.ms|scheduled\.rebalance\..+)$"
)
_OF_THE_CONSUMER = re.compile(r"(?:^|\.)(isolation\.level|auto\.offset\.reset)$")
_OF_THE_PRODUCER = re.compile(r"(?:^|\.)(acks)$")
"""Other clients get some of these too, but a user who sets one means the copies."""
_OF_A_CLIENT = re.compile(r"(?:^|\.)(consumer|producer)\.(?:override\.)?(.+)")


def keys_with_effect(flow: Flow) -> set[str]:
    """Return the keys whose values MirrorMaker uses for the flow, apart from logins."""
    release = flow.release
    read = {key for name, key in flow.connector.items() if is_read_by_connectors(name, release)}
    read |= {key for name, key in flow.worker.items() if is_read_by_worker(name, release)}
    for pattern, routes in _deciding(flow):
        matches = {key: match[1] for key in read if (match := pattern.search(key))}
        read -= {key for key, name in matches.items() if routes.get(name) != key}
    return read | (flow.properties.keys() & _OF_THE_PROCESS)


def keys_of_offset_syncs(flow: Flow) -> set[str]:
    """Return the producer's keys that reach only the producer of offset syncs."""
    names = filter(re.compile(r"(source\.|target\.)?producer\.").match, flow.connector)
    return {flow.connector[name] for name in names} - set(flow.producer.values())


def right_place(key: str, file: MirrorFile, flow: Flow) -> str | None:
    """Return what a key without effect must be called, unless the flow has that setting."""
    aliases = {"source": flow.source, "target": flow.target}
    of_worker = file.worker_place.format(**aliases)
    of_connector = file.connector_place.format(**aliases)
    places = of_worker, f"{of_connector}consumer.", f"{of_connector}producer.override."
    for (pattern, routes), place in zip(_deciding(flow), places, strict=True):
        if match := pattern.search(key):
            is_fixed = match[1] == "auto.offset.reset" and flow.release < FIRST_CLIENT_PREFIXES
            return None if match[1] in routes or is_fixed else f"{place}{match[1]}"
    if match := _OF_A_CLIENT.search(key):
        routes, place = (flow.consumer, places[1])
        if match[1] == "producer":
            routes, place = flow.producer, places[2]
        return None if match[2] in routes else f"{place}{match[2]}"
    name = key.removeprefix(f"{flow}.")
    for prefix in ("source.cluster.", f"{flow.source}.", f"{flow.target}."):
        name = name.removeprefix(prefix)
    if name not in declared_names(flow.release):
        name = name.replace("blacklist", "exclude")
    is_missing = name in declared_names(flow.release) and name not in flow.connector
    return f"{of_connector}{name}" if is_missing else None


def _deciding(flow: Flow) -> tuple[tuple[re.Pattern[str], Routes], ...]:
    return (
        (_OF_THE_WORKER, flow.worker),
        (_OF_THE_CONSUMER, flow.consumer),
        (_OF_THE_PRODUCER, flow.producer),
    )
