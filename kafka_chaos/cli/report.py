"""The `report` command."""

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from harness.core.errors import UsageError
from harness.core.workload_hooks import workload_hooks
from harness.journals.run_dir import RunDir, write_atomically
from kafka_chaos.cli import console
from kafka_chaos.cli.options import KubeContext, RunFolder

BUG_REPORT = "bug-report.md"


def report(
    path: RunFolder,
    bug_report: Annotated[
        bool,
        typer.Option(
            "--bug-report",
            help=f"Write {BUG_REPORT} instead: a draft for the upstream tracker, without secrets.",
        ),
    ] = False,
    coverage: Annotated[
        bool,
        typer.Option(
            "--coverage",
            help="Write coverage.md instead, for a run or a campaign that had --coverage.",
        ),
    ] = False,
    context: KubeContext = None,
) -> None:
    """Regenerate report.html, junit.xml and summary.md for a verified run."""
    from verifiers.report import write_report

    if coverage:
        from kafka_chaos.campaigns.shared.campaign import runs_in
        from kafka_chaos.campaigns.shared.coverage import write_coverage

        if bug_report:
            raise UsageError("--coverage cannot be combined with --bug-report.")
        runs = [path, *(path.resolve().parent / name for name in runs_in(path))]
        console.print_lines(write_coverage(path, runs))
        return
    run_dir = RunDir.open(path)
    if not (run_dir.path / "verdict.json").is_file():
        raise UsageError(
            f"{path} has no verdict yet: run `kafka-chaos verify {shlex.quote(str(path))}` first."
        )
    run_dir.reject_pruned()
    if bug_report:
        console.say(f"bug report: {write_bug_report(run_dir, context)}")
    else:
        console.print_lines(write_report(run_dir.path))


def write_bug_report(run_dir: RunDir, kube_context: str | None = None) -> Path:
    """Write the draft into a run's folder; raise UsageError if the run has no violation."""
    from verifiers.report.bug_report import bug_report
    from verifiers.report.record_reading import read_record

    record = read_record(run_dir.path)
    if not record.ruled("forbidden"):
        raise UsageError(
            f"{run_dir.path} is {record.report.verdict.name}, so there is no violation to report."
        )
    shrunk = _latest_shrunk(run_dir)
    scenario = (
        shrunk.read_text(encoding="utf-8") if shrunk else _whole_scenario(run_dir, kube_context)
    )
    file = run_dir.path / BUG_REPORT
    write_atomically(file, bug_report(record, scenario=scenario, is_shrunk=shrunk is not None))
    return file


def _latest_shrunk(run_dir: RunDir) -> Path | None:
    suffix = f"-shrink-{run_dir.name}"
    files = run_dir.path.resolve().parent.glob("*-shrink-*/shrunk.yaml")
    return max((file for file in files if file.parent.name.endswith(suffix)), default=None)


def _whole_scenario(run_dir: RunDir, kube_context: str | None = None) -> str:
    """Return a scenario file with the steps that the run's plan had."""
    from harness.core.scenario import SCENARIOS
    from harness.core.schedule import Script
    from harness.core.settings.record import settings
    from harness.run.nemesis import plan
    from kafka_chaos.cli.scenario_file import scenario_text
    from kafka_chaos.configuration.configure import with_topic
    from kafka_chaos.configuration.stored_run import repeated

    scenario, seed = repeated(run_dir, settings(kube_context=kube_context))
    steps = plan(scenario, seed)
    duration_s = max([scenario.duration_s, *(step.at_s + step.hold_s for step in steps)])
    scripted = replace(scenario, schedule=Script(script=steps), duration_s=duration_s)
    topic = workload_hooks(SCENARIOS[scenario.name]().workload).topic
    return scenario_text(with_topic(scripted, topic) if topic else scripted, seed)
