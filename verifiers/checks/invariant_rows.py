"""What the checkers of the replication protocol's invariants share."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import offences
from verifiers.checks.details import columns
from verifiers.facts.invariants.findings import Invariant


def violations_of(invariant: Invariant, violations: DataFrame) -> DataFrame:
    own = violations.where(F.col("anomaly") == str(invariant))
    return offences(own, detail=columns("broker", "epoch", "steps"))
