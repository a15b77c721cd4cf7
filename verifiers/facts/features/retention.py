"""The frames of topics whose log start offset advances, by retention or by DeleteRecords."""

from collections.abc import Iterator, Sequence
from itertools import accumulate

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from harness.core.support.grouping import by_key
from harness.journals.clients import client_settings
from harness.journals.log_starts import LogStart, read_log_starts
from harness.journals.run_dir import RunDir
from verifiers.facts.features.delete_records import from_current_leader, undeleted
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, Figures, feature
from verifiers.facts.features.remote_tier import NOT_UPLOADED_SCHEMA, not_uploaded, remote_offsets
from verifiers.facts.features.topic_limits import expiring_limits
from verifiers.facts.history.expiry import expiry_ns
from verifiers.facts.history.removals import in_topics
from verifiers.facts.replicas.copied import Replica
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.retention import expiring_topics
from verifiers.run_folder.shared_job import JobRun
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, TEXT, struct
from verifiers.spark.plans import keep

_PARTITION = ["topic", "partition"]
_STARTS_SCHEMA = struct(
    topic=TEXT, partition=INT, start=LONG, time_ns=LONG, source=TEXT, broker=INT
)
_REQUESTS_SCHEMA = struct(topic=TEXT, partition=INT, time_ns=LONG, requested=LONG)
_SAMPLED_SCHEMA = struct(topic=TEXT, partition=INT, start=LONG, asked_ns=LONG)
_POLICY_SCHEMA = struct(process=INT, policy=TEXT)

_Seen = tuple[str, int, int, int, str, int | None]
"""A row of _STARTS_SCHEMA."""

_STOPPED_WITHIN_NS = 2_000_000_000
"""How long after the final read began a broker may still apply the former retention."""
_TRAILING_OFFSETS = 4
"""Allows for transaction markers after the last record."""
_LAST_NS = 1 << 62


@feature(
    "retention",
    applies=lambda run: bool(expiring_topics(run)),
    absent="no topic deletes records",
)
def retention(inputs: FeatureInputs) -> FeatureFrames:
    """Build the frames. `deletions` has the columns of `_justified`."""
    spark = inputs.spark
    lines = {member: read_log_starts(member.run.path) for member in inputs.members}
    replicas = {
        member: [each for each in inputs.replicas.copied[member.number].replicas if each.in_sync]
        for member in inputs.members
    }
    seen = [
        (member.named(topic), *rest)
        for member in inputs.members
        for topic, *rest in _seen_starts(member.run, lines[member], replicas[member])
    ]
    requests = [
        (member.named(line.topic), line.partition, line.asked_ns, line.offset)
        for member in inputs.members
        for line in lines[member]
        if line.event == "delete-requested"
    ]
    starts = frame_of(spark, seen, _STARTS_SCHEMA).unionByName(
        _implied_starts(inputs), allowMissingColumns=True
    )
    limits = expiring_limits(spark, inputs.members)
    justified = keep(
        _justified(starts, inputs, frame_of(spark, requests, _REQUESTS_SCHEMA), limits)
    )
    gaps = [
        (member.named(topic), *rest)
        for member in inputs.members
        for topic, *rest in not_uploaded(member.run, replicas[member])
    ]
    return FeatureFrames(
        by_name={
            "deletions": justified.where(F.col("reader").isNull()),
            "resets": _resets(justified, inputs, lines),
            "undeleted": undeleted(inputs, lines, replicas),
            "not_uploaded": frame_of(spark, gaps, NOT_UPLOADED_SCHEMA),
        },
        kept=(justified,),
        figures={m.number: _figures(m.run, lines[m], replicas[m]) for m in inputs.members},
    )


