"""Outputs of a user's application for inputs that it cannot have received."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "app-phantom",
    severity=Severity.FALSE,
    skip_if_empty="app_phantoms",
    one="id reached the program's output although its input was not written",
    many="ids reached the program's output although their inputs were not written",
)
def app_phantom(app_phantoms: DataFrame) -> DataFrame:
    """Find ids of this run in the output that are not in the input.

    One row per id. The kind is "failed" if its send certainly failed, and otherwise "unsent".

    Source: the G1a analysis of jepsen.tests.kafka.
    """
    return offences(
        app_phantoms,
        kind=F.when(F.col("type").isNull(), "unsent").otherwise("failed"),
        time_ns="first_ns",
        detail=columns("key", "outputs", "stage"),
    )
