"""Builds the shared frames, runs all checkers in one Spark job, and summarises the results."""

import logging
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from operator import itemgetter

from pyspark.sql import DataFrame, Row, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.types import IntegerType, StringType, StructField, StructType

from harness.core.grouping import by_key
from verifiers.checks import polling
from verifiers.checks.checker import CHECKERS, can_find, checkers_of_runs, frames_wanted
from verifiers.checks.crashes import Crashes
from verifiers.facts.cycles.transactions import backward_edges, cycles
from verifiers.facts.history import consumption, order, records, transactions
from verifiers.facts.history.recorded import History
from verifiers.facts.history.shared import Frames
from verifiers.facts.scanning import digests, offsets, presorted, removed_blocks
from verifiers.run_folder.result import ViolationExample
from verifiers.run_folder.schema import ANOMALY_SCHEMA
from verifiers.run_folder.shared_job import MEMBER, JobRun, assigned_to_members
from verifiers.spark import storage
from verifiers.spark.arrow import frame_of, nothing_like
from verifiers.spark.columns import converted
from verifiers.spark.errors import SPARK_ERRORS, is_unreadable
from verifiers.spark.plans import keep, union

_LOG = logging.getLogger(__name__)

MAX_EXAMPLES = 32
"""Maximum number of examples per anomaly in a verdict. `anomalies/` holds every violation."""

FOUND_SCHEMA = StructType([StructField("anomaly", StringType()), *ANOMALY_SCHEMA.fields])
"""The schema of `anomalies/`."""

_MEMBERS_SCHEMA = StructType([*FOUND_SCHEMA.fields, StructField(MEMBER, IntegerType())])
FOUND = "found"
"""The folder, under the scratch folder, to which `run_checkers` writes violations."""

_NUMBERS = ("partition", "offset", "value", "time_ns", "process")
_SORT_COLUMNS = ("topic", *_NUMBERS, "kind")