def _seen_starts(
    run: RunInput, lines: Sequence[LogStart], in_sync: Sequence[Replica]
) -> Iterator[_Seen]:
    """Yield each log start offset of a partition once, at the earliest time it was seen."""
    topics = {topic.name: topic for topic in expiring_topics(run)}
    last_ns = run.info.ended_ns or _LAST_NS
    final_ns = next((phase.from_ns for phase in run.info.phases if phase.name == "final"), None)
    if final_ns is not None and not run.info.reasons:
        # The run stopped retention before the final read.
        last_ns = min(last_ns, final_ns + _STOPPED_WITHIN_NS)
    keys = {replica.key for replica in in_sync}
    seen: list[_Seen] = [
        (x.topic, x.partition, x.offset, min(x.answered_ns, last_ns), x.event, x.broker)
        for x in lines
        if x.event == "leader"
        or (x.event == "replica" and (x.broker, x.topic, x.partition) in keys)
    ]
    seen += [(end.topic, end.partition, end.low, last_ns, "leader", None) for end in run.ends]
    seen += [
        (*replica.topic_partition, replica.first_segment, last_ns, "replica", replica.broker)
        for replica in in_sync
        if replica.topic in topics and not topics[replica.topic].cleanup.is_tiered
    ]
    for same in by_key(seen, lambda row: row[:3]).values():
        if same[0][0] in topics:
            yield min(same, key=lambda row: (row[3], row[4]))


def _implied_starts(inputs: FeatureInputs) -> DataFrame:
    """Return the log start offsets that each jump of a consumer implies, if it was a reset.

    Source "landing": the log started where it continued. Source "origin": above its position.
    """
    jumps = inputs.frames["jumps"].where(F.col("may_be_reset") & (F.col("mode") == "assign"))
    implied = F.create_map(F.lit("landing"), F.col("offset"), F.lit("origin"), F.col("due") + 1)
    return jumps.select(
        *_PARTITION,
        "time_ns",
        "prev_ns",
        "due",
        F.col("offset").alias("landed"),
        F.col("process").alias("reader"),
        F.explode(implied).alias("source", "start"),
    )


def _justified(
    starts: DataFrame, inputs: FeatureInputs, requests: DataFrame, limits: DataFrame
) -> DataFrame:
    """Add to each log start offset the last acknowledged record below it, and why that may be gone.

    Whole segments are deleted in order, so the last record decides.

    Added columns:
        offset, value: that record; null if there is none.
        age_ns: at most its age.
        later_bytes: at most the size of the log above it.
        requested: the highest offset that DeleteRecords had named.
        is_justified: one of the three permits its deletion.
    """
    sends = inputs.history.sends.where(in_topics(inputs.history.removals.expiring))
    is_start = F.col("source").isNotNull()
    # Of two sends that were acknowledged at one offset, the older one comes last.
    by_offset = (
        Window.partitionBy(*_PARTITION)
        .orderBy(F.coalesce("start", "record.offset"), ~is_start, F.col("record.invoke_ns").desc())
        .rowsBetween(Window.unboundedPreceding, 0)
    )
    acked = sends.where((F.col("type") == "ok") & F.col("offset").isNotNull()).select(
        *_PARTITION, F.struct("offset", "value", "invoke_ns").alias("record")
    )
    placed = (
        starts.unionByName(acked, allowMissingColumns=True)
        .withColumn("record", F.last("record", ignorenulls=True).over(by_offset))
        .where(is_start)
    )
    by_time = (
        Window.partitionBy(*_PARTITION)
        .orderBy("time_ns", is_start)
        .rowsBetween(Window.unboundedPreceding, 0)
    )
    # A send without a partition may be in any.
    numbers = F.coalesce(F.when(F.col("partition").isNotNull(), F.array("partition")), "partitions")
    invoked = sends.join(F.broadcast(limits), "topic").select(
        "topic",
        F.explode(numbers).alias("partition"),
        F.coalesce("invoke_ns", F.lit(0)).alias("time_ns"),
        F.col("offset").alias("end"),
        F.col("offset").isNull().alias("unplaced"),
    )
    so_far = {
        "requested": F.max("requested").over(by_time),
        # A send without an offset may have added a record and a marker.
        "end": F.max("end").over(by_time) + 2 * F.count_if("unplaced").over(by_time),
    }
    later_offsets = F.col("end") - F.col("offset") + _TRAILING_OFFSETS
    expired_ns = expiry_ns(F.col("invoke_ns"), F.col("retention_ns"))
    is_justified = (
        F.col("offset").isNull()
        # After an unclean election, the offset was reused.
        | (F.col("age_ns") < 0)
        | (F.col("offset") < F.col("requested"))
        | (F.col("retention_ns").isNotNull() & (F.col("time_ns") >= expired_ns))
        | (F.col("later_bytes") >= F.col("retention_bytes"))
    )
    return (
        placed.unionByName(invoked, allowMissingColumns=True)
        .unionByName(requests, allowMissingColumns=True)
        .withColumns(so_far)
        .where(is_start)
        .join(F.broadcast(limits), "topic")
        .select("*", "record.*")
        .withColumn("age_ns", F.col("time_ns") - F.col("invoke_ns"))
        .withColumn("later_bytes", later_offsets * F.col("record_bytes"))
        .withColumn("is_justified", F.coalesce(is_justified, F.lit(False)))
    )


