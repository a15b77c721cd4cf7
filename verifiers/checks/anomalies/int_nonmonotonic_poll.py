"""Polls that returned two records of a partition in the wrong order."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.polling import jump_span, poll_details


@checker(
    "int-nonmonotonic-poll",
    severity=Severity.DISORDERED,
    one="step inside a poll went back in the log",
    many="steps inside polls went back in the log",
    skip_if_empty=("poll_jumps",),
)
def int_nonmonotonic_poll(poll_jumps: DataFrame) -> DataFrame:
    """Find consecutive records of one poll whose offsets do not increase.

    Polls during a rebalance are ignored. The kind is "lost" if the final read lacks either record
    or did not reach it.

    Source: the int-nonmonotonic-poll analysis of jepsen.tests.kafka.
    """
    rows = poll_jumps.where(F.col("internal") & (F.col("offset") < F.col("due")))
    return offences(rows, span=jump_span(), detail=poll_details())
