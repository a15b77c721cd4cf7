"""The inputs that are missing, repeated or out of order, each with the fault nearest to it.

`ids` is the result of `verifiers.facts.app.join.joined`, and `runs` that of `runs_frame`.
Except for `disorder`, the ids that `tally.suspects_in` selects give the same rows as all ids.
"""

from collections.abc import Iterable, Sequence
from dataclasses import asdict

from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, MapType

from harness.core.app_outputs import OutputRule, bits_of, output_text
from verifiers.facts.app.join import topic_of_id
from verifiers.facts.causes.app import Suspect
from verifiers.facts.causes.window import END_NS, S
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

NEAR_NS = 10 * S
"""A fault that is further from a violation is not named."""

_SUSPECT = struct(
    fault_id=TEXT, text=TEXT, at_ns=LONG, from_ns=LONG, to_ns=LONG, handicap_ns=LONG, is_case=BOOL
)  # fmt: skip
_REQUIREMENT = struct(bits=LONG, topic_bits=LONG, text=TEXT, is_awaited=BOOL)
_PENDING_SCHEMA = struct(topic=TEXT, value=LONG, pending_in=TEXT)
_RUNS_SCHEMA = struct(
    topic=TEXT, ready_ns=LONG, due_ns=LONG, awaited_ns=LONG, wait=TEXT, still_s=TEXT, is_read=BOOL,
    is_ordered=BOOL, output_names=ArrayType(TEXT), suspects=ArrayType(_SUSPECT),
    commits=MapType(INT, struct(offset=LONG, group=TEXT)), rule=ArrayType(_REQUIREMENT),
    kept_load=BOOL,
)  # fmt: skip
_OFFSET_BITS = 48


def runs_frame(
    spark: SparkSession, runs: Iterable[tuple[JobRun, AppRecord, Sequence[Suspect], OutputRule]]
) -> DataFrame:
    """Return one row per input topic of each run, for a broadcast join."""
    rows = [
        (
            member.named(topic),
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
                for partition, (offset, group) in app.committed(topic).items()
            ],
            [_requirement(app, names) for names in rule],
            app.baseline is not None,
        )
        for member, app, suspects, rule in runs
        for topic in app.spec.inputs
    ]
    return F.broadcast(frame_of(spark, rows, _RUNS_SCHEMA))


def _requirement(app: AppRecord, names: Sequence[str]) -> dict[str, object]:
    outputs = app.spec.outputs
    awaited = app.baseline.rule if app.baseline else (outputs,)
    return {
        "bits": bits_of(names, outputs),
        "topic_bits": bits_of(set(names) & set(app.spec.output_topics), outputs),
        "text": output_text(names) if set(names) != set(outputs) else None,
        "is_awaited": any(set(each) <= set(names) for each in awaited),
    }


def pending_frame(spark: SparkSession, apps: Iterable[tuple[JobRun, AppRecord]]) -> DataFrame:
    """Return the inputs that wait in another topic, with its name as `pending_in`."""
    topics = {
        (member.named(app.spec.inputs[app.spec.input_number(value)]), value): pending.topic
        for member, app in apps
        for pending in app.pending
        for value in pending.values
    }
    rows = [(*place, topic) for place, topic in topics.items()]
    return F.broadcast(frame_of(spark, rows, _PENDING_SCHEMA))


def _is_tested() -> Column:
    """Return whether the program had an input to process. Needs `ready_ns`."""
    return F.coalesce(
        (F.col("copies") > 0) & (F.col("invoke_ns") > F.col("ready_ns")), F.lit(False)
    )


def _is_repeated() -> Column:
    """An input that a retry wrote twice may also be processed twice."""
    return F.col("repeats") > F.greatest("copies", F.lit(1))


def _is_phantom() -> Column:
    """If a failed send is in the input topic after all, that is Kafka's violation."""
    was_not_sent = F.coalesce(F.col("type") == "fail", F.lit(True))
    return was_not_sent & (F.col("copies") == 0) & (F.col("outputs") > 0)


