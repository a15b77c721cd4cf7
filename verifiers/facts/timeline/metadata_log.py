"""Parses the KRaft metadata log for changes of leaders, ISRs, registrations and the controller.

A record starts with its frame version, type and type version as unsigned varints. The types read
here are topics (2), partitions (3), partition changes (5), cleared ELRs (28), broker (0) and
controller (27) registrations, and fencing (7, 8, 17). A new active controller is a control record
of type 2, and a new set of voters one of type 6.

Source: metadata/src/main/resources/common/metadata/*.json of Kafka 2.8 to 4.3; KIP-500, KIP-595,
KIP-853, KIP-966. In PartitionRegistration.merge, any change that names a leader starts a new leader
epoch, even if the leader is the same.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from struct import Struct
from typing import Any

from harness.journals.replicas import METADATA_SNAPSHOT
from verifiers.facts.replicas.records import PARSE_ERRORS, Fields, LogRecord, read_v2_batches

CONTROLLER_REGISTERED = "registered as a controller"
"""The state of a `NodeChange` for a controller's registration (KIP-919)."""

_TOPIC, _PARTITION, _CHANGE, _CLEAR_ELR = 2, 3, 5, 28
_REGISTER_BROKER, _FENCE, _UNFENCE, _REGISTRATION_CHANGE = 0, 7, 8, 17
_REGISTER_CONTROLLER = 27
_NO_LEADER = -1
_LEADER_CHANGE, _VOTERS = 2, 6
_SHORTS = Struct(">hh")
_LEADER_ID = Struct(">hi")
_SHORT_BYTES = 2
_UUID_BYTES = 16
_EPOCH_BYTES = 8
# Tags in PartitionRecord and PartitionChangeRecord.
_PARTITION_ELR = 1
_ISR, _LEADER, _REPLICAS, _CHANGE_ELR = 0, 1, 2, 6
# Tags in BrokerRegistrationChangeRecord: 1 sets the state, -1 clears it, 0 leaves it unchanged.
_FENCED, _SHUTTING_DOWN = 0, 1


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionChange:
    """The state of a partition after one record.

    `at_ms` is when the active controller began the record's batch, in milliseconds since the epoch
    on its clock; it was committed later. `replicas` start with the preferred leader, and `elr` are
    the eligible leader replicas (KIP-966). `fenced` has all brokers that were fenced at that
    record. `late_offset` is its offset if it follows another record of that time.
    """

    topic: str
    partition: int
    at_ms: int
    leader: int | None
    isr: tuple[int, ...]
    replicas: tuple[int, ...]
    elr: tuple[int, ...]
    leader_epoch: int
    fenced: frozenset[int] = field(default=frozenset(), compare=False)
    late_offset: int | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeChange:
    """A node became the active controller, or its registration changed.

    Attributes:
        state: "controller", or for a registration "registered" (fenced until it has caught up),
            "unfenced", "fenced", "shutting down" or `CONTROLLER_REGISTERED`.
        epoch: of the metadata quorum.
        offset: for a new controller, the first offset of its epoch.
    """

    at_ms: int
    node_id: int
    state: str
    epoch: int
    offset: int = field(default=0, compare=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class VoterSet:
    """The voters of a dynamic quorum from an offset on. A leader uses them before their commit."""

    offset: int
    at_ms: int
    nodes: frozenset[int]


@dataclass(slots=True, kw_only=True)
class MetadataLog:
    """The contents of one copy of the metadata log, in log order.

    `times_ms` has the timestamp of every record. `end` is the epoch and offset of its last batch;
    the copy with the highest `end` has everything that was committed.
    """

    changes: list[PartitionChange] = field(default_factory=list)
    controllers: list[NodeChange] = field(default_factory=list)
    registrations: list[NodeChange] = field(default_factory=list)
    voter_sets: list[VoterSet] = field(default_factory=list)
    times_ms: list[int] = field(default_factory=list)
    end: tuple[int, int] = (-1, -1)
    fenced: frozenset[int] = frozenset()
    topic_ids: dict[str, bytes] = field(default_factory=dict)

    @property
    def last_ms(self) -> int:
        """The time of its last record."""
        return self.times_ms[-1] if self.times_ms else 0

    @property
    def writers(self) -> set[int]:
        """The nodes whose clocks its timestamps come from."""
        return {change.node_id for change in self.controllers}


def read_metadata_logs(cluster: Path) -> dict[str, MetadataLog]:
    """Return each node's copy of the metadata log in a run's `cluster` folder, by service name.

    A copy that begins neither at offset 0 nor with a snapshot is left out.
    """
    homes = sorted(cluster.glob("*/metadata"))
    return {home.parent.name: log for home in homes if (log := _read(home))}


def furthest(logs: Mapping[str, MetadataLog]) -> MetadataLog | None:
    """Return the log that reaches furthest, None if there is none."""
    return max(logs.values(), key=lambda log: log.end, default=None)


def _read(home: Path) -> MetadataLog | None:
    log = MetadataLog()
    topics: dict[bytes, str] = {}
    states: dict[tuple[bytes, int], PartitionChange] = {}
    segments = sorted(home.glob("**/*.log"))
    snapshots = list(home.glob(f"**/{METADATA_SNAPSHOT}"))
    if not segments or (int(segments[0].stem) != 0 and not snapshots):
        # The beginning of the log was deleted, so changes cannot be applied to a state.
        return None
    try:
        for row, records in read_v2_batches([*snapshots, *segments]):
            epoch = row["leader_epoch"]
            for record in records:
                log.times_ms.append(record.timestamp_ms)
                if row["is_control"]:
                    log.controllers += _elected(record, epoch)
                    log.voter_sets += _voter_sets(record)
                else:
                    _add(record, epoch, topics, states, log)
            log.end = (epoch, row["last_offset"])
    except (*PARSE_ERRORS, KeyError):
        return None
    return log


def _elected(record: LogRecord, epoch: int) -> Iterator[NodeChange]:
    if record.key is None or record.value is None:
        return
    if _SHORTS.unpack_from(record.key)[1] == _LEADER_CHANGE:
        _, node_id = _LEADER_ID.unpack_from(record.value)
        yield NodeChange(
            at_ms=record.timestamp_ms,
            node_id=node_id,
            state="controller",
            epoch=epoch,
            offset=record.offset,
        )


def _voter_sets(record: LogRecord) -> Iterator[VoterSet]:
    if record.key is None or _SHORTS.unpack_from(record.key)[1] != _VOTERS:
        return
    fields, nodes = Fields(record.value or b"", _SHORT_BYTES), set()
    for _ in range(fields.varint() - 1):
        nodes.add(fields.integer())
        fields.take(_UUID_BYTES)
        for _ in range(fields.varint() - 1):
            # An endpoint: its name, host and port.
            _ = fields.text(), fields.text(), fields.take(_SHORT_BYTES), fields.tagged()
        # The range of kraft.version that it supports.
        _ = fields.unpack(_SHORTS), fields.tagged(), fields.tagged()
    yield VoterSet(offset=record.offset, at_ms=record.timestamp_ms, nodes=frozenset(nodes))


def _add(
    record: LogRecord,
    epoch: int,
    topics: dict[bytes, str],
    states: dict[tuple[bytes, int], PartitionChange],
    log: MetadataLog,
) -> None:
    fields = Fields(record.value or b"")
    _, kind, version = fields.varint(), fields.varint(), fields.varint()

    def change(key: tuple[bytes, int], state: PartitionChange) -> None:
        states[key] = state
        late_offset = record.offset if log.times_ms[-2:-1] == [record.timestamp_ms] else None
        log.changes.append(replace(state, fenced=log.fenced, late_offset=late_offset))

    if kind == _TOPIC:
        name = fields.text()
        if name in log.topic_ids:
            # The run has replaced a topic that a Compose file or an earlier run created.
            log.changes = [change for change in log.changes if change.topic != name]
        log.topic_ids[name] = fields.take(_UUID_BYTES)
        topics[log.topic_ids[name]] = name
    elif kind in (_PARTITION, _CHANGE):
        number, topic = fields.integer(), fields.take(_UUID_BYTES)
        state = (
            _partition(fields, version, topics[topic], number, record.timestamp_ms)
            if kind == _PARTITION
            else _changed(states[topic, number], fields.tagged(), record.timestamp_ms)
        )
        change((topic, number), state)
    elif kind == _CLEAR_ELR:
        # It follows a change of min.insync.replicas. An empty name stands for all topics.
        name = fields.text()
        for key, state in states.items():
            if state.elr and name in ("", state.topic) and log.topic_ids[state.topic] == key[0]:
                change(key, replace(state, elr=(), at_ms=record.timestamp_ms))
    elif kind in (*_STATES, _REGISTRATION_CHANGE):
        _add_registration(kind, fields, record.timestamp_ms, epoch, log)


def _add_registration(kind: int, fields: Fields, at_ms: int, epoch: int, log: MetadataLog) -> None:
    node_id = fields.integer()
    for new in _states_of_broker(kind, fields):
        log.registrations.append(NodeChange(at_ms=at_ms, node_id=node_id, state=new, epoch=epoch))
        # A broker that repeats its registration stays as it was.
        if new == "fenced":
            log.fenced |= {node_id}
        elif new == "unfenced":
            log.fenced -= {node_id}


_STATES = {
    _FENCE: "fenced",
    _UNFENCE: "unfenced",
    _REGISTER_BROKER: "registered",
    _REGISTER_CONTROLLER: CONTROLLER_REGISTERED,
}
_CHANGED_STATES = {b"\x01": "fenced", b"\xff": "unfenced"}


def _states_of_broker(kind: int, fields: Fields) -> list[str]:
    """Return the broker states in a record whose broker id has already been read."""
    if kind in _STATES:
        return [_STATES[kind]]
    fields.take(_EPOCH_BYTES)
    tagged = fields.tagged()
    state = _CHANGED_STATES.get(tagged.get(_FENCED, b""))
    log = [] if state is None else [state]
    return log + (["shutting down"] if tagged.get(_SHUTTING_DOWN) == b"\x01" else [])


def _partition(
    fields: Fields, version: int, topic: str, number: int, at_ms: int
) -> PartitionChange:
    replicas, isr, _, _ = (fields.integers() for _ in range(4))
    leader, leader_epoch, _ = (fields.integer() for _ in range(3))
    if version >= 1:
        fields.take(_UUID_BYTES * max(0, fields.varint() - 1))
    elr = fields.tagged().get(_PARTITION_ELR)
    return PartitionChange(
        topic=topic,
        partition=number,
        at_ms=at_ms,
        leader=None if leader == _NO_LEADER else leader,
        isr=isr,
        replicas=replicas,
        elr=Fields(elr).integers() if elr else (),
        leader_epoch=leader_epoch,
    )


_NODE_LISTS = {_ISR: "isr", _REPLICAS: "replicas", _CHANGE_ELR: "elr"}


def _changed(before: PartitionChange, tagged: Mapping[int, bytes], at_ms: int) -> PartitionChange:
    new: dict[str, Any] = {
        name: Fields(tagged[tag]).integers() for tag, name in _NODE_LISTS.items() if tag in tagged
    }
    if _LEADER in tagged:
        leader = Fields(tagged[_LEADER]).integer()
        new["leader"] = None if leader == _NO_LEADER else leader
        new["leader_epoch"] = before.leader_epoch + 1
    return replace(before, at_ms=at_ms, **new)
