"""The frames of compacted topics: what each in-sync replica stores, and the tables they give.

Replicas compact independently, so they are compared with the history rather than with each other.
"""

from collections.abc import Iterator

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType

from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, Figures, feature
from verifiers.facts.features.tables import missed_tombstones, unacknowledged_keys, wrong_keys
from verifiers.facts.features.topic_limits import compacted_limits
from verifiers.facts.features.unsettled_keys import of_keys, unsettled_keys
from verifiers.facts.history.compaction import KEY, with_keys
from verifiers.facts.history.recorded import readable
from verifiers.facts.replicas.batches import ReplicaSummary, SegmentReader, read_segments
from verifiers.facts.replicas.keyed_records import KEYED_RECORDS, read_keyed_records
from verifiers.facts.scanning.removed_blocks import BLOCK, block_of
from verifiers.run_folder.retention import compacted_topics
from verifiers.run_folder.shared_job import number_of
from verifiers.spark import storage
from verifiers.spark.arrow import frame_of, nothing_like
from verifiers.spark.columns import INT, LONG, TEXT, struct
from verifiers.spark.plans import keep

_PARTITIONS_SCHEMA = struct(topic=TEXT, partition=INT, bound=LONG, in_sync=ArrayType(INT))
"""One row per partition that was read to its end, `bound`.

`in_sync` lists the ISR members whose logs are compared.
"""

_PARTITION = ["topic", "partition"]
_REPLICA = ["broker", *_PARTITION]
_BATCH = [*_REPLICA, "segment", "position"]


@feature(
    "compaction",
    applies=lambda run: bool(compacted_topics(run)),
    absent="no topic is compacted",
)
def compaction(inputs: FeatureInputs) -> FeatureFrames:
    """Build the frames, each of which is described where it is made."""
    spark, removals = inputs.spark, inputs.history.removals
    updates, blocks = removals.updates, removals.key_blocks
    assert updates is not None and blocks is not None  # noqa: S101, PT018 (a topic is compacted)
    rows = list(_partitions(inputs))
    partitions = F.broadcast(frame_of(spark, rows, _PARTITIONS_SCHEMA))
    limits = compacted_limits(spark, inputs.members)
    batches = keep(_replica_batches(inputs.replicas.batches, partitions))
    compared = {(broker, topic, number) for topic, number, _, isr in rows for broker in isr}
    records = read_segments(
        spark,
        [replica for replica in inputs.replicas.replicas.replicas if replica.key in compared],
        inputs.replicas.homes,
        storage.join(inputs.scratch, "keyed-records"),
        SegmentReader(read_keyed_records, KEYED_RECORDS),
    )
    kept = [batches]

    def persist(frame: DataFrame) -> DataFrame:
        kept.append(keep(frame))
        # Once Spark knows that a frame is small, it joins a long history to it without a shuffle.
        is_empty = inputs.digest_first and not kept[-1].count()
        return nothing_like(frame) if is_empty else kept[-1]

    last, sends = updates.where("is_last"), inputs.history.sends
    outcomes = persist(batches.where(F.col("outcome").isNotNull()).select(*_BATCH, "outcome"))
    copies = with_keys(_copies(records, outcomes, partitions), limits)
    final = with_keys(readable(inputs.history.final), limits)
    missed = missed_tombstones(inputs, last, limits)
    doubtful = unacknowledged_keys(sends, limits)
    if inputs.digest_first:
        unsettled = persist(unsettled_keys(last, copies, final, partitions))
        last, copies, final = (of_keys(rows, unsettled) for rows in (last, copies, final))
    stored = persist(_stored(copies))
    if inputs.digest_first:
        sends = sends.join(stored.select("topic", "value"), ["topic", "value"], "left_semi")
    early = persist(_early_jumps(inputs.frames["jumps"], blocks))
    return FeatureFrames(
        by_name={
            "wrong_keys": persist(
                wrong_keys(last, stored, final, partitions, missed).join(
                    doubtful, ["topic", "key"], "left"
                )
            ),
            "wrong_records": persist(_wrong_records(stored, sends, partitions)),
            "replica_batches": batches,
            "open_batches": persist(batches.where(F.col("outcome") == "open")),
            "early_skips": _early_skips(early, updates),
        },
        kept=tuple(kept),
        figures=_figures(inputs, blocks, partitions),
    )


def _partitions(inputs: FeatureInputs) -> Iterator[tuple[str, int, int, list[int]]]:
    for member in inputs.members:
        topics = {topic.name for topic in compacted_topics(member.run)}
        for end in member.run.ends:
            if end.topic not in topics or not end.complete:
                continue
            name = member.named(end.topic)
            in_sync = [
                summary.replica.broker
                for summary in inputs.replicas.summaries
                if summary.replica.topic_partition == (name, end.partition) and _is_sound(summary)
            ]
            yield name, end.partition, end.high, sorted(in_sync)


def _is_sound(summary: ReplicaSummary) -> bool:
    """Return whether a replica is in sync and readable. `corrupt-record` reports a damaged one."""
    return bool(summary.replica.in_sync) and not summary.damaged and not summary.garbage


