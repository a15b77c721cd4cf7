"""Measure which known or seeded bugs an unscripted search finds, how quickly, and its false alarms.

    kafka-chaos bench power [--set known|tuning|held-out] [--bug ID …] [--budget 10m] [--trials N]
        [--without PATTERN …] [--resume] [--page docs/results/power.md] [--json]
        [--store runs/power]

A trial runs `kafka-chaos search` with one seed in a separate process. On the affected version it
runs until the bug is found or the budget is spent. One trial on the fixed version runs for the
median time to detection plus one run, and must not find the bug. Each trial is appended to
power.jsonl in the store, and the results cover all trials there that used the current flags. Use a
new store after changing the search.

A seeded bug must be a new finding under `--known builtin`. Instead of a search on the fixed
version, the run that showed it is replayed on the unpatched release. A held-out trial is never
repeated.

After each trial, the run folders without a finding are reduced to their verdicts.
"""

import argparse
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, get_args

from harness.cli.console import say
from harness.cli.process import INTERRUPTED, stoppable
from harness.core.errors import (
    UsageError,
)
from harness.inputs.duration import parse_duration_s
from harness.journals.run_dir import SCHEMA, Journal, canonical_json, write_atomically
from tests.bench._bugs import BUGS, Bug, BugSet
from tests.bench._goals import exit_code
from tests.bench._power_console import describe_trial, show_results
from tests.bench._power_figures import (
    GOAL_MIN,
    Figures,
    Trial,
    contribution_of,
    figures_of,
    goals_of,
    read_trials,
)
from tests.bench._power_page import write_page
from tests.bench._power_trial import Interrupted, Wanted, commit, mix, remaining, replay, search
from tests.bench._seeded_bugs import SEEDED

_ALL_BUGS = {**BUGS, **SEEDED}
_TRIALS_FILE = "power.jsonl"


def _arguments(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="kafka-chaos bench power", description=__doc__)
    listed: dict[str, Any] = {"nargs": "+", "action": "extend", "default": []}
    parser.add_argument(
        "--set",
        choices=get_args(BugSet),
        help="the known bugs, or one half of the seeded ones; default: that of --bug, or known",
    )
    parser.add_argument(
        "--bug", metavar="ID", help=f"{', '.join(_ALL_BUGS)}; default: all of the set", **listed
    )
    parser.add_argument(
        "--budget",
        default=f"{GOAL_MIN:g}m",
        help="time limit per trial on the affected version; default: %(default)s",
    )
    parser.add_argument(
        "--fixed-budget",
        help="minimum time per trial on the fixed version; default: the median time to detection "
        "plus one run",
    )
    parser.add_argument(
        "--trials",
        "--goes",
        type=int,
        help="trials on the affected version; 0 only shows stored results; default: 3, or 1 for "
        "seeded bugs",
    )
    parser.add_argument(
        "--fixed-trials",
        "--fixed-goes",
        type=int,
        default=1,
        help="trials on the fixed version, at most --trials; 0 also postpones the replays",
    )
    parser.add_argument("--seed", type=int, default=1, help="seed of the first trial")
    parser.add_argument(
        "--without",
        metavar="PATTERN",
        help="omit each of these patterns in turn, and test only the affected versions",
        **listed,
    )
    parser.add_argument("--resume", action="store_true", help="skip the trials already stored")
    parser.add_argument("--page", type=Path, help="regenerate this page, keeping its notes")
    parser.add_argument("--json", action="store_true", help="print one JSON document on stdout")
    parser.add_argument("--store", type=Path, default=Path("runs/power"), help="folder for trials")
    given = parser.parse_args(arguments)
    if min(given.trials or 0, given.fixed_trials, given.seed) < 0:
        raise UsageError("--trials, --fixed-trials and --seed must be 0 or more.")
    return given


def _chosen_bugs(ids: Sequence[str], bug_set: BugSet | None) -> list[Bug]:
    """Return the named bugs, which must be of one set, or else all bugs of the set."""
    if unknown := sorted(set(ids) - _ALL_BUGS.keys()):
        raise UsageError(f"There is no bug {', '.join(unknown)}; known: {', '.join(_ALL_BUGS)}.")
    if not ids:
        return [bug for bug in _ALL_BUGS.values() if bug.bug_set == (bug_set or "known")]
    bugs = [_ALL_BUGS[name] for name in dict.fromkeys(ids)]
    expected = bug_set or bugs[0].bug_set
    for bug in bugs:
        if bug.bug_set != expected:
            raise UsageError(f"{bug.id} is in the set {bug.bug_set}, not {expected}.")
    if expected == "held-out" and bug_set is None:
        raise UsageError(f"{bugs[0].id} gets one trial per store: to run that, add --set held-out.")
    return bugs


def _reject_unused_patterns(patterns: Sequence[str], bugs: Sequence[Bug]) -> None:
    used = dict.fromkeys(name for bug in bugs for name in mix(bug))
    if unknown := sorted(set(patterns) - set(used)):
        raise UsageError(
            f"The search has no pattern {', '.join(unknown)}; it uses {', '.join(used)}."
        )


