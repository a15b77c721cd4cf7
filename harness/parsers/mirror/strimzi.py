"""Reads Strimzi's KafkaMirrorMaker2 and KafkaConnector as its operator does.

The API versions v1alpha1 and v1beta2 list `clusters`, and v1 has a `target` and a `source`.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from harness.parsers.mirror.connect_json import kind_of
from harness.parsers.mirror.connectors import (
    CHECKPOINT,
    HEARTBEAT,
    SOURCE,
    ConnectCluster,
    Connector,
    settings_in,
)
from harness.parsers.mirror.model import ADDRESSES, LOGINS, UnusableFile

Node = Mapping[str, Any]

MIRROR_KIND, _CONNECTOR_KIND = "KafkaMirrorMaker2", "KafkaConnector"
_CONNECTORS = {
    "sourceConnector": SOURCE,
    "checkpointConnector": CHECKPOINT,
    "heartbeatConnector": HEARTBEAT,
}
_PATTERNS = {
    "topicsPattern": "topics",
    "topicsBlacklistPattern": "topics.exclude",
    "topicsExcludePattern": "topics.exclude",
    "groupsPattern": "groups",
    "groupsBlacklistPattern": "groups.exclude",
    "groupsExcludePattern": "groups.exclude",
}
"""A later one wins."""
_DEPLOYMENT = "left out, because the run starts one process, of the release of --mirror-maker"
_FIELD_NOTES = {
    "bootstrapServers": ADDRESSES,
    "tls": LOGINS,
    "authentication": LOGINS,
    **dict.fromkeys(("state", "pause"), "honoured: a connector that does not run is left out"),
}


def strimzi_cluster(documents: Sequence[object]) -> ConnectCluster | None:
    """Return None if no document is such a resource, or raise UnusableFile."""
    resources = [
        each
        for document in map(_node, documents)
        for each in (_nodes(document.get("items")) or [document])
    ]
    mirrors = [_node(each.get("spec")) for each in resources if each.get("kind") == MIRROR_KIND]
    if mirrors:
        return _of_mirror_makers(mirrors)
    specs = (_node(each.get("spec")) for each in resources if each.get("kind") == _CONNECTOR_KIND)
    notes: dict[str, str] = {}
    connectors = []
    for spec in specs:
        if kind := kind_of(str(spec.get("class"))):
            connectors += [_connector(kind, spec, f"{kind}'s ", {})] * _runs(kind, spec)
            notes |= _unused(spec, f"{kind}'s ", "class", "config", "tasksMax", "autoRestart")
    return ConnectCluster(connectors=connectors, notes=notes) if connectors else None


def _of_mirror_makers(specs: Sequence[Node]) -> ConnectCluster:
    mirrors = [(spec, mirror) for spec in specs for mirror in _nodes(spec.get("mirrors"))]
    tested = next((each for each in mirrors if each[1].get("sourceConnector") is not None), None)
    if tested is None:
        raise UnusableFile(
            "has no mirror with a sourceConnector, so Strimzi copies nothing. Add "
            "`sourceConnector: {}`."
        )
    spec, mirror = tested
    source, target = _clusters(spec, mirror)
    if spec.get("connectCluster", target["alias"]) != target["alias"]:
        raise UnusableFile(
            "has a connectCluster that is not the targetCluster, but Connect writes the copies to "
            "the former. Give both the same alias."
        )
    notes = _unused(spec, "spec.", "mirrors", "clusters", "connectCluster", "target")
    used = "source", "sourceCluster", "targetCluster", *_CONNECTORS, *_PATTERNS
    notes |= _unused(mirror, "", *used)
    for cluster in (source, target):
        notes |= _unused(cluster, f"{cluster['alias']}.", "alias", "config")
    for name in _CONNECTORS:
        notes |= _unused(_node(mirror.get(name)), f"{name}.", "config", "tasksMax", "autoRestart")
    return ConnectCluster(
        connectors=[each for pair in mirrors for each in _connectors(*pair)],
        worker=settings_in(target.get("config")),
        worker_place=f"{target['alias']}.config.",
        notes=notes,
    )


def _clusters(spec: Node, mirror: Node) -> tuple[Node, Node]:
    listed = {str(each.get("alias")): each for each in _nodes(spec.get("clusters"))}

    def cluster(own: object, field: str) -> Node:
        found = _node(own) or listed.get(str(mirror.get(field)), {})
        if "alias" not in found:
            raise UnusableFile(
                f"does not define the {field.removesuffix('Cluster')} of a mirror: it needs an "
                f"alias there, or a {field} that is the alias of one of spec.clusters."
            )
        return found

    return cluster(mirror.get("source"), "sourceCluster"), cluster(
        spec.get("target"), "targetCluster"
    )


def _connectors(spec: Node, mirror: Node) -> Iterator[Connector]:
    source, target = _clusters(spec, mirror)
    shared = {
        "source.cluster.alias": ("", str(source["alias"])),
        "target.cluster.alias": ("", str(target["alias"])),
    }
    for name, text in settings_in(source.get("config")).items():
        shared[f"source.cluster.{name}"] = f"{source['alias']}.config.{name}", text
    for field, name in _PATTERNS.items():
        if mirror.get(field) is not None:
            shared[name] = field, str(mirror[field])
    for field, kind in _CONNECTORS.items():
        if mirror.get(field) is not None and _runs(kind, _node(mirror[field])):
            yield _connector(kind, _node(mirror[field]), f"{field}.", shared)


def _runs(kind: str, spec: Node) -> bool:
    """`state` has replaced `pause`, and wins over it. Raises UnusableFile if nothing is copied."""
    state = str(spec.get("state", "paused" if spec.get("pause") is True else "running"))
    is_running = state == "running"
    if kind == SOURCE and not is_running:
        raise UnusableFile(f"pauses or stops a {SOURCE}, which then copies nothing. Let it run.")
    return is_running


def _connector(
    kind: str, spec: Node, place: str, shared: Mapping[str, tuple[str, str]]
) -> Connector:
    """`shared` has the label and the value of the settings that other fields give."""
    config, given = settings_in(spec.get("config")), dict(shared)
    if spec.get("tasksMax") is not None:
        given["tasks.max"] = f"{place}tasksMax", str(spec["tasksMax"])
    # Only a connector's own alias overrides that of its cluster.
    given = {n: each for n, each in given.items() if not (n in config and n.endswith(".alias"))}
    restart = spec.get("autoRestart")
    return Connector(
        kind=kind,
        config=config | {name: text for name, (_, text) in given.items()},
        place=f"{place}config.",
        labels={name: label for name, (label, _) in given.items()},
        restarts=restart is not None and _node(restart).get("enabled", True) is True,
    )


def _unused(node: Node, place: str, *used: str) -> dict[str, str]:
    return {
        f"{place}{name}": _FIELD_NOTES.get(name, _DEPLOYMENT) for name in node if name not in used
    }


def _node(value: object) -> Node:
    return value if isinstance(value, dict) else {}


def _nodes(value: object) -> list[Node]:
    return [_node(each) for each in value] if isinstance(value, list) else []
