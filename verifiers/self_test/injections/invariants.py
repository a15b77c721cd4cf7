"""Injected violations of the replication protocol's invariants.

Each replaces the recorded states of the replicas by a few readings, so that it breaks only one.
"""

import struct
from dataclasses import dataclass

from harness.journals.replica_states import REPLICA_STATES, ReplicaState, ReplicaStatesFile
from harness.journals.run_dir import RunDir
from verifiers.facts.features.invariants import INVARIANTS
from verifiers.facts.invariants.check import METADATA_LOG
from verifiers.facts.invariants.findings import Invariant
from verifiers.facts.timeline.partition_states import CommittedState
from verifiers.run_folder.broker_logs import broker_logs, in_utc
from verifiers.run_folder.folder import TopicPartition, partition_name
from verifiers.self_test.injection import InjectedChange, injected, injection, violation_at
from verifiers.self_test.keyed_batches import metadata_batch
from verifiers.self_test.run_contents import NotInjectable, first_of
from verifiers.self_test.run_copy import RunCopy

_STEP_NS = 100_000_000
_ORDER_NS = 4 * _STEP_NS
"""An injection takes place within this time from the start of the load."""
_UNUSED = 9999
"""No run has this partition, node id or quorum epoch."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Setting:
    """A partition at the start of the load. `wall_ms` is the brokers' clock at `at_ns`.

    The brokers' monotonic clock is `ahead_ns` ahead of the harness's.
    """

    copy: RunCopy
    folders: dict[int, str]
    tp: TopicPartition
    state: CommittedState
    leader: int
    follower: int
    at_ns: int
    wall_ms: int
    ahead_ns: int

    def append(self, broker: int, file: str, line: str) -> None:
        self.copy.edit_bytes(f"{self.folders[broker]}/{file}", lambda old: old + line.encode())

    def read(self, broker: int, end: int, *, since_ns: int) -> None:
        reading = ReplicaState(
            broker,
            since_ns + self.ahead_ns,
            self.at_ns + _ORDER_NS + self.ahead_ns,
            0,
            end,
            end,
            self.state.leader_epoch,
            isr=self.state.isr if broker == self.leader else (),
        )
        self.append(broker, REPLICA_STATES, reading.line(partition_name(self.tp)))

    def log(self, text: str) -> None:
        """Add a line to the follower's log, while the readings hold."""
        at_ms = self.wall_ms + _ORDER_NS // 2_000_000
        self.append(self.follower, "server.log", f"[{in_utc(at_ms)}] INFO {text}\n")

    def result(self, what: str, invariant: Invariant, kind: str, offset: int) -> InjectedChange:
        return injected(
            f"in {partition_name(self.tp)}, broker {self.follower} {what}",
            violation_at(str(invariant), self.tp, offset, kind=kind),
        )


def _setting(copy: RunCopy) -> _Setting:
    """Remove all readings from the copy, and choose a partition."""
    contents = copy.contents
    at_ns, logs = contents.run.origin_ns, dict(broker_logs(RunDir(contents.path)))
    if any(contents.has_any(Invariant, tp) for tp in (*contents.timeline.states, METADATA_LOG)):
        raise NotInjectable("the unchanged run already breaks an invariant")
    tp, state, leader, follower = first_of(
        (
            (tp, state, state.leader, follower)
            for tp in contents.topic_partitions
            for state in contents.timeline.states.get(tp, ())[:1]
            for follower in state.isr
            if state.leader is not None
            and follower != state.leader
            and max(at_ns, state.from_ns) + 2 * _ORDER_NS < state.to_ns
        ),
        "no partition began the load with an in-sync follower",
    )
    at_ns = max(at_ns, state.from_ns)
    clock = ReplicaStatesFile(logs[follower].with_name(REPLICA_STATES), follower).clock
    time_ns, wall_ms = first_of(clock, "the replicas were not sampled")
    ahead_ns = time_ns - sum(contents.timeline.clock.monotonic.span_ns(time_ns)) // 2
    setting = _Setting(
        copy=copy,
        tp=tp,
        state=state,
        leader=leader,
        follower=follower,
        at_ns=at_ns,
        folders={node: contents.name_within(log.parent) for node, log in logs.items()},
        wall_ms=wall_ms + (at_ns + ahead_ns - time_ns) // 1_000_000,
        ahead_ns=ahead_ns,
    )
    for folder in setting.folders.values():
        line = f"C {at_ns + ahead_ns + _STEP_NS} {setting.wall_ms + _STEP_NS // 1_000_000} .\n"
        copy.write(f"{folder}/{REPLICA_STATES}", line.encode())
    return setting


@injection("unsafe-high-watermark", feature=INVARIANTS)
def watermark_past_follower(copy: RunCopy) -> InjectedChange:
    """Let the leader commit a record that an in-sync follower lacks."""
    s = _setting(copy)
    s.read(s.leader, 1, since_ns=s.at_ns)
    s.read(s.follower, 0, since_ns=s.at_ns)
    return s.result("was passed by the high watermark", Invariant.WATERMARK, "past-isr", 0)