@dataclass(frozen=True, slots=True, kw_only=True)
class SharedFrames:
    """The shared frames of one run.

    Attributes:
        kept: the persisted frames, which the caller must unpersist.
        empty: the names of frames that are known to have no rows.
    """

    by_name: Mapping[str, DataFrame]
    kept: tuple[DataFrame, ...]
    empty: frozenset[str] = frozenset()

    def with_more(self, frames: Mapping[str, DataFrame], empty: frozenset[str]) -> "SharedFrames":
        return SharedFrames(
            by_name={**self.by_name, **frames}, kept=self.kept, empty=self.empty | empty
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResults:
    """What the checkers found in one run.

    Attributes:
        counts: the number of violations, by anomaly and kind.
        examples: at most MAX_EXAMPLES per anomaly, ordered by topic, partition and offset. Its
            kinds get equal shares, so that a frequent kind does not hide a rare one.
        checkers: "ran" or "crashed", by name.
        times: the times of the first and last violation in ns, by anomaly, where known.
    """

    counts: Mapping[tuple[str, str | None], int]
    examples: Mapping[str, tuple[ViolationExample, ...]]
    checkers: Mapping[str, str] = field(default_factory=dict)
    crashes: tuple[str, ...] = ()
    times: Mapping[str, tuple[int, int]] = field(default_factory=dict)


def build(
    history: History,
    *,
    digest_first: bool = False,
    progress: Callable[[str], None] = _LOG.debug,
) -> SharedFrames:
    """Build the shared frames, with one job for the large shuffles.

    The persisted frames are small, and Spark knows their sizes when it plans the checkers.

    `digest_first` gives the same frames without shuffling every record, at the cost of extra jobs.
    It reads individual values only where digests differ (scanning/digests.py), and checks the order
    of records without sorting them (scanning/presorted.py). `progress` receives progress messages.
    """
    kept: list[DataFrame] = []

    def persist(frame: DataFrame) -> DataFrame:
        kept.append(keep(frame))
        return kept[-1]

    removals = history.removals
    log = persist(offsets.log(history, by_scan=digest_first))
    if digest_first and removals.topics:
        log = persist(removed_blocks.with_partial_agreement(log, history))
    checked = (
        _narrow_by_digests(history, log, progress, persist)
        if digest_first
        else _SuspectRecords(history=history, values=persist(records.values(history)))
    )
    values = checked.values
    turns = persist(
        removed_blocks.without_compacted_gaps(order.turns(history, checked.polls), removals)
    )
    processing = consumption.processing(history.events)
    txn_frames: dict[str, DataFrame] = {}
    if history.transactional:
        txn_reads = persist(transactions.txn_reads(history))
        txn_frames = {
            "parts": persist(transactions.parts(history, values)),
            "txn_reads": txn_reads,
            "txn_cycles": backward_edges(txn_reads, history),
        }
    # If no other value is suspect, most checkers need not even be planned.
    odd_values = records.without_unplaced(values)
    counted = {
        "any_values": values,
        "values": odd_values,
        "losses": records.lost(values),
        "turns": turns,
        "slots": offsets.suspects(odd_values, log),
        "processing": processing,
        "txns": history.txns,
        "aborted_reads": history.aborted_reads,
        **txn_frames,
    }
    if history.transactional:
        counted["parts"] = counted["parts"].where(transactions.is_missing_part())
    empty = _without_rows(counted) | ({"parts", "txn_reads", "txn_cycles"} - counted.keys())

    def known(name: str, frame: DataFrame) -> DataFrame:
        # Spark optimises away a frame that is literally empty.
        return nothing_like(frame) if name in empty else frame

    suspects = {name: frame for name, frame in txn_frames.items() if name not in empty}
    if "txn_cycles" in suspects:
        suspects["txn_cycles"] = cycles(suspects["txn_reads"], history)
    all_values, values = known("any_values", values), known("values", values)
    if removals.topics:
        suspects |= _jumps_with_removals(history, turns, values, log, persist)
    elif "turns" not in empty:
        jumps = polling.jumps(turns, values, history.events)
        suspects["turns"] = persist(polling.unexplained_jumps(jumps, log))
    # Markers, seeks and removed records explain nearly all jumps.
    if "turns" in suspects:
        empty |= _without_rows({"turns": suspects["turns"]})
    session = history.polls.sparkSession
    by_name = {
        **history.recorded(),
        "txns": known("txns", history.txns),
        "aborted_reads": known("aborted_reads", history.aborted_reads),
        "values": values,
        "log": log,
        "turns": frame_of(session, [], polling.TURNS_SCHEMA),
        "producing": persist(
            removals.with_hidden_losses(order.producing(history, all_values, checked.sends))
        ),
        "slots": frame_of(session, [], offsets.SLOTS_SCHEMA)
        if "slots" in empty
        else offsets.slots(checked.history, values, log),
        "processing": known("processing", processing),
        **suspects,
    }
    return SharedFrames(by_name=by_name, kept=tuple(kept), empty=empty)


def _without_rows(frames: Mapping[str, DataFrame]) -> frozenset[str]:
    """Return the names of the empty frames; runs one job."""
    marks = [frame.select(F.lit(name).alias("frame")) for name, frame in frames.items()]
    sizes = {row["frame"]: row["count"] for row in union(marks).groupBy("frame").count().collect()}
    _LOG.debug("suspects: %s", sizes)
    return frozenset(frames.keys() - sizes.keys())


def _jumps_with_removals(
    history: History,
    turns: DataFrame,
    values: DataFrame,
    log: DataFrame,
    persist: Callable[[DataFrame], DataFrame],
) -> dict[str, DataFrame]:
    """Return `turns`, and the `jumps` whose timing the features compaction and retention check."""
    jumps = persist(polling.may_be_reset(polling.jumps(turns, values, history.events), history))
    others = jumps.where(~F.col("may_be_reset")).drop("may_be_reset")
    skips = polling.unexplained_jumps(others, removed_blocks.required_log(log, history.removals))
    return {"jumps": jumps, "turns": persist(history.removals.with_hidden_losses(skips))}


@dataclass(frozen=True, slots=True, kw_only=True)
class _SuspectRecords:
    """The part of a history that has to be checked.

    Attributes:
        history: at least the records of suspect values, and of offsets that may hold several.
        values: persisted.
        polls: the polls that `turns` needs; None means all.
        sends: the sends that `producing` needs; None means all.
    """

    history: History
    values: DataFrame
    polls: DataFrame | None = None
    sends: DataFrame | None = None


def _narrow_by_digests(
    history: History,
    log: DataFrame,
    progress: Callable[[str], None],
    persist: Callable[[DataFrame], DataFrame],
) -> _SuspectRecords:
    progress("Comparing digests and order of the acknowledged, polled and finally read records.")
    suspect_blocks = persist(digests.suspect_value_blocks(history))
    polls, sends = persist(presorted.polls(history)), persist(presorted.sends(history, []))
    # One of these jobs is planned while workers scan for the other.
    with ThreadPoolExecutor(1, "order") as executor:
        ordering = executor.submit(presorted.are_sorted, polls, sends)
        doubt = digests.count_suspects(log, suspect_blocks)
        polls_sorted, sends_sorted = ordering.result()
    if doubt.is_large:
        progress(f"Digests differ for {doubt.records:,} records: checking the entire history.")
        return _SuspectRecords(history=history, values=persist(records.values(history)))
    narrowed = history
    if doubt.records == 0:
        progress("All digests agree.")
        values = nothing_like(records.values(history))
    else:
        progress(f"Digests differ for {doubt.records:,} records: checking each of them.")
        suspect_history = digests.suspect_history(history, log, suspect_blocks)
        narrowed = replace(
            suspect_history,
            sends=persist(suspect_history.sends),
            polls=persist(suspect_history.polls),
            final=persist(suspect_history.final),
        )
        values = persist(records.values(narrowed))
        suspicious = values.select("value").toArrow()["value"].to_pylist()
        # The order check also needs the sends next to each suspect value.
        sends = persist(presorted.sends(history, suspicious))
    return _SuspectRecords(
        history=narrowed,
        values=values,
        polls=polls if polls_sorted else None,
        sends=sends if sends_sorted else None,
    )


def run_checkers(
    spark: SparkSession, built: SharedFrames, members: Sequence[JobRun], scratch: str
) -> dict[int, CheckResults]:
    """Run every registered checker, and return the results by member number.

    `scratch` is an empty folder. A checker that crashes leaves `crash-<name>.txt` in the run
    folders and does not stop the others. A Spark error is raised only if the history is unreadable.
    """
    crashes = Crashes([member.run.path for member in members])
    checks = checkers_of_runs()
    possible = [name for name in checks if can_find(CHECKERS[name], built.empty)]
    plans = plans_of(possible, built.by_name, crashes, _named)
    target = storage.join(scratch, FOUND)

    def begin() -> None:
        storage.remove(target)
        storage.make_folder(target)

    def write(plans: Sequence[DataFrame]) -> None:
        if plans:
            _write(plans, members, target)

    begin()
    in_one_job(plans, write, crashes.note, again=begin)
    # No file is written if there are no violations.
    summaries = _summarise(read_violations(spark, scratch)) if storage.files_below(target) else {}
    checkers = {name: "crashed" if name in crashes.sentences else "ran" for name in checks}
    return {
        member.number: replace(
            summaries.get(member.number, CheckResults(counts={}, examples={})),
            checkers=checkers,
            crashes=tuple(crashes.sentences.values()),
        )
        for member in members
    }


def plans_of(
    checks: Collection[str],
    by_name: Mapping[str, DataFrame],
    crashes: Crashes,
    named: Callable[[str, DataFrame], DataFrame],
) -> dict[str, DataFrame]:
    """Return each checker's query, by name. A checker that raises is recorded in `crashes`.

    `named` converts a checker's result to the common schema, given the name of its anomaly.
    """
    plans: dict[str, DataFrame] = {}
    frames = Frames(by_name)
    for name in checks:
        check = CHECKERS[name]
        try:
            found = check(**{wanted: frames[wanted] for wanted in frames_wanted(check)})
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
    columns = [converted(field.name, field) for field in ANOMALY_SCHEMA.fields]
    return found.select(F.lit(anomaly).alias("anomaly"), *columns)


def _write(plans: Sequence[DataFrame], members: Sequence[JobRun], target: str) -> None:
    found = assigned_to_members(union(plans), members)
    # A short run gets one file. For a long run, no single task has to write every violation.
    parts = found.repartition(MEMBER, "anomaly", "topic", "partition")
    writer = parts.sortWithinPartitions(MEMBER, "anomaly", *_SORT_COLUMNS).write
    writer.mode("append").partitionBy(MEMBER).option(
        "mapreduce.fileoutputcommitter.marksuccessfuljobs", "false"
    ).parquet(storage.spark_name(target))


def _summarise(found: DataFrame) -> dict[int, CheckResults]:
    same_kind = Window.partitionBy(MEMBER, "anomaly", "kind")
    first = (
        found.withColumn("count", F.count("*").over(same_kind))
        .withColumn("from_ns", F.min("time_ns").over(same_kind))
        .withColumn("to_ns", F.max("time_ns").over(same_kind))
        .withColumn(
            "rank",
            F.row_number().over(
                same_kind.orderBy(*(F.col(c).asc_nulls_last() for c in _SORT_COLUMNS))
            ),
        )
        .where(F.col("rank") <= MAX_EXAMPLES)
    )
    by_member: dict[int, list[Row]] = {}
    for row in first.collect():
        by_member.setdefault(row[MEMBER], []).append(row)
    return {number: _summary(rows) for number, rows in by_member.items()}


def _summary(rows: Sequence[Row]) -> CheckResults:
    counts: dict[tuple[str, str | None], int] = {}
    times: dict[str, tuple[int, int]] = {}
    rows = sorted(rows, key=_sort_key)
    for row in rows:
        counts[row["anomaly"], row["kind"]] = row["count"]
        if row["from_ns"] is not None:
            since, until = times.get(row["anomaly"], (row["from_ns"], row["to_ns"]))
            times[row["anomaly"]] = (min(since, row["from_ns"]), max(until, row["to_ns"]))
    examples = {name: _examples(own) for name, own in by_key(rows, itemgetter("anomaly")).items()}
    return CheckResults(counts=counts, examples=examples, times=times)


def _examples(rows: Sequence[Row]) -> tuple[ViolationExample, ...]:
    first_of_each_kind = sorted(rows, key=itemgetter("rank"))[:MAX_EXAMPLES]
    return tuple(
        ViolationExample(**{name: row[name] for name in ANOMALY_SCHEMA.names})
        for row in sorted(first_of_each_kind, key=_sort_key)
    )


def _sort_key(row: Row) -> tuple[object, ...]:
    # Violations without a known position come last.
    numbers = tuple((row[column] is None, row[column] or 0) for column in _NUMBERS)
    return row["topic"] or "", numbers, row["kind"] or ""