def _resets(
    justified: DataFrame, inputs: FeatureInputs, lines: dict[JobRun, list[LogStart]]
) -> DataFrame:
    """Return the jumps in which a consumer skipped acknowledged records.

    Columns, besides those of `_justified` for the landing:
        policy: the consumer's `auto.offset.reset`.
        fell_off: its position may have been deleted.
        high_watermark: one that was sampled before its position was deleted; null if none is
            known, or if a deposed leader may have answered the consumer.
    """
    spark, jump = inputs.spark, [*_PARTITION, "reader", "time_ns", "due"]
    policies = [
        (member.numbered(process), config.get("auto.offset.reset"))
        for member in inputs.members
        for process, settings in client_settings(RunDir(member.run.path)).items()
        if isinstance(config := settings.get("config"), dict)
    ]
    origins = justified.where(F.col("source") == "origin").select(
        *jump, F.col("is_justified").alias("fell_off")
    )
    # A record that was sent after the jump has reused the offset of a truncated marker.
    is_skipped = (F.col("offset") >= F.col("due")) & (F.coalesce("age_ns", F.lit(0)) >= 0)
    resets = (
        justified.where((F.col("source") == "landing") & is_skipped)
        .join(origins, jump)
        .join(
            F.broadcast(frame_of(spark, policies, _POLICY_SCHEMA)),
            F.col("reader") == F.col("process"),
            "left",
        )
    )
    sampled = [
        (member.named(topic), *rest)
        for member, own in lines.items()
        for topic, *rest in _last_samples(own)
    ]
    present = (
        from_current_leader(resets, inputs, "prev_ns")
        .select(*jump)
        .join(F.broadcast(frame_of(spark, sampled, _SAMPLED_SCHEMA)), _PARTITION)
        .where(F.col("start") <= F.col("due"))
        .groupBy(*jump)
        .agg(F.max("asked_ns").alias("present_ns"))
    )
    watermarks = (
        present.join(F.broadcast(inputs.frames["watermarks"]), _PARTITION)
        .where(F.col("answered_ns") <= F.col("present_ns"))
        .groupBy(*jump)
        .agg(F.max("offset").alias("high_watermark"))
    )
    return resets.join(watermarks, jump, "left")


def _last_samples(lines: Sequence[LogStart]) -> Iterator[tuple[str, int, int, int]]:
    """Yield each log start offset, and the last time at which no leader had a higher one."""
    leaders = (line for line in lines if line.event == "leader")
    for tp, samples in by_key(leaders, lambda line: (line.topic, line.partition)).items():
        highest = accumulate((sample.offset for sample in samples), max)
        for start, sample in dict(zip(highest, samples, strict=True)).items():
            yield *tp, start, sample.asked_ns


def _figures(run: RunInput, lines: Sequence[LogStart], in_sync: Sequence[Replica]) -> Figures:
    topics = {topic.name: topic for topic in expiring_topics(run)}
    figures = {
        "deleted_offsets": sum(max(0, end.low) for end in run.ends if end.topic in topics),
        "samples": sum(line.event == "leader" for line in lines),
        "confirmed_requests": sum(line.event == "delete-confirmed" for line in lines),
    }
    if any(topic.cleanup.is_tiered for topic in topics.values()):
        figures["remote_offsets"] = remote_offsets(run, in_sync)
    return figures
