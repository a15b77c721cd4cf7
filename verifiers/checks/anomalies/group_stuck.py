"""Consumer groups that did not catch up after the cluster recovered."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.journals.verdict import CAUSE
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.checks.frame import shared_frame
from verifiers.facts.causes.time_limits import overdue
from verifiers.facts.history.consumption import acknowledged
from verifiers.facts.history.late_commits import with_late_commit
from verifiers.facts.history.unanswered_commits import with_unanswered_commit
from verifiers.facts.timeline.builder import SCHEMAS
from verifiers.run_folder.group import STALLED


@shared_frame("groups_behind", columns=SCHEMAS["group_ends"])
def groups_behind(group_ends: DataFrame) -> DataFrame:
    """The rows of `group_ends` in which the group did not reach the end."""
    return group_ends.where(F.col("why").isNotNull())


@checker(
    "group-stuck",
    severity=Severity.PASSED_OVER,
    one="partition was not committed to its end by its consumer group",
    many="partitions were not committed to their ends by their consumer group",
    skip_if_empty=("group_ends", "groups_behind"),
)
def group_stuck(groups_behind: DataFrame, events: DataFrame, late_requests: DataFrame) -> DataFrame:
    """Find partitions that a consumer group never committed up to the end.

    The wait starts once all faults are healed and the producers have stopped. It ends when the
    group has made no progress for as long as a rebalance may take
    (`workloads.clients.group_config.stuck_after_s`).

    One row per partition, at the committed offset if known. `end` is the log end offset, `still_s`
    the time without a commit, and `bound_s` its limit. `verifiers.run_folder.group.WHY_BEHIND`
    lists the kinds. The kind is "late" instead if the group did commit the end, and a held
    OffsetCommit request may have overwritten that commit, or "unanswered" if an abandoned one may.

    Source: KIP-62 and KIP-848, which bound how long a rebalance waits for a member.
    """
    place = ["group", "topic", "partition"]
    last_commits = (
        acknowledged(events)
        .groupBy(*place)
        .agg(F.max(F.struct("committed_ns", "committed_by", "committed")).alias("last"))
        .select(
            *place,
            "last.committed_ns",
            "last.committed_by",
            F.col("last.committed").alias("reached"),
        )
    )
    behind = groups_behind.join(last_commits, place, "left")
    behind = with_late_commit(behind, events, late_requests, back_to="committed", seen_ns="time_ns")
    went_back = (F.col("why") == STALLED) & (F.col("reached") >= F.col("end"))
    return offences(
        with_unanswered_commit(behind, events, back_to="committed"),
        kind=F.when(went_back & F.col("late").isNotNull(), "late")
        .when(went_back & F.col("is_unanswered"), "unanswered")
        .otherwise(F.col("why")),
        offset="committed",
        span=overdue(
            until_ns=F.col("time_ns"), waited_s=F.col("still_s"), limit_s=F.col("bound_s")
        ),
        detail=columns("group", "end", "still_s", "bound_s", "members", "strangers", "state")
        | {CAUSE: F.when(went_back, F.col("late.cause"))},
    )
