"""The inputs that are missing, repeated or out of order, each with the fault nearest to it.

`ids` is the result of `verifiers.facts.app.join.joined`, and `runs` that of `runs_frame`.
Except for `disorder`, the ids that `tally.suspects_in` selects give the same rows as all ids.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict

from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.types import ArrayType, MapType

from harness.core.app.model import VANISHED, AppSpec
from harness.core.app.outputs import bits_of, output_text
from harness.journals.app import AppHang
from verifiers.facts.app import copies, stages
from verifiers.facts.app.branches import BranchRule
from verifiers.facts.app.join import topic_of_id
from verifiers.facts.app.outputs import Required
from verifiers.facts.causes.app import own_stops, suspects
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.causes.window import END_NS, S
from verifiers.run_folder.app import AppRecord
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct
from verifiers.spark.places import OFFSET_BITS, packed_place

NEAR_NS = 10 * S
"""A fault that is further from a violation is not named."""

_SUSPECT = struct(
    fault_id=TEXT, text=TEXT, at_ns=LONG, from_ns=LONG, to_ns=LONG, handicap_ns=LONG, is_case=BOOL
)
_REQUIREMENT = struct(
    bits=LONG, topic_bits=LONG, text=TEXT, is_awaited=BOOL, feeding=LONG, given=LONG
)
_STAGE = struct(name=TEXT, number=INT, may_lose=BOOL, earlier_stages=LONG, earlier_places=LONG)
_PENDING_SCHEMA = struct(topic=TEXT, value=LONG, pending_in=TEXT)
_RUNS_SCHEMA = struct(
    topic=TEXT,
    ready_ns=LONG,
    due_ns=LONG,
    awaited_ns=LONG,
    wait=TEXT,
    still_s=TEXT,
    is_read=BOOL,
    is_ordered=BOOL,
    output_names=ArrayType(TEXT),
    suspects=ArrayType(_SUSPECT),
    commits=MapType(INT, struct(offset=LONG, group=TEXT)),
    rule=ArrayType(_REQUIREMENT),
    kept_load=BOOL,
    begun=MapType(INT, LONG),
    is_spread=BOOL,
    alternatives=ArrayType(LONG),
    divided=ArrayType(LONG),
    calm_from_ns=LONG,
    calm_until_ns=LONG,
    records_vanished=BOOL,
    stops=ArrayType(struct(at_ns=LONG, why=TEXT, stage=TEXT)),
    read_ns=LONG,
    stages=ArrayType(_STAGE),
    writers=ArrayType(LONG),
    ends=INT,
)
_HANGS_SCHEMA = struct(topic=TEXT, kind=TEXT, from_ns=LONG, until_ns=LONG, stage=TEXT)
_ENDS_SCHEMA = struct(topic=TEXT, partition=INT, end=LONG, input=TEXT, until_ns=LONG)
_CRASHES_SCHEMA = struct(topic=TEXT, instance=INT, crash=TEXT, crashed_ns=LONG, stage=TEXT)
_VANISHED_SCHEMA = struct(vanished_topic=TEXT, topic=TEXT)


def runs_frame(
    spark: SparkSession,
    apps: Iterable[tuple[JobRun, AppRecord]],
    events: Mapping[int, RunEvents],
    required: Mapping[int, Required],
) -> DataFrame:
    """Return one row per input topic of each run, for a broadcast join."""
    rows = [
        (
            member.named(topic),
            expected.ready_ns,
            app.awaited.due_ns if app.awaited else END_NS,
            app.awaited.time_ns if app.awaited else END_NS,
            app.awaited.outcome if app.awaited else "unfinished",
            app.awaited and f"{app.awaited.still_s:g}",
            app.is_read,
            app.spec.ordered,
            list(stages.places_of(app.spec)),
            list(map(asdict, suspects(events[member.number], app))),
            list(_commits(member, app, topic)),
            [
                *(_requirement(app, names) for names in required[member.number].rule),
                *map(_branch_requirement, expected.branch_rules),
            ],
            app.baseline is not None,
            list(expected.begun.items()),
            expected.is_spread,
            list(expected.alternatives),
            list(expected.divided),
            *app.calm_ns,
            bool(app.baseline and app.baseline.from_ns),
            [
                {"at_ns": at_ns, "why": why, "stage": own.spec.name or None}
                for own in app.programs
                for at_ns, why in own_stops(events[member.number], own)
            ],
            app.read.time_ns if app.read else END_NS,
            list(_stages(app.spec)),
            [
                stages.bit_set(n for n, s in enumerate(app.spec.stages) if name in s.outputs)
                for name in stages.places_of(app.spec)
            ],
            len(app.spec.outputs),
        )
        for member, app in apps
        for topic in app.spec.inputs
        for expected in [required[member.number].by_topic[member.named(topic)]]
    ]
    return F.broadcast(frame_of(spark, rows, _RUNS_SCHEMA))


def _commits(member: JobRun, app: AppRecord, topic: str) -> Iterator[tuple[int, dict[str, object]]]:
    """Yield the final offsets of each stage, in an input of the run and in the links."""
    for number, own in enumerate(app.programs):
        for name in (topic, *own.spec.upstream):
            for partition, (offset, group) in own.committed(name).items():
                key = stages.commit_key(app.spec, number, name, partition)
                yield key, {"offset": offset, "group": member.named(group)}


def _requirement(app: AppRecord, names: Sequence[str]) -> dict[str, object]:
    outputs = app.spec.outputs
    awaited = (app.baseline and app.baseline.rule) or (outputs,)
    return {
        "bits": bits_of(names, outputs),
        "topic_bits": bits_of(set(names) & set(app.spec.output_topics), outputs),
        "text": output_text(names) if set(names) != set(outputs) else None,
        "is_awaited": any(set(each) <= set(names) for each in awaited),
        "feeding": stages.feeding(app.spec, names),
        "given": None,
    }


def _branch_requirement(rule: BranchRule) -> dict[str, object]:
    return {
        "bits": rule.bits,
        "topic_bits": 0,
        "text": rule.text,
        "is_awaited": False,
        "feeding": rule.writers,
        "given": rule.given,
    }


def _stages(spec: AppSpec) -> Iterator[dict[str, object]]:
    places = stages.places_of(spec)
    for number, stage in enumerate(spec.stages):
        read = {name for each in (stage, *spec.feeding(stage.inputs)) for name in each.inputs}
        earlier = stages.bit_set(map(places.index, read & set(places)))
        yield {
            "name": stage.name,
            "number": number,
            "may_lose": stage.guarantee == "at-most-once",
            "earlier_stages": stages.feeding(spec, stage.inputs),
            "earlier_places": earlier | earlier << stages.EVERY_WRITER,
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


def vanished_frame(
    spark: SparkSession, outputs: DataFrame, apps: Iterable[tuple[JobRun, AppRecord]]
) -> DataFrame:
    """Return for each id the last time that a dump had it, `had_ns`, and then lacked it, `gone_ns`.

    `outputs` is the dataset `output` of the history.
    """
    rows = [(m.named(VANISHED), m.named(topic)) for m, app in apps for topic in app.spec.inputs]
    return (
        outputs.withColumnRenamed("topic", "vanished_topic")
        .join(F.broadcast(frame_of(spark, rows, _VANISHED_SCHEMA)), "vanished_topic")
        .withColumn("value", F.explode("ids"))
        .groupBy("topic", "value")
        .agg(F.max("offset").alias("had_ns"), F.max("time_ns").alias("gone_ns"))
    )


def hangs(
    spark: SparkSession,
    apps: Sequence[tuple[JobRun, AppRecord]],
    runs: DataFrame,
    outputs: DataFrame,
) -> DataFrame:
    """Return the times in which a program stayed up and did no work, until the run restarted it.

    A hang is "unconfirmed" if the final read has outputs from before it that the run's observer had
    not read. If the run recorded no end offsets, the program's commits must have stood still.
    `outputs` is the dataset `output` of the history.
    """

    def kind(app: AppRecord, hang: AppHang) -> str:
        if hang.ends is None and app.spec.output_topics and app.committed_during(hang):
            return "unconfirmed"
        return "probed" if app.spec.liveness_s else "hung"

    every = [(member, app, hang) for member, app in apps for hang in app.hangs]
    rows = [
        (
            m.named(app.spec.input),
            kind(app, h),
            h.time_ns - round(h.still_s * S),
            h.time_ns,
            h.stage,
        )
        for m, app, h in every
    ]
    ends = [
        (member.named(topic), partition, end, member.named(app.spec.input), hang.time_ns)
        for member, app, hang in every
        for topic, own in (hang.ends or {}).items()
        for partition, end in own.items()
    ]
    offset, is_final = F.col("offset"), F.col("is_final")
    was_seen = ~is_final & (F.col("time_ns") <= F.col("until_ns"))
    unread = (
        outputs.join(F.broadcast(frame_of(spark, ends, _ENDS_SCHEMA)), ["topic", "partition"])
        .where(offset < F.col("end"))
        .groupBy("input", "until_ns", "topic", "partition")
        .agg(
            F.max(F.when(is_final, offset)).alias("last"),
            F.max(F.when(was_seen, offset)).alias("seen"),
        )
        .where(F.col("last") > F.coalesce("seen", F.lit(-1)))
        .select(F.col("input").alias("topic"), "until_ns", F.lit("unconfirmed").alias("doubt"))
        .distinct()
    )
    hung = frame_of(spark, rows, _HANGS_SCHEMA)
    if ends:
        hung = hung.join(unread, ["topic", "until_ns"], "left")
        hung = hung.select(
            "topic", F.coalesce("doubt", "kind").alias("kind"), "from_ns", "until_ns", "stage"
        )
    return _with_fault(hung.join(runs, "topic"), F.col("from_ns"))


def crashes(
    spark: SparkSession, apps: Iterable[tuple[JobRun, AppRecord]], runs: DataFrame
) -> DataFrame:
    rows = [
        (member.named(app.spec.input), change.instance, change.crash, change.time_ns, change.stage)
        for member, app in apps
        for change in app.crashes
    ]
    crashed = frame_of(spark, rows, _CRASHES_SCHEMA).join(runs, "topic")
    return _with_fault(crashed, F.col("crashed_ns"))


def _is_tested() -> Column:
    """Return whether the program had an input to process, and cannot have begun after it."""
    has_begun = F.col("position") >= F.try_element_at("begun", F.col("partition"))
    is_late = (F.col("invoke_ns") > F.col("ready_ns")) | _is(has_begun)
    return _is((F.col("copies") > 0) & F.col("invoke_ns").isNotNull() & is_late)


def _is_in_two(alternatives: str) -> Column:
    """Return whether an input is in two outputs of one of these bit sets."""
    is_in_two = F.exists(
        alternatives, lambda bits: F.bit_count(F.col("final_in").bitwiseAND(bits)) > 1
    )
    return is_in_two & (F.col("copies") <= 1)


def _is_repeated() -> Column:
    """An input that a retry wrote twice may also be processed twice."""
    return F.col("repeats") > F.greatest("copies", F.lit(1))


def _is_phantom() -> Column:
    """If a failed send is in the input topic after all, that is Kafka's violation."""
    was_not_sent = F.coalesce(F.col("type") == "fail", F.lit(True))
    return was_not_sent & (F.col("copies") == 0) & (F.col("outputs") > 0)


