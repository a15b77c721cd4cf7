"""Inputs that a user's application has worked past without writing an output."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, input_span
from verifiers.facts.app.suspects import NEAR_NS


@checker(
    "app-missing",
    severity=Severity.LOST,
    skip_if_empty="app_absent",
    one="input never reached the program's output",
    many="inputs never reached the program's output",
    kind_phrases={
        "vanished": ("input vanished from the dump", "inputs vanished from the dump"),
        "output-lost": (
            "output of the program was lost by Kafka",
            "outputs of the program were lost by Kafka",
        ),
        "pending": (
            "input was still waiting in another topic",
            "inputs were still waiting in another topic",
        ),
        "unfinished": (
            "input had not reached the output when the run ended",
            "inputs had not reached the output when the run ended",
        ),
    },
)
def app_missing(app_absent: DataFrame) -> DataFrame:
    """Find inputs that Kafka kept or the feed confirmed, and that a required output lacks.

    One row per input, at its place in the input topic. An input that Kafka lost is a `lost-write`
    instead, and one that the program has not reached is `app-stuck`. In a pipeline whose
    branches join, each branch must also pass on what it passed on in the baseline. The first
    matching kind applies:

    - pending: it is unconsumed in another topic, such as a retry topic.
    - unfinished: the final read of the output is incomplete, or the wait for it was cut short.
    - output-lost: an output topic had it during the run, and no longer has it.
    - allowed: the stage of a pipeline that has lost it is at-most-once.
    - vanished: the dump had it during the run, and no longer has it.
    - skipped: the program's group has committed past it.
    - dropped: a later input with its key has reached the output.

    Source: Kafka's documentation, Message Delivery Semantics.
    """
    # A store loses a row between two dumps, and a write only until the next ones have come out.
    stored = input_span(F.col("gone_ns"), since_ns=F.coalesce("had_ns", "invoke_ns"))
    in_flight = input_span(F.greatest("reached_ns", "complete_ns") + NEAR_NS)
    return offences(
        app_absent.where(F.col("kind").isNotNull()),
        span=F.when(F.col("kind") == "vanished", stored).otherwise(in_flight),
        detail=columns(
            "key",
            "group",
            "missing_from",
            "pending_in",
            "own_stop",
            "stage",
            "fault_id",
            nearest_fault="fault",
            committed_offset="committed",
        ),
    )