@injection("incomplete-replica", feature=INVARIANTS)
def member_without_records(copy: RunCopy) -> InjectedChange:
    """Let a follower lack a record that was committed before it became a member."""
    s = _setting(copy)
    s.read(s.leader, 1, since_ns=s.state.from_ns - _STEP_NS)
    s.read(s.follower, 0, since_ns=s.at_ns)
    return s.result("was in the ISR with an empty log", Invariant.COMPLETENESS, "isr", 0)


@injection("committed-truncation", feature=INVARIANTS)
def truncation_below_watermark(copy: RunCopy) -> InjectedChange:
    """Let an in-sync follower log the truncation of a committed record."""
    s = _setting(copy)
    s.read(s.leader, 1, since_ns=s.at_ns)
    s.read(s.follower, 1, since_ns=s.at_ns)
    s.log(f"[UnifiedLog partition={partition_name(s.tp)}, dir=/data] Truncating to offset 0")
    return s.result("truncated a committed record", Invariant.TRUNCATION, "truncated", 0)


@injection("premature-removal", feature=INVARIANTS)
def cleaner_past_watermark(copy: RunCopy) -> InjectedChange:
    """Let a cleaner log a range that ends above the high watermark."""
    s = _setting(copy)
    s.read(s.follower, 1, since_ns=s.at_ns)
    name = partition_name(s.tp)
    s.log(f"Building offset map for log {name} for 1 segments in offset range [0, 2).")
    return s.result("compacted an uncommitted record", Invariant.REMOVAL, "cleaner", 1)


@injection("derived-state-divergence", feature=INVARIANTS)
def other_stable_offset(copy: RunCopy) -> InjectedChange:
    """Give two replicas with the same log different last stable offsets."""
    s = _setting(copy)
    for stable, broker in enumerate((s.follower, s.leader)):
        time_ns = s.at_ns + s.ahead_ns + _STEP_NS
        line = f"D {partition_name(s.tp)} {time_ns} 1 0 none none 0:0 {stable} .\n"
        s.append(broker, REPLICA_STATES, line)
    what = "had another last stable offset than its leader"
    return s.result(what, Invariant.DERIVED_STATE, "last-stable-offset", 1)


@injection("unsafe-quorum", feature=INVARIANTS)
def second_vote(copy: RunCopy) -> InjectedChange:
    """Let a node log two votes in one epoch."""
    s = _setting(copy)
    for candidate in (1, 2):
        s.log(
            f"Vote request (replicaEpoch={_UNUSED}, replicaId={candidate}, lastOffsetEpoch=1, "
            "lastOffset=1) is granted"
        )
    return injected(
        f"node {s.follower} voted for two candidates in epoch {_UNUSED}",
        violation_at("unsafe-quorum", METADATA_LOG, 1, kind="second-vote"),
    )


@injection("unsafe-partition-change", feature=INVARIANTS)
def fenced_broker_joins(copy: RunCopy) -> InjectedChange:
    """Add a longer copy of the metadata log, in which a fenced broker joins a new partition."""
    contents = copy.contents
    longest = (each for each in contents.timeline.logs.items() if each[1] is contents.timeline.log)
    service, log = first_of(longest, "the run has no metadata log")
    segments = sorted((contents.path / "cluster" / service / "metadata").glob("**/*.log"))
    topic = contents.some_partition[0]
    topic_id = log.topic_ids[topic]

    def partition_record(*isr: int) -> bytes:
        members = struct.pack(f">b{len(isr)}i", len(isr) + 1, *isr)
        rest = struct.pack(">bbiiib", 1, 1, 1, 0, 0, 0)
        return struct.pack(">bbbi16s", 1, 3, 0, _UNUSED, topic_id) + 2 * members + rest

    fence_record = struct.pack(">bbbiqb", 1, 7, 0, _UNUSED, 0, 0)
    values = (fence_record, partition_record(1), partition_record(1, _UNUSED))
    epoch, last_offset = log.end
    added = (
        metadata_batch(offset, epoch, value, at_ms=log.last_ms)
        for offset, value in enumerate(values, last_offset + 1)
    )
    (copy.path / "cluster/injected/metadata").mkdir(parents=True)
    content = b"".join([*(segment.read_bytes() for segment in segments), *added])
    copy.write(f"cluster/injected/metadata/{segments[0].name}", content)
    return injected(
        f"the fenced broker {_UNUSED} joined the ISR of {topic}-{_UNUSED}",
        violation_at("unsafe-partition-change", (topic, _UNUSED), kind="fenced-joined"),
    )


@injection(rule="invariants-checked", feature=INVARIANTS)
def states_of_one_node_missing(copy: RunCopy) -> InjectedChange:
    """Remove one node's states."""
    files = sorted(copy.path.glob(f"cluster/*/{REPLICA_STATES}"))
    sampled = [file for file in files if file.stat().st_size]
    file = first_of(sampled[1:], "fewer than two nodes were sampled")
    file.unlink()
    return injected(f"{REPLICA_STATES} of {file.parent.name} is missing")
