"""Partitions that two members of a consumer group owned at the same time."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import (
    affects,
    cause_details,
    cover,
    explaining,
    matching,
    reported,
    seen,
    with_windows,
)
from verifiers.facts.features.ownership import GROUP_PARTITION
from verifiers.oracle.causes import Cause
from verifiers.oracle.ownership import DELAYS

_CALL_NS = 60 * 10**9
"""How long a call that a fault has blocked may keep a member from its callbacks."""


@checker(
    "double-owner",
    severity=Severity.DIFFERENT,
    one="partition was assigned while another member owned it",
    many="partitions were assigned while other members owned them",
)
def double_owner(
    ownerships: DataFrame, owner_groups: DataFrame, cause_windows: DataFrame
) -> DataFrame:
    """Find partitions that were assigned to a member before their owner had released them.

    One row per pair of members, at the later assignment. `after_process` is the earlier owner, and
    `until_ns` the end of the overlap. The first matching kind applies:

    - session-lost: either member then reported the partition as lost, or exited before it could.
      It did so within a session timeout, unless a fault or freeze may have kept it from knowing.
    - delayed: either member was frozen, one of its requests to the coordinator was hit, or a fault
      other than a crash affected the coordinator. That may have delayed a response or callback.
    - in-session: neither, or the overlap outlasted those events by a session timeout and a minute.

    Source: KIP-429 and KIP-848: a partition is assigned only after its owner has revoked it or has
    been removed from the group.
    """
    tenure = F.struct("process", "from_ns", "to_ns", "ended_by")
    now_ns = F.col("from_ns")
    overlaps = (
        ownerships.join(
            ownerships.select(*GROUP_PARTITION, tenure.alias("before")), GROUP_PARTITION
        )
        .where(F.col("process") != F.col("before.process"))
        .where((F.col("before.from_ns") < now_ns) & (now_ns < F.col("before.to_ns")))
        .join(F.broadcast(owner_groups), ["group", "topic"])
    )

    def fenced(member: str, prefix: str) -> Column:
        ended_by = F.col(f"{prefix}ended_by")
        is_prompt = F.col(f"{prefix}to_ns") - now_ns < F.col("session_ns")
        words = F.when(ended_by == "lost", "reported the partition as lost").otherwise("exited")
        text = F.concat(F.lit(f"the {member} member then "), words)
        is_in_time = is_prompt | F.col("outage").isNotNull()
        return F.when((ended_by != "revoked") & is_in_time, reported(text))

    span, either = seen(now_ns, now_ns), affects("process", "before.process")
    causes, until_ns = (*DELAYS, Cause.GROUP_OUTAGE), F.least("to_ns", "before.to_ns")
    due_ns = until_ns - F.col("session_ns") - _CALL_NS
    is_covered = cover(matching(causes, seen(None, None), where=either), now_ns, due_ns)
    outage = F.when(is_covered, explaining(causes, span, where=either))
    delay = F.when(is_covered, explaining(DELAYS, span, where=either))
    rows = (
        with_windows(overlaps, cause_windows)
        .withColumns({"outage": outage, "delay": delay})
        # The later assignment can be the stale one, if its callback was delayed.
        .withColumn("report", F.coalesce(fenced("earlier", "before."), fenced("later", "")))
    )
    assumed_loss = reported(
        F.concat(F.lit("a custom client revoked it after "), F.col("outage.text"))
    )
    is_unreported = ~F.col("reports_losses") & F.col("outage").isNotNull()
    kind = (
        F.when(F.col("report").isNotNull(), "session-lost")
        .when(F.col("delay").isNotNull() | is_unreported, "delayed")
        .otherwise("in-session")
    )
    cause = F.coalesce("report", "delay", F.when(is_unreported, assumed_loss))
    detail = columns("group", after_process="before.process") | cause_details(cause)
    return offences(
        rows,
        kind=kind,
        time_ns=now_ns,
        span=seen("before.from_ns", now_ns),
        detail=detail | {"until_ns": until_ns},
    )
