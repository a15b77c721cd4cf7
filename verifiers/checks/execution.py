"""Runs all checkers in one Spark job, and summarises the results."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, reduce
from operator import or_

from pyspark.sql import Column, DataFrame, Row, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.types import IntegerType, StringType, StructField, StructType

from harness.core.support.grouping import by_key
from harness.journals.verdict import CAUSE_CODE, ViolationExample
from verifiers.checks.attribution import attributed
from verifiers.checks.checker import CHECKERS
from verifiers.checks.crashes import Crashes
from verifiers.checks.frame import Frames
from verifiers.checks.selection import Decision, with_crashes
from verifiers.facts.causes.matching import SPAN, seen
from verifiers.facts.history.recorded import is_among
from verifiers.oracle.circumstances import Circumstances
from verifiers.run_folder.schema import ANOMALY_SCHEMA
from verifiers.run_folder.shared_job import MEMBER, JobRun, assigned_to_members
from verifiers.spark import storage
from verifiers.spark.columns import converted
from verifiers.spark.errors import SPARK_ERRORS, is_unreadable
from verifiers.spark.plans import keep, known_size, union
from verifiers.spark.session import is_short

MAX_EXAMPLES = 32
"""Maximum number of examples per kind and cause. `anomalies/` holds every violation."""

FOUND_SCHEMA = StructType([StructField("anomaly", StringType()), *ANOMALY_SCHEMA.fields])
"""The schema of `anomalies/`."""

_MEMBERS_SCHEMA = StructType([*FOUND_SCHEMA.fields, StructField(MEMBER, IntegerType())])
FOUND = "found"
"""The folder, under the scratch folder, to which `run_checkers` writes violations."""

_SORT_COLUMNS = ("topic", "partition", "offset", "value", "time_ns", "process", "kind")


Group = tuple[str | None, str]
"""A kind and a cause code. The violations of an anomaly that share them have the same rule."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupCount:
    """The size of a group, and the times of its first and last violation, if known."""

    count: int
    first_ns: int | None = None
    last_ns: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResults:
    """What the checkers found in one run.

    Attributes:
        counts: the number of violations, by anomaly and kind.
        examples: by anomaly, at most MAX_EXAMPLES per group, ordered by position.
        decisions: by checker.
        times: the times of the first and last violation in ns, by anomaly, where known.
        groups: by anomaly. Violations that are only in `counts` have no cause and no time.
    """

    counts: Mapping[tuple[str, str | None], int]
    examples: Mapping[str, tuple[ViolationExample, ...]]
    decisions: Mapping[str, Decision] = field(default_factory=dict)
    crashes: tuple[str, ...] = ()
    times: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    groups: Mapping[str, Mapping[Group, GroupCount]] = field(default_factory=dict)

    @property
    def checkers(self) -> dict[str, str]:
        return {name: decision.state for name, decision in self.decisions.items()}

    def groups_of(self, anomaly: str) -> Mapping[Group, GroupCount]:
        """Return an anomaly's groups, sorted."""
        groups = self.groups.get(anomaly) or {
            (kind, ""): GroupCount(count=count)
            for (name, kind), count in self.counts.items()
            if name == anomaly
        }
        return {group: groups[group] for group in sorted(groups, key=lambda g: (str(g[0]), g[1]))}


def run_checkers(
    spark: SparkSession,
    frames: Frames,
    decisions: Mapping[JobRun, Mapping[str, Decision]],
    circumstances: Mapping[JobRun, Circumstances],
    scratch: str,
) -> dict[int, CheckResults]:
    """Execute the checkers that `select_checkers` chose for each run; return results by run number.

    `scratch` is an empty folder. A checker that crashes leaves `crash-<name>.txt` in the run
    folders and does not stop the others. A Spark error is raised only if the history is unreadable.
    """
    members = list(circumstances)
    crashes = Crashes([member.run.path for member in members])
    runs_by_checker: dict[str, list[int]] = {}
    for member, own in decisions.items():
        for name in (name for name, decision in own.items() if decision.is_executed):
            runs_by_checker.setdefault(name, []).append(member.number)
    kept = list[DataFrame]()
    plans = plans_of(sorted(runs_by_checker), frames, crashes, _named)
    target = storage.join(scratch, FOUND)

    def begin() -> None:
        storage.remove(target)
        storage.make_folder(target)

    def write(plans: Sequence[DataFrame]) -> None:
        if not plans:
            return
        found = union(plans)
        if is_short(spark):
            # Most runs have no violation, and then nothing has to be attributed or written.
            kept.append(found := keep(found))
        if known_size(found) != 0:
            found = attributed(found, runs_by_checker, frames["cause_windows"], circumstances)
            _write(_of_selected_runs(found, members, runs_by_checker), target)

    begin()
    try:
        in_one_job(plans, write, crashes.note, again=begin)
    finally:
        for frame in kept:
            frame.unpersist()
    # No file is written if there are no violations.
    summaries = _summarise(read_violations(spark, scratch)) if storage.files_below(target) else {}
    return {
        member.number: replace(
            summaries.get(member.number, CheckResults(counts={}, examples={})),
            decisions=with_crashes(decisions[member], crashes.sentences),
            crashes=tuple(crashes.sentences.values()),
        )
        for member in members
    }


