"""Finds corruption within a single replica's log."""

from collections.abc import Collection, Sequence
from typing import Any

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from verifiers.facts.replicas.batches import BATCH_SCHEMA, InvalidTail, ReplicaSummary
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

CORRUPTION_SCHEMA = struct(
    broker=INT,
    topic=TEXT,
    partition=INT,
    segment=TEXT,
    position=LONG,
    size=LONG,
    offset=LONG,
    last_offset=LONG,
    in_sync=BOOL,
    problem=TEXT,
)
"""One row per corrupt batch below the high watermark.

`problem` is "checksum", or the reason why `size` bytes from `position` cannot be parsed, in which
case `last_offset` is null. `in_sync` is whether the replica was in the final ISR.
"""

_REPLICA_SCHEMA = struct(broker=INT, topic=TEXT, partition=INT, in_sync=BOOL, bound=LONG)


def damaged(
    spark: SparkSession, batches: DataFrame, summaries: Sequence[ReplicaSummary]
) -> DataFrame | None:
    """Return the corrupt batches (CORRUPTION_SCHEMA), or None if the summaries show none."""
    rows = [
        (*summary.replica.key, bool(summary.replica.in_sync), summary.bound)
        for summary in summaries
        if summary.damaged
    ]
    garbage = [
        (
            *summary.replica.key,
            *(tail.segment, tail.position, tail.size_bytes, tail.offset, None),
            *(bool(summary.replica.in_sync), tail.problem),
        )
        for summary in summaries
        for tail in _corrupt_tails(summary)
    ]
    if not rows and not garbage:
        return None
    replicas = F.broadcast(frame_of(spark, rows, _REPLICA_SCHEMA))
    changed = (
        batches.where(~F.col("intact"))
        .join(replicas, ["broker", "topic", "partition"])
        .where(F.col("base_offset") < F.col("bound"))
        .withColumn("offset", F.col("base_offset"))
        .withColumn("problem", F.lit("checksum"))
        .select(*CORRUPTION_SCHEMA.names)
    )
    return changed.unionByName(frame_of(spark, garbage, CORRUPTION_SCHEMA))


def _corrupt_tails(summary: ReplicaSummary) -> list[InvalidTail]:
    """Return the unparsable byte ranges that should contain committed records.

    A killed broker can leave half a batch at the end of its log. Outside the ISR, that is only lag.
    """
    may_lag = summary.replica.in_sync is False
    return [
        tail
        for tail in summary.garbage
        if tail.offset < summary.bound and not (may_lag and tail.problem == "truncated")
    ]


def of_keys(batches: DataFrame, columns: Sequence[str], keys: Collection[Any]) -> DataFrame:
    """Return the batches whose `columns` match one of `keys`."""
    schema = StructType([BATCH_SCHEMA[name] for name in columns])
    chosen = frame_of(batches.sparkSession, sorted(keys), schema)
    return batches.join(F.broadcast(chosen), list(columns), "left_semi")
