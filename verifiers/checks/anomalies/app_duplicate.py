"""Inputs that a user's application has written to one output more than once."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, input_span


@checker(
    "app-duplicate",
    severity=Severity.DIFFERENT,
    skip_if_empty="app_repeats",
    one="input reached the program's output more than once",
    many="inputs reached the program's output more than once",
)
def app_duplicate(app_repeats: DataFrame) -> DataFrame:
    """Find ids that more records of one output have than the input topic has.

    One row per input. Each output topic is counted separately, so a program may write an input to
    several. A record that has an id in its key and its value counts once.

    Unless the guarantee is at-least-once, an input in two alternative outputs is a duplicate too.
    Its kind is "divided" if those divided the inputs of the baseline between them, and otherwise
    "undivided". It is none if one of them had every input, and the other had copies.

    Source: Kafka's documentation, Message Delivery Semantics.
    """
    return offences(
        app_repeats,
        span=input_span(app_repeats["last_ns"]),
        detail=columns("key", "output_topic", "fault_id", nearest_fault="fault", times="repeats"),
    )
