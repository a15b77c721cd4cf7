"""Verifies run folders, grouping short runs into shared Spark jobs."""

import logging
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from pyspark.sql import SparkSession

from harness.core.app.queries import Queries
from harness.core.errors import (
    KafkaChaosError,
    UsageError,
)
from harness.core.support.grouping import by_key
from harness.core.support.progress import Say
from harness.core.wait import waiting_for
from harness.journals.app import lane_folders
from harness.journals.parsing import result_or_error
from harness.journals.verdict import Report, write_verdict
from verifiers.checks.checker import CHECKERS
from verifiers.checks.frame import is_built_in
from verifiers.run_folder.large_files import LargeFiles
from verifiers.run_folder.merged_histories import gather
from verifiers.run_folder.shared_job import JobRun, max_runs, span_of
from verifiers.spark import storage
from verifiers.spark.hadoop import reject_unknown
from verifiers.spark.session import FEW_ROWS, is_local, open_session
from verifiers.verdict.app_lanes import with_lanes
from verifiers.verdict.loaded_run import LoadedRun, load_run
from verifiers.verdict.verification import JobContext, Stopwatch, Verification

__all__ = ["Report", "verify", "verify_all", "write_verdict"]

_LOG = logging.getLogger(__name__)

_MAX_ROWS = 20_000_000
"""The maximum number of history rows in a shared job."""


def verify(
    run_dir: Path,
    *,
    master: str | None = None,
    say: Say | None = None,
    exact: bool = False,
) -> Report:
    """Verify a run, write `anomalies/` and `lanes.json` into its folder, and return the verdict.

    The raw history is sealed first if necessary. `master` is a Spark master (None uses all local
    cores), and `say` receives progress messages. `exact` compares every record even where the
    digests of a long history agree, and skips no checker whose frames exist; the verdict is the
    same.

    Raises UsageError if the path is not a run folder, HistoryUnreadable (naming the file) if the
    evidence is damaged, and EnvironmentBroken if Java is missing or Spark does not start.
    """
    (report,) = verify_all([run_dir], master=master, say=say, exact=exact)
    if isinstance(report, KafkaChaosError):
        raise report
    return report


@waiting_for("Spark to verify the history")
def verify_all(
    run_dirs: Sequence[Path],
    *,
    master: str | None = None,
    say: Say | None = None,
    exact: bool = False,
    queries: Queries | None = None,
    skip: Sequence[str] = (),
) -> tuple[Report | KafkaChaosError, ...]:
    """Return the verdicts of several runs in order. The arguments are those of `verify`.

    A run that cannot be verified gets its error instead, and only EnvironmentBroken is raised.
    `queries` replace those of the runs, and `skip` adds to the names that they skip.
    """
    progress = say or _LOG.info
    results: dict[int, Report | KafkaChaosError] = {}
    ready: dict[int, LoadedRun] = {}
    lanes: dict[int, dict[int, int]] = {}
    folders = list(run_dirs)
    # The folders of a run's lanes are appended, so that they share its job.
    for number, run_dir in enumerate(folders):
        load = partial(load_run, run_dir, queries, skip)
        result = result_or_error(f"{run_dir} cannot be read as a run", load)
        if isinstance(result, KafkaChaosError):
            results[number] = result
        else:
            ready[number] = result
            for lane, folder in lane_folders(run_dir).items():
                lanes.setdefault(number, {})[lane] = len(folders)
                folders.append(folder)
    if ready:
        stopwatch = Stopwatch()
        with stopwatch("verify: start Spark"):
            spark = open_session(master, rows=sum(each.history.rows for each in ready.values()))
            for number, loaded in ready.items():
                if (why := _why_inaccessible(spark, loaded)) is not None:
                    results[number] = why
        ready = {number: loaded for number, loaded in ready.items() if number not in results}
        # A shared job renames the topics, which a custom checker does not expect of a single run.
        has_custom = not all(is_built_in(each.find) for each in CHECKERS.values())
        alone = [n for n in ready if has_custom and (n in lanes or n >= len(run_dirs))]
        others = {number: loaded for number, loaded in ready.items() if number not in alone}
        for numbers in (*_jobs(spark, others), *([number] for number in alone)):
            runs = [ready[number] for number in numbers]
            job_results = _run_job(spark, runs, progress, Stopwatch(stopwatch), exact=exact)
            results |= dict(zip(numbers, job_results, strict=True))
    for number, own in lanes.items():
        of_lanes = {lane: (folders[place], results[place]) for lane, place in own.items()}
        problem = f"The lanes of {folders[number]} could not be given a verdict"
        results[number] = result_or_error(problem, partial(_merged, results[number], of_lanes))
    return tuple(results[number] for number in range(len(run_dirs)))


def _merged(
    result: Report | KafkaChaosError, lanes: Mapping[int, tuple[Path, Report | KafkaChaosError]]
) -> Report:
    """Write the verdict of each lane, and return that of the whole run. Raises the first error."""
    reports = {}
    for lane, (folder, report) in lanes.items():
        if isinstance(report, KafkaChaosError):
            raise report
        write_verdict(folder, report)
        reports[lane] = report
    if isinstance(result, KafkaChaosError):
        raise result
    return with_lanes(result, reports)


