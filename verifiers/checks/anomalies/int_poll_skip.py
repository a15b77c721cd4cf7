"""Polls that left out a record between two others of the same poll."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.polling import jump_span, poll_details


@checker(
    "int-poll-skip",
    severity=Severity.DISORDERED,
    one="step inside a poll skipped records",
    many="steps inside polls skipped records",
    skip_if_empty=("poll_jumps",),
)
def int_poll_skip(poll_jumps: DataFrame) -> DataFrame:
    """Find consecutive records of one poll that have a known record between them.

    Polls during a rebalance are ignored. The kind is "lost" if the final read lacks either record
    or did not reach it.

    Source: the int-poll-skip analysis of jepsen.tests.kafka.
    """
    rows = poll_jumps.where(F.col("internal") & (F.col("skipped") > 0))
    return offences(rows, span=jump_span(), detail=poll_details())
