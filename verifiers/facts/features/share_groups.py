"""The frame `share_deliveries` and its partitions' facts, for runs with a share group (KIP-932)."""

from collections.abc import Iterator

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from harness.core.kafka import share
from verifiers.facts.causes.matching import affects, explaining, reported, written
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, Figures, feature
from verifiers.facts.history.event_details import decoded
from verifiers.oracle.causes import Cause
from verifiers.oracle.share_groups import LOST_SESSIONS
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.shared_job import JobRun, number_of
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import DOUBLE, INT, LONG, TEXT, struct
from verifiers.spark.plans import keep

SHARE_GROUPS = "share-groups"
RECORD = ["topic", "partition", "offset", "value"]

PARTITIONS_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    group=TEXT,
    lock_ns=LONG,
    delivery_limit=INT,
    end=LONG,
    why=TEXT,
    session_ns=LONG,
    awaited_ns=LONG,
    still_s=DOUBLE,
    bound_s=DOUBLE,
)
"""`share_partitions`. `end` and `why` are as in `GroupEnd`."""


def _has_share_group(run: RunInput) -> bool:
    return run.group is not None and run.group.share is not None


@feature(
    SHARE_GROUPS,
    applies=_has_share_group,
    absent="the run has no share group",
)
def share_groups(inputs: FeatureInputs) -> FeatureFrames:
    """The deliveries and acknowledgements of a share group."""
    rows = [row for run in inputs.members for row in _partitions(run)]
    deliveries = keep(_deliveries(inputs.history.events, inputs.history.polls))
    figures: dict[int, Figures] = {
        member.number: {"deliveries": 0, "redeliveries": 0, "finished": 0}
        for member in inputs.members
    }
    counts = deliveries.groupBy("topic").agg(
        F.count("*").alias("deliveries"),
        F.count_if(F.col("count") > 1).alias("redeliveries"),
        F.count_if(is_finished()).alias("finished"),
    )
    for row in counts.collect():
        counted = row.asDict()
        figures[number_of(counted.pop("topic"))] = counted
    return FeatureFrames(
        by_name={
            "share_deliveries": deliveries,
            "share_partitions": frame_of(inputs.spark, rows, PARTITIONS_SCHEMA),
        },
        kept=(deliveries,),
        figures=figures,
    )


def _partitions(member: JobRun) -> Iterator[tuple[object, ...]]:
    run, group = member.run, member.run.group
    assert group is not None and group.share is not None  # noqa: S101, PT018 (the feature applies)
    topic = group.topic
    ends = {end.partition: end for end in group.share_ends}
    planned = (n for each in run.info.topics if each.name == topic for n in range(each.partitions))
    for partition in sorted({*planned, *(end.partition for end in run.ends if end.topic == topic)}):
        end = ends.get(partition)
        yield (
            member.named(topic),
            partition,
            member.named(group.name),
            round(group.share.lock_s * 1e9),
            group.share.delivery_limit,
            end and end.end,
            end and end.why,
            round(group.share.session_s * 1e9),
            end and end.time_ns,
            end and end.still_s,
            end and end.bound_s,
        )


def _deliveries(events: DataFrame, polls: DataFrame) -> DataFrame:
    """Return one row each time a member received a record.

    Columns:
        process, op, topic, partition, offset, value: the member, its poll and the record.
        count: the delivery count.
        since_ns, time_ns: the broker acquired the record for the member between these times.
        ack, ack_ns: accept, release or reject, and a time before it was sent; null if it never was.
        result, result_ns: share.CONFIRMED or an error, and when it arrived; null if none did.
    """
    typed = decoded(events, "requested_ns", "ack", "ack_result", "delivery_count")

    def recorded(f: str, key: list[str], **columns: str) -> DataFrame:
        named = (F.col(column).alias(name) for name, column in columns.items())
        return typed.where(F.col("f") == f).select(*key, *named)

    poll = ["process", "op"]
    place = [*poll, "topic", "partition", "offset"]
    fetches = recorded(share.FETCHED, poll, since_ns="requested_ns")
    acks = recorded(share.ACKNOWLEDGE, place, ack="ack", ack_ns="time_ns")
    results = recorded(share.ACKNOWLEDGED, place[:-1], result="ack_result", result_ns="time_ns")
    return (
        recorded(share.ACQUIRED, place, count="delivery_count", time_ns="time_ns")
        .join(polls.select(*place, "value"), place, "left")
        .join(fetches, poll, "left")
        .join(acks, place, "left")
        .join(results, place[:-1], "left")
    )


def share_pairs(share_deliveries: DataFrame, share_partitions: DataFrame) -> DataFrame:
    """Return each delivery once for every earlier delivery of its record, with `share_partitions`.

    The struct `before` is the delivery that was received earlier. A record that replaced a lost one
    at the same offset is a different record.
    """
    delivery = F.struct(*(name for name in share_deliveries.columns if name not in RECORD))
    return (
        share_deliveries.join(share_deliveries.select(*RECORD, delivery.alias("before")), RECORD)
        .where(F.col("before.time_ns") < F.col("time_ns"))
        .join(F.broadcast(share_partitions), ["topic", "partition"])
    )


def is_confirmed(result: str = "result") -> Column:
    """Return whether the broker confirmed a delivery's acknowledgement."""
    return F.col(result).eqNullSafe(share.CONFIRMED)


def is_finished() -> Column:
    """Return whether a delivery ended in a confirmed accept or reject."""
    return is_confirmed() & F.col("ack").isin("accept", "reject")


def kept_session(result: str) -> Column:
    """Return whether the response to an acknowledgement shows that its share session survived.

    A broker releases a member's records when its connection or session ends. Acknowledgements then
    fail with a session or transport error, whereas INVALID_RECORD_STATE comes from a live session.
    """
    is_refused = F.coalesce(F.col(result).startswith("INVALID_RECORD_STATE"), F.lit(False))
    return is_confirmed(result) | is_refused


def lost_session(span: Column) -> Column:
    """Return the event that may have ended the share session of a member in `share_pairs`.

    That is its own failed acknowledgement, or else a fault. Needs `windows`.
    """

    def failure(member: str, result: str) -> Column:
        words = F.coalesce(F.concat(F.lit("failed: "), F.col(result)), F.lit("had no response"))
        text = F.concat(F.lit(f"the {member} member's acknowledgement "), words)
        return F.when(~kept_session(result), reported(text))

    return F.coalesce(
        failure("first", "before.result"),
        failure("second", "result"),
        explaining(LOST_SESSIONS, span, where=affects("process", "before.process")),
    )


def deposed_leader(confirmed_ns: str) -> Column:
    """Return the election, before a confirmation, whose old leader may have made a delivery.

    Needs `windows`.
    """
    return explaining([Cause.DEPOSED_LEADER], written("since_ns", confirmed_ns))