def _why_inaccessible(spark: SparkSession, loaded: LoadedRun) -> UsageError | None:
    """Return why Spark tasks cannot read a run, or None. Raises if the driver cannot either."""
    home = LargeFiles.of(loaded.run.path).home
    reject_unknown(spark, home)
    if is_local(spark) or storage.opens_in_tasks(home) or not loaded.copied.replicas:
        return None
    return UsageError(
        f"The replicas of {home} cannot be read by the tasks of a cluster, which open hdfs, s3 and "
        "shared disks: copy the run there, or verify it without --master."
    )


def _jobs(spark: SparkSession, ready: Mapping[int, LoadedRun]) -> Iterator[list[int]]:
    """Yield the numbers of the runs of each job.

    Workers of a Spark cluster write their output to the run's storage, so runs on different
    storages do not share a job there.
    """

    def root(number: int) -> str:
        home = LargeFiles.of(ready[number].run.path).home
        return "" if is_local(spark) else storage.root_of(home)

    for numbers in by_key(ready, root).values():
        yield from _jobs_among({number: ready[number] for number in numbers})


def _jobs_among(ready: Mapping[int, LoadedRun]) -> Iterator[list[int]]:
    short: list[int] = []
    rows = processes = 0
    for number, loaded in ready.items():
        if loaded.history.rows >= FEW_ROWS:
            yield [number]
            continue
        most = max_runs(span_of(max(processes, loaded.history.processes)))
        if short and (rows + loaded.history.rows > _MAX_ROWS or len(short) >= most):
            yield short
            short, rows, processes = [], 0, 0
        short.append(number)
        rows += loaded.history.rows
        processes = max(processes, loaded.history.processes)
    if short:
        yield short


def _run_job(
    spark: SparkSession,
    runs: Sequence[LoadedRun],
    progress: Say,
    stopwatch: Stopwatch,
    *,
    exact: bool,
) -> Sequence[Report | KafkaChaosError]:
    """Verify runs in one job, and return their results in order."""

    def attempt() -> Sequence[Report | KafkaChaosError]:
        with stopwatch("verify"), _scratch(spark, runs[0].run.path) as scratch:
            context = JobContext(
                spark=spark, scratch=scratch, progress=progress, stopwatch=stopwatch, exact=exact
            )
            return (_verify_several if len(runs) > 1 else _verify_one)(runs, context)

    results = result_or_error(f"{runs[0].run.path} could not be verified", attempt)
    if isinstance(results, KafkaChaosError):
        if len(runs) == 1:
            return [results]
        # The error does not identify the damaged run. Halving isolates it in a few more jobs.
        progress(f"The job for {len(runs)} runs failed on unreadable data; splitting it in two.")
        middle = len(runs) // 2
        return [
            result
            for half in (runs[:middle], runs[middle:])
            for result in _run_job(spark, half, progress, Stopwatch(stopwatch), exact=exact)
        ]
    return [
        replace(report, timing_s={**report.timing_s, **stopwatch})
        if isinstance(report, Report)
        else report
        for report in results
    ]


@contextmanager
def _scratch(spark: SparkSession, run_dir: Path) -> Iterator[str]:
    """Provide a temporary folder that all workers can access."""
    if is_local(spark):
        with TemporaryDirectory(prefix=".verify-", dir=run_dir) as here:
            yield here
        return
    # The run's folder is the one place that the workers of a Spark cluster are known to reach.
    folder = storage.unused(LargeFiles.of(run_dir).home, ".verify", "")
    storage.make_folder(folder)
    try:
        yield folder
    finally:
        storage.remove(folder)


def _verify_one(
    runs: Sequence[LoadedRun], context: JobContext
) -> Sequence[Report | KafkaChaosError]:
    (ready,) = runs
    path = ready.run.path
    home = str(path) if is_local(context.spark) else LargeFiles.of(path).home
    return Verification(
        members={JobRun(run=ready.run): ready},
        files=ready.history.files,
        batches=storage.join(home, "replicas", "batches"),
        context=context,
    ).reports()


def _verify_several(
    runs: Sequence[LoadedRun], context: JobContext
) -> Sequence[Report | KafkaChaosError]:
    span = span_of(max(run.history.processes for run in runs))
    members = [JobRun(run=run.run, number=number, span=span) for number, run in enumerate(runs)]
    context.progress(f"Gathering {len(runs)} runs into one job.")
    with context.stopwatch("verify: gather"):
        histories = [(member, runs[member.number].history.files) for member in members]
        files, failures = gather(histories, storage.join(context.scratch, "history"))
    readable = [member for member in members if member.number not in failures]
    results: dict[int, Report | KafkaChaosError] = {**failures}
    if readable:
        reports = Verification(
            members={member: runs[member.number] for member in readable},
            files=files,
            batches=storage.join(context.scratch, "batches"),
            context=context,
        ).reports()
        results |= {member.number: report for member, report in zip(readable, reports, strict=True)}
    return [results[number] for number in range(len(runs))]