def main(arguments: list[str]) -> int:
    """Run the trials and print the results. Return 1 if a goal is missed, 130 if interrupted."""
    given = _arguments(arguments)
    bugs = _chosen_bugs(given.bug, given.set)
    is_seeded, is_held_out = bugs[0].is_seeded, bugs[0].bug_set == "held-out"
    goes = given.trials if given.trials is not None else 1 if is_seeded else 3
    if is_held_out and (goes > 1 or given.without):
        raise UsageError("A held-out bug gets one trial: leave out --trials and --without.")
    _reject_unused_patterns(given.without, bugs)
    bench = Bench(
        store=given.store.resolve(),
        budget_s=parse_duration_s(given.budget),
        min_fixed_s=parse_duration_s(given.fixed_budget) if given.fixed_budget else 0.0,
        seeds=range(given.seed, given.seed + goes),
        fixed_trials=given.fixed_trials,
        resume=given.resume,
    )
    with stoppable() as stop:
        with suppress(Interrupted):
            bench.measure(bugs, without=given.without, stop=stop)
        interrupted = stop.is_set()
    trials = read_trials(bench.trials_file)
    everything = [bench.figures(bug, trials) for bug in _ALL_BUGS.values()]
    contributions = [
        each
        for bug in _ALL_BUGS.values()
        if any(trial.bug == bug.id and trial.without for trial in trials)
        for name in mix(bug)
        if (each := contribution_of(name, bug, trials, patterns=remaining(name, bug)))
    ]
    asked = [figures for figures in everything if figures.bug in bugs]
    those = [
        each
        for each in contributions
        if each.pattern in given.without and each.all_but_it.bug in bugs
    ]
    show_results(asked, those)
    if given.page:
        write_page(given.page, everything, contributions=contributions)
    # Measuring a pattern's contribution has no goal.
    goals = [] if given.without else goals_of(asked)
    if given.json:
        document = {
            "schema": SCHEMA,
            "commit": commit(),
            "bugs": [figures.document() for figures in asked],
            "contributions": [each.document() for each in those],
            "goals": [
                {"name": goal.name, "measured": goal.measured, "is_met": goal.is_met}
                for goal in goals
            ],
        }
        sys.stdout.write(canonical_json(document))
    return INTERRUPTED if interrupted else exit_code(goals)


@dataclass(frozen=True, slots=True, kw_only=True)
class Bench:
    """The benchmark's options."""

    store: Path
    budget_s: float
    min_fixed_s: float
    seeds: Sequence[int]
    fixed_trials: int
    resume: bool

    @property
    def trials_file(self) -> Path:
        return self.store / _TRIALS_FILE

    def figures(self, bug: Bug, trials: Sequence[Trial]) -> Figures:
        return figures_of(bug, trials, budget_s=self.budget_s)

    def measure(
        self, bugs: Sequence[Bug], *, without: Sequence[str], stop: threading.Event
    ) -> None:
        """Run the trials and append each to the file; raise Interrupted once `stop` is set."""
        if not self.seeds:
            return
        try:
            self.store.mkdir(parents=True, exist_ok=True)
            _drop_partial_line(self.trials_file)
            journal = Journal(self.trials_file)
        except OSError as error:
            raise UsageError(
                f"The store {self.store} cannot be written to ({error.strerror}): choose another "
                "with --store."
            ) from error
        try:
            for bug in bugs:
                for name in without or [""]:
                    if not name or name in mix(bug):
                        self._make(self._on_affected(bug, name), journal, stop)
                if not self.fixed_trials:
                    continue
                if bug.is_seeded:
                    self._replay(bug, without, journal, stop)
                elif not without:
                    self._make(self._on_fixed(bug), journal, stop)
        finally:
            journal.close()

    def _on_affected(self, bug: Bug, without: str) -> Iterator[Wanted]:
        if bug.bug_set == "held-out" and any(
            trial.bug == bug.id for trial in read_trials(self.trials_file)
        ):
            say(f"{bug.id}: already measured, and a held-out bug gets one trial.")
            return
        for seed in self.seeds:
            yield Wanted(
                bug=bug, side="affected", seed=seed, budget_s=self.budget_s, without=without
            )

    def _on_fixed(self, bug: Bug) -> Iterator[Wanted]:
        needed_s = self.figures(bug, read_trials(self.trials_file)).fixed_budget_s
        for seed in self.seeds[: self.fixed_trials]:
            yield Wanted(bug=bug, side="fixed", seed=seed, budget_s=max(needed_s, self.min_fixed_s))

    def _replay(
        self, bug: Bug, without: Sequence[str], journal: Journal, stop: threading.Event
    ) -> None:
        trials = read_trials(self.trials_file)
        for name in without or [""]:
            patterns = remaining(name, bug)
            figures = figures_of(bug, trials, budget_s=self.budget_s, patterns=patterns)
            for detection in figures.unreplayed:
                if stop.is_set():
                    raise Interrupted
                wanted = Wanted(
                    bug=bug, side="fixed", seed=detection.seed, budget_s=0, without=name
                )
                trial = replay(wanted, detection.run, self.store, stop)
                journal.append(trial.document(), sync=True)
                say(f"{wanted}: {describe_trial(trial)}")

    def _make(self, wanted: Iterator[Wanted], journal: Journal, stop: threading.Event) -> None:
        there = read_trials(self.trials_file) if self.resume else []
        for each in wanted:
            if stop.is_set():
                raise Interrupted
            if each.is_made(there):
                say(f"{each}: already measured.")
                continue
            trial = search(each, self.store, stop)
            journal.append(trial.document(), sync=True)
            say(f"{each}: {describe_trial(trial)}")


def _drop_partial_line(path: Path) -> None:
    """Remove the partial last line that a killed process left."""
    if path.is_file():
        text = path.read_text(encoding="utf-8")
        if not text.endswith("\n"):
            write_atomically(path, text[: text.rfind("\n") + 1])
