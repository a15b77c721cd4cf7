"""Sends of one op that have a value of another op between them in the log."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences


@checker(
    "int-send-skip",
    severity=Severity.DISORDERED,
    one="send was separated from its op's previous send in the log",
    many="sends were separated from their op's previous send in the log",
    skip_if_empty=("interleaved_sends",),
)
def int_send_skip(interleaved_sends: DataFrame) -> DataFrame:
    """Find consecutive sends of an op to a key that have another op's values between them.

    Source: the int-send-skip analysis of jepsen.tests.kafka.
    """
    return offences(interleaved_sends, detail={})