def _replica_batches(batches: DataFrame, partitions: DataFrame) -> DataFrame:
    """Return the in-sync replicas' batches below `bound`, with their partition's columns.

    Added columns:
        outcome: for transactional data, the producer's next marker in this replica (commit or
            abort), or "open". A marker that the cleaner has emptied ends nothing.
        expected: the offset after the previous batch.
    """
    later = (
        Window.partitionBy(*_REPLICA, "producer_id")
        .orderBy(F.col("base_offset").desc())
        .rowsBetween(Window.unboundedPreceding, -1)
    )
    in_log = Window.partitionBy(*_REPLICA).orderBy("segment", "position")
    marker = F.coalesce(F.last("marker", ignorenulls=True).over(later), F.lit("open"))
    return (
        batches.where(F.col("problem").isNull())
        .join(partitions, _PARTITION)
        .where(F.array_contains("in_sync", F.col("broker")))
        .withColumns(
            {
                "outcome": F.when(F.col("is_transactional") & ~F.col("is_control"), marker),
                "expected": F.lag("last_offset").over(in_log) + 1,
            }
        )
        .where(F.col("base_offset") < F.col("bound"))
    )


def _copies(records: DataFrame, outcomes: DataFrame, partitions: DataFrame) -> DataFrame:
    """Return each replica's records below `bound`, with their `outcome` and partition's columns."""
    return (
        records.join(partitions, _PARTITION)
        .where(F.col("offset") < F.col("bound"))
        .join(outcomes, _BATCH, "left")
    )


def _stored(copies: DataFrame) -> DataFrame:
    """Return each distinct record on disk, with the `brokers` that have it."""
    record = ["offset", "value", "tombstone", "stored_key", "stored_tombstone", "outcome"]
    return copies.groupBy(*KEY, *record).agg(F.array_sort(F.collect_set("broker")).alias("brokers"))


def _wrong_records(stored: DataFrame, sends: DataFrame, partitions: DataFrame) -> DataFrame:
    """Return the rows of `stored` that contradict their send, with their partition's columns.

    Added columns:
        type, acked_offset, invoke_ns, complete_ns: of the send.
        problem: unsent, changed (its key, or whether it is a tombstone), failed (its send was
            rejected), moved (to another offset), or null.
        wrong_outcome: its marker contradicts the producer, or another replica.
    """
    sent = sends.select(
        "topic",
        "value",
        "type",
        "invoke_ns",
        "complete_ns",
        F.col("offset").alias("acked_offset"),
        F.col("partition").alias("acked_partition"),
    )
    is_ok, is_failed, outcome = F.col("type") == "ok", F.col("type") == "fail", F.col("outcome")
    # A retry that the leader recognises as a duplicate may be acknowledged without an offset.
    has_other_offset = F.col("offset") != F.col("acked_offset")
    problem = (
        F.when(F.col("type").isNull(), "unsent")
        .when(_differ("stored_key", "key") | _differ("stored_tombstone", "tombstone"), "changed")
        .when(is_failed & outcome.isNull(), "failed")
        .when(is_ok & (has_other_offset | _differ("partition", "acked_partition")), "moved")
    )
    is_doubtful = outcome != F.when(is_ok, "commit").when(is_failed, "abort").otherwise("open")
    suspects = (
        stored.join(sent, ["topic", "value"], "left")
        .withColumn("problem", problem)
        .where(F.col("problem").isNotNull() | is_doubtful)
    )
    is_aborted_elsewhere = F.bool_or(outcome == "abort").over(Window.partitionBy("topic", "value"))
    wrong_outcome = F.when(is_ok, outcome == "abort").otherwise(
        (outcome == "commit") & (is_failed | is_aborted_elsewhere)
    )
    return suspects.withColumn("wrong_outcome", wrong_outcome).join(partitions, _PARTITION)


def _differ(one: str, other: str) -> Column:
    return ~F.col(one).eqNullSafe(F.col(other))


def _early_jumps(jumps: DataFrame, blocks: DataFrame) -> DataFrame:
    """Return each forward jump once for every block in it that was not yet wholly removable."""
    spanned = F.sequence(block_of("due"), block_of(F.col("offset") - 1))
    return (
        jumps.where((F.col("mode") == "assign") & (F.col("offset") > F.col("due")))
        .select(
            *_PARTITION,
            "due",
            "time_ns",
            F.explode(spanned).alias("block"),
            F.col("offset").alias("landed"),
            F.col("process").alias("reader"),
        )
        .join(F.broadcast(blocks), BLOCK)
        .where(F.col("time_ns") < F.col("removable_ns"))
        .select(*BLOCK, "due", "landed", "reader", "time_ns")
    )


def _early_skips(early: DataFrame, updates: DataFrame) -> DataFrame:
    """Return the acknowledged `updates` that a consumer skipped before they were removable.

    Added columns: `reader` and `time_ns` of the first such poll.
    """
    is_skipped = (F.col("offset") >= F.col("due")) & (F.col("offset") < F.col("landed"))
    return (
        updates.where(F.col("type") == "ok")
        .withColumn("block", block_of("offset"))
        .join(early, BLOCK)
        .where(is_skipped & (F.col("time_ns") < F.col("removable_ns")))
        .groupBy(*updates.columns)
        .agg(F.min_by("reader", "time_ns").alias("reader"), F.min("time_ns").alias("time_ns"))
    )


def _figures(inputs: FeatureInputs, blocks: DataFrame, partitions: DataFrame) -> dict[int, Figures]:
    """Count the acknowledged records that the cleaner was free to remove, and did."""
    removed = F.expr("bit_count(acked_bits & ~required_bits & ~coalesce(final_bits, 0L))")
    rows = (
        blocks.join(partitions, _PARTITION)
        .join(inputs.frames["known_offsets"], BLOCK, "left")
        .groupBy("topic")
        .agg(F.sum(removed))
        .collect()
    )
    return {
        member.number: {
            "compacted": sum(n for topic, n in rows if number_of(topic) == member.number)
        }
        for member in inputs.members
    }
