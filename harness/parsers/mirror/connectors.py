"""Translates the connectors of a Kafka Connect cluster into a file for dedicated mode."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from harness.core.support.grouping import by_key
from harness.parsers.mirror.model import MirrorFile, UnusableFile

SOURCE, CHECKPOINT = "MirrorSourceConnector", "MirrorCheckpointConnector"
HEARTBEAT = "MirrorHeartbeatConnector"

_OF_CHECKPOINTS = re.compile(
    r"(groups|group\.filter|refresh\.groups|emit\.checkpoints|sync\.group\.offsets|checkpoints)\b"
)
_MUST_AGREE = {
    "replication.policy.class": "org.apache.kafka.connect.mirror.DefaultReplicationPolicy",
    "replication.policy.separator": ".",
    "replication.policy.internal.topic.separator.enabled": "true",
    "offset-syncs.topic.location": "source",
}
"""With their defaults. The two connectors find each other's topics by them."""
_ALIAS = re.compile(r"[\w.-]+")
_CONVERTERS = "key.converter", "value.converter", "header.converter"
_IDENTITY = "name", "connector.class"
_EXACTLY_ONCE = "exactly.once.source.support"


@dataclass(frozen=True, slots=True, kw_only=True)
class Connector:
    """`kind` is its class without the package.

    Attributes:
        place: what precedes a key of `config` in the user's file, unless `labels` has its name.
        restarts: an operator restarts its failed tasks.
    """

    kind: str
    config: Mapping[str, str]
    place: str = ""
    labels: Mapping[str, str] = field(default_factory=dict)
    restarts: bool = False

    @property
    def aliases(self) -> tuple[str, str]:
        source = self.config.get("source.cluster.alias", "source")
        return source.strip(), self.config.get("target.cluster.alias", "target").strip()

    def label(self, name: str) -> str:
        return self.labels.get(name, f"{self.place}{name}")


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectCluster:
    """`worker` is None if the file lacks the worker's settings. `notes` are as in MirrorFile."""

    connectors: Sequence[Connector]
    worker: Mapping[str, str] | None = None
    worker_place: str = "the worker's "
    notes: Mapping[str, str] = field(default_factory=dict)


def settings_in(config: object) -> dict[str, str]:
    """Return a mapping of JSON or YAML as the text that Connect gets."""

    def text(value: object) -> str:
        if isinstance(value, list):
            return ",".join(map(text, value))
        return str(value).lower() if isinstance(value, bool) else str(value)

    pairs = config.items() if isinstance(config, dict) else ()
    return {str(name): text(value) for name, value in pairs if value is not None}


def as_dedicated(cluster: ConnectCluster) -> MirrorFile:
    """Translate the flow of the first MirrorSourceConnector, or raise UnusableFile."""
    copier = next((each for each in cluster.connectors if each.kind == SOURCE), None)
    if copier is None:
        raise UnusableFile(
            f"has no {SOURCE}, so nothing is copied. Give it together with any {CHECKPOINT}: JSON "
            "may be a list of both."
        )
    own = [each for each in cluster.connectors if each.aliases == copier.aliases]
    checkpointer = next((each for each in own if each.kind == CHECKPOINT), None)
    settings, labels, notes = _merged(copier, checkpointer)
    if any(each.kind == HEARTBEAT for each in own):
        notes[f"{HEARTBEAT}'s settings"] = "left out, because no heartbeat is checked"
    worker, remarks = _worker(cluster, copier)
    for name in _overridden_converters(worker, copier, checkpointer):
        del worker[name]
        notes[f"{cluster.worker_place}{name}"] = "no effect, because the connectors have their own"
    source, target = _usable_aliases(*copier.aliases)
    flow = f"{source}->{target}"
    implied = {"clusters": f"{source}, {target}", f"{flow}.enabled": "true"}
    if worker.get(_EXACTLY_ONCE, "").lower() == "enabled":
        implied["dedicated.mode.enable.internal.rest"] = "true"
    if checkpointer is None:
        implied[f"{flow}.emit.checkpoints.enabled"] = "false"
    of_worker = {f"{target}.{name}": text for name, text in worker.items()}
    return MirrorFile(
        properties=implied | of_worker | {f"{flow}.{n}": text for n, text in settings.items()},
        labels=dict.fromkeys([*implied, *of_worker], "")
        | {
            f"{target}.{name}": f"{cluster.worker_place}{name}"
            for name in cluster.worker or ()
            if name in worker
        }
        | {f"{flow}.{name}": label for name, label in labels.items()},
        notes={**cluster.notes, **notes},
        remarks=remarks,
        other_flows=tuple(_other_flows(cluster, copier, checkpointer)),
        worker_place=cluster.worker_place,
        connector_place=copier.place,
        restarts_tasks=all(each.restarts for each in (copier, checkpointer) if each),
    )


