"""The settings of the topics that remove records, as frames, and the job's `Removals`."""

from collections.abc import Iterator, Sequence

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.types import ArrayType

from verifiers.facts.history.compaction import updates
from verifiers.facts.history.recorded import History
from verifiers.facts.history.removals import Removals
from verifiers.facts.scanning.removed_blocks import key_blocks
from verifiers.facts.timeline.clock import clock_shifts
from verifiers.facts.timeline.machine import forward_steps, machine_events
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.replica_holders import replica_holders
from verifiers.run_folder.retention import compacted_topics, expiring_topics
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct
from verifiers.spark.plans import keep

_SHIFTS = ArrayType(struct(from_ns=LONG, to_ns=LONG, by_ns=LONG))
_COMPACTED_SCHEMA = struct(
    topic=TEXT,
    partitions=INT,
    hot_keys=LONG,
    tombstone_percent=LONG,
    stride=LONG,
    delete_retention_ns=LONG,
    min_lag_ns=LONG,
    may_repeat=BOOL,
    shifts=_SHIFTS,
)
_EXPIRING_SCHEMA = struct(
    topic=TEXT,
    partitions=ArrayType(INT),
    retention_ns=LONG,
    retention_bytes=LONG,
    record_bytes=LONG,
    shifts=_SHIFTS,
)

_CLOCK_MARGIN_MS = 50
"""Covers timestamps in whole milliseconds, and the drift of the wall clock."""
_LONGEST_MS = 10**12
"""Longer than any run, and short enough to add to a time in nanoseconds."""


def removals_of(spark: SparkSession, members: Sequence[JobRun], history: History) -> Removals:
    """Return the job's topics that remove records. Without any, this costs nothing."""
    compacted = {m.named(t.name): m.run for m in members for t in compacted_topics(m.run)}
    expiring = {m.named(t.name): m.run for m in members for t in expiring_topics(m.run)}
    keyed = blocks = None
    if compacted:
        may_repeat = not all(run.contract.idempotent for run in compacted.values())
        limits = compacted_limits(spark, members)
        is_shifted = any(_shifts(m.run, [t.name]) for m in members for t in compacted_topics(m.run))
        keyed = keep(updates(history, limits, may_repeat=may_repeat, is_shifted=is_shifted))
        blocks = keep(key_blocks(keyed))
    return Removals(
        compacted=frozenset(compacted),
        expiring=frozenset(expiring),
        lossy=frozenset(name for name, run in (compacted | expiring).items() if _may_lose(run)),
        updates=keyed,
        key_blocks=blocks,
    )


def _may_lose(run: RunInput) -> bool:
    contract = run.contract
    is_destroyed = any(fault.destroys_data for fault in run.faults)
    return contract.acks != "all" or contract.unclean_election or is_destroyed


def compacted_limits(spark: SparkSession, members: Sequence[JobRun]) -> DataFrame:
    def rows() -> Iterator[tuple[object, ...]]:
        for member in members:
            for topic in compacted_topics(member.run):
                cleanup, keys = topic.cleanup, topic.keys
                assert keys is not None  # noqa: S101 (or the topic would not count as compacted)
                longest_ms = cleanup.delete_retention_ms + cleanup.min_compaction_lag_ms
                yield (
                    member.named(topic.name),
                    topic.partitions,
                    keys.hot_keys,
                    keys.tombstone_percent,
                    keys.stride,
                    _at_least_ns(cleanup.delete_retention_ms, member.run),
                    _at_least_ns(cleanup.min_compaction_lag_ms, member.run),
                    not member.run.contract.idempotent,
                    _shifts(member.run, [topic.name], longest_ms),
                )

    return frame_of(spark, list(rows()), _COMPACTED_SCHEMA)


def expiring_limits(spark: SparkSession, members: Sequence[JobRun]) -> DataFrame:
    rows = [
        (
            member.named(topic.name),
            list(range(topic.partitions)),
            None if (ms := topic.cleanup.retention_ms) is None else _at_least_ns(ms, member.run),
            topic.cleanup.retention_bytes,
            topic.record_bytes,
            _shifts(member.run, [topic.name], ms or 0),
        )
        for member in members
        for topic in expiring_topics(member.run)
    ]
    return frame_of(spark, rows, _EXPIRING_SCHEMA)


def _shifts(run: RunInput, topics: Sequence[str], limit_ms: int = 0) -> list[dict[str, int]]:
    """Return the shifts on the topics' brokers and the machine's steps, for a time limit."""
    holders = replica_holders(run, topics)
    shifts = [
        {"from_ns": shift.from_ns, "to_ns": shift.to_ns, "by_ns": shift.by_ms * 1_000_000}
        for shift in clock_shifts(run.journal)
        if holders is None or shift.nodes & holders
    ]
    steps = forward_steps(machine_events(run.path))
    for number, step in enumerate(steps):
        # Until a step forward, the clock was behind: by that step and those that follow it.
        until_ns = step.to_ns + limit_ms * 1_000_000
        by_ns = -sum(each.by_ns for each in steps[number:] if each.from_ns <= until_ns)
        shifts.append({"from_ns": step.from_ns, "to_ns": step.to_ns, "by_ns": by_ns})
    return shifts


def _at_least_ns(limit_ms: int, run: RunInput) -> int:
    """Return how long a time limit certainly lasts on the harness's clock, without a shift."""
    if not run.info.cluster.backend.sees_nodes:
        # The brokers' wall clock may be anywhere.
        return 0
    return max(0, min(limit_ms, _LONGEST_MS) - _CLOCK_MARGIN_MS) * 1_000_000