def absent(ids: DataFrame, runs: DataFrame, pending: DataFrame, vanished: DataFrame) -> DataFrame:
    """Return the inputs that must be in a final output, and are not.

    Columns, besides those of `ids`, `pending`, `vanished` and `_with_fault`:
        missing_from: the outputs of the first requirement that it fails; null if that is all.
        is_overtaken: a later input with its key has reached those.
        stage: the last one that has got it on the way there, or several as "a or b".
        committed, group: the final committed offset of its partition, and the group that has it.
            In a pipeline, that is for its `own_offset` in the input of that stage.
        kind: that of `app-missing`; null if the program has not reached the input, or holds it.
        is_partial: some other output has it.
        own_stop: "heal" or "restart" if it was in progress when the run stopped an instance.
        wait, still_s, is_read: how the wait for it and the final read ended.
    """
    wait, is_overtaken = F.col("wait"), F.col("is_overtaken")
    was_seen = _has("seen_in", F.col("bits"))
    is_committed = _is(F.col("own_offset") < F.col("committed"))
    is_uncommitted = _is(F.col("own_offset") >= F.col("committed"))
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
        .when(F.col("may_lose"), stages.ALLOWED)
        .when(was_seen, "vanished")
        .when(wait == "unfinished", "unfinished")
        .when(is_committed, "skipped")
        .otherwise("dropped")
    )
    own_wait = F.when(is_held & F.col("kept_load"), "stalled").otherwise(wait)
    of_input = Window.partitionBy("topic", "partition", "value")
    # A stage that joins two branches cannot write an input that one of them has lost.
    lacking = F.bit_or(F.when(F.col("given").isNotNull(), F.col("bits"))).over(of_input)
    most_telling = of_input.orderBy(
        "is_starved", F.col("kind").isNull(), _is(F.col("may_lose")), "suspected", "bits"
    )
    due = (
        _unmet(ids, runs)
        .join(pending, ["topic", "value"], "left")
        .where(is_due | was_seen)
        .join(vanished, ["topic", "value"], "left")
        .withColumns({"kind": kind, "wait": own_wait})
        .withColumn("is_starved", _is(_has("earlier_places", lacking)))
        .withColumn("rank", F.row_number().over(most_telling))
        .where(F.col("rank") == 1)
        .withColumnRenamed("text", "missing_from")
        .drop("rank", "is_starved", "earlier_places", *_REQUIREMENT.names)
    )
    passed_ns = F.coalesce("passed_ns", F.lit(END_NS))
    stops = F.filter(
        "stops",
        lambda stop: (
            stop["at_ns"].between(F.col("complete_ns"), passed_ns)
            & stop["stage"].eqNullSafe(F.col("stage"))
        ),
    )
    gone_ns = F.when(F.col("kind") == "vanished", F.col("gone_ns"))
    # Without a record, the last dump of the run still had the row.
    had_ns = F.coalesce("had_ns", F.when(F.col("records_vanished"), F.col("due_ns")))
    has_left = (F.getbit("left", "by") == 1) & (F.col("suspected") == 1)
    columns = {
        "is_partial": F.when(F.col("by").isNull(), F.col("final_in") != 0).otherwise(has_left),
        "own_stop": F.when(F.col("kind").isin("skipped", "dropped"), F.get(stops, 0)["why"]),
        "had_ns": had_ns,
    }
    return _with_fault(
        due.withColumns(columns),
        F.coalesce(gone_ns, F.greatest("reached_ns", "complete_ns")),
        case_ns=F.coalesce(gone_ns, "complete_ns"),
    )


