"""Polls that began at or before the end of the consumer's previous poll."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.polling import jump_details, jump_kind, jump_span


@checker(
    "nonmonotonic-poll",
    severity=Severity.DISORDERED,
    one="poll went back in the log",
    many="polls went back in the log",
    skip_if_empty=("poll_jumps",),
)
def nonmonotonic_poll(poll_jumps: DataFrame) -> DataFrame:
    """Find polls that started at or before the last offset that the consumer had read.

    The kind is the consumer's mode, "subscribe" or "assign", or "kept" if no rebalance touched the
    partition of a subscribed consumer. A new assignment or a crash between the polls explains any
    jump, and a seek explains a jump to its target. But the kind is "reset" if the consumer had to
    seek, because its library reported a position as invalid that the final log has.

    Source: the nonmonotonic-poll analysis of jepsen.tests.kafka.
    """
    rows = poll_jumps.where(~F.col("internal") & (F.col("offset") < F.col("due")))
    return offences(rows, kind=jump_kind(), span=jump_span(), detail=jump_details())
