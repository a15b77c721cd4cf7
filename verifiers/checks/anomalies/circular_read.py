"""Transactions that read each other's records in a cycle."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "G1c",
    severity=Severity.TOO_EARLY,
    one="cycle of transactions read each other's records",
    many="cycles of transactions read each other's records",
    skip_if_empty=("txn_cycles",),
)
def circular_read(txn_cycles: DataFrame) -> DataFrame:
    """Find cycles in which each transaction read a record of the previous one.

    One row per strongly connected component, for its earliest-ending transaction, at the first
    record of a short cycle. `cycle` lists the transactions as process/number, and `steps` lists
    what each one read.

    Source: G1c in Adya's thesis; the cycles of jepsen.tests.kafka.
    """
    return offences(
        txn_cycles.where(F.col("anomaly") == "G1c"),
        detail=columns("txn", "transactions", "cycle", "steps"),
    )
