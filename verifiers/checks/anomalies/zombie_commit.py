"""Transactions committed by a producer that another one had fenced."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import seen


@checker(
    "zombie-commit",
    severity=Severity.FALSE,
    one="transaction was committed by a client that had been fenced",
    many="transactions were committed by clients that had been fenced",
    skip_if_empty=("txns",),
)
def zombie_commit(txns: DataFrame, events: DataFrame) -> DataFrame:
    """Find transactions whose commit was acknowledged after another client had taken over.

    A takeover is recorded after the second client acquires the transactional id, and before the
    first client tries to commit.

    Source: fencing of zombies, KIP-98.
    """
    taken = events.where((F.col("f") == "takeover") & F.col("op").isNotNull()).select(
        "process", F.col("op").alias("txn"), F.col("time_ns").alias("taken_ns")
    )
    rows = txns.where(F.col("type") == "ok").join(taken, ["process", "txn"])
    detail = columns("txn", taken_over_ns="taken_ns")
    return offences(
        rows, time_ns="complete_ns", span=seen("taken_ns", "complete_ns"), detail=detail
    )
