"""Transaction cycles that include a real-time edge."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "G1c-realtime",
    severity=Severity.TOO_EARLY,
    one="cycle of transactions read records that had not been sent yet",
    many="cycles of transactions read records that had not been sent yet",
    skip_if_empty=("txn_cycles",),
)
def circular_read_realtime(txn_cycles: DataFrame) -> DataFrame:
    """Find transaction cycles formed by reads and real-time order.

    A real-time edge means that one transaction was known to be committed before the next began.
    Cycles without such an edge are G1c, and the rows have the same form.

    Source: G1c of strong PL-2 in Elle; the cycles of jepsen.tests.kafka.
    """
    return offences(
        txn_cycles.where(F.col("anomaly") == "G1c-realtime"),
        detail=columns("txn", "transactions", "cycle", "steps"),
    )
