"""Starts a row as a user would, but in this process, so that rows share Spark and a cluster."""

import io
import logging
import os
import shlex
import sys
from collections.abc import Callable
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path

import pytest

from harness.cluster.pool import ClusterPool
from harness.run.runner import Runner
from kafka_chaos import runs
from kafka_chaos.campaigns.shared import single_run
from kafka_chaos.campaigns.shared.single_run import RunResult, run_and_verify
from kafka_chaos.campaigns.shared.warm_runs import harms_data, left_cluster_intact
from kafka_chaos.cli import console
from kafka_chaos.cli.commands import with_flag_spellings
from kafka_chaos.cli.main import app
from kafka_chaos.cli.process import INTERRUPTED
from kafka_chaos.configuration.client_settings import warn_once
from tests.experiments.row import Experiment, Outcome
from tests.suites.leftovers import left_behind


def write_files(experiment: Experiment, folder: Path) -> None:
    for name, content in experiment.files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)


def start(experiment: Experiment, folder: Path, execute: Callable[..., RunResult]) -> int:
    """Call the command or `kafka_chaos.run`, with `execute` for its run. Returns the exit code."""
    warn_once.cache_clear()  # A row must print the warnings that an earlier one has printed.
    store = folder / "runs"
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        # With the handlers of pytest, the command would not send its log to the console.
        patch.setattr(logging.root, "handlers", [])
        patch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
        for name, value in {"CI": "1", **experiment.variables}.items():
            patch.setenv(name, value)
        for module in (single_run, runs):
            patch.setattr(module, "run_and_verify", execute)
        if experiment.flags is None:
            result = runs.run(store=store, say=console.say, **experiment.arguments)
            console.print_lines(result.summary)
            return result.verdict.exit_code
        words = ["run", *shlex.split(experiment.flags), "--store", str(store)]
        return app(with_flag_spellings(words), prog_name="kafka-chaos", standalone_mode=False)


class _Planned(Exception):
    """Carries the runner out of the command, in place of its run."""


def runner_of(experiment: Experiment, folder: Path) -> Runner:
    """Return the runner that a row would execute. Nothing is started."""

    def interrupt(runner: Runner, **_: object) -> RunResult:
        raise _Planned(runner)

    write_files(experiment, folder)
    with pytest.raises(_Planned) as planned:
        start(experiment, folder, interrupt)
    return planned.value.args[0]


class SharedCluster(ClusterPool):
    """Keeps the cluster of a row for the next one. `was_reused` describes the last row."""

    def __init__(self) -> None:
        super().__init__(keeps=True, resets=True)
        self.was_reused, self._last = False, None

    def acquire(self, spec, run_dir, *, say):
        cluster = super().acquire(spec, run_dir, say=say)
        self.was_reused, self._last = cluster is self._last, cluster
        return cluster


def run_and_check(experiment: Experiment, folder: Path, shared: SharedCluster) -> None:
    """Run a row and check its result. Its cluster is kept only if nothing speaks against it."""
    shared.was_reused, is_trusted = False, False
    try:
        outcome = _outcome_of(experiment, folder, shared)
        experiment.check(outcome)
        if experiment.is_alone:
            assert left_behind(outcome.run_dir.path) == []
        is_trusted = left_cluster_intact(outcome.run_dir, outcome.report)
    finally:
        if not is_trusted:
            shared.close(say=print)


def _outcome_of(experiment: Experiment, folder: Path, shared: SharedCluster) -> Outcome:
    results: list[RunResult] = []

    def execute(runner: Runner, **_: object) -> RunResult:
        if experiment.is_alone or harms_data(runner.run.scenario, runner.seed):
            shared.close(say=print)
        else:
            runner.pool = shared
        results.append(run_and_verify(runner))
        return results[0]

    folder.mkdir()
    write_files(experiment, folder)
    experiment.prepare(folder)
    printed = io.StringIO()
    try:
        with redirect_stdout(printed), redirect_stderr(printed):
            exit_code = start(experiment, folder, execute)
    finally:
        sys.stdout.write(printed.getvalue())
    # The command has handled Ctrl-C by verifying a shorter run, which is no result of the row.
    if exit_code == INTERRUPTED:
        raise KeyboardInterrupt
    (result,) = results
    assert exit_code == result.verdict.exit_code
    text = " ".join(printed.getvalue().split())
    return Outcome(run_dir=result.run_dir, report=result.report, console=text, folder=folder)


def run_row(experiment: Experiment, folder: Path, shared: SharedCluster) -> None:
    """Run a row. If it fails on another row's cluster, it fails with its result alone as well."""
    try:
        run_and_check(experiment, folder / "first", shared)
    except Exception as on_shared:
        if not shared.was_reused:
            raise
        try:
            run_and_check(experiment, folder / "alone", shared)
        except Exception as alone:
            raise AssertionError(f"Failed on a shared cluster, and alone: {alone}") from alone
        raise AssertionError(
            f"Failed on a shared cluster, but passed alone: {on_shared}"
        ) from on_shared
