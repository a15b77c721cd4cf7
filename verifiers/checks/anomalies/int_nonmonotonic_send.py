"""Sends of one transaction that the log holds in the opposite order."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import pair_details, pair_span


@checker(
    "int-nonmonotonic-send",
    severity=Severity.DISORDERED,
    one="send was logged before an earlier one of its transaction",
    many="sends were logged before earlier ones of their transaction",
    skip_if_empty=("reordered_sends",),
)
def int_nonmonotonic_send(reordered_sends: DataFrame) -> DataFrame:
    """Find consecutive sends of one transaction that the log has in reverse order.

    The rows and kinds are those of nonmonotonic-send.

    Source: the int-nonmonotonic-send analysis of jepsen.tests.kafka.
    """
    return offences(
        reordered_sends.where("internal"),
        offset="position",
        time_ns="complete_ns",
        span=pair_span(),
        detail=pair_details(),
    )
