"""Clusters that did not recover in time after the last fault healed."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.time_limits import overdue
from verifiers.facts.timeline.recovery import CAUGHT_UP_S


@checker(
    "isr-not-whole",
    severity=Severity.DELAYED,
    one="replica or broker did not recover after the last fault",
    many="replicas or brokers did not recover after the last fault",
    skip_if_empty=("recoveries",),
)
def isr_not_whole(recoveries: DataFrame) -> DataFrame:
    """Find replicas, partitions and brokers that had not recovered when the wait timed out.

    One row per replica outside the ISR, leaderless partition and unregistered broker. time_ns is
    the end of the wait, `bound_s` its limit, and `missing` the broker. A replica's kind is
    `caught-up` if the files on both disks show that it had matched its leader for more than 30 s
    since it was last in the ISR (`caught_up_s`), `truncating` if its broker's log shows a
    truncation loop, otherwise `behind`.

    Source: Kafka documentation, replication design.
    """
    return offences(
        recoveries.where(F.col("kind").isNotNull()),
        time_ns="to_ns",
        span=overdue(
            until_ns=F.col("to_ns"),
            waited_s=F.col("caught_up_ns") / 1e9,
            limit_s=F.lit(CAUGHT_UP_S),
        ),
        detail={
            **columns("missing", "leader", "isr"),
            "caught_up_s": F.round(F.col("caught_up_ns") / 1e9, 3),
            "bound_s": F.round(F.col("bound_ns") / 1e9, 3),
        },
    )
