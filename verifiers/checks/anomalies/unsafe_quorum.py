"""A vote, an election or a commit of the KRaft quorum broke a rule of Raft."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.invariant_rows import violations_of
from verifiers.facts.invariants.findings import Invariant


@checker(
    "unsafe-quorum",
    severity=Severity.TOO_EARLY,
    one="vote, election or commit of the metadata quorum was unsafe",
    many="votes, elections or commits of the metadata quorum were unsafe",
    skip_if_empty=("invariant_violations",),
)
def unsafe_quorum(invariant_violations: DataFrame) -> DataFrame:
    """Find where a vote, an election or a commit of the KRaft quorum broke a rule of Raft.

    - stale-leader: an epoch began below an earlier high watermark.
    - second-vote: a voter granted its vote to two candidates in one epoch.
    - stale-vote: it granted a vote or pre-vote to a log that was behind its own.
    - minority-commit: the high watermark passed a record that no majority had.

    Source: KIP-595; KIP-996.
    """
    return violations_of(Invariant.QUORUM, invariant_violations)
