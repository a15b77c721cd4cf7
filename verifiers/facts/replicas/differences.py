"""Finds the offsets at which replicas of a partition have different batches."""

from collections.abc import Callable, Mapping, Sequence
from functools import reduce
from operator import attrgetter

from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType

from harness.core.op import producer_of, sequence_of
from harness.core.support.grouping import by_key
from verifiers.facts.replicas.batches import ReplicaSummary
from verifiers.facts.replicas.records import read_batch, values_in
from verifiers.run_folder.shared_job import name_in
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

SHOWN_VALUES = 8
"""Maximum number of values listed for each replica."""

_KEY = ("base_offset", "last_offset", "crc", "leader_epoch")


DIFFERENCE_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    first=LONG,
    last=LONG,
    broker=INT,
    other_broker=INT,
    in_sync=BOOL,
    same_records=BOOL,
    epoch=LONG,
    other_epoch=LONG,
    value=LONG,
    other_value=LONG,
    holds=TEXT,
    other_holds=TEXT,
)
"""One row per pair of batches that two replicas hold for the same offsets, from `first` to `last`.

`broker` is the reference replica (see `by_partition`). `in_sync` is whether `other_broker` was in
the final ISR. `same_records` means the same bytes under another leader epoch. `holds` and
`other_holds` list each side's values as `producer:sequence`, and `value` and `other_value` are the
first of them. An epoch is null if that side has no batch, or one older than format v2.
"""


def by_partition(summaries: Sequence[ReplicaSummary]) -> list[list[ReplicaSummary]]:
    """Group replicas by partition, with the reference replica first.

    The reference is the final leader, or else an ISR member, or else the longest log.
    """

    def weight(summary: ReplicaSummary) -> tuple[bool, bool, int, int]:
        replica = summary.replica
        return (replica.leads, bool(replica.in_sync), summary.end, -replica.broker)

    partitions = by_key(summaries, attrgetter("replica.topic_partition")).values()
    return [sorted(replicas, key=weight, reverse=True) for replicas in partitions]


def are_identical(replicas: Sequence[ReplicaSummary]) -> bool:
    """Return whether replicas have identical batches below the high watermark."""
    return len(set(map(attrgetter("start", "digest", "compared"), replicas))) == 1


def differences(
    spark: SparkSession,
    batches: DataFrame,
    partitions: Sequence[Sequence[ReplicaSummary]],
    homes: Mapping[str, str],
) -> DataFrame:
    """Return where replicas hold different batches below the high watermark (DIFFERENCE_SCHEMA).

    Only `partitions` (from `by_partition`) are compared. A replica outside the ISR may lack the end
    of the log, which does not count as a difference.
    """
    members = frame_of(spark, list(map(_members, partitions)), _MEMBERS_SCHEMA)
    compared = batches.where(F.col("problem").isNull()).join(
        F.broadcast(members), ["topic", "partition"]
    )
    compared = compared.where(F.col("base_offset") < F.col("bound")).withColumn(
        "bit", _bits_of(lambda member: member["broker"] == F.col("broker"))
    )
    held = compared.groupBy("topic", "partition", *_KEY).agg(
        F.bit_or("bit").alias("holders"),
        F.first("bound").alias("bound"),
        F.first("members").alias("members"),
    )
    differing = held.withColumn("excused", _excused()).where(
        F.col("holders").bitwiseOR(F.col("excused")) != _all_bits()
    )
    pairs = _pairs(differing)
    placed = _with_location(
        _with_location(pairs, batches, "broker", ""), batches, "other_broker", "o_"
    )
    read = _reader(homes)
    sides = placed.select(
        "*",
        read("segment", "position", "size", "first", "last").alias("ours"),
        read("o_segment", "o_position", "o_size", "first", "last").alias("theirs"),
    )
    reference, other = F.col("batch"), F.col("o_batch")
    same = reduce(Column.__and__, (reference[name] == other[name] for name in _KEY[:3]))
    facts = {
        "same_records": F.coalesce(same, F.lit(False)),
        "epoch": reference["leader_epoch"].cast("long"),
        "other_epoch": other["leader_epoch"].cast("long"),
        "value": F.col("ours.value"),
        "other_value": F.col("theirs.value"),
        "holds": F.col("ours.holds"),
        "other_holds": F.col("theirs.holds"),
    }
    return sides.withColumns(facts).select(*DIFFERENCE_SCHEMA.names)


_REFERENCE = 1
"""The bit of the reference replica."""
_MEMBER = struct(broker=INT, bit=LONG, start=LONG, end=LONG, in_sync=BOOL)
_MEMBERS_SCHEMA = struct(topic=TEXT, partition=INT, bound=LONG, members=ArrayType(_MEMBER))


