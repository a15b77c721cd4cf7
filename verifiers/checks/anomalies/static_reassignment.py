"""Static members that did not keep their place in the group."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import cause_details, explaining, reported, seen, with_windows
from verifiers.facts.features.ownership import GROUP_PARTITION, group_members
from verifiers.facts.history.event_details import decoded
from verifiers.oracle.causes import Cause
from verifiers.oracle.ownership import DELAYS


@checker(
    "static-reassignment",
    severity=Severity.DELAYED,
    one="static membership did not hold",
    many="static memberships did not hold",
)
def static_reassignment(
    static_restarts: DataFrame,
    ownerships: DataFrame,
    events: DataFrame,
    owner_groups: DataFrame,
    cause_windows: DataFrame,
) -> DataFrame:
    """Find partitions that moved when a static member restarted, and refused instance ids.

    Only restarts within the session timeout count, in a stable group whose coordinator and requests
    no fault affected. `after_process` is the member that was restarted. Kinds:

    - not-returned: its successor did not get one of its partitions.
    - moved: another member had a partition revoked or lost.
    - fenced: the coordinator refused the instance id of the only running member that had it.
    - delayed: the same, but a hit on a member's request, or a fault on the coordinator, may have
      delayed or lost a request of that instance.

    Source: KIP-345; KIP-848, static membership.
    """
    restart = F.struct("after_process", "process", "from_ns", "to_ns").alias("restart")
    during = ownerships.join(
        F.broadcast(static_restarts.select("group", "topic", restart)), ["group", "topic"]
    ).withColumn("after_process", F.col("restart.after_process"))
    began_ns, settled_ns = F.col("restart.from_ns"), F.col("restart.to_ns")
    is_old = F.col("process") == F.col("after_process")
    is_new = F.col("process") == F.col("restart.process")
    # A killed member's tenure ends with its last event, which may precede the restart.
    owned = (
        during.where(is_old)
        .withColumn("last_ns", F.max("to_ns").over(Window.partitionBy("process")))
        .where((F.col("ended_by") == "exit") & (F.col("to_ns") == F.col("last_ns")))
    )
    returned = during.where(is_new & (F.col("from_ns") <= settled_ns))
    key = [*GROUP_PARTITION, "after_process"]
    moved = during.where(
        ~is_old & (F.col("ended_by") != "exit") & F.col("to_ns").between(began_ns, settled_ns)
    )
    refusals = (
        decoded(events.where(F.col("f") == "instance-fenced"), "error")
        .join(F.broadcast(group_members(events, owner_groups)), "process")
        .join(F.broadcast(owner_groups.withColumnRenamed("topic", "group_topic")), "group")
    )
    # The request may be that of an earlier process with the same instance id.
    span = seen("time_ns")
    delay = explaining(DELAYS, span, is_settling=True)
    # Under KIP-848, the leave request that frees the id is also lost if its coordinator moves.
    outage = explaining([Cause.GROUP_OUTAGE], span)
    is_unreleased = (F.col("error") == "UNRELEASED_INSTANCE_ID") & outage.isNotNull()
    text = F.concat(F.lit("the instance id was not released after "), outage["text"])
    refusals = with_windows(refusals, cause_windows, "group_topic").withColumn(
        "event", F.coalesce(delay, F.when(is_unreleased, reported(text)))
    )
    detail = columns("group", "after_process")
    return (
        offences(
            owned.join(returned.select(*key), key, "left_anti"),
            kind=F.lit("not-returned"),
            process=F.col("restart.process"),
            time_ns=settled_ns,
            detail=detail,
        )
        .unionByName(offences(moved, kind=F.lit("moved"), time_ns="to_ns", detail=detail))
        .unionByName(
            offences(
                refusals,
                kind=F.when(F.col("event").isNotNull(), "delayed").otherwise("fenced"),
                detail=columns("group", error="detail") | cause_details(F.col("event")),
            )
        )
    )
