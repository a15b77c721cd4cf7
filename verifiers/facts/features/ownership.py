"""Which member of a consumer group owned which partition, by its rebalance callbacks.

Only runs that record `membership` in run.json have these frames. Members of earlier releases did
not record when they began to leave.
"""

from collections.abc import Iterator, Sequence

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.core.kafka.membership import Membership
from verifiers.facts.causes.groups import membership_of
from verifiers.facts.causes.window import CauseWindow, later
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, Figures, feature
from verifiers.facts.history.consumption import members
from verifiers.facts.history.event_details import decoded
from verifiers.oracle.causes import Cause
from verifiers.oracle.ownership import DELAYS
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.group import GroupRecord
from verifiers.run_folder.shared_job import JobRun, number_of
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, next_value, struct
from verifiers.spark.plans import keep

OWNERSHIP = "ownership"
GROUP_PARTITION = ["group", "topic", "partition"]

_EXITS = ("leave", "close", "crash", "instance-fenced", "fatal")
"""Events after which a member no longer claims any partition."""

GROUPS_SCHEMA = struct(group=TEXT, topic=TEXT, session_ns=LONG, reports_losses=BOOL)
"""`owner_groups`. A custom client may not report losses: it may call a lost partition revoked."""

RESTARTS_SCHEMA = struct(
    group=TEXT, topic=TEXT, after_process=INT, process=INT, from_ns=LONG, to_ns=LONG
)
"""`static_restarts`: the undisturbed ones, from the old process's stop until the group settled."""


def _records_ownership(run: RunInput) -> bool:
    if not run.awaits_revocation:
        # Such a member may report a revocation after the next owner has reported the assignment.
        return False
    return run.group is not None and run.group.membership is not None


@feature(
    OWNERSHIP,
    applies=_records_ownership,
    absent="the run has no consumer group that records its partitions",
)
def ownership(inputs: FeatureInputs) -> FeatureFrames:
    """The partitions that the members of a consumer group owned."""
    groups, restarts = [], []
    figures: dict[int, dict[str, int]] = {}
    for member in inputs.members:
        group, membership = _group_of(member.run)
        names = member.named(group.name), member.named(group.topic)
        groups.append((*names, _ns(membership.session_s), _reports_losses(member.run)))
        undisturbed = _undisturbed_restarts(member, inputs.windows[member.number])
        rows = [(*names, *row) for row in undisturbed]
        restarts += rows
        figures[member.number] = {"assignments": 0, "restarts": len(rows)}
    owner_groups = frame_of(inputs.spark, groups, GROUPS_SCHEMA)
    tenures = keep(_tenures(inputs.history.events, owner_groups))
    for row in tenures.groupBy("topic").count().collect():
        figures[number_of(row["topic"])]["assignments"] = row["count"]
    counted: dict[int, Figures] = {**figures}
    return FeatureFrames(
        by_name={
            "ownerships": tenures,
            "owner_groups": owner_groups,
            "static_restarts": frame_of(inputs.spark, restarts, RESTARTS_SCHEMA),
        },
        kept=(tenures,),
        figures=counted,
    )


def _group_of(run: RunInput) -> tuple[GroupRecord, Membership]:
    membership = membership_of(run)
    assert run.group is not None and membership is not None  # noqa: S101, PT018 (the feature applies)
    return run.group, membership


def _reports_losses(run: RunInput) -> bool:
    client = run.client
    if client is not None and client.adapter is not None:
        return client.adapter.reports_losses
    return client is None or client.kind != "command"


def _undisturbed_restarts(
    member: JobRun, windows: Sequence[CauseWindow]
) -> Iterator[tuple[int, int, int, int]]:
    """Yield the restarts within the session, in a stable group that nothing else disturbed."""
    run = member.run
    group, membership = _group_of(run)
    disturbances = [
        *((w.from_ns, w.to_ns) for w in windows if w.cause in (*DELAYS, Cause.GROUP_OUTAGE)),
        # A new partition starts a rebalance, and a moved one may be that of the coordinator.
        *(
            (each.decided_ns, later(each.end_ns, _ns(membership.session_s)))
            for each in run.operations
            if each.traits.moves_partitions
        ),
    ]
    for move in group.moves:
        if move.kind != "restart" or move.made_at_s is None:
            continue
        if move.process is None or move.successor is None or move.settled_at_s is None:
            continue
        from_ns = run.origin_ns + _ns(move.made_at_s)
        to_ns = run.origin_ns + _ns(move.settled_at_s)
        is_disturbed = any(begin <= to_ns and from_ns <= end for begin, end in disturbances)
        absent_s = move.evidence.get("in_group_after_s", membership.absence_s)
        if move.was_stable and absent_s < membership.absence_s and not is_disturbed:
            yield member.numbered(move.process), member.numbered(move.successor), from_ns, to_ns


def _ns(seconds: float) -> int:
    return round(seconds * 1e9)


def group_members(events: DataFrame, owner_groups: DataFrame) -> DataFrame:
    """Return the process and group of each member of these groups."""
    in_group = members(events).join(F.broadcast(owner_groups), "group", "left_semi")
    return in_group.select("process", "group")


def _tenures(events: DataFrame, owner_groups: DataFrame) -> DataFrame:
    """Return one row for each interval in which a member believed that it owned a partition.

    Columns: group, process, topic, partition, from_ns, to_ns, and `ended_by`: revoked, lost, or
    exit if the member left, died, failed or had its instance id fenced first.
    """
    own = events.join(F.broadcast(group_members(events, owner_groups)), "process")
    place = ["group", "process", "topic", "partition"]
    is_assigned = F.col("change") == "assigned"
    end = F.when(~is_assigned, F.struct(F.col("time_ns").alias("ns"), F.col("change").alias("by")))
    assignments = (
        decoded(own.where(F.col("f") == "rebalance"), "change")
        .withColumn("end", next_value(end, within=place, order="time_ns"))
        .where(is_assigned)
    )
    exits = own.groupBy("process").agg(
        F.collect_list(F.when(F.col("f").isin(*_EXITS), F.col("time_ns"))).alias("exits"),
        F.max("time_ns").alias("last_ns"),
    )
    exit_ns = F.array_min(F.filter("exits", lambda at_ns: at_ns >= F.col("time_ns")))
    to_ns = F.least(F.col("end.ns"), exit_ns, F.col("last_ns"))
    return (
        assignments.join(F.broadcast(exits), "process")
        .select(
            *place,
            "time_ns",
            to_ns.alias("to_ns"),
            F.when(F.col("end.ns") == to_ns, F.col("end.by")).otherwise("exit").alias("ended_by"),
        )
        # A callback may name a partition that the member already owns.
        .groupBy(*place, "to_ns", "ended_by")
        .agg(F.min("time_ns").alias("from_ns"))
    )
