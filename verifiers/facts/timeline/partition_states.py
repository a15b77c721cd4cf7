"""The intervals in which a partition certainly had a given leader and ISR.

Under KRaft, the metadata log has every change with the controller's timestamp, which `BrokerClock`
converts. Under ZooKeeper, timeline.jsonl and internal-timeline.jsonl record each state's version,
and nothing changed between two responses with the same version. A lane's files have leader epochs
as versions. Without any of these sources there are no states.
"""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from itertools import pairwise
from operator import attrgetter
from pathlib import Path

from harness.core.support.grouping import by_key
from harness.journals.faults import read_faults
from harness.journals.machine import MachineEvent
from harness.journals.run_dir import RunDir, write_atomically
from harness.journals.run_info import salvage_info
from harness.journals.samples import SAMPLES, Sample
from harness.journals.timeline import INTERNAL_TIMELINE, TIMELINE, PolledState
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.machine import machine_events
from verifiers.facts.timeline.metadata_log import MetadataLog, furthest, read_metadata_logs
from verifiers.run_folder.folder import TopicPartition


@dataclass(frozen=True, slots=True, kw_only=True)
class CommittedState:
    """One committed state of a partition.

    Attributes:
        replicas: the preferred leader first; empty if unknown.
        elr: the eligible leader replicas (KIP-966).
        after_ns: the earliest time it can have begun, on the harness's clock.
        from_ns: the time by which its batch had begun. It was committed later.
        to_ns: the last time at which it certainly held.
        joins_next: whether the next state follows directly, with none missed in between.
    """

    leader: int | None
    isr: tuple[int, ...]
    replicas: tuple[int, ...]
    elr: tuple[int, ...]
    leader_epoch: int
    after_ns: int
    from_ns: int
    to_ns: int
    joins_next: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Timeline:
    """The known leaders and ISRs of a run, and its samples.

    Attributes:
        states: by partition, in order; without partitions whose times are unknown.
        samples: the lines of samples.jsonl.
        lines: the lines of timeline.jsonl.
        log: the longest copy of the metadata log; None under ZooKeeper or if none was copied.
        logs: every node's copy, by service name.
        machine: the machine's stalls, CPU pressure and clock steps.
    """

    states: Mapping[TopicPartition, Sequence[CommittedState]]
    samples: Sequence[Sample]
    lines: Sequence[PolledState]
    log: MetadataLog | None
    clock: BrokerClock
    logs: Mapping[str, MetadataLog] = field(default_factory=dict)
    machine: Sequence[MachineEvent] = ()
    has_only_epochs: bool = False

    @property
    def source(self) -> str:
        """The source of the states: metadata-log, znodes, leader-epochs, or polled for none."""
        if not self.states:
            return "polled"
        if self.log is None:
            return "leader-epochs" if self.has_only_epochs else "znodes"
        return "metadata-log"


def read_timeline(path: Path) -> Timeline:
    """Read the timeline of a run folder, or raise `HistoryUnreadable`."""
    folder = RunDir.open(path)
    samples, lines = SAMPLES.read(folder.path), TIMELINE.read(folder.path)
    clock = BrokerClock.read(samples, read_faults(path))
    logs = read_metadata_logs(path / "cluster")
    log = furthest(logs)
    if log is None:
        states = _by_versions([*lines, *INTERNAL_TIMELINE.read(folder.path)])
    else:
        states = _by_log(log, clock_of_log(log, clock))
    return Timeline(
        states=states,
        samples=samples,
        lines=lines,
        log=log,
        clock=clock,
        logs=logs,
        machine=machine_events(folder.path, samples),
        has_only_epochs=salvage_info(folder.meta())[0].cluster.is_shared,
    )


def clock_of_log(log: MetadataLog, clock: BrokerClock) -> BrokerClock:
    """Return the clock for the timestamps of a metadata log."""
    return clock.of_nodes(log.writers).in_order(log.times_ms)


def write_states(timeline: Timeline, topics: Sequence[str], path: Path) -> None:
    """Write the states of some topics to `spells.jsonl` in a run folder, if there are any."""
    target = path / "spells.jsonl"
    rows = [
        {"topic": tp[0], "partition": tp[1], **asdict(state)}
        for tp, states in sorted(timeline.states.items())
        if tp[0] in topics
        for state in states
    ]
    if rows:
        write_atomically(target, "".join(json.dumps(row) + "\n" for row in rows))
    else:
        target.unlink(missing_ok=True)


def _by_log(log: MetadataLog, clock: BrokerClock) -> dict[TopicPartition, list[CommittedState]]:
    last = clock.span_ns(log.last_ms)
    states: dict[TopicPartition, list[CommittedState]] = {}
    for tp, changes in by_key(log.changes, attrgetter("topic", "partition")).items():
        began = [span_ns for change in changes if (span_ns := clock.span_ns(change.at_ms))]
        if last is None or len(began) < len(changes):
            # The brokers' clock was not sampled, so these changes cannot be timed.
            continue
        ends = [*(after_ns for after_ns, _ in began[1:]), last[0]]
        states[tp] = [
            CommittedState(
                leader=change.leader,
                isr=change.isr,
                replicas=change.replicas,
                elr=change.elr,
                leader_epoch=change.leader_epoch,
                after_ns=after_ns,
                from_ns=from_ns,
                to_ns=to_ns,
                joins_next=change is not changes[-1],
            )
            for change, (after_ns, from_ns), to_ns in zip(changes, began, ends, strict=True)
        ]
    return states


def _by_versions(lines: Iterable[PolledState]) -> dict[TopicPartition, list[CommittedState]]:
    versions = (line for line in lines if line.version is not None)
    states: dict[TopicPartition, list[CommittedState]] = {}
    for tp, lines_of_partition in by_key(versions, attrgetter("topic_partition")).items():
        for line, following in pairwise(lines_of_partition):
            states.setdefault(tp, []).append(_state(states.get(tp), line, following))
    return states


def _state(
    earlier: Sequence[CommittedState] | None, line: PolledState, following: PolledState
) -> CommittedState:
    """Return the state that a line of timeline.jsonl names, up to the next line.

    The last line of a partition repeats its last state.
    """
    return CommittedState(
        leader=line.leader,
        isr=line.isr,
        replicas=line.replicas,
        elr=(),
        leader_epoch=line.leader_epoch or 0,
        after_ns=earlier[-1].to_ns if earlier else 0,
        from_ns=line.time_ns,
        to_ns=following.held_ns or line.asked_ns or 0,
        joins_next=following.version == (line.version or 0) + 1,
    )
