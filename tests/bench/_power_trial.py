"""One trial of `bench power`: a search or a replay in a separate process, and its result."""

import functools
import math
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from json import JSONDecodeError, loads
from pathlib import Path
from typing import Any

from harness.core.clients.library import ClientLibrary
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import (
    EnvironmentBroken,
    HealFailed,
    HistoryUnreadable,
    KafkaChaosError,
    UsageError,
)
from harness.core.fault import describe, phrase
from harness.core.schedule import Mix
from harness.core.verdict import Verdict
from harness.host.cache import cache_folder
from harness.journals.run_dir import canonical_json, write_atomically
from harness.provision.client_packages import ensure_client
from harness.provision.derived_images import ensure_cluster_image
from harness.provision.images import ensure_agent_image, ensure_broker_image
from kafka_chaos.cli.console import say
from kafka_chaos.cli.process import INTERRUPTED
from tests.bench._bugs import Bug, Side, counted
from tests.bench._power_figures import Trial, is_same
from tests.bench._power_replay import new_anomalies, write_unpatched_settings
from tests.patches.build import build_patch
from tests.patches.edits import read_edits
from tests.scenarios import configured

ROOT = Path(__file__).resolve().parents[2]
_ASKED_INTERVAL_S = 0.5
_LAST_LINES = 15
_ERRORS: Mapping[int, type[KafkaChaosError]] = {
    2: UsageError,
    4: EnvironmentBroken,
    5: HealFailed,
}


