"""Replicas with the same log derived different states from it."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.invariant_rows import violations_of
from verifiers.facts.invariants.findings import Invariant


@checker(
    "derived-state-divergence",
    severity=Severity.DIFFERENT,
    one="replica derived another state from the same log",
    many="replicas derived another state from the same log",
    skip_if_empty=("invariant_violations",),
)
def derived_state_divergence(invariant_violations: DataFrame) -> DataFrame:
    """Find where replicas with the same log derived different states from it.

    - producers: their epochs, last sequence numbers or open transactions.
    - aborted-transactions: the transaction index.
    - leader-epochs: the epochs that have records.
    - last-stable-offset: the offset up to which read_committed consumers read.

    Source: KIP-98; KIP-101.
    """
    return violations_of(Invariant.DERIVED_STATE, invariant_violations)
