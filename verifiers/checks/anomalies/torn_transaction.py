"""Transactions of which the log holds some records and lacks others."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import MARKER_NS, written
from verifiers.facts.history.losses import with_causes
from verifiers.facts.history.transactions import is_missing_part

_KINDS = ("decided", "divergent", "explained", "last-known", "partly-destroyed", "destroyed")
"""Ordered from worst to mildest."""


@checker(
    "torn-transaction",
    severity=Severity.FALSE,
    one="transaction lacks records in the log",
    many="transactions lack records in the log",
    skip_if_empty=("txns", "suspect_txn_sends"),
)
def torn_transaction(
    txns: DataFrame, suspect_txn_sends: DataFrame, losses: DataFrame, loss_causes: DataFrame
) -> DataFrame:
    """Find transactions of which the final read has some records and lacks others.

    This covers committed transactions (`type` ok) and those with an unknown outcome (info); aborted
    ones are G1a. A committed one also counts if the final read has none of its records, unless all
    were acknowledged and so are lost writes. Records beyond the end of the final read are ignored.

    One row per transaction, at its lowest missing record. The kind is the worst `lost-write` kind
    of the missing records. It is "decided" if a missing record is still on disk or nothing explains
    its loss, which means that the transaction committed in one partition and aborted in another.
    It is "untraced" if a committed or partly visible transaction lacks only records that retention
    or compaction may have removed, and one of them was neither acknowledged nor read.

    Source: atomicity of transactions, KIP-98.
    """
    outcomes = txns.select("process", "txn", F.col("type").alias("outcome"))
    lacking, is_committed = is_missing_part(), F.col("outcome") == "ok"
    loss_ranks = _loss_ranks(suspect_txn_sends.where(lacking), losses, loss_causes)
    first = F.struct("topic", "partition", "offset", "value")
    counted = (
        suspect_txn_sends.join(loss_ranks, ["topic", "value"], "left")
        .groupBy("process", "txn")
        .agg(
            F.count_if("found").alias("present"),
            F.count_if(lacking).alias("absent"),
            F.count_if(lacking & (F.col("type") == "info")).alias("unacknowledged"),
            F.count_if("untraced").alias("untraced"),
            F.min(F.when(lacking, first)).alias("first"),
            F.min(F.when(F.col("untraced"), first)).alias("first_untraced"),
            F.min(F.when(lacking, F.coalesce("rank", F.lit(0)))).alias("rank"),
            F.min("invoke_ns").alias("invoke_ns"),
            F.max("complete_ns").alias("complete_ns"),
        )
        .join(outcomes, ["process", "txn"])
    )
    is_owed = (F.col("present") > 0) | (is_committed & (F.col("unacknowledged") > 0))
    is_torn = (F.col("absent") > 0) & is_owed
    is_untraced = (F.col("untraced") > 0) & ((F.col("present") > 0) | is_committed)
    torn = counted.where(is_torn | is_untraced).withColumns(
        {
            "kind": F.when(is_torn, F.get(_ranks(), F.col("rank"))).otherwise("untraced"),
            "first": F.when(is_torn, F.col("first")).otherwise(F.col("first_untraced")),
            "absent": F.when(is_torn, F.col("absent")).otherwise(F.col("untraced")),
        }
    )
    return offences(
        torn.select("*", "first.*"),
        kind=F.col("kind"),
        time_ns="complete_ns",
        span=written("invoke_ns", F.col("complete_ns") + MARKER_NS),
        detail=columns("txn", type="outcome", found="present", lacking="absent"),
    )


def _loss_ranks(lacking: DataFrame, losses: DataFrame, loss_causes: DataFrame) -> DataFrame:
    """Return topic, value and `rank`, the index in _KINDS, for each missing record.

    Acknowledged records are already in `losses`, with their location on disk.
    """
    unknown = lacking.where(F.col("type") == "info").select(
        "topic",
        "partition",
        "offset",
        "value",
        "invoke_ns",
        "complete_ns",
        *(
            F.lit(None).cast("string").alias(name)
            for name in ("held_by", "lacking", "replaced_on", "marker")
        ),
        *(F.lit(None).cast("long").alias(name) for name in ("marker_at", "reused_ns")),
    )
    kinds = losses.select("topic", "value", "kind").unionByName(
        with_causes(unknown, loss_causes).select("topic", "value", "kind")
    )
    rank = (F.array_position(_ranks(), F.col("kind")) - 1).cast("int")
    return kinds.select("topic", "value", F.when(rank > 0, rank).otherwise(0).alias("rank"))


def _ranks() -> Column:
    return F.array(*(F.lit(kind) for kind in _KINDS))