class Interrupted(Exception):
    """A search was interrupted, so its trial does not count."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """A trial to run. `without` names the omitted pattern, if any."""

    bug: Bug
    side: Side
    seed: int
    budget_s: float
    without: str = ""

    @property
    def settings(self) -> tuple[str, ...]:
        """The search flags other than seed, budget and store."""
        return (*self.bug.arguments(self.side), *remaining(self.without, self.bug))

    def command(self, store: Path) -> list[str]:
        # The stored settings name a patch without its folder, which differs between machines.
        patch = self.bug.version(self.side).patch
        actual = {",".join(self.bug.anomalies): ",".join(counted(self.bug.anomalies))}
        actual |= {patch: str(_patch_path(patch))} if patch else {}
        return [
            *(sys.executable, "-m", "kafka_chaos", "search"),
            *(actual.get(word, word) for word in self.settings),
            *("--budget", f"{math.ceil(self.budget_s)}s"),
            *("--seed", str(self.seed), "--json", "--store", str(store)),
        ]

    def is_made(self, trials: Sequence[Trial]) -> bool:
        """Return whether this trial was already run, with at least this budget."""
        return any(
            is_same(trial, bug=self.bug, side=self.side, settings=self.settings)
            and trial.seed == self.seed
            and trial.budget_s >= self.budget_s
            for trial in trials
        )

    def trial(self, **result: Any) -> Trial:
        """Return this trial with its result, the current commit and the time."""
        return Trial(
            bug=self.bug.id,
            side=self.side,
            seed=self.seed,
            without=self.without,
            settings=self.settings,
            budget_s=self.budget_s,
            commit=commit(),
            at_utc=datetime.now(UTC).strftime("%Y-%m-%d %H:%M"),
            **result,
        )

    def __str__(self) -> str:
        version = self.bug.version(self.side)
        without = f" without {self.without}" if self.without else ""
        return f"{self.bug.id} on {version} ({self.side}), seed {self.seed}{without}"


def _patch_path(name: str) -> Path:
    return cache_folder() / "patches" / name


@functools.cache
def mix(bug: Bug) -> Mapping[str, str]:
    """Return the patterns that the search for a bug samples, by name, in flag syntax."""
    contract = {"unclean_election": bug.allows_unclean_election}
    schedule = configured("search", workload_name=bug.workload, contract=contract).schedule
    assert isinstance(schedule, Mix)
    kinds = map(describe, schedule.dealt)
    return {kind["name"]: phrase(kind) for kind in kinds}


def remaining(without: str, bug: Bug) -> list[str]:
    """Return the flags that omit a pattern."""
    if not without:
        return []
    left = [pattern for name, pattern in mix(bug).items() if name != without]
    return ["--patterns", ",".join(left)]


def search(wanted: Wanted, store: Path, stop: threading.Event) -> Trial:
    """Run one trial."""
    prepare(wanted)
    folder = _new_folder(wanted, store)
    command = wanted.command(folder)
    begun = folder / "asked.json"
    # This file's mtime is the start time, on the same clock as the mtimes of the verdicts.
    write_atomically(begun, canonical_json({"command": command, "budget_s": wanted.budget_s}))
    log = folder / "search.log"
    say(f"{wanted}: at most {wanted.budget_s / 60:.1f} minutes; log: {log}")
    document = document_of(f"The search for {wanted}", command, log, stop)
    trial = trial_of(
        wanted,
        document,
        judged_s=functools.partial(_judged_s, folder, begun.stat().st_mtime),
        folder=folder.name,
    )
    if not any(run.get("run") for run in document["runs"]):
        raise EnvironmentBroken(
            f"The search for {wanted} has no verified run, so the trial does not count: see {log}."
        )
    # Keep the runs with other findings as well.
    remove_runs(
        folder, keep={Path(run).name for run in (trial.run, *(r["run"] for r in trial.others))}
    )
    return trial


def replay(wanted: Wanted, run: str, store: Path, stop: threading.Event) -> Trial:
    """Repeat a run in the store, with its settings and plan, on the unpatched release."""
    folder = _new_folder(wanted, store)
    write_unpatched_settings(store / run, folder / "settings")
    command = [
        *(sys.executable, "-m", "kafka_chaos", "run", "--again", str(folder / "settings")),
        *("--json", "--trust", "--store", str(folder)),
    ]
    log, begin_s = folder / "replay.log", time.monotonic()
    say(f"{wanted}: replaying {run}; log: {log}")
    verdict = document_of(f"The replay of {run}", command, log, stop)
    elapsed_s = round(time.monotonic() - begin_s, 1)
    own, others = new_anomalies(verdict, wanted.bug)
    replayed = f"{folder.name}/{verdict['run']}"
    return wanted.trial(
        found=bool(own),
        seconds=elapsed_s if own else None,
        anomalies=own,
        run=replayed if own else "",
        others=({"run": replayed, "anomalies": others},) if others else (),
        verdicts={verdict["verdict"]: 1},
        situations=sum(bool(each["count"]) for each in verdict["situations"].values()),
        elapsed_s=elapsed_s,
        replayed=run,
    )


def _new_folder(wanted: Wanted, store: Path) -> Path:
    stamp = datetime.now(UTC).strftime("%Y%m%dT%H%M%S")
    folder = store / f"{stamp}-{wanted.bug.id}-{wanted.side}-{wanted.seed}"
    folder.mkdir()
    return folder


def document_of(
    what: str, command: Sequence[str], log: Path, stop: threading.Event
) -> dict[str, Any]:
    """Run a command that ends with a verdict, and return the JSON document that it prints."""
    code, out = run_search(command, log, stop)
    if stop.is_set() or code == INTERRUPTED:
        stop.set()
        raise Interrupted
    if code not in {verdict.exit_code for verdict in Verdict}:
        last = " ".join(
            log.read_text(encoding="utf-8", errors="replace").split("\n")[-_LAST_LINES:]
        )
        error = _ERRORS.get(code, KafkaChaosError)
        raise error(f"{what} exited with {code}, see {log}: {last.strip()}")
    return read_document(out)


def prepare(wanted: Wanted) -> None:
    """Build the images, patch and client first, so that this is not counted as search time."""
    version = wanted.bug.version(wanted.side)
    ensure_broker_image(version.kafka or ClusterSpec().kafka, say=say)
    ensure_agent_image(say=say)
    if version.edits and version.patch:
        file, jar = read_edits(version.edits), _patch_path(version.patch)
        jar.parent.mkdir(exist_ok=True)
        build_patch(file.kafka, file.edits, jar)
        ensure_cluster_image(ClusterSpec(kafka=file.kafka, kafka_patch=str(jar)), say=say)
    if version.client:
        ensure_client(ClientLibrary.parse(version.client), say=say)


def run_search(
    command: Sequence[str],
    log: Path,
    stop: threading.Event,
    *,
    checkout: Path = ROOT,
    is_done: Callable[[], bool] = lambda: False,
) -> tuple[int, str]:
    """Run a search, and return its exit code and stdout.

    When `stop` is set or `is_done`, the search gets one SIGINT and time to heal. It runs in a
    separate session, so that it does not also receive the terminal's Ctrl-C.
    """
    signalled = False
    with (
        log.open("a", encoding="utf-8") as errors,
        subprocess.Popen(
            command,
            cwd=checkout,
            env={**os.environ, "PYTHONPATH": str(checkout)},
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=errors,
            start_new_session=True,
        ) as child,
    ):
        while True:
            try:
                out, _ = child.communicate(timeout=_ASKED_INTERVAL_S)
            except subprocess.TimeoutExpired:
                if not signalled and (stop.is_set() or is_done()):
                    child.send_signal(signal.SIGINT)
                    signalled = True
            except KeyboardInterrupt:
                # Forward the second Ctrl-C, after which the child only heals.
                child.send_signal(signal.SIGINT)
                child.wait()
                raise
            else:
                return child.returncode, out


def read_document(out: str) -> dict[str, Any]:
    try:
        document = loads(out)
    except JSONDecodeError as error:
        raise HistoryUnreadable(f"The search printed no JSON document ({error}).") from error
    if not isinstance(document, dict):
        raise HistoryUnreadable("The search printed JSON that is not an object.")
    return document


def trial_of(
    wanted: Wanted,
    document: Mapping[str, Any],
    *,
    judged_s: Callable[[str], float | None],
    folder: str,
) -> Trial:
    """Convert the output of `kafka-chaos search --json` to a trial.

    `judged_s` gives the time from the start of the search to a run's verdict. If that is unknown,
    the duration of the search is used.
    """

    def seconds(entry: Mapping[str, Any]) -> float:
        run_s = judged_s(entry["run"])
        return float(document["elapsed_s"]) if run_s is None else run_s

    def of_bug(entry: Mapping[str, Any]) -> dict[str, int]:
        found = entry["new" if wanted.bug.is_seeded else "shown"]
        shown = {text.partition("(")[0] for text in counted(wanted.bug.anomalies) if text in found}
        return {name: n for name, n in entry["forbidden"].items() if name in shown}

    found = [entry for entry in document["found"] if of_bug(entry)]
    first = min(found, key=seconds, default=None)
    others = [entry for entry in document["found"] if not of_bug(entry)]
    return wanted.trial(
        found=first is not None,
        seconds=round(seconds(first), 1) if first else None,
        anomalies=of_bug(first) if first else {},
        run=f"{folder}/{first['run']}" if first else "",
        others=tuple(
            {"run": f"{folder}/{entry['run']}", "anomalies": entry["forbidden"]} for entry in others
        ),
        verdicts=dict(Counter(run["verdict"] for run in document["runs"])),
        situations=sum(map(bool, document["situations"].values())),
        elapsed_s=document["elapsed_s"],
    )


def _judged_s(folder: Path, begin_s: float, run: str) -> float | None:
    verdict = folder / run / "verdict.json"
    return verdict.stat().st_mtime - begin_s if verdict.is_file() else None


def remove_runs(folder: Path, *, keep: Collection[str]) -> None:
    """Reduce the run folders of a trial to their verdicts, except those in `keep`."""
    for meta in folder.glob("*/run.json"):
        run = meta.parent
        if run.is_symlink() or run.name in keep:
            continue
        for path in run.iterdir():
            if path.name == "verdict.json":
                continue
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()


@functools.cache
def commit(checkout: Path = ROOT) -> str:
    """Return the current commit, with `+` appended if the tree has changes, or "unknown"."""

    def git(*words: str) -> str:
        done = subprocess.run(
            ["git", "-C", str(checkout), *words], capture_output=True, text=True, check=False
        )
        return done.stdout.strip() if done.returncode == 0 else ""

    name = git("rev-parse", "--short", "HEAD")
    # Ignore docs/, because regenerating the page does not change the search.
    changed = git("status", "--porcelain", "--untracked-files=no", "--", ".", ":!docs")
    return f"{name}{'+' if changed else ''}" if name else "unknown"
