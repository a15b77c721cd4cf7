"""Reads the replicas that were copied from the brokers' disks, with their checkpoints."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from operator import attrgetter
from pathlib import Path

from harness.core.support.grouping import by_key
from harness.journals.log_starts import LogStart, read_log_starts
from harness.journals.parsing import as_unreadable
from harness.journals.replicas import COPIED_LOGS, REPLICA_EPOCHS
from harness.journals.run_dir import RunDir
from harness.journals.run_info import TopicInfo
from harness.journals.timeline import TIMELINE, PolledState
from verifiers.facts.replicas.checkpoints import epochs_in, offsets_in
from verifiers.facts.replicas.truncations import Truncation, truncations_of
from verifiers.run_folder.folder import RunInput, TopicPartition
from verifiers.run_folder.large_files import LargeFiles

MAX_OFFSET = (1 << 63) - 1
"""An offset that no log reaches."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Replica:
    """One replica on a broker's disk.

    Attributes:
        segments: the segment files, by offset. For a run on remote storage they are not local.
        epochs: the (leader epoch, first offset) entries of its leader-epoch checkpoint; None
            without that file, as before 0.11.
        high_watermark: the checkpointed value, written every five seconds; None if there is none.
        recovery_point: the offset up to which the log is flushed; None if not checkpointed.
        in_sync: it was in the final ISR; None if unknown.
        leads: it was the final leader.
    """

    broker: int
    topic: str
    partition: int
    segments: tuple[Path, ...]
    sizes_bytes: tuple[int, ...]
    epochs: tuple[tuple[int, int], ...] | None
    high_watermark: int | None
    recovery_point: int | None
    log_start: int
    in_sync: bool | None
    leads: bool

    @property
    def topic_partition(self) -> TopicPartition:
        return (self.topic, self.partition)

    @property
    def key(self) -> tuple[int, str, int]:
        return (self.broker, *self.topic_partition)

    @property
    def name(self) -> str:
        return f"{self.topic}-{self.partition}"

    @property
    def epoch_offsets(self) -> tuple[tuple[int, int, int], ...]:
        """(epoch, first offset, exclusive end offset) for each checkpoint entry."""
        entries = self.epochs or ()
        ends = [first for _, first in entries[1:]] + [MAX_OFFSET]
        return tuple(
            (epoch, since, until) for (epoch, since), until in zip(entries, ends, strict=False)
        )

    @property
    def first_segment(self) -> int:
        return int(self.segments[0].stem) if self.segments else 0

    @property
    def last_segment(self) -> int:
        return int(self.segments[-1].stem) if self.segments else 0


@dataclass(frozen=True, slots=True, kw_only=True)
class CopiedReplicas:
    """All replicas of a run.

    Attributes:
        replicas: sorted by topic, partition and broker.
        cuts: all truncations, including those of logs that were not copied.
        reasons: messages that explain missing replicas.
    """

    replicas: tuple[Replica, ...] = ()
    cuts: tuple[Truncation, ...] = ()
    reasons: tuple[str, ...] = ()

    def by_partition(self) -> dict[TopicPartition, list[Replica]]:
        return by_key(self.replicas, attrgetter("topic_partition"))


def epoch_starts(
    replicas: Iterable[Replica],
) -> dict[TopicPartition, tuple[tuple[int, int], ...]]:
    """Return each partition's epoch start offsets, from the replica with the most entries."""
    starts: dict[TopicPartition, tuple[tuple[int, int], ...]] = {}
    for replica in replicas:
        entries = replica.epochs or ()
        if len(entries) > len(starts.get(replica.topic_partition, ())):
            starts[replica.topic_partition] = entries
    return starts