def _unmet(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return a row for each tested input and each requirement that its final outputs fail."""
    ordering_key, bits = (
        F.when(F.col("is_spread"), F.col("partition")).otherwise(F.col("key")),
        F.col("bits"),
    )
    ruled = ids.join(runs.select("topic", "rule", "is_spread"), "topic").withColumns(
        {
            "ordering_key": ordering_key,
            "places": F.col("final_in").bitwiseOR(F.coalesce("passed", F.lit(0))),
        }
    )
    newest = (
        ruled.withColumn("bits", F.explode("rule.bits"))
        .where(_has("places", bits) | _has("seen_in", bits))
        .groupBy("topic", "ordering_key", "bits")
        .agg(F.max("position").alias("newest"))
    )
    earlier = Window.partitionBy("topic", "partition").orderBy("position")
    later = Window.partitionBy("topic", "partition").orderBy(F.desc("position"))
    losers, by = F.col("losers"), F.col("by")
    key, own_offset = stages.read_by(by)
    commit = F.try_element_at("commits", key)
    return (
        ruled.where(F.col("copies") > 0)
        # The program came to a missing input just after the output of the input before it.
        .withColumn("reached_ns", F.last("first_ns", ignorenulls=True).over(earlier))
        .withColumn(
            "passed_ns",
            F.last("first_ns", ignorenulls=True).over(
                later.rowsBetween(Window.unboundedPreceding, -1)
            ),
        )
        .select("*", F.inline("rule"))
        .where(~_has("places", bits) & (F.col("given").isNull() | _has("entered", F.col("given"))))
        .join(runs.drop("rule", "is_spread"), "topic")
        .where(_is_tested())
        .join(F.broadcast(newest), ["topic", "ordering_key", "bits"], "left")
        .withColumn("losers", _possible_losers())
        .withColumn("by", F.array_min(F.transform(losers, _progress))["number"])
        .withColumns(
            {
                "is_overtaken": _is(F.col("newest") > F.col("position")),
                "committed": commit["offset"],
                "group": commit["group"],
                "own_offset": own_offset,
                "stage": _names(losers),
                "suspected": F.size(losers),
                "may_lose": F.exists(losers, lambda stage: stage["may_lose"]),
                "earlier_places": F.get("stages", by)["earlier_places"],
            }
        )
        .drop("losers", "places")
    )


def _possible_losers() -> Column:
    """Return the stages that got an input, and after which none on the way to a place did.

    There are several if each of them may filter it, or if they write to one topic.
    """
    having = F.col("entered").bitwiseAND(F.col("feeding"))
    passed_on = F.aggregate(
        _among(having),
        F.lit(0).cast("long"),
        lambda bits, stage: bits.bitwiseOR(stage["earlier_stages"]),
    )
    last = having.bitwiseAND(F.bitwise_not(passed_on))
    return _among(F.when(F.col("given").isNull(), last).otherwise(having))


def _progress(stage: Column) -> Column:
    """Order the stages so that one that may still write an input comes first."""
    key, offset = stages.read_by(stage["number"])
    is_past = offset < F.try_element_at("commits", key)["offset"]
    rank = F.when(~is_past, 0).when(is_past, 2).otherwise(1)
    return F.struct(rank.alias("rank"), stage["number"].alias("number"))


def repeats(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the inputs that one output has too often, with its name as `output_topic`.

    Those that are in two alternative outputs instead have a `kind`.
    """
    rows = ids.join(runs, "topic").where(_is_repeated() | _is_in_two("alternatives"))
    kind = F.when(_is_in_two("divided"), "divided").otherwise("undivided")
    of_stage = F.get(F.array(*map(F.lit, copies.KINDS)), F.col("repeat_kind"))
    named = rows.withColumns(
        {
            "output_topic": F.when(_is_repeated(), F.get("output_names", F.col("repeated_in"))),
            "kind": F.when(~_is_repeated(), kind).otherwise(of_stage),
            "stage": _names(_among(F.coalesce("repeated_by", stages.lowest_of(F.col("left"))))),
        }
    )
    first_ns = F.coalesce("first_ns", "complete_ns")
    return _with_fault(named, first_ns, F.coalesce("last_ns", first_ns))


def phantoms(ids: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the ids in the output that were never written to the input."""
    rows = ids.where(_is_phantom()).join(runs, "topic")
    named = rows.withColumn("stage", _names(_among(stages.lowest_of(F.col("left")))))
    return _with_fault(named, F.col("first_ns"))


def disorder(ids: DataFrame, outputs: DataFrame, runs: DataFrame) -> DataFrame:
    """Return the inputs that first appear in an output partition after a later one of their key.

    `after_position` is that input's position. Their `kind` is "overtaken". The first input of each
    key that the first output has in several partitions is returned too, with the kind "spread".

    In a pipeline, an input counts if it is overtaken in an output. Its `stage` is the first that
    has written it out of order.
    """
    place = packed_place()
    firsts = (
        outputs.where("is_final AND is_checked")
        .withColumn("value", F.explode("ids"))
        .select(topic_of_id().alias("topic"), "output", place.alias("place"), "value")
        .groupBy("topic", "value", "output")
        .agg(F.min("place").alias("place"))
        .withColumn("output_partition", F.shiftright("place", OFFSET_BITS))
        .withColumn("output_offset", F.col("place").bitwiseAND((1 << OFFSET_BITS) - 1))
    )
    of_key = Window.partitionBy("topic", "key", "output").orderBy("place")
    of_id = Window.partitionBy("topic", "value", "kind")
    all_of_key = of_key.rowsBetween(Window.unboundedPreceding, Window.unboundedFollowing)
    # The ids of one record have no order.
    latest = F.max(F.struct("output_partition", "position", "first_ns"))
    before = latest.over(of_key.rangeBetween(Window.unboundedPreceding, -1))
    is_first = F.row_number().over(of_key) == 1
    is_spread = F.max("output_partition").over(all_of_key) > F.col("output_partition")
    is_overtaken = (F.col("before.output_partition") == F.col("output_partition")) & (
        F.col("before.position") > F.col("position")
    )
    writers = F.get("writers", F.col("output")).bitwiseAND(F.col("left"))
    rows = (
        firsts.join(ids.where(F.col("position").isNotNull()), ["topic", "value"])
        .join(runs.where("is_ordered").select("topic"), "topic")
        .withColumns(
            {"before": before, "is_scattered": is_first & is_spread & (F.col("output") == 0)}
        )
        .withColumn("kind", F.when(is_overtaken, "overtaken").when(F.col("is_scattered"), "spread"))
        .where(F.col("kind").isNotNull())
        .join(runs, "topic")
        .withColumn("by", F.min(writers).over(of_id))
        .withColumn("stage", _names(_among(F.col("by"))))
        .where(F.col("output") < F.col("ends"))
        .withColumn("after_position", F.when(is_overtaken, F.col("before.position")))
        .withColumn("output_topic", F.get("output_names", F.col("output")))
    )
    # An overtaken input may come out only with the replay after a later fault.
    overtaken_ns = F.when(F.col("kind") == "overtaken", F.col("before.first_ns"))
    return _with_fault(rows, F.coalesce(F.least(overtaken_ns, "first_ns"), "complete_ns"))


def _with_fault(
    rows: DataFrame, at_ns: Column, until_ns: Column | None = None, *, case_ns: Column | None = None
) -> DataFrame:
    """Add `fault_id` and `fault`, which are null if none was near the time, and `time_ns`.

    With `until_ns`, the time is an interval. A crash loses or repeats what came just before it. So
    of equally near faults the next one is chosen, and `time_ns` is never before that fault.
    A case of the checklist is chosen only if it includes `case_ns`, by default the end of the time.
    If that is in the baseline, `is_calm` is true, and no fault is chosen.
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
    is_calm = _is((exact_ns > F.col("calm_from_ns")) & (exact_ns < F.col("calm_until_ns")))
    fault = F.when((nearest["distance"] <= NEAR_NS) & ~is_calm, nearest["it"])
    return (
        rows.withColumns({"nearest": fault, "is_calm": is_calm})
        .withColumns(
            {
                "fault_id": F.col("nearest.fault_id"),
                "fault": F.col("nearest.text"),
                "time_ns": F.greatest(at_ns, F.col("nearest.at_ns")),
            }
        )
        .drop("nearest", "suspects", "commits", "output_names", "before", "rule", "kept_load")
        .drop("begun", "alternatives", "divided", "stops", "stages", "writers", "ends")
    )


def _among(bits: Column) -> Column:
    """Return the entries of `stages` that a bit set has."""
    return F.filter("stages", lambda stage: F.getbit(bits, stage["number"]) == 1)


def _names(some_stages: Column) -> Column:
    return F.nullif(F.array_join(some_stages["name"], " or "), F.lit(""))


def _has(outputs: str, bits: Column) -> Column:
    return F.col(outputs).bitwiseAND(bits) != 0


def _is(condition: Column) -> Column:
    return F.coalesce(condition, F.lit(False))
