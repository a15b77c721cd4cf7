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
    kind_phrases={
        "allowed": (
            "input was repeated by a stage that may do so",
            "inputs were repeated by stages that may do so",
        ),
    },
)
def app_duplicate(app_repeats: DataFrame) -> DataFrame:
    """Find ids that more records of one output have than the input topic has.

    One row per input. Each output topic is counted separately, so a program may write an input to
    several. A record that has an id in its key and its value counts once.

    Unless the guarantee is at-least-once, an input in two alternative outputs is a duplicate too.
    Its kind is "divided" if those divided the inputs of the baseline between them, and otherwise
    "undivided". It is none if one of them had every input, and the other had copies.

    In a pipeline, a stage repeats an input if it writes more copies than it has got. The kind is
    "allowed" unless its guarantee forbids that, or the copies reach an output and the pipeline's
    guarantee does. It is "unattributed" if several stages may have written the copy, and the
    guarantees of only some forbid that.

    Source: Kafka's documentation, Message Delivery Semantics.
    """
    return offences(
        app_repeats,
        span=input_span(app_repeats["last_ns"]),
        detail=columns(
            "key", "output_topic", "stage", "fault_id", nearest_fault="fault", times="repeats"
        ),
    )
