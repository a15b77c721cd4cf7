"""Execute a single run, verify it and write its report."""

import logging
import time
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from harness.core.app.queries import Queries
from harness.core.errors import KafkaChaosError
from harness.core.support.progress import Progress
from harness.core.verdict import Verdict
from harness.history.manifest import MANIFEST, check_manifest
from harness.journals.app import lane_folders
from harness.journals.parsing import as_unreadable, result_or_error
from harness.journals.run_dir import RunDir
from harness.run.runner import Runner
from kafka_chaos.campaigns.shared.early_spark import EarlySpark
from verifiers.report import write_report
from verifiers.run_folder.large_files import LargeFiles
from verifiers.run_folder.remote import publish
from verifiers.run_folder.unmanifested import check_unmanifested
from verifiers.verdict.job import Report, verify_all, write_verdict

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
class RunResult:
    """A verified run: its folder, its report and its console summary."""

    run_dir: RunDir
    report: Report
    summary: Sequence[str] = ()

    @property
    def verdict(self) -> Verdict:
        """The verdict."""
        return self.report.verdict


def run_and_verify(
    runner: Runner, *, master: str | None = None, spark: EarlySpark | None = None
) -> RunResult:
    """Execute a run, verify it and write its report. `spark` is warmed up during the run.

    Raises:
        UsageError: the Kafka or client version does not exist. Nothing was started or created.
        KafkaChaosError: the run failed. What it recorded is sealed in its folder for verification.
    """
    with runner.pool.releasing_in_background():
        if spark is None:
            run_dir = runner.execute()
        else:
            runner.progress = spark.following(runner.progress)
            try:
                run_dir = runner.execute()
            finally:
                spark.cancel()
            spark.wait()
        return verify_and_report(run_dir, master=master, progress=runner.progress)


def verify_and_report(
    run_dir: RunDir,
    *,
    master: str | None = None,
    progress: Progress | None = None,
    exact: bool = False,
    queries: Queries | None = None,
    skip: Sequence[str] = (),
) -> RunResult:
    """Verify one run folder. Unlike the batch function below, this raises its error."""
    (result,) = verify_and_report_all(
        [run_dir], master=master, progress=progress, exact=exact, queries=queries, skip=skip
    )
    if isinstance(result, KafkaChaosError):
        raise result
    return result


def verify_and_report_all(
    run_dirs: Sequence[RunDir],
    *,
    master: str | None = None,
    progress: Progress | None = None,
    exact: bool = False,
    queries: Queries | None = None,
    skip: Sequence[str] = (),
) -> tuple[RunResult | KafkaChaosError, ...]:
    """Verify run folders together, write their verdicts and reports, and return results or errors.

    For a remote run, pass the folder of its fetched files; the results are uploaded as well.
    `exact` checks every record, however long the history is.
    """
    progress = progress or Progress()
    progress.phase("verify")
    begin_ns = time.monotonic_ns()
    # A run with missing evidence is not verified, so that it keeps the verdict that it has.
    refused = {run_dir: error for run_dir in run_dirs if (error := _why_unverifiable(run_dir))}
    paths = [run_dir.path for run_dir in run_dirs if run_dir not in refused]
    verify = partial(
        verify_all, master=master, say=progress.say, exact=exact, queries=queries, skip=skip
    )
    reports = iter(verify(paths) if paths else ())
    log.info("verified in %.1f s", (time.monotonic_ns() - begin_ns) / 1e9)
    results: list[RunResult | KafkaChaosError] = []
    for run_dir in run_dirs:
        report = refused[run_dir] if run_dir in refused else next(reports)
        if isinstance(report, KafkaChaosError):
            results.append(report)
            continue
        problem = f"The verdict of {run_dir.path} could not be written"
        results.append(result_or_error(problem, partial(_write_results, run_dir, report)))
    return tuple(results)


def _write_results(run_dir: RunDir, report: Report) -> RunResult:
    write_verdict(run_dir.path, report)
    try:
        summary = write_report(run_dir.path, report=report)
    except Exception as error:
        # The verdict is valid even without a report, and the other runs still need theirs.
        log.debug("no report for %s", run_dir.path, exc_info=True)
        problem = f"The report of {run_dir.path} could not be written ({error!r})."
        summary = [report.verdict.name, *report.reasons, problem]
    for folder in (*lane_folders(run_dir.path).values(), run_dir.path):
        publish(folder)
    return RunResult(run_dir=run_dir, report=report, summary=summary)


def _why_unverifiable(run_dir: RunDir) -> KafkaChaosError | None:
    """Return why the evidence of a run cannot be used; None if it is complete."""
    try:
        RunDir.open(run_dir.path).reject_pruned()
        with as_unreadable(f"{run_dir.path / MANIFEST} cannot be checked"):
            check_manifest(run_dir, LargeFiles.of(run_dir.path).sizes_bytes)
        with as_unreadable(f"The evidence in {run_dir.path} cannot be checked"):
            check_unmanifested(run_dir)
        lanes = map(RunDir, lane_folders(run_dir.path).values())
    except KafkaChaosError as error:
        return error
    return next(filter(None, map(_why_unverifiable, lanes)), None)
