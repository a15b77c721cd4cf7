"""The inputs that are missing, repeated or out of order, each with the fault nearest to it.

`ids` is the result of `verifiers.facts.app.join.joined`, and `runs` that of `runs_frame`.
"""

from collections.abc import Iterable, Sequence
from dataclasses import asdict

from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, MapType

from verifiers.facts.causes.app import Suspect
from verifiers.facts.causes.window import END_NS, S
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

NEAR_NS = 10 * S
"""A fault that is further from a violation is not named."""

_SUSPECT = struct(
    fault_id=TEXT, text=TEXT, at_ns=LONG, from_ns=LONG, to_ns=LONG, handicap_ns=LONG
)  # fmt: skip
_RUNS_SCHEMA = struct(
    topic=TEXT, ready_ns=LONG, due_ns=LONG, awaited_ns=LONG, wait=TEXT, still_s=TEXT, is_read=BOOL,
    is_ordered=BOOL, output_names=ArrayType(TEXT), suspects=ArrayType(_SUSPECT),
    commits=MapType(INT, struct(offset=LONG, group=TEXT)),
)  # fmt: skip
_OFFSET_BITS = 48


def runs_frame(
    spark: SparkSession, runs: Iterable[tuple[JobRun, AppRecord, Sequence[Suspect]]]
) -> DataFrame:
    """Return one row per run, keyed by its input topic, for a broadcast join."""
    rows = [
        (
            member.named(app.spec.input),
            app.ready.time_ns if app.ready else END_NS,
            app.awaited.due_ns if app.awaited else END_NS,
            app.awaited.time_ns if app.awaited else END_NS,
            app.awaited.outcome if app.awaited else "unfinished",
            app.awaited and f"{app.awaited.still_s:g}",
            app.is_read,
            app.spec.ordered,
            list(app.spec.outputs),
            list(map(asdict, suspects)),
            [
                (partition, {"offset": offset, "group": member.named(group)})
                for partition, (offset, group) in app.committed().items()
            ],
        )
        for member, app, suspects in runs
    ]
    return F.broadcast(frame_of(spark, rows, _RUNS_SCHEMA))


def is_tested() -> Column:
    """Return whether the program had an input to process. Needs `ready_ns`."""
    return F.coalesce(
        (F.col("copies") > 0) & (F.col("invoke_ns") > F.col("ready_ns")), F.lit(False)
    )


def is_repeated() -> Column:
    """An input that a retry wrote twice may also be processed twice."""
    return F.col("repeats") > F.greatest("copies", F.lit(1))


def is_phantom() -> Column:
    """If a failed send is in the input topic after all, that is Kafka's violation."""
    was_not_sent = F.coalesce(F.col("type") == "fail", F.lit(True))
    return was_not_sent & (F.col("copies") == 0) & (F.col("outputs") > 0)