def read_copied(run: RunInput) -> CopiedReplicas:
    """Return the replicas in a run folder. Raises HistoryUnreadable if the manifest is corrupt."""
    folder = RunDir(run.path)
    manifest = COPIED_LOGS.read(run.path)
    if manifest is None:
        reason = "The brokers' logs were not copied: replicas are not compared."
        return CopiedReplicas(
            cuts=tuple(truncations_of(folder, run.journal)),
            reasons=(reason,) if run.info.cluster.is_judged else (),
        )
    large = LargeFiles.of(folder.path)
    # Leader and ISR of each partition, as last seen.
    last = {state.topic_partition: state for state in TIMELINE.read(run.path)}
    reasons = list(manifest.reasons)
    with as_unreadable(f"{run.path / COPIED_LOGS.name} {COPIED_LOGS.problem}"):
        replicas: list[Replica] = []
        for number, broker in sorted(manifest.brokers.items(), key=lambda item: int(item[0])):
            home = folder.path / "cluster" / broker.service
            if broker.copied:
                replicas += _replicas(home, int(number), set(broker.partitions), last, large)
            elif broker.why:
                reasons.append(f"The logs of broker {number} were not copied: {broker.why}.")
        cuts = tuple(truncations_of(folder, run.journal))
    lows = {(end.topic, end.partition): end.low for end in run.ends}
    starts = read_log_starts(run.path)
    replicas = [
        with_current_start(each, highest_start(each, lows.get(each.topic_partition, 0), starts))
        for each in replicas
    ]
    if run.changes:
        # A broker deletes a replica some time after it was moved, and not at all once it has left.
        replicas = [replica for replica in replicas if _is_assigned(replica, last)]
    if not reasons:
        reasons += _missing(replicas, run.final_topics, last)
    replicas.sort(key=lambda replica: (replica.topic, replica.partition, replica.broker))
    return CopiedReplicas(replicas=tuple(replicas), cuts=cuts, reasons=tuple(reasons))


def _replicas(
    home: Path,
    broker: int,
    wanted: set[str],
    last: Mapping[TopicPartition, PolledState],
    large: LargeFiles,
) -> Iterator[Replica]:
    for disk in large.folders_within(home):
        if not disk.name.startswith("data"):
            continue
        watermarks, recovered, starts = (
            offsets_in(_text_or_empty(disk / f"{name}-offset-checkpoint"))
            for name in ("replication", "recovery-point", "log-start")
        )
        for log in large.folders_within(disk):
            if log.name not in wanted:
                continue
            topic, _, number = log.name.rpartition("-")
            tp = (topic, int(number))
            epochs = log / REPLICA_EPOCHS
            state = last.get(tp)
            segments = large.within(log, ".log")
            yield Replica(
                broker=broker,
                topic=topic,
                partition=int(number),
                segments=tuple(segments),
                sizes_bytes=tuple(map(large.size_bytes, segments)),
                epochs=epochs_in(_text_or_empty(epochs)) if epochs.is_file() else None,
                high_watermark=watermarks.get(tp),
                recovery_point=recovered.get(tp),
                log_start=starts.get(tp, 0),
                in_sync=None if state is None else broker in state.isr,
                leads=state is not None and state.leader == broker,
            )


def highest_start(replica: Replica, leader_start: int, starts: Iterable[LogStart]) -> int:
    """Return the highest log start offset that the run's records explain for a replica.

    It can be above the final leader's: a leader may carry out a DeleteRecords request and lose
    leadership before its successor has learned the new start.
    """
    explained = (
        line.offset
        for line in starts
        if (line.topic, line.partition) == replica.topic_partition
        and line.broker in (None, replica.broker)
    )
    return max([leader_start, *explained])


def with_current_start(replica: Replica, limit: int) -> Replica:
    """Correct a log start offset that is stale, because it is checkpointed only once a minute.

    When its log start advances, a replica at once moves its first leader epoch entry there. The
    `highest_start` limits that, so a wrong entry is still found.
    """
    first_entry = replica.epochs[0][1] if replica.epochs else 0
    return replace(replica, log_start=max(replica.log_start, min(first_entry, limit)))


def _is_assigned(replica: Replica, last: Mapping[TopicPartition, PolledState]) -> bool:
    state = last.get(replica.topic_partition)
    return state is None or not state.replicas or replica.broker in state.replicas


def _text_or_empty(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""


def _missing(
    replicas: list[Replica],
    topics: Iterable[TopicInfo],
    last: Mapping[TopicPartition, PolledState],
) -> list[str]:
    """Return a message if some replicas cannot be compared."""
    counts = Counter(replica.topic_partition for replica in replicas)
    missing = []
    for topic in topics:
        for partition in range(topic.partitions):
            tp = (topic.name, partition)
            here, wanted = counts[tp], topic.replication_factor
            name = f"{topic.name}-{partition}"
            if here < wanted:
                missing.append(f"{name} has {here} of its {wanted} replicas on disk")
            elif tp not in last:
                missing.append(f"the final ISR of {name} is unknown")
    if not missing:
        return []
    shown = "; ".join(missing[:5]) + ("; …" if len(missing) > 5 else "")
    return [f"Not all replicas could be compared: {shown}."]
