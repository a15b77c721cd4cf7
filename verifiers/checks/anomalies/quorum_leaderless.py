"""KRaft quorums that elected no leader although they could."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.time_limits import overdue


@checker(
    "quorum-leaderless",
    severity=Severity.DELAYED,
    one="interval had no quorum leader although a majority was connected",
    many="intervals had no quorum leader although a majority was connected",
    skip_if_empty=("leaderless_quorums",),
)
def quorum_leaderless(leaderless_quorums: DataFrame) -> DataFrame:
    """Find intervals longer than `bound_s` in which a connected majority of voters had no leader.

    time_ns is the end of the interval: an election (`was_elected`), a fault or the end of the run.

    Source: KIP-595.
    """
    waited_s = (F.col("to_ns") - F.col("from_ns")) / 1e9
    return offences(
        leaderless_quorums,
        time_ns="to_ns",
        span=overdue(
            until_ns=F.col("to_ns"),
            waited_s=waited_s,
            limit_s=F.col("bound_s"),
            has_succeeded=F.col("was_elected"),
        ),
        detail=columns("voters", "campaigns", "bound_s", "was_elected")
        | {"leaderless_s": F.round(waited_s, 1)},
    )
