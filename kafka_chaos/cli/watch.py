"""`run --watch`: repeats a run whenever the program's files change."""

import os
import threading
from collections.abc import Callable
from pathlib import Path

from harness.core.errors import KafkaChaosError, UsageError
from harness.core.scenario import Scenario
from harness.core.secrets.passwords import without_passwords
from harness.core.support.progress import Progress
from harness.core.wait import pause
from harness.core.workload_hooks import workload_hooks
from harness.run.runner import Runner
from kafka_chaos.campaigns.shared.warm_runs import WarmRuns, failed_cases_first
from kafka_chaos.cli import console
from kafka_chaos.cli.program_files import ProgramFiles, Versions

_POLL_S = 0.3


def watch_program(
    scenario: Scenario,
    runner_of: Callable[[Scenario, Progress], Runner],
    *,
    store: Path,
    master: str | None,
    stop: threading.Event,
) -> None:
    """Return when `stop` is set. Only an error in the first run is raised."""
    app = workload_hooks(scenario.workload).application
    if app is None:
        raise UsageError("--watch follows the files of a program: add --app or --app-service.")
    if not scenario.cluster.backend.owns_cluster:
        raise UsageError(
            "--watch deletes topics and groups, so it cannot be used with --bootstrap or "
            "--kubernetes."
        )
    folders = [Path(file).parent for file in scenario.cluster.compose_files if app.services]
    files = ProgramFiles(" ".join(app.commands), [Path(), *folders], store)
    runs, is_first = WarmRuns(master), True
    try:
        while not stop.is_set():
            before = files.versions()
            try:
                with console.live_progress() as progress:
                    result = runs.run(scenario, runner_of(scenario, progress))
            except KafkaChaosError as error:
                if is_first:
                    raise
                console.say(f"{type(error).__name__}: {without_passwords(str(error))}")
            else:
                console.print_lines(result.summary)
                scenario = failed_cases_first(scenario, result)
            is_first = False
            if not stop.is_set():
                _await_change(files, before, stop)
    finally:
        runs.close(console.say)


def _await_change(files: ProgramFiles, before: Versions, stop: threading.Event) -> None:
    after = files.versions()
    console.say(f"Watching {len(after):,} files for changes. Press Ctrl-C to stop.")
    while not (changed := files.changed(before, after)):
        if pause(_POLL_S, stop):
            return
    # An editor or a build writes several files.
    while (latest := files.versions()) != after and not pause(_POLL_S, stop):
        after = latest
    others = f" and {len(changed) - 1:,} more" if changed[1:] else ""
    console.say(f"\nChanged: {os.path.relpath(changed[0])}{others}")
