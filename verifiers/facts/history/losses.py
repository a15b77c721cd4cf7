"""The frame `losses`: lost records and their causes."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import ANY_PARTITION, producer_of
from verifiers.facts.history.records import lost, on_every_replica

_RECORD = ["topic", "value"]
_TRUNCATION = ("cut_by", "cut_to", "cut_at_utc")


def losses(
    suspect_records: DataFrame, loss_locations: DataFrame, loss_causes: DataFrame
) -> DataFrame:
    """Return the acknowledged records that the final read lacks.

    Columns, in addition to those of `suspect_records` and `loss_locations`:
        kind: the `lost-write` kind.
        lost_by: describes the first truncation known to be below the record, or else the earliest
            possible cause.
        cause_id: the id of that cause in `loss_causes` of verdict.json.
        cut_by, cut_to, cut_at_utc: the truncations that removed the record, or null. Only if the
            causes are unknown, they are the nearest ones by offset, as in `loss_locations`.
    """
    where = loss_locations.drop("partition")
    explained = with_causes(lost(suspect_records).join(where, _RECORD, "left"), loss_causes)
    truncation = {
        name: F.when(F.col("has_unknown_cause"), F.col(name)).when(
            F.size("truncations") > 0,
            F.array_join(F.col("truncations")[name].cast("array<string>"), ","),
        )
        for name in _TRUNCATION
    }
    return explained.withColumns(truncation).drop("has_unknown_cause", "truncations")


def with_causes(absent: DataFrame, loss_causes: DataFrame) -> DataFrame:
    """Add `kind`, `lost_by`, `cause_id` (see `losses`) to missing records.

    It also adds `has_unknown_cause` and `truncations` (see `_explained`).
    `absent` needs topic, partition, offset, value, invoke_ns, complete_ns and reused_ns from
    `suspect_records`, and held_by, lacking, replaced_on, marker and marker_at from
    `loss_locations`.
    """
    rows = absent.withColumn("is_held", on_every_replica())
    explained = rows.join(_explained(rows, loss_causes), _RECORD, "left")
    unexplained = F.col("causes").isNull()
    kind = (
        F.when(F.col("is_held") & unexplained & (F.col("marker") == "abort"), "aborted")
        .when(F.col("is_held") & unexplained, "unread")
        .when(unexplained, "unexplained")
        .when(F.col("destroyed"), "destroyed")
        .when(F.col("last_known"), "last-known")
        .when(F.col("divergent"), "divergent")
        .when(F.col("partly_destroyed"), "partly-destroyed")
        .when(F.col("lost_by").isNotNull(), "explained")
    )
    return explained.withColumn("kind", kind).drop(
        "is_held", "causes", "destroyed", "last_known", "divergent", "partly_destroyed"
    )


def damage_to(read: DataFrame, loss_causes: DataFrame) -> DataFrame:
    """Return topic, value and `damage` for records whose transaction outcome may be destroyed.

    `damage` is "destroyed" if faults may have destroyed every copy of the outcome, and
    "partly-destroyed" for one copy. `read` needs topic, partition, offset, value and invoke_ns.
    """
    cause = F.broadcast(loss_causes)
    matches = (
        (read["topic"] == cause["topic"])
        & F.coalesce(read["invoke_ns"] <= cause["until_ns"], F.lit(True))
        & _lost_txn_outcome(read, cause, F.lit(None).cast("long"))
    )
    kind = F.when(F.bool_or("destroys"), "destroyed").otherwise("partly-destroyed")
    joined = read.join(cause, matches)
    return joined.groupBy(read["topic"], read["value"]).agg(kind.alias("damage"))


def _explained(absent: DataFrame, loss_causes: DataFrame) -> DataFrame:
    """Return each lost record that has a possible cause, with the likeliest one.

    - causes: the number of possible causes.
    - has_unknown_cause: the run does not show the causes.
    - truncations: the truncations that removed it, in order.
    - destroyed: a cause destroyed every copy.
    - last_known: a cause is the election of a last known leader.
    - divergent: every cause is the election of a leader whose log continued above the record and
      had another record at its offset.
    - partly_destroyed: a cause destroyed the copy on a replica that later became leader, or a
      destroyed copy is the only possible cause.
    """
    cause = F.broadcast(loss_causes)
    is_above_truncation = F.coalesce(absent["offset"] >= cause["cut_to"], F.lit(True))
    holds_another = cause["is_lead"] & absent["replaced_on"].isNotNull() & ~is_above_truncation
    sent_ns = F.least(absent["invoke_ns"], absent["reused_ns"])
    matches = (
        (absent["topic"] == cause["topic"])
        & F.coalesce(sent_ns <= cause["until_ns"], F.lit(True))
        & F.coalesce(absent["complete_ns"] >= cause["since_ns"], F.lit(True))
        & F.coalesce(producer_of(absent["value"]) == cause["producer"], F.lit(True))
        & F.when(
            absent["is_held"],
            (absent["marker"] == "abort") & _lost_txn_outcome(absent, cause, absent["marker_at"]),
        ).otherwise(
            ~cause["is_of_coordinator"]
            & _matches_partition(absent, cause)
            & (is_above_truncation | holds_another)
        )
    )
    # Before KIP-101, nothing records the offset at which a new leader's log continued. Since then,
    # a later truncation can erase that record.
    is_vague = cause["cut_to"].isNull() | cause["is_cut_later"] | absent["offset"].isNull()
    # A truncation cannot remove a record that the log did not have yet.
    destroyed_copy = cause["takes_a_copy"] & F.coalesce(
        absent["offset"] < cause["cut_end"], F.lit(True)
    )
    may_remove = (
        cause["cut_by"].isNotNull()
        & ~cause["destroys"]
        & (absent["offset"] >= cause["cut_to"])
        & F.coalesce(absent["offset"] < cause["cut_end"], F.lit(True))
    )
    truncation = F.struct("at_ns", *(cause[name] for name in _TRUNCATION))
    rank = holds_another, ~cause["is_last_known"], cause["leads_no_more"], is_vague
    return (
        absent.join(cause, matches)
        .groupBy(absent["topic"], absent["value"])
        .agg(
            F.count("*").alias("causes"),
            F.min_by(
                F.struct(F.col("words").alias("lost_by"), "cause_id"),
                F.struct(*rank, cause["producer"].isNotNull(), "at_ns"),
            ).alias("likeliest"),
            F.bool_or(cause["words"].isNull()).alias("has_unknown_cause"),
            F.array_sort(F.collect_list(F.when(may_remove, truncation))).alias("truncations"),
            F.bool_or("destroys").alias("destroyed"),
            F.bool_or("is_last_known").alias("last_known"),
            F.bool_and(holds_another).alias("divergent"),
            (
                F.bool_or((destroyed_copy & ~cause["leads_no_more"]) | absent["is_held"])
                | (F.bool_or(destroyed_copy) & F.bool_and("leads_no_more"))
            ).alias("partly_destroyed"),
        )
        .select("*", "likeliest.*")
        .drop("likeliest")
        .withColumn("truncations", _first_of_each_broker(F.col("truncations")))
        .withColumn("truncations", _nearest(F.col("truncations")))
    )


def _first_of_each_broker(truncations: Column) -> Column:
    """A broker's later truncations find the record already gone."""
    brokers = F.transform(truncations, lambda cut: F.substring_index(cut["cut_by"], " ", 1))
    return F.filter(truncations, lambda _, n: F.array_position(brokers, F.get(brokers, n)) == n + 1)


def _nearest(truncations: Column) -> Column:
    """A broker that truncates to a lower offset was further behind, and may not have had it."""
    return F.filter(truncations, lambda cut: cut["cut_to"] == F.array_max(truncations["cut_to"]))


def _matches_partition(absent: DataFrame, cause: DataFrame) -> Column:
    return (
        (cause["partition"] == ANY_PARTITION)
        | absent["partition"].isNull()
        | (absent["partition"] == cause["partition"])
    )


def _lost_txn_outcome(record: DataFrame, cause: DataFrame, marker_at: Column) -> Column:
    """Return whether a cause can have lost the transaction outcome of a surviving record.

    Either it lost the coordinator's state, or a fault truncated the log after the record and at or
    before the marker that now ends its transaction.
    """
    after_record = F.coalesce(marker_at >= cause["cut_to"], F.lit(True)) & F.coalesce(
        record["offset"] + 1 < cause["cut_end"], F.lit(True)
    )
    truncated_by_fault = cause["takes_a_copy"] | cause["destroys"] | cause["is_last_known"]
    return cause["is_of_coordinator"] | (
        _matches_partition(record, cause) & truncated_by_fault & after_record
    )