def _other_flows(
    cluster: ConnectCluster, copier: Connector, checkpointer: Connector | None
) -> Iterator[str]:
    others = (
        each
        for each in cluster.connectors
        if each.kind != HEARTBEAT and each is not copier and each is not checkpointer
    )
    for aliases, connectors in by_key(others, lambda each: each.aliases).items():
        flow = "->".join(_usable_aliases(*aliases))
        yield f"a further {connectors[0].kind} of {flow}" if aliases == copier.aliases else flow


def _merged(
    copier: Connector, checkpointer: Connector | None
) -> tuple[dict[str, str], dict[str, str], dict[str, str]]:
    """Return the one configuration that dedicated mode gives both, its labels, and notes."""
    settings, labels, notes = {}, {}, {}
    for name, text in copier.config.items():
        if not _OF_CHECKPOINTS.match(name):
            settings[name], labels[name] = text, copier.label(name)
        elif not checkpointer or checkpointer.config.get(name) != text:
            notes[copier.label(name)] = f"no effect, because only a {CHECKPOINT} reads it"
    if checkpointer:
        _require_agreement(copier, checkpointer)
        for name, text in checkpointer.config.items():
            if _OF_CHECKPOINTS.match(name):
                settings[name], labels[name] = text, checkpointer.label(name)
            elif name not in _IDENTITY and copier.config.get(name) != text:
                notes[checkpointer.label(name)] = (
                    f"left out, because both connectors get the settings of the {SOURCE}"
                )
    return {name: text for name, text in settings.items() if name not in _IDENTITY}, labels, notes


def _require_agreement(copier: Connector, checkpointer: Connector) -> None:
    for name, default in _MUST_AGREE.items():
        if len({each.config.get(name, default).strip() for each in (copier, checkpointer)}) > 1:
            raise UnusableFile(
                f"gives its {SOURCE} and its {CHECKPOINT} different values of {name}, so the "
                "checkpoints do not fit the copies. Give both the same value."
            )


def _worker(cluster: ConnectCluster, copier: Connector) -> tuple[dict[str, str], tuple[str, ...]]:
    if cluster.worker is not None:
        return dict(cluster.worker), ()
    remark = "The file lacks the worker's settings, so the run uses those of dedicated mode"
    if copier.config.get("exactly.once.support", "").strip().lower() == "required":
        return {_EXACTLY_ONCE: "enabled"}, (f"{remark}, with {_EXACTLY_ONCE}=enabled.",)
    return {}, (f"{remark}, which has ByteArrayConverter and no exactly-once support.",)


def _overridden_converters(
    worker: Mapping[str, str], copier: Connector, checkpointer: Connector | None
) -> list[str]:
    """Raise UnusableFile if the worker's converter would still change the checkpoints."""
    names = [name for name in _CONVERTERS if name in worker and name in copier.config]
    for name in names:
        is_used = checkpointer and name != "header.converter" and name not in checkpointer.config
        if is_used and "ByteArray" not in worker[name]:
            raise UnusableFile(
                f"gives only its {SOURCE} a {name}, so that of the worker changes the checkpoints, "
                f"and no client can read them. Give the {CHECKPOINT} the same {name}."
            )
    return names


def _usable_aliases(source: str, target: str) -> tuple[str, str]:
    """A connector's aliases may be empty or equal. It keeps them, as `….cluster.alias`."""
    source = source if _ALIAS.fullmatch(source) else "source"
    target = target if _ALIAS.fullmatch(target) else "target"
    return (source, target) if source != target else ("source", "target")
