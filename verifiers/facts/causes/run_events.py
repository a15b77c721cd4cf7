"""The events of a run that explain violations and show situations, on the harness's clock.

They come from the fault journal, the metadata log, broker logs and client histories. Events that
the run did not record are never inferred.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise
from operator import attrgetter, itemgetter
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc

from harness.core.coordinators import OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from harness.core.support.grouping import by_key
from harness.journals.faults import RecordedFault
from harness.journals.members import MEMBERS, GroupEvent
from harness.journals.run_dir import RunDir
from harness.journals.samples import WatermarkSample, samples_of
from verifiers.facts.causes.intervals import Intervals
from verifiers.facts.replicas.truncations import Truncation
from verifiers.facts.scanning.sends import Sends, SendsWanted
from verifiers.facts.timeline.metadata_log import MetadataLog, NodeChange
from verifiers.facts.timeline.partition_states import CommittedState, Timeline, clock_of_log
from verifiers.run_folder.broker_logs import broker_logs, logged_ms, open_log_bytes, utc_offset_of
from verifiers.run_folder.folder import RunInput, TopicPartition, partition_name
from verifiers.run_folder.large_files import LargeFiles
from verifiers.spark import storage

_LOG_LINES = {
    # LogLoader since 2.8, Log before; LogManager where the whole folder is recovered.
    "recovered": re.compile(rb"Recovering unflushed segment|no clean shutdown file was found"),
    "directory offline": re.compile(rb"Stopping serving logs in dir"),
    "corrupt": re.compile(rb"Found invalid messages in log segment|Found a corrupted index file"),
    "refused": re.compile(rb"NotEnoughReplicasException"),
    "transaction timed out": re.compile(rb"ompleted rollback of .*transaction.* due to timeout"),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class LeaderChange:
    """A partition lost or changed its leader, between `after_ns` and `at_ns`."""

    partition: TopicPartition
    after_ns: int
    at_ns: int
    before: CommittedState
    after: CommittedState

    @property
    def where(self) -> str:
        """The partition's name, such as orders-0."""
        return partition_name(self.partition)


def _change(
    partition: TopicPartition, before: CommittedState, after: CommittedState
) -> LeaderChange:
    return LeaderChange(
        partition=partition, after_ns=before.to_ns, at_ns=after.from_ns, before=before, after=after
    )


