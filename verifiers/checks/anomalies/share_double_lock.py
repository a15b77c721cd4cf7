"""Records that two members of a share group held at the same time."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import cause_details, explaining, with_windows, written
from verifiers.facts.features.share_groups import is_confirmed, lost_session
from verifiers.oracle.share_groups import LEADER_CHANGES

_TIMER_NS = 50_000_000
"""Allows for the resolution of the broker's timer."""


@checker(
    "share-double-lock",
    severity=Severity.DIFFERENT,
    one="record was delivered while another member held its lock",
    many="records were delivered while another member held their locks",
)
def share_double_lock(share_pairs: DataFrame, cause_windows: DataFrame) -> DataFrame:
    """Find records that a member received while another member certainly held their lock.

    A lock certainly lasts until its member acknowledges the record, or for the lock duration from
    the time at which the member began to fetch. One row per pair of deliveries; `after_process` is
    the member that received the record first. The first matching kind applies:

    - leader-change: the partition's leader changed, or a deposed leader may have been serving.
    - session-lost: either member's share session may have ended, which releases its records.
    - locked: neither.

    Source: KIP-932: an acquired record is not available to another consumer.
    """
    now_ns, lock_ns = F.col("time_ns"), F.col("lock_ns") - _TIMER_NS
    is_held = (now_ns < F.col("before.ack_ns")) & (now_ns < F.col("before.since_ns") + lock_ns)
    # A delivery that arrived late may have been acquired, and have expired, before the other.
    is_current = (now_ns < F.col("since_ns") + lock_ns) | (F.col("count") > F.col("before.count"))
    span = written(F.least("since_ns", "before.since_ns"), "time_ns")
    are_confirmed = is_confirmed() & is_confirmed("before.result")
    both = with_windows(share_pairs.where(is_held & is_current), cause_windows).withColumns(
        {
            "election": explaining(LEADER_CHANGES, span),
            "disconnection": F.when(~are_confirmed, lost_session(span)),
        }
    )
    kind = (
        F.when(F.col("election").isNotNull(), "leader-change")
        .when(F.col("disconnection").isNotNull(), "session-lost")
        .otherwise("locked")
    )
    detail = columns(
        "group", after_process="before.process", after_ns="before.time_ns", delivery_count="count"
    )
    cause = F.coalesce("election", "disconnection")
    return offences(both, kind=kind, detail=detail | cause_details(cause))