def _of_selected_runs(
    violations: DataFrame, members: Sequence[JobRun], runs_by_checker: Mapping[str, Sequence[int]]
) -> DataFrame:
    """Assign violations to runs. Drop those in a run that lacks one of the checker's frames."""
    found = assigned_to_members(violations, members)
    is_foreign = [
        (F.col("anomaly") == name) & ~is_among(MEMBER, runs)
        for name, runs in runs_by_checker.items()
        if len(runs) < len(members)
    ]
    return found.where(~reduce(or_, is_foreign).eqNullSafe(F.lit(True))) if is_foreign else found


def plans_of(
    checks: Collection[str],
    frames: Frames,
    crashes: Crashes,
    named: Callable[[str, DataFrame], DataFrame],
) -> dict[str, DataFrame]:
    """Return each checker's query, by name. A checker that raises is recorded in `crashes`.

    `named` converts a checker's result to the common schema, given the name of its anomaly.
    """
    plans: dict[str, DataFrame] = {}
    for name in checks:
        check = CHECKERS[name]
        try:
            _ = check.base_frames  # Raises if a condition names an unknown frame.
            found = check(**{key: frames.rows_of(each) for key, each in check.requested.items()})
            plans[name] = named(name, found)
        except Exception as error:  # noqa: BLE001  (a checker may raise anything; it is recorded)
            crashes.note(name, error)
    return plans


def in_one_job(
    plans: Mapping[str, DataFrame],
    job: Callable[[Sequence[DataFrame]], None],
    note: Callable[[str, Exception], None],
    *,
    again: Callable[[], None] = lambda: None,
) -> None:
    """Run all plans in one job. If that fails, call `again` and run each plan separately.

    `note` receives each plan that fails. A Spark error is raised only if the history is unreadable.
    """
    try:
        job(list(plans.values()))
    except SPARK_ERRORS as error:
        if is_unreadable(error):
            raise
        again()
        for name, plan in plans.items():
            try:
                job([plan])
            except SPARK_ERRORS as crash:
                if is_unreadable(crash):
                    raise
                note(name, crash)


def read_violations(spark: SparkSession, scratch: str) -> DataFrame:
    """Read the violations that `run_checkers` wrote: FOUND_SCHEMA and the member number."""
    found = storage.spark_name(storage.join(scratch, FOUND))
    return spark.read.schema(_MEMBERS_SCHEMA).parquet(found)


def _named(anomaly: str, found: DataFrame) -> DataFrame:
    return found.select(F.lit(anomaly).alias("anomaly"), *_columns(has_span=SPAN in found.columns))


@cache
def _columns(*, has_span: bool) -> tuple[Column, ...]:
    at_its_time = seen("time_ns")
    span = F.coalesce(SPAN, at_its_time) if has_span else at_its_time
    return *(converted(field.name, field) for field in ANOMALY_SCHEMA.fields), span.alias(SPAN)


def _write(found: DataFrame, target: str) -> None:
    # A short run gets one file. For a long run, no single task has to write every violation.
    parts = found.repartition(MEMBER, "anomaly", "topic", "partition")
    writer = parts.sortWithinPartitions(MEMBER, "anomaly", *_SORT_COLUMNS).write
    writer.mode("append").partitionBy(MEMBER).option(
        "mapreduce.fileoutputcommitter.marksuccessfuljobs", "false"
    ).parquet(storage.spark_name(target))


def _summarise(found: DataFrame) -> dict[int, CheckResults]:
    same_group = Window.partitionBy(
        MEMBER, "anomaly", "kind", F.try_element_at("detail", F.lit(CAUSE_CODE))
    )
    first = (
        found.withColumn("count", F.count("*").over(same_group))
        .withColumn("from_ns", F.min("time_ns").over(same_group))
        .withColumn("to_ns", F.max("time_ns").over(same_group))
        .withColumn(
            "rank",
            F.row_number().over(
                same_group.orderBy(*(F.col(c).asc_nulls_last() for c in _SORT_COLUMNS))
            ),
        )
        .where(F.col("rank") <= MAX_EXAMPLES)
    )
    by_member = by_key(first.collect(), lambda row: row[MEMBER])
    return {number: _summary(rows) for number, rows in by_member.items()}


def _summary(rows: Sequence[Row]) -> CheckResults:
    groups: dict[str, dict[Group, GroupCount]] = {}
    times: dict[str, tuple[int, int]] = {}
    examples: dict[str, tuple[ViolationExample, ...]] = {}
    for row in sorted(rows, key=lambda row: _example(row).position):
        anomaly, example = row["anomaly"], _example(row)
        groups.setdefault(anomaly, {})[example.kind, example.cause_code] = GroupCount(
            count=row["count"], first_ns=row["from_ns"], last_ns=row["to_ns"]
        )
        if row["from_ns"] is not None:
            since, until = times.get(anomaly, (row["from_ns"], row["to_ns"]))
            times[anomaly] = (min(since, row["from_ns"]), max(until, row["to_ns"]))
        examples[anomaly] = (*examples.get(anomaly, ()), example)
    counts = Counter[tuple[str, str | None]]()
    for anomaly, own in groups.items():
        for (kind, _), group in own.items():
            counts[anomaly, kind] += group.count
    return CheckResults(counts=dict(counts), examples=examples, times=times, groups=groups)


def _example(row: Row) -> ViolationExample:
    return ViolationExample(**{name: row[name] for name in ANOMALY_SCHEMA.names})
