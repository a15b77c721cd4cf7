"""Replica logs in which offsets are missing or occur twice."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns

_PARTITION = ("topic", "partition")


@checker(
    "replica-gap",
    severity=Severity.DIFFERENT,
    one="gap or overlap was found in a replica's log",
    many="gaps or overlaps were found in replica logs",
    skip_if_empty=("gap_suspects",),
)
def replica_gap(gap_suspects: DataFrame) -> DataFrame:
    """Find consecutive batches in a replica's log whose offsets are not contiguous.

    The offset is the base offset of the second batch. Kinds:

    - gap: offsets from `missing_from` are missing, and the replicas in `held_by` have them.
    - overlap: the batch starts before the end of the previous one.
    - backwards: the batch starts at or before the start of the previous one.

    Offsets that every replica lacks are ignored, because retention and compaction also remove
    records. A gap before a compressed pre-v2 message set is not detected: it has no base offset.

    Source: Kafka documentation, replication design (the leader assigns consecutive offsets, and
    followers replicate its batches unchanged).
    """
    order = Window.partitionBy("broker", *_PARTITION).orderBy("segment", "position")
    steps = gap_suspects.select(
        "broker",
        *_PARTITION,
        "segment",
        "position",
        "base_offset",
        "last_offset",
        F.lag("base_offset").over(order).alias("before"),
        (F.lag("last_offset").over(order) + 1).alias("expected"),
    )
    detail = columns("broker", "segment", "position", "last_offset", "expected")
    falling = offences(
        steps.where(F.col("base_offset") < F.col("expected")),
        offset="base_offset",
        kind=F.when(F.col("base_offset") <= F.col("before"), "backwards").otherwise("overlap"),
        detail=detail,
    )
    gaps = _held_elsewhere(steps.where(F.col("base_offset") > F.col("expected")), gap_suspects)
    missing = offences(
        gaps,
        offset="base_offset",
        kind=F.lit("gap"),
        detail={
            **detail,
            **columns("held_by", missing_from="expected"),
            "missing": F.col("base_offset") - F.col("expected"),
        },
    )
    return falling.unionByName(missing)


def _held_elsewhere(gaps: DataFrame, batches: DataFrame) -> DataFrame:
    """Return the gaps in which another replica holds a record, with the replicas that do.

    Each gap is sorted by offset among the batches of every other replica. Of the batches that begin
    before the gap ends, the highest offset shows whether the replica holds any of it. This takes
    one sort, however wide the gaps are.
    """
    others = batches.select(*_PARTITION, F.col("broker").alias("other")).distinct()
    probes = gaps.join(F.broadcast(others), list(_PARTITION)).where(
        F.col("other") != F.col("broker")
    )
    probes = probes.withColumn("at", F.col("base_offset"))
    other_batches = batches.select(
        *_PARTITION,
        F.col("broker").alias("other"),
        F.col("base_offset").alias("at"),
        F.col("last_offset").alias("holds"),
    )
    # A batch that starts at the end of the gap sorts after the gap.
    order = (
        Window.partitionBy(*_PARTITION, "other")
        .orderBy("at", F.col("holds").isNotNull())
        .rowsBetween(Window.unboundedPreceding, -1)
    )
    with_gaps = probes.unionByName(other_batches, allowMissingColumns=True).withColumn(
        "highest", F.max("holds").over(order)
    )
    held = with_gaps.where(F.col("broker").isNotNull() & (F.col("highest") >= F.col("expected")))
    return held.groupBy(*gaps.columns).agg(
        F.array_join(F.array_sort(F.collect_set(F.col("other").cast("string"))), ",").alias(
            "held_by"
        )
    )