def absent(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the inputs that must be in the final output, and are not.

    Columns, besides those of `ids` and `_with_fault`:
        is_overtaken: a later input with its key has arrived.
        committed, group: the final committed offset of its partition, and the group that has it.
        kind: that of `app-missing`; null if the program has not reached the input.
        wait, still_s, is_read: how the wait and the final read ended.
    """
    has_arrived = (F.col("outputs") > 0) | F.col("first_ns").isNotNull()
    newest = ids.where(has_arrived).groupBy("topic", "key").agg(F.max("position").alias("newest"))
    earlier = Window.partitionBy("topic", "partition").orderBy("position")
    commit = F.try_element_at("commits", F.col("partition"))
    rows = (
        ids.where(F.col("copies") > 0)
        # The program came to a missing input just after the output of the input before it.
        .withColumn("reached_ns", F.last("first_ns", ignorenulls=True).over(earlier))
        .where(F.col("outputs") == 0)
        .join(runs, "topic")
        .where(is_tested())
        .join(F.broadcast(newest), ["topic", "key"], "left")
        .withColumns(
            {
                "is_overtaken": _is(F.col("newest") > F.col("position")),
                "committed": commit["offset"],
                "group": commit["group"],
            }
        )
    )
    # A program that was still working may have written it after the final read began.
    was_seen = _is(F.col("first_ns") < F.col("awaited_ns"))
    is_early = F.col("complete_ns") <= F.col("due_ns")
    is_due = (is_early & (F.col("type") == "ok")) | (
        F.col("is_overtaken") & (is_early | (F.col("wait") == "quiet"))
    )
    is_committed = _is(F.col("offset") < F.col("committed"))
    kind = (
        F.when(~(was_seen | is_committed | F.col("is_overtaken")), F.lit(None))
        .when(~F.col("is_read"), "unfinished")
        .when(F.col("in_topic_ns") < F.col("awaited_ns"), "output-lost")
        .when(was_seen, "vanished")
        .when(F.col("wait") == "unfinished", "unfinished")
        .when(is_committed, "skipped")
        .otherwise("dropped")
    )
    due = rows.where(is_due | was_seen).withColumn("kind", kind)
    return _with_fault(due, F.greatest("reached_ns", "complete_ns"))


def repeats(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the inputs that one output has too often, with its name as `output_topic`."""
    rows = ids.where(is_repeated()).join(runs, "topic")
    named = rows.withColumn("output_topic", F.get("output_names", F.col("repeated_in")))
    return _with_fault(named, F.coalesce("first_ns", "complete_ns"))


def disorder(ids: DataFrame, outputs: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the inputs that first appear in an output partition after a later one of their key.

    `after_position` is that input's position. Their `kind` is "overtaken". The first input of each
    key that the first output has in several partitions is returned too, with the kind "spread".
    """
    place = F.shiftleft(F.col("partition").cast("long"), _OFFSET_BITS) + F.col("offset")
    firsts = (
        outputs.where("is_final")
        .select(F.col("input_topic").alias("topic"), "output", place.alias("place"), "ids")
        .withColumn("value", F.explode("ids"))
        .groupBy("topic", "value", "output")
        .agg(F.min("place").alias("place"))
        .withColumn("output_partition", F.shiftright("place", _OFFSET_BITS))
        .withColumn("output_offset", F.col("place").bitwiseAND((1 << _OFFSET_BITS) - 1))
    )
    of_key = Window.partitionBy("topic", "key", "output").orderBy("place")
    all_of_key = of_key.rowsBetween(Window.unboundedPreceding, Window.unboundedFollowing)
    # The ids of one record have no order.
    latest = F.max(F.struct("output_partition", "position"))
    before = latest.over(of_key.rangeBetween(Window.unboundedPreceding, -1))
    is_first = F.row_number().over(of_key) == 1
    is_spread = F.max("output_partition").over(all_of_key) > F.col("output_partition")
    is_overtaken = (F.col("before.output_partition") == F.col("output_partition")) & (
        F.col("before.position") > F.col("position")
    )
    rows = (
        firsts.join(ids.where(F.col("position").isNotNull()), ["topic", "value"])
        .join(runs.where("is_ordered").select("topic"), "topic")
        .withColumns({"before": before, "is_spread": is_first & is_spread & (F.col("output") == 0)})
        .withColumn("kind", F.when(is_overtaken, "overtaken").when(F.col("is_spread"), "spread"))
        .where(F.col("kind").isNotNull())
        .join(runs, "topic")
        .withColumn("after_position", F.when(is_overtaken, F.col("before.position")))
        .withColumn("output_topic", F.get("output_names", F.col("output")))
    )
    return _with_fault(rows, F.coalesce("first_ns", "complete_ns"))


def _with_fault(rows: DataFrame, at_ns: Column) -> DataFrame:
    """Add `fault_id` and `fault`, which are null if none was near the time, and `time_ns`.

    A crash loses or repeats what came just before it, so `time_ns` is never before that fault.
    """

    def candidate(suspect: Column) -> Column:
        distance = F.greatest(F.lit(0), suspect["from_ns"] - at_ns, at_ns - suspect["to_ns"])
        return F.struct((distance + suspect["handicap_ns"]).alias("distance"), suspect.alias("it"))

    nearest = F.array_min(F.transform("suspects", candidate))
    fault = F.when(nearest["distance"] <= NEAR_NS, nearest["it"])
    return (
        rows.withColumn("nearest", fault)
        .withColumns(
            {
                "fault_id": F.col("nearest.fault_id"),
                "fault": F.col("nearest.text"),
                "time_ns": F.greatest(at_ns, F.col("nearest.at_ns")),
            }
        )
        .drop("nearest", "suspects", "commits", "output_names", "before")
    )


def _is(condition: Column) -> Column:
    return F.coalesce(condition, F.lit(False))
