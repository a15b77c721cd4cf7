"""The frame `suspect_records`: the facts about each suspect record."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import (
    ANY_PARTITION,
    PROCESS_BITS,
    History,
    readable,
    was_searched,
    with_ends,
)

_OK, _INFO, _FAIL, _POLL, _FINAL = range(5)


def values(history: History) -> DataFrame:
    """Return one row for each suspect (topic, value).

    A value is not suspect if it was acknowledged once, found by the final read exactly once at the
    acknowledged offset, and polled at no other offset. Neither is an unacknowledged send that was
    never read. `history` may be an excerpt with all evidence of the suspects (scanning/digests.py).

    Columns:
        topic, value: the key. The value encodes the producer and sequence number.
        process, partition, offset, invoke_ns, complete_ns: from its send; null without one.
        type: ok, info or fail; null if no recorded send wrote it.
        sends, polls, finals: how often it was sent, polled, and returned by the final read.
        poll_first, poll_last, final_first, final_last: the lowest and highest offset of the reads.
        poll_partition, final_partition: the lowest partition in which it was read.
        final_partition_high: the highest partition in which the final read found it.
        polled_ns, reader: the time and process of its last poll.
        first, last: the lowest and highest offset in all evidence, including the acknowledgement.
        partitions: 1, or 2 for several. The partition of an unacknowledged send does not count.
        searched: the final read definitely covered its expected offset.
        deleted: that offset is below the log start offset (retention, DeleteRecords, or truncation
            of the log's head), or the cleaner may have removed the record. In an expiring topic,
            an unknown offset counts as the lowest.
        unsought: it was acknowledged and never read, and the final read did not reach its offset.
        reused_ns: if only a reused offset proves its loss, when the first record there was sent.
    """
    ok = F.col("type") == "ok"
    written = history.sends.select(
        *("topic", "value", "partition", "process"),
        F.when(ok, _OK).when(F.col("type") == "info", _INFO).otherwise(_FAIL).alias("evidence"),
        # A send's offset is only evidence if the send was acknowledged.
        F.when(ok, F.col("offset")).alias("offset"),
        F.col("invoke_ns").alias("begin_ns"),
        F.col("complete_ns").alias("end_ns"),
    )

    polled, found = (
        readable(reads).select(
            *("topic", "value", "partition", "offset", "process"),
            F.lit(evidence).alias("evidence"),
            F.col("time_ns").alias("begin_ns"),
            F.lit(None).cast("long").alias("end_ns"),
        )
        for reads, evidence in ((history.polls, _POLL), (history.final, _FINAL))
    )
    evidence = written.unionByName(polled).unionByName(found)
    # Values are almost unique within a file: aggregating before the shuffle would only widen the
    # rows.
    known = evidence.repartition("value").groupBy("topic", "value").agg(*_value_columns())
    suspicious = _with_coverage(known.where(~_is_unsuspicious(known)), history)
    outcome = (
        F.when(F.col("send") == _OK, "ok")
        .when(F.col("send") == _INFO, "info")
        .when(F.col("send") == _FAIL, "fail")
    )
    several = F.col("partition_low") < F.col("partition_high")
    reader = F.col("reader").bitwiseAND((1 << PROCESS_BITS) - 1).cast("int")
    return suspicious.withColumns(
        {"type": outcome, "reader": reader, "partitions": F.when(several, 2).otherwise(1)}
    ).drop("send", "partition_low", "partition_high")


def _value_columns() -> list[Column]:
    sent = F.col("evidence") <= _FAIL
    polled = F.col("evidence") == _POLL
    found = F.col("evidence") == _FINAL
    happened = ~F.col("evidence").isin(_INFO, _FAIL)
    # A maximum over structs would force a sort; packing both into a long keeps a hash aggregate. At
    # a resolution of 0.01 ms the time leaves room for the process for years of uptime.
    last = F.shiftleft(F.floor(F.col("begin_ns") / 10_000).cast("long"), PROCESS_BITS).bitwiseOR(
        F.col("process").cast("long")
    )
    return [
        F.min(F.when(sent, F.col("evidence"))).alias("send"),
        F.count_if(sent).alias("sends"),
        F.min(F.when(sent, F.col("process"))).alias("process"),
        F.min(F.when(sent, F.col("partition"))).alias("partition"),
        F.min(F.when(sent, F.col("offset"))).alias("offset"),
        F.min(F.when(sent, F.col("begin_ns"))).alias("invoke_ns"),
        F.max("end_ns").alias("complete_ns"),
        F.count_if(polled).alias("polls"),
        F.min(F.when(polled, F.col("offset"))).alias("poll_first"),
        F.max(F.when(polled, F.col("offset"))).alias("poll_last"),
        F.min(F.when(polled, F.col("partition"))).alias("poll_partition"),
        F.max(F.when(polled, F.col("begin_ns"))).alias("polled_ns"),
        F.max(F.when(polled, last)).alias("reader"),
        F.count_if(found).alias("finals"),
        F.min(F.when(found, F.col("offset"))).alias("final_first"),
        F.max(F.when(found, F.col("offset"))).alias("final_last"),
        F.min(F.when(found, F.col("partition"))).alias("final_partition"),
        F.min("offset").alias("first"),
        F.max("offset").alias("last"),
        F.max(F.when(found, F.col("partition"))).alias("final_partition_high"),
        # A send's partition is only evidence if the send was acknowledged.
        F.min(F.when(happened, F.col("partition"))).alias("partition_low"),
        F.max(F.when(happened, F.col("partition"))).alias("partition_high"),
    ]


def without_unplaced(values: DataFrame) -> DataFrame:
    """Leave out the values whose only oddity is an acknowledgement without an offset.

    Most runs have a few, from retries that a broker recognised as duplicates. Only the order of
    sends needs them, to take their position from the final read.
    """
    is_unplaced = (
        (values["type"] == "ok")
        & values["offset"].isNull()
        & (values["sends"] == 1)
        & (values["finals"] == 1)
        & (values["first"] == values["last"])
        & (values["partitions"] == 1)
    )
    return values.where(~F.coalesce(is_unplaced, F.lit(False)))


def _is_unsuspicious(known: DataFrame) -> Column:
    acknowledged = (
        (known["send"] == _OK)
        & (known["sends"] == 1)
        & known["offset"].isNotNull()
        & (known["finals"] == 1)
        & (known["first"] == known["last"])
        & (known["partition_low"] == known["partition_high"])
    )
    never_seen = (known["send"] != _OK) & (known["polls"] == 0) & (known["finals"] == 0)
    return F.coalesce(acknowledged | never_seen, F.lit(False))


def _with_coverage(known: DataFrame, history: History) -> DataFrame:
    known = history.removals.with_compacted(known)
    partition = F.coalesce(known["partition"], known["poll_partition"], F.lit(ANY_PARTITION))
    offset = F.coalesce(known["offset"], known["poll_last"])
    joined = with_ends(known, history.ends, partition)
    searched = was_searched(offset)
    deleted = F.coalesce(offset < F.col("low"), F.lit(False)) | F.col("compacted")
    # The acknowledgement of a retry can lack the offset.
    deleted |= (known["finals"] == 0) & history.removals.may_have_expired(offset)
    never_read = (known["send"] == _OK) & (known["polls"] == 0) & (known["finals"] == 0)
    coverage = {
        "searched": searched & ~deleted,
        "deleted": deleted,
        "unsought": F.coalesce(never_read & ~searched & ~deleted, F.lit(False)),
        "reused_ns": F.lit(None).cast("long"),
    }
    return joined.withColumns(coverage).drop("low", "reached", "complete", "compacted")


def unverified(values: DataFrame) -> DataFrame:
    """Return the acknowledged rows of `values` that the final read can neither show nor refute."""
    return values.where(_is_unverified())


def _is_unverified() -> Column:
    is_acknowledged = (F.col("type") == "ok") & (F.col("first") == F.col("last"))
    return is_acknowledged & (F.col("finals") == 0) & ~F.col("searched")


def with_replaced(values: DataFrame, slots: DataFrame) -> DataFrame:
    """Set `reused_ns` for the `unverified` records whose offset another record has taken.

    That proves a loss, even if both records have expired or been compacted since. `reused_ns` is
    when the first of them was sent: of two acknowledgements, either can be the lost one.
    """
    place = ["topic", "partition", "offset"]
    reused = slots.select(*place, "first_ns", F.col("last").alias("survivor"))
    is_replaced = _is_unverified() & (F.col("value") != F.col("survivor"))
    return (
        values.join(reused, place, "left")
        .withColumn("reused_ns", F.when(is_replaced, F.col("first_ns")))
        .withColumn("unsought", F.col("unsought") & F.col("reused_ns").isNull())
        .select(*values.columns)
    )


def lost(values: DataFrame) -> DataFrame:
    """Return the acknowledged rows of `values` that the final read lacks, or that were replaced."""
    # A value may be stored in several partitions, including its own.
    elsewhere = ~F.col("partition").between(F.col("final_partition"), F.col("final_partition_high"))
    absent = (F.col("finals") == 0) | F.coalesce(elsewhere, F.lit(False))
    is_missing = (F.col("type") == "ok") & F.col("searched") & absent
    return values.where(is_missing | F.col("reused_ns").isNotNull())


def on_every_replica() -> Column:
    """Return whether every replica has a lost record, and nothing else at its offset.

    Needs `held_by`, `lacking` and `replaced_on` from `loss_locations`. Before 0.11 a follower can
    append a message set that starts below its log end offset, so a replica can have two records at
    one offset, and it serves the older one.
    """
    none_lacks = F.coalesce(F.length("lacking"), F.lit(0)) == 0
    is_readable = none_lacks & F.col("replaced_on").isNull()
    return F.coalesce((F.length("held_by") > 0) & is_readable, F.lit(False))