@dataclass(kw_only=True)
class RunEvents:
    """The events of one run. `sends` is empty until the history is scanned for `sends_wanted`."""

    run: RunInput
    timeline: Timeline
    truncations: Sequence[Truncation] = ()
    sends: Sends = field(default_factory=Sends)

    @property
    def tested(self) -> frozenset[str]:
        """The names of the topics under test."""
        return frozenset(self.run.info.topic_names)

    @property
    def controllers(self) -> frozenset[int]:
        """The node ids of the KRaft voters; empty under ZooKeeper."""
        cluster = self.run.info.cluster
        if cluster.uses_zookeeper:
            return frozenset()
        return frozenset(cluster.voter_ids)

    # -- faults ------------------------------------------------------------------------------------

    @cached_property
    def faults(self) -> tuple[RecordedFault, ...]:
        """The injected faults that had victims, in order. One never healed ends with the run."""
        last_ns = max((states[-1].to_ns for states in self.timeline.states.values()), default=0)
        return tuple(
            fault if fault.is_healed else replace(fault, end_ns=self.run.info.ended_ns or last_ns)
            for fault in self.run.decided_faults
            if fault.injected_ns is not None and fault.victims
        )

    @cached_property
    def fault_spans(self) -> Intervals[RecordedFault]:
        """`faults`, each from its decision to its end."""
        return Intervals(self.faults, attrgetter("decided_ns", "end_ns"))

    @cached_property
    def decided_spans(self) -> Intervals[RecordedFault]:
        """The same for all decided faults. One that was never healed has no end."""
        return Intervals(self.run.decided_faults, attrgetter("decided_ns", "end_ns"))

    def fault_on(
        self, node_id: int | None, at_ns: int, *, aftermath_ns: int = 0
    ) -> RecordedFault | None:
        """Return a node's latest fault that was active at `at_ns` or `aftermath_ns` before.

        A request fault usually has every node as a victim, so any other fault takes precedence.
        """
        near = self.fault_spans.during(at_ns - aftermath_ns, at_ns)
        hits = [fault for fault in near if node_id in fault.victims]
        return max(reversed(hits), key=lambda fault: not fault.traits.hits_requests, default=None)

    # -- partitions --------------------------------------------------------------------------------

    def states(
        self, *, of: Iterable[str] | None = None
    ) -> Iterator[tuple[TopicPartition, Sequence[CommittedState]]]:
        """Yield each partition's committed states since the start of the load.

        `of` names the topics; the default is those under test.
        """
        topics = self.tested if of is None else frozenset(of)
        for partition, states in self.timeline.states.items():
            if partition[0] in topics:
                yield partition, [state for state in states if state.to_ns >= self.run.origin_ns]

    @cached_property
    def state_spans(self) -> Mapping[TopicPartition, Intervals[CommittedState]]:
        """`states` of the topics under test, each for as long as it certainly held."""
        span_of = attrgetter("from_ns", "to_ns")
        return {partition: Intervals(states, span_of) for partition, states in self.states()}

    @cached_property
    def leader_changes(self) -> tuple[LeaderChange, ...]:
        """All leader changes in order, including those of the internal topics."""
        topics = self.tested | {OFFSETS_TOPIC, TRANSACTIONS_TOPIC}
        changes = [
            _change(partition, before, after)
            for partition, states in self.states(of=topics)
            for before, after in pairwise(states)
            if before.leader is not None and after.leader != before.leader
        ]
        return tuple(sorted(changes, key=lambda change: change.at_ns))

    @cached_property
    def isr_shrinks(self) -> Sequence[tuple[int, str, set[int]]]:
        """The time, partition name and removed brokers, in order, including the internal topics."""
        topics = self.tested | {OFFSETS_TOPIC, TRANSACTIONS_TOPIC}
        shrinks = [
            (after.from_ns, partition_name(partition), removed)
            for partition, states in self.states(of=topics)
            for before, after in pairwise(states)
            if (removed := set(before.isr) - set(after.isr))
        ]
        return sorted(shrinks, key=itemgetter(0))

    @cached_property
    def unclean_elections(self) -> tuple[LeaderChange, ...]:
        """Elections, in any topic, of a broker that was neither in the ISR nor eligible.

        Without eligible leader replicas (KIP-966), a leaderless partition keeps its last ISR.
        """
        topics = {topic for topic, _ in self.timeline.states}
        return tuple(
            _change(partition, before, after)
            for partition, states in self.states(of=topics)
            for before, after in pairwise(states)
            if is_unclean(before, after)
        )

    @property
    def last_known_leaders(self) -> list[LeaderChange]:
        """The unclean elections from an empty ISR, which elect the last known leader (KIP-966)."""
        return [change for change in self.unclean_elections if not change.before.isr]

    @cached_property
    def tested_leader_changes(self) -> list[LeaderChange]:
        """The leader changes of the topics under test, in order."""
        return [change for change in self.leader_changes if change.partition[0] in self.tested]

    @cached_property
    def losses(self) -> list[LeaderChange]:
        """The leader changes of the topics under test that a fault caused."""
        return self.losses_of(self.tested)

    def losses_of(self, topics: Collection[str]) -> list[LeaderChange]:
        """Return the leader changes of these topics that a fault caused."""
        changes = [change for change in self.leader_changes if change.partition[0] in topics]
        return [change for change in changes if self.cause_of(change)]

    def cause_of(self, change: LeaderChange) -> RecordedFault | None:
        """Return the fault that cost a partition its leader, or None if none did."""
        return self.fault_on_leader(change, aftermath_ns=_SESSION_NS)

    def fault_on_leader(
        self, change: LeaderChange, *, aftermath_ns: int = 0
    ) -> RecordedFault | None:
        """Return the old leader's fault, unless it is a request fault that cannot be the cause."""
        leader = change.before.leader
        fault = self.fault_on(leader, change.after_ns, aftermath_ns=aftermath_ns)
        if fault is None or not fault.traits.hits_requests:
            return fault
        # Lost heartbeats can get a broker fenced. Only the last ISR member then stays in the ISR.
        was_fenced = change.after.leader is None or leader not in change.after.isr
        return fault if fault.traits.takes_roles and was_fenced else None

    # -- nodes -------------------------------------------------------------------------------------

    @cached_property
    def registrations(self) -> Sequence[tuple[int, NodeChange]]:
        """Changes of broker registrations, with their latest possible times; KRaft only."""
        return self._timed(self.timeline.log.registrations if self.timeline.log else ())

    @cached_property
    def registration_times(self) -> Intervals[tuple[int, NodeChange]]:
        return Intervals(self.registrations, itemgetter(0, 0))

    @cached_property
    def elected_controllers(self) -> Sequence[tuple[int, NodeChange]]:
        """Elections of the active controller, with their latest possible times; KRaft only."""
        return self._timed(self.timeline.log.controllers if self.timeline.log else ())

    def _timed(self, changes: Iterable[NodeChange]) -> list[tuple[int, NodeChange]]:
        log = self.timeline.log
        latest_ns = clock_of_log(log or MetadataLog(), self.timeline.clock).latest_ns
        timed = ((latest_ns(change.at_ms), change) for change in changes)
        return [(at_ns, change) for at_ns, change in timed if at_ns is not None]

    # -- brokers' own logs -------------------------------------------------------------------------

    @cached_property
    def cuts(self) -> tuple[tuple[int, Truncation], ...]:
        """Truncations by faults, and of tested logs during the load, with their latest times."""
        placed = [
            (self.run_time_ns(cut.at_ms, cut.broker) if cut.at_ns is None else cut.at_ns, cut)
            for cut in self.truncations
            if cut.cause or cut.topic in self.tested
        ]
        known = [(at_ns, cut) for at_ns, cut in placed if at_ns is not None]
        return tuple(sorted(known, key=itemgetter(0)))

    @cached_property
    def broker_lines(self) -> Mapping[str, Sequence[tuple[int, int]]]:
        """The latest time and the broker of each log line that matches `_LOG_LINES`, by kind."""
        matches: dict[str, list[tuple[int, int]]] = {kind: [] for kind in _LOG_LINES}
        for broker, file in broker_logs(RunDir(self.run.path)):
            utc_offset_ms = utc_offset_of(file)
            with open_log_bytes(file) as content:
                dated = b""
                for line in content:
                    # An exception is logged below the line that has its timestamp.
                    dated = line if line.startswith(b"[") else dated
                    kinds = [kind for kind, pattern in _LOG_LINES.items() if pattern.search(line)]
                    if not kinds:
                        continue
                    at_ns = self.run_time_ns(
                        logged_ms(dated.decode(errors="replace"), utc_offset_ms), broker
                    )
                    if at_ns is not None:
                        matches[kinds[0]].append((at_ns, broker))
        return {kind: sorted(lines) for kind, lines in matches.items()}

    def run_time_ns(self, at_ms: int | None, broker: int | None) -> int | None:
        """Convert a broker's or (None) a client's time to the harness's; None before the load."""
        clock = self.timeline.clock.of_nodes(() if broker is None else (broker,))
        at_ns = None if at_ms is None else clock.latest_ns(at_ms)
        return at_ns if at_ns is not None and at_ns >= self.run.origin_ns else None

    # -- clients -----------------------------------------------------------------------------------

    @cached_property
    def client_events(self) -> list[dict[str, Any]]:
        """The clients' rebalance, fenced, takeover, fetch-source and close events, in order."""
        return self.events_of("rebalance", "fenced", "takeover", "fetch-source", "close")

    def events_of(self, *kinds: str) -> list[dict[str, Any]]:
        """Return the clients' events of some kinds, in order."""
        wanted = pa.array(kinds)
        tables = [storage.read_parquet(file) for file in self._files("event")]
        rows = [row for t in tables for row in t.filter(pc.is_in(t["f"], wanted)).to_pylist()]
        return sorted(rows, key=lambda row: row["time_ns"])

    @cached_property
    def lost_partitions(self) -> list[dict[str, Any]]:
        """The events in which a member lost a partition because its session expired."""
        return [e for e in self.client_events if (e["f"], e["detail"]) == ("rebalance", "lost")]

    @property
    def sends_wanted(self) -> SendsWanted:
        """The leader changes and faults at which sends in flight must be counted."""
        changes = by_key(self.tested_leader_changes, attrgetter("partition"))
        moments = {
            tp: [change.after_ns for change in of_partition] for tp, of_partition in changes.items()
        }
        faults = (*self.faults, *self.run.app_faults)
        spans = {fault.id: (fault.decided_ns, fault.end_ns) for fault in faults}
        for operation in self.run.operations:
            until_ns = max(operation.end_ns, operation.decided_ns + _SHORTEST_OPERATION_NS)
            spans[operation.id] = operation.decided_ns, until_ns
        for fault in self.faults:
            if fault.parent in spans and fault.end_ns - fault.decided_ns < _SHORTEST_OPERATION_NS:
                # Such as the isolation of a burst, during which every producer may be waiting.
                spans[fault.id] = spans[fault.parent]
        return SendsWanted(moments=moments, faults=spans)

    def committed_by(self, send: Mapping[str, Any]) -> int | None:
        """Return when the high watermark was first seen above a send's offset, None if never."""
        samples = self.watermarks.get((send["topic"], send["partition"]), ())
        above = (sample for sample in samples if sample.offset > send["offset"])
        return next((sample.answered_ns for sample in above), None)

    @cached_property
    def watermarks(self) -> Mapping[TopicPartition, Sequence[WatermarkSample]]:
        """The high watermark samples of each partition, in order."""
        sampled = samples_of(WatermarkSample, self.timeline.samples)
        return by_key(sampled, attrgetter("topic_partition"))

    def send_timeouts(self) -> Iterator[int]:
        """Yield when each send ended with a timeout."""
        for file in self._files("send"):
            sends = storage.read_parquet(file, ["error", "complete_ns"])
            is_expired = pc.match_substring(sends["error"].cast("string"), "_TIMED_OUT")
            yield from sends.filter(is_expired)["complete_ns"].drop_null().to_pylist()

    @cached_property
    def transactions(self) -> list[dict[str, Any]]:
        """The transactions whose commit was tried: process, number and times."""
        tables = [storage.read_parquet(file) for file in self._files("txn")]
        return [row for t in tables for row in t.filter(t["committing"]).to_pylist()]

    @cached_property
    def moves(self) -> list[GroupEvent]:
        """The lines of members.jsonl."""
        return MEMBERS.read(self.run.path)

    def _files(self, dataset: str) -> list[str]:
        large = LargeFiles.of(self.run.path)
        files = large.within(self.run.path / "history" / dataset, ".parquet")
        return [large.name(file) for file in files]


