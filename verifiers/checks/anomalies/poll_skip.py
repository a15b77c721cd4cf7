"""Polls that left out a record after the end of the consumer's previous poll."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.polling import jump_details, jump_kind, jump_span


@checker(
    "poll-skip",
    severity=Severity.DISORDERED,
    one="poll skipped records",
    many="polls skipped records",
    skip_if_empty=("poll_jumps",),
)
def poll_skip(poll_jumps: DataFrame) -> DataFrame:
    """Find polls that started beyond a known record that the consumer never received.

    The kind is the consumer's mode, "subscribe" or "assign", or "kept" if no rebalance touched the
    partition of a subscribed consumer. A new assignment or a crash between the polls explains any
    jump, and a seek explains a jump to its target. But the kind is "reset" if the consumer had to
    seek, because its library reported a position as invalid that the final log has.

    Source: the poll-skip analysis of jepsen.tests.kafka.
    """
    rows = poll_jumps.where(~F.col("internal") & (F.col("skipped") > 0))
    return offences(rows, kind=jump_kind(), span=jump_span(), detail=jump_details())
