"""Inputs of one key that a user's application has reordered."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, input_span


@checker(
    "app-disorder",
    severity=Severity.DISORDERED,
    skip_if_empty="app_disorder",
    one="input reached the program's output after a later one with its key",
    many="inputs reached the program's output after later ones with their key",
    kind_phrases={
        "spread": (
            "key has outputs in several partitions",
            "keys have outputs in several partitions",
        ),
    },
)
def app_disorder(app_disorder: DataFrame) -> DataFrame:
    """With --app-ordered, find inputs whose first output follows that of a later input of the key.

    Repeats are left to `app-duplicate`. The order of inputs is that of the input topic, or that in
    which the feed got them. Kinds:

    - overtaken: one row per input. `after_position` is the offset of the later input.
    - spread: one row per key whose outputs are in several partitions of the first output topic.

    Source: Kafka's documentation, Main Concepts: records are ordered within a partition.
    """
    places = columns("output_topic", "output_partition", "output_offset", "after_position")
    return offences(
        app_disorder,
        span=input_span(),
        detail=places | columns("key", "stage", "fault_id", nearest_fault="fault"),
    )