def is_unclean(before: CommittedState, after: CommittedState) -> bool:
    """Return whether the new leader was neither in the ISR nor an eligible leader replica."""
    is_outside = after.leader not in (None, *before.isr, *before.elr)
    return is_outside and not _completes_reassignment(before, after)


def _completes_reassignment(before: CommittedState, after: CommittedState) -> bool:
    """Return whether the leader was removed: its successor joins the ISR in the same change.

    A cancellation removes the new replicas instead, and keeps the old ones, which Kafka lists last.
    """
    is_cancelled = set(before.replicas[-1:]) <= set(after.replicas) < set(before.replicas)
    return (
        bool(after.replicas) and before.leader not in (None, *after.replicas) and not is_cancelled
    )


def after_silence(events: Iterable[tuple[int, int]], silence_ns: int) -> Iterator[tuple[int, int]]:
    """Yield the first of each burst in ordered (time, source) pairs."""
    last_ns: dict[int, int] = {}
    for at_ns, source in events:
        if at_ns - last_ns.get(source, 0) > silence_ns:
            yield at_ns, source
        last_ns[source] = at_ns


_SHORTEST_OPERATION_NS = 5_000_000_000
"""An operation may be confirmed within milliseconds. The next sends still meet its result."""
_SESSION_NS = 30_000_000_000
"""How long after a fault is healed its victim may still lose leadership, as old sessions expire."""
