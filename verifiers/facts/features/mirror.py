"""The frames of a run with MirrorMaker, and the section `mirror` of its verdict."""

from collections import Counter
from collections.abc import Sequence

import pyarrow as pa
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.pandas.types import from_arrow_schema

from harness.core.mirror import FIRST_RELOADED_SYNCS
from harness.core.version import numbers
from harness.history.mirror import OFFSETS, OFFSETS_FILE, RECORDS, RECORDS_FILE
from harness.journals.verdict_sections import MirrorSection
from verifiers.facts.features.feature import FeatureFrames, FeatureInputs, feature
from verifiers.facts.mirror import copies, translations
from verifiers.run_folder.large_files import LargeFiles
from verifiers.run_folder.mirror import MirrorRecord
from verifiers.run_folder.shared_job import JobRun, number_of
from verifiers.spark import storage
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct
from verifiers.spark.plans import keep, union

MIRROR = "mirror"
STALLS_SCHEMA = struct(topic=TEXT, kind=TEXT, time_ns=LONG, still_ms=LONG, error=TEXT)

_PARTITIONS_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    start=LONG,
    end=LONG,
    is_due=BOOL,
    disaster_ms=LONG,
    is_exactly_once=BOOL,
    reads_committed=BOOL,
    syncs_groups=BOOL,
)
_DUE_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    group=TEXT,
    upstream=LONG,
    since_ms=LONG,
    may_be_forgotten=BOOL,
    syncs_groups=BOOL,
)

Mirrors = Sequence[tuple[JobRun, MirrorRecord]]


@feature(MIRROR, applies=lambda run: run.mirror is not None, absent="the run has no mirror")
def mirror(inputs: FeatureInputs) -> FeatureFrames:
    """The records and offsets that MirrorMaker has copied and translated."""
    spark = inputs.spark
    mirrors = [(member, own) for member in inputs.members if (own := member.run.mirror)]
    stalls = _stalls(mirrors)
    records = _table(spark, mirrors, RECORDS_FILE, RECORDS)
    offsets = keep(_table(spark, mirrors, OFFSETS_FILE, OFFSETS))
    partitions = _partitions(spark, mirrors)
    joined = keep(copies.copies(records, partitions))
    missing = translations.missing_checkpoints(offsets, _due(spark, mirrors))
    backward = translations.backward_checkpoints(offsets)
    return FeatureFrames(
        by_name={
            "mirror_copies": joined,
            "mirror_wrong_offsets": translations.unsafe(offsets, joined, partitions).unionByName(
                translations.wrong_syncs(offsets, records, partitions), allowMissingColumns=True
            ),
            "mirror_wrong_checkpoints": backward.unionByName(missing, allowMissingColumns=True),
            "mirror_stalls": frame_of(spark, stalls, STALLS_SCHEMA) if stalls else None,
        },
        kept=(offsets, joined),
        figures=_sections(mirrors, offsets, joined, partitions),
    )


def _stalls(mirrors: Mirrors) -> list[tuple[str, str, int, int | None, str | None]]:
    waits = [
        (member.named(each.topic), each.lacking, each.time_ns, round(each.still_s * 1000), None)
        for member, own in mirrors
        for each in own.stuck
    ]
    failures = [
        (member.named(""), "task", each.time_ns, None, each.error)
        for member, own in mirrors
        if not own.spec.restarts_tasks
        for each in own.failed_tasks
    ]
    return [*waits, *failures]


def _due(spark: SparkSession, mirrors: Mirrors) -> DataFrame:
    rows = [
        (
            member.named(each.topic),
            each.partition,
            member.named(each.group),
            each.offset,
            each.since_ms,
            each.precedes_start and numbers(own.spec.release) < FIRST_RELOADED_SYNCS,
            own.spec.syncs_groups,
        )
        for member, own in mirrors
        if own.read
        for each in own.due
    ]
    return frame_of(spark, rows, _DUE_SCHEMA)


def _table(spark: SparkSession, mirrors: Mirrors, file: str, schema: pa.Schema) -> DataFrame:
    columns = from_arrow_schema(schema)
    tables = [frame_of(spark, [], columns)]
    for member in (member for member, own in mirrors if own.read):
        name = storage.join(LargeFiles.of(member.run.path).home, file)
        prefix = F.lit(member.named(""))
        named = {
            each: F.concat(prefix, each) for each in ("topic", "group") if each in schema.names
        }
        tables.append(
            spark.read.schema(columns).parquet(storage.spark_name(name)).withColumns(named)
        )
    return union(tables[1:] or tables)


def _partitions(spark: SparkSession, mirrors: Mirrors) -> DataFrame:
    rows = [
        (
            member.named(each.topic),
            each.partition,
            each.start,
            each.end,
            each.is_due,
            own.read.disaster_ms,
            own.spec.is_exactly_once,
            own.spec.reads_committed,
            own.spec.syncs_groups,
        )
        for member, own in mirrors
        if own.read
        for each in own.read.partitions
    ]
    return frame_of(spark, rows, _PARTITIONS_SCHEMA)


def _sections(
    mirrors: Mirrors, offsets: DataFrame, joined: DataFrame, partitions: DataFrame
) -> dict[int, MirrorSection]:
    is_copied = F.col("copies") > 0
    of_records = (
        joined.where((F.col("committed") > 0) & (F.col("timestamp_ms") <= F.col("disaster_ms")))
        .groupBy("topic")
        .agg(F.count_if(is_copied).alias("copied"), F.count_if(~is_copied).alias("uncopied"))
    )
    totals = {member.number: Counter[str]() for member, _ in mirrors}
    groups = {member.number: dict[str, Counter[str]]() for member, _ in mirrors}
    for topic, copied, uncopied in of_records.collect():
        totals[number_of(topic)].update(copied=copied, uncopied=uncopied)
    for topic, kind, count in offsets.groupBy("topic", "kind").count().collect():
        totals[number_of(topic)][kind] += count
    failovers = translations.failovers(offsets, joined, partitions)
    for topic, group, skipped, read_again, untranslated in failovers.collect():
        own = groups[number_of(topic)].setdefault(group, Counter())
        own.update(skipped=skipped, read_again=read_again, untranslated=untranslated)
    return {
        member.number: MirrorSection(
            release=own.spec.release,
            is_exactly_once=own.spec.is_exactly_once,
            copied=counts["copied"],
            uncopied=counts["uncopied"],
            syncs=counts["sync"],
            checkpoints=counts["checkpoint"],
            synced_offsets=counts["group"],
            failed_tasks=len(own.failed_tasks),
            untested=[*own.spec.other_flows, *own.spec.untested_keys],
            groups={member.own(name): dict(n) for name, n in sorted(groups[member.number].items())},
        )
        for member, own in mirrors
        for counts in [totals[member.number]]
    }