def _members(replicas: Sequence[ReplicaSummary]) -> tuple[object, ...]:
    """Return a partition's row of _MEMBERS_SCHEMA, assigning one bit to each replica."""
    members = [
        (log.replica.broker, 1 << bit, log.start, log.end, bool(log.replica.in_sync))
        for bit, log in enumerate(replicas)
    ]
    return (*replicas[0].replica.topic_partition, replicas[0].bound, members)


def _bits_of(chosen: Callable[[Column], Column]) -> Column:
    return F.aggregate(
        "members",
        F.lit(0).cast("long"),
        lambda bits, member: bits.bitwiseOR(
            F.when(chosen(member), member["bit"]).otherwise(F.lit(0))
        ),
    )


def _all_bits() -> Column:
    return _bits_of(lambda _: F.lit(True))


def _excused() -> Column:
    """Return the bits of replicas that need not have a batch: it is outside their log's range."""
    return _bits_of(
        lambda member: (
            (F.col("last_offset") < member["start"])
            | (~member["in_sync"] & (F.col("base_offset") >= member["end"]))
        )
    )


def _pairs(differing: DataFrame) -> DataFrame:
    """Return each pair of differing batches once, with the offsets that both cover."""

    def has(bits: str) -> Column:
        return F.col(bits).bitwiseAND(F.lit(_REFERENCE)) != 0

    def explode_offsets(rows: DataFrame, prefix: str, replica_bits: Column) -> DataFrame:
        chosen = F.filter("members", lambda member: member["bit"].bitwiseAND(replica_bits) != 0)
        last = F.least(F.col("last_offset"), F.col("bound") - 1)
        return rows.withColumn("member", F.explode(chosen)).select(
            "topic",
            "partition",
            F.col("member")["broker"].alias("other_broker"),
            F.col("member")["in_sync"].alias("in_sync"),
            F.col("members")[0]["broker"].alias("broker"),
            F.struct(*_KEY).alias(f"{prefix}batch"),
            F.explode(F.sequence("base_offset", last)).alias("offset"),
        )

    absent = _all_bits().bitwiseAND(F.bitwise_not(F.col("holders").bitwiseOR(F.col("excused"))))
    ours = explode_offsets(differing.where(has("holders")), "", absent)
    theirs = explode_offsets(
        differing.where(~has("holders") & ~has("excused")), "o_", F.col("holders")
    )
    # Joining by offset is linear in the size of the difference; joining by overlap is quadratic.
    key = ["topic", "partition", "broker", "other_broker", "in_sync", "offset"]
    joined = ours.join(theirs, key, "full_outer")
    return joined.groupBy(*key[:-1], "batch", "o_batch").agg(
        F.min("offset").alias("first"), F.max("offset").alias("last")
    )


def _with_location(
    pairs: DataFrame, batches: DataFrame, broker_column: str, prefix: str
) -> DataFrame:
    """Add the segment, position and size of one side's batch; null if that side has none."""
    locations = batches.where(F.col("problem").isNull()).select(
        "topic",
        "partition",
        F.col("broker").alias(broker_column),
        F.struct(*_KEY).alias(f"{prefix}batch"),
        F.col("segment").alias(f"{prefix}segment"),
        F.col("position").alias(f"{prefix}position"),
        F.col("size").alias(f"{prefix}size"),
    )
    batch = f"{prefix}batch"
    return pairs.join(locations, ["topic", "partition", broker_column, batch], "left")


_SIDE_SCHEMA = struct(value=LONG, holds=TEXT)


def _reader(homes: Mapping[str, str]) -> Callable[..., Column]:
    """Return a UDF that reads one side of a pair: its first value, and a description of all."""

    def side(
        segment: str | None, position: int, size: int, first: int, last: int
    ) -> tuple[int | None, str]:
        if segment is None:
            return None, "nothing"
        batch = read_batch(name_in(homes, segment), position, size)
        held = [value for offset, value in values_in(batch) if first <= offset <= last]
        return next((value for value in held if value is not None), None), _describe(held)

    return F.udf(side, _SIDE_SCHEMA, useArrow=False)


def _describe(held: Sequence[int | None]) -> str:
    if not held:
        return "a batch without readable records"
    records = [
        "a record from outside this run"
        if value is None
        else f"{producer_of(value)}:{sequence_of(value)}"
        for value in held[:SHOWN_VALUES]
    ]
    more = len(held) - len(records)
    return " ".join(records) + (f" and {more:,} more" if more > 0 else "")
