"""Transactions that remain open in a partition after they ended or timed out."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import seen
from verifiers.facts.causes.time_limits import overdue
from verifiers.facts.timeline.transactions import MARKERS_S

_ENDED = ("Empty", "CompleteCommit", "CompleteAbort", "Dead")


@checker(
    "hanging-transaction",
    severity=Severity.DELAYED,
    one="transaction is hanging in a partition",
    many="transactions are hanging in partitions",
    skip_if_empty=("unmarked_txns", "coordinators"),
)
def hanging_transaction(
    unmarked_txns: DataFrame, coordinators: DataFrame, transactional_ids: DataFrame
) -> DataFrame:
    """Find transactions without a marker that their coordinator does not consider open.

    The coordinators' state is copied before the replicas, so the replicas must contain the markers
    of every transaction that had ended. One row per producer id and partition, at the first open
    offset. Kinds:

    - ended: the coordinator ended the transaction, or the producer began another.
    - not-added: the transaction is ongoing, but does not include this partition.
    - forgotten: no coordinator knows the producer id.
    - overdue: the transaction is ongoing past its timeout.
    - unmarked: the outcome is decided, and the marker is overdue.

    Source: KIP-664, hanging transactions; KIP-98.
    """
    known = transactional_ids.withColumnRenamed("producer_epoch", "coordinator_epoch")
    joined = unmarked_txns.join(F.broadcast(coordinators), "topic").join(
        F.broadcast(known), ["topic", "producer_id"], "left"
    )
    state, is_late = F.col("state"), F.col("asked_ns") > F.col("due_ns")
    began_another = F.col("coordinator_epoch") > F.col("producer_epoch")
    is_added = F.array_contains("partitions", F.col("partition"))
    kind = (
        F.when(state.isNull(), "forgotten")
        .when(state.isin(*_ENDED), "ended")
        .when(
            state == "Ongoing",
            F.when(began_another, "ended").when(~is_added, "not-added").when(is_late, "overdue"),
        )
        .when(is_late, "unmarked")
    )
    hanging = joined.withColumn("kind", kind).where(F.col("kind").isNotNull())
    owner = columns("producer_id", "producer_epoch", "transactional_id", "state")
    span = overdue(
        until_ns=F.col("asked_ns"),
        waited_s=(F.col("asked_ns") - F.col("due_ns")) / 1e9 + MARKERS_S,
        limit_s=F.lit(MARKERS_S),
        span=seen(None, None),
    )
    return offences(hanging, span=span, detail=owner | columns("last_offset", "batches", "broker"))
