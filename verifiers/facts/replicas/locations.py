"""Locates lost records: which replicas still have them, and which truncation removed them."""

from collections.abc import Mapping, Sequence
from operator import attrgetter

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType

from verifiers.facts.history.records import on_every_replica
from verifiers.facts.replicas.copied import MAX_OFFSET, CopiedReplicas, Replica
from verifiers.facts.replicas.records import read_batch, values_in
from verifiers.facts.replicas.truncations import Truncation
from verifiers.run_folder.shared_job import name_in
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, struct

_BLOCK_BITS = 8

LOCATION_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    value=LONG,
    held_by=TEXT,
    lacking=TEXT,
    cut_by=TEXT,
    cut_to=TEXT,
    cut_at_utc=TEXT,
    cut_epoch=TEXT,
    replaced_on=TEXT,
    marker=TEXT,
    marker_at=LONG,
)
"""One row per lost record whose offset is known.

- held_by, lacking: the replicas that have and lack the record.
- replaced_on: the replicas with another record at its offset, or null.
- cut_by, cut_to, cut_at_utc: parallel lists of the brokers that logged the nearest truncation at or
  below the record, with its offset and time. Null if none was logged.
- cut_epoch: the leader epoch that now covers the offset, in which the log continued without it.
- marker, marker_at: for a record that every replica has, the marker that ended its transaction
  (commit or abort) and the marker's offset.
"""

_RECORDS_SCHEMA = ArrayType(struct(offset=LONG, value=LONG))
_RANGE_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    since=LONG,
    until=LONG,
    cut_by=TEXT,
    cut_to=TEXT,
    cut_at_utc=TEXT,
    cut_epoch=TEXT,
    replicas=TEXT,
)


def locate(
    spark: SparkSession,
    lost: DataFrame,
    batches: DataFrame,
    copied: CopiedReplicas,
    homes: Mapping[str, str],
) -> DataFrame:
    """Return LOCATION_SCHEMA for `lost`: topic, partition, offset (nullable) and value."""

    def records(segment: str, position: int, size: int) -> list[tuple[int, int | None]]:
        return values_in(read_batch(name_in(homes, segment), position, size))

    read = F.udf(records, _RECORDS_SCHEMA, useArrow=False)
    wanted = lost.where(F.col("offset").isNotNull() & F.col("partition").isNotNull()).select(
        "topic", "partition", "offset", "value", F.shiftright("offset", _BLOCK_BITS).alias("block")
    )
    near = batches.where(F.col("problem").isNull()).select(
        "topic",
        "partition",
        "broker",
        "segment",
        "position",
        "size",
        "base_offset",
        "last_offset",
        "producer_id",
        F.explode(
            F.sequence(
                F.shiftright("base_offset", _BLOCK_BITS), F.shiftright("last_offset", _BLOCK_BITS)
            )
        ).alias("block"),
    )
    candidate_batches = near.join(
        wanted.select("topic", "partition", "block").distinct(),
        ["topic", "partition", "block"],
        "left_semi",
    )
    found = (
        candidate_batches.drop("block")
        .distinct()
        .withColumn("record", F.explode(read("segment", "position", "size")))
        .select(
            "topic",
            "partition",
            "record.offset",
            F.col("record.value").alias("found"),
            F.col("broker").cast("string"),
            "producer_id",
        )
    )
    is_lost_record = F.col("found").eqNullSafe(F.col("value"))
    placed = (
        wanted.join(found, ["topic", "partition", "offset"], "left")
        .groupBy("topic", "partition", "offset", "value")
        .agg(
            F.array_sort(F.collect_set(F.when(is_lost_record, F.col("broker")))).alias("holders"),
            F.array_sort(F.collect_set(F.when(~is_lost_record, F.col("broker")))).alias("others"),
            F.max(F.when(is_lost_record, F.col("producer_id"))).alias("producer_id"),
        )
    )
    ranges = F.broadcast(frame_of(spark, _offset_ranges(copied), _RANGE_SCHEMA))
    within = (F.col("offset") >= F.col("since")) & (F.col("offset") < F.col("until"))
    lacking = F.array_except(F.split("replicas", ","), F.col("holders"))
    located = (
        placed.join(ranges, ["topic", "partition"])
        .where(within)
        .withColumn("held_by", F.array_join("holders", ","))
        .withColumn("lacking", F.array_join(lacking, ","))
        .withColumn("replaced_on", F.array_join(F.when(F.size("others") > 0, F.col("others")), ","))
    )
    return _with_markers(located, batches).select(*LOCATION_SCHEMA.names)


def _with_markers(located: DataFrame, batches: DataFrame) -> DataFrame:
    """Add the first following transaction marker to the records that every replica has."""
    key = ["topic", "partition", "producer_id"]
    markers = batches.where(F.col("problem").isNull() & F.col("marker").isNotNull()).select(
        *key, F.struct(F.col("base_offset").alias("at"), "marker").alias("end")
    )
    held = located.where(on_every_replica())
    first = (
        held.join(markers, key)
        .where(F.col("end.at") > F.col("offset"))
        .groupBy("topic", "partition", "value")
        .agg(F.min("end").alias("end"))
        .select(
            "topic",
            "partition",
            "value",
            F.col("end.marker").alias("marker"),
            F.col("end.at").alias("marker_at"),
        )
    )
    return located.join(first, ["topic", "partition", "value"], "left")


def _offset_ranges(copied: CopiedReplicas) -> list[tuple[object, ...]]:
    """Split each partition into offset ranges with the same nearest truncations and epoch.

    There are only a few dozen ranges, however many records were lost.
    """
    rows: list[tuple[object, ...]] = []
    for tp, replicas in copied.by_partition().items():
        cuts = [cut for cut in copied.cuts if cut.topic_partition == tp]
        epochs = _reference_replica(replicas).epochs or ()
        points = sorted({0, *(cut.to for cut in cuts), *(first for _, first in epochs)})
        all_brokers = ",".join(str(replica.broker) for replica in replicas)
        for since, until in zip(points, [*points[1:], MAX_OFFSET], strict=True):
            near = _nearest(cuts, since)
            epoch = [number for number, first in epochs if first <= since]
            rows.append(
                (
                    *tp,
                    since,
                    until,
                    ",".join(cut.who for cut in near) or None,
                    ",".join(str(cut.to) for cut in near) or None,
                    ",".join(cut.at_utc for cut in near) or None,
                    str(epoch[-1]) if epoch else None,
                    all_brokers,
                )
            )
    return rows


def _nearest(cuts: Sequence[Truncation], offset: int) -> list[Truncation]:
    """Return each broker's first truncation to the highest target at or below an offset.

    A log only grows between truncations, so the nearest one is the one that removed the record.
    """
    below = [cut for cut in cuts if cut.to <= offset]
    highest = max((cut.to for cut in below), default=0)
    first = {cut.broker: cut for cut in reversed(below) if cut.to == highest}
    return sorted(first.values(), key=attrgetter("at_utc", "broker"))


def _reference_replica(replicas: Sequence[Replica]) -> Replica:
    return max(
        replicas, key=lambda replica: (replica.leads, bool(replica.in_sync), -replica.broker)
    )