def absent(ids: DataFrame, runs: DataFrame, pending: DataFrame) -> DataFrame:
    """Return the inputs that must be in a final output, and are not.

    Columns, besides those of `ids`, `pending` and `_with_fault`:
        missing_from: the outputs of the first requirement that it fails; null if that is all.
        is_overtaken: a later input with its key has reached those.
        committed, group: the final committed offset of its partition, and the group that has it.
        kind: that of `app-missing`; null if the program has not reached the input, or holds it.
        wait, still_s, is_read: how the wait for it and the final read ended.
    """
    wait, is_overtaken = F.col("wait"), F.col("is_overtaken")
    was_seen = _has("seen_in", F.col("bits"))
    is_committed = _is(F.col("offset") < F.col("committed"))
    is_uncommitted = _is(F.col("offset") >= F.col("committed"))
    is_early = F.col("complete_ns") <= F.col("due_ns")
    is_awaited = (F.col("type") == "ok") & (F.col("is_awaited") | (F.col("outputs") == 0))
    # Release 1.0.0 waited for every overtaken input, but after the end of the load.
    was_awaited_idle = (wait == "quiet") & ~F.col("kept_load")
    is_due = (is_early & is_awaited) | (
        is_overtaken & ~is_uncommitted & (is_early | was_awaited_idle)
    )
    # The program would get an uncommitted input again, so it has not lost it.
    is_held = is_uncommitted & ~was_seen & wait.isin("quiet", "stalled")
    kind = (
        F.when(F.col("pending_in").isNotNull() & ~was_seen, "pending")
        .when(is_held | ~(was_seen | is_committed | is_overtaken), F.lit(None))
        .when(~F.col("is_read"), "unfinished")
        .when(_has("seen_in", F.col("topic_bits")), "output-lost")
        .when(was_seen, "vanished")
        .when(wait == "unfinished", "unfinished")
        .when(is_committed, "skipped")
        .otherwise("dropped")
    )
    own_wait = F.when(is_held & F.col("kept_load"), "stalled").otherwise(wait)
    of_input = Window.partitionBy("topic", "partition", "value").orderBy(kind.isNull(), "bits")
    due = (
        _unmet(ids, runs)
        .join(pending, ["topic", "value"], "left")
        .where(is_due | was_seen)
        .withColumns({"kind": kind, "wait": own_wait, "rank": F.row_number().over(of_input)})
        .where(F.col("rank") == 1)
        .withColumnRenamed("text", "missing_from")
        .drop("rank", *_REQUIREMENT.names)
    )
    return _with_fault(due, F.greatest("reached_ns", "complete_ns"), case_ns=F.col("complete_ns"))


def _unmet(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return a row for each tested input and each requirement that its final outputs fail."""
    ruled, bits = ids.join(runs.select("topic", "rule"), "topic"), F.col("bits")
    newest = (
        ruled.withColumn("bits", F.explode("rule.bits"))
        .where(_has("final_in", bits) | _has("seen_in", bits))
        .groupBy("topic", "key", "bits")
        .agg(F.max("position").alias("newest"))
    )
    earlier = Window.partitionBy("topic", "partition").orderBy("position")
    commit = F.try_element_at("commits", F.col("partition"))
    return (
        ruled.where(F.col("copies") > 0)
        # The program came to a missing input just after the output of the input before it.
        .withColumn("reached_ns", F.last("first_ns", ignorenulls=True).over(earlier))
        .select("*", F.inline("rule"))
        .where(~_has("final_in", bits))
        .join(runs.drop("rule"), "topic")
        .where(_is_tested())
        .join(F.broadcast(newest), ["topic", "key", "bits"], "left")
        .withColumns(
            {
                "is_overtaken": _is(F.col("newest") > F.col("position")),
                "committed": commit["offset"],
                "group": commit["group"],
            }
        )
    )


def repeats(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the inputs that one output has too often, with its name as `output_topic`."""
    rows = ids.where(_is_repeated()).join(runs, "topic")
    named = rows.withColumn("output_topic", F.get("output_names", F.col("repeated_in")))
    first_ns = F.coalesce("first_ns", "complete_ns")
    return _with_fault(named, first_ns, F.coalesce("last_ns", first_ns))


def phantoms(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the ids in the output that were never written to the input."""
    return _with_fault(ids.where(_is_phantom()).join(runs, "topic"), F.col("first_ns"))


def disorder(ids: DataFrame, outputs: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the inputs that first appear in an output partition after a later one of their key.

    `after_position` is that input's position. Their `kind` is "overtaken". The first input of each
    key that the first output has in several partitions is returned too, with the kind "spread".
    """
    place = F.shiftleft(F.col("partition").cast("long"), _OFFSET_BITS) + F.col("offset")
    firsts = (
        outputs.where("is_final")
        .withColumn("value", F.explode("ids"))
        .select(topic_of_id().alias("topic"), "output", place.alias("place"), "value")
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


def _with_fault(
    rows: DataFrame, at_ns: Column, until_ns: Column | None = None, *, case_ns: Column | None = None
) -> DataFrame:
    """Add `fault_id` and `fault`, which are null if none was near the time, and `time_ns`.

    With `until_ns`, the time is an interval. A crash loses or repeats what came just before it. So
    of equally near faults the next one is chosen, and `time_ns` is never before that fault.
    A case of the checklist is chosen only if it includes `case_ns`, by default the end of the time.
    """
    end_ns = at_ns if until_ns is None else until_ns
    exact_ns = end_ns if case_ns is None else case_ns

    def candidate(suspect: Column) -> Column:
        distance = F.greatest(F.lit(0), suspect["from_ns"] - end_ns, at_ns - suspect["to_ns"])
        in_case = F.when(exact_ns.between(suspect["from_ns"], suspect["to_ns"]), 0).otherwise(
            END_NS
        )
        distance = F.when(suspect["is_case"], in_case).otherwise(distance)
        return F.struct(
            (distance + suspect["handicap_ns"]).alias("distance"),
            (suspect["at_ns"] < at_ns).alias("is_earlier"),
            suspect["at_ns"].alias("at_ns"),
            suspect.alias("it"),
        )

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
        .drop("nearest", "suspects", "commits", "output_names", "before", "rule", "kept_load")
    )


def _has(outputs: str, bits: Column) -> Column:
    return F.col(outputs).bitwiseAND(bits) != 0


def _is(condition: Column) -> Column:
    return F.coalesce(condition, F.lit(False))
