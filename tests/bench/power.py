"""Measure which real or seeded bugs an unscripted search finds, how quickly, and its false alarms.

    kafka-chaos bench power [--set real|clients|known|tuning|second] [--bug ID …] [--budget 10m]
        [--trials N] [--without PATTERN …] [--resume] [--page docs/results/power.md] [--json]
        [--store runs/power] [--held-out] [--checkout FOLDER]

The set `real` has one search of 20 minutes for each release and workload, which counts for all of
its bugs, and a shorter one for each fixed release. They are appended to real.jsonl in the store.

The set `clients` gives each bug of a client library the default checklist or one search. If that
shows the bug, its fixed release gets the same. These trials are appended to clients.jsonl.

For the other sets, a trial runs `kafka-chaos search` with one seed in a separate process. On the
affected version it runs until the bug is found or the budget is spent. One trial on the fixed
version runs for the median time to detection plus one run, and must not find the bug. Each trial is
appended to power.jsonl in the store, and the results cover all trials there that used the current
flags. Use a new store after changing the search.

A seeded bug must be a new finding under `--known builtin`. Instead of a search on the fixed
version, the run that showed it is replayed on the unpatched release. A trial of the second set is
never repeated.

After each trial, the run folders without a finding are reduced to their verdicts.
"""

import argparse
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any, get_args

from harness.core.errors import (
    UsageError,
)
from harness.journals.run_dir import SCHEMA, Journal, canonical_json, write_atomically
from harness.parsers.duration import parse_duration_s
from kafka_chaos.cli.console import say
from kafka_chaos.cli.process import INTERRUPTED, stoppable
from tests.bench._bugs import BUGS, SET_NAMES, Bug, BugSet
from tests.bench._client_bugs import CLIENT_BUGS, chosen_client_bugs
from tests.bench._goals import Goal, exit_code
from tests.bench._power_client_report import client_goals, client_report
from tests.bench._power_clients import ClientBench
from tests.bench._power_console import describe_trial, show_results
from tests.bench._power_figures import (
    GOAL_MIN,
    Contribution,
    Figures,
    Trial,
    contribution_of,
    figures_of,
    goals_of,
    read_trials,
)
from tests.bench._power_page import known_results, real_results, seeded_results, write_block
from tests.bench._power_real import (
    BUDGET_MIN,
    REAL_FILE,
    measure,
    read_searches,
    real_goals,
    results_of,
)
from tests.bench._power_trial import Interrupted, Wanted, commit, mix, remaining, replay, search
from tests.bench._real_bugs import REAL_BUGS
from tests.bench._seeded_bugs import SEEDED

_ALL_BUGS = {**BUGS, **SEEDED}
_TRIALS_FILE = "power.jsonl"
_REAL, _CLIENTS = "real", "clients"
_CLIENTS_MIN = 5


def _arguments(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="kafka-chaos bench power", description=__doc__)
    listed: dict[str, Any] = {"nargs": "+", "action": "extend", "default": []}
    parser.add_argument(
        "--set",
        type=lambda name: "held-out" if name == SET_NAMES["held-out"] else name,
        choices=(_REAL, _CLIENTS, *get_args(BugSet)),
        metavar="|".join((_REAL, _CLIENTS, *SET_NAMES.values())),
        help="bugs of recent releases or of client libraries, older known bugs, or one half of the "
        "seeded ones; default: that of --bug, or known",
    )
    parser.add_argument(
        "--bug",
        metavar="ID",
        help=f"{', '.join([*REAL_BUGS, *CLIENT_BUGS, *_ALL_BUGS])}; default: all of the set",
        **listed,
    )
    parser.add_argument(
        "--budget",
        help=f"time limit per trial on the affected version; default: {GOAL_MIN:g}m, "
        f"{BUDGET_MIN:g}m for the set real, and {_CLIENTS_MIN}m for the set clients",
    )
    parser.add_argument(
        "--fixed-budget",
        help="minimum time per trial on the fixed version; default: the median time to detection "
        "plus one run",
    )
    parser.add_argument(
        "--trials",
        type=int,
        help="trials on the affected version; 0 only shows stored results; default: 3, or 1 for "
        "seeded bugs",
    )
    parser.add_argument(
        "--fixed-trials",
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
    parser.add_argument("--page", type=Path, help="rewrite this set's tables in the page")
    parser.add_argument("--json", action="store_true", help="print one JSON document on stdout")
    parser.add_argument("--store", type=Path, default=Path("runs/power"), help="folder for trials")
    parser.add_argument(
        "--held-out", action="store_true", help="for the set clients: run its held-out bugs"
    )
    parser.add_argument(
        "--checkout", type=Path, help="for the set clients: measure the kafka-chaos in this folder"
    )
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
            raise UsageError(
                f"{bug.id} is in the set {SET_NAMES[bug.bug_set]}, not {SET_NAMES[expected]}."
            )
    if expected == "held-out" and bug_set is None:
        raise UsageError(f"{bugs[0].id} gets one trial per store: to run that, add --set second.")
    return bugs


def _reject_unused_patterns(patterns: Sequence[str], bugs: Sequence[Bug]) -> None:
    used = dict.fromkeys(name for bug in bugs for name in mix(bug))
    if unknown := sorted(set(patterns) - set(used)):
        raise UsageError(
            f"The search has no pattern {', '.join(unknown)}; it uses {', '.join(used)}."
        )


def main(arguments: list[str]) -> int:
    """Test the benchmark itself, since a wrong sign would waste hours, and then measure."""
    _arguments(arguments)
    own_tests = Path(__file__).with_name("power_tests")
    command = [sys.executable, "-m", "pytest", "--quiet", "-m", "nightly", str(own_tests)]
    tested = subprocess.run(command, stdout=sys.stderr, check=False)
    return tested.returncode or run_trials(arguments)


def run_trials(arguments: list[str]) -> int:
    """Run the trials and print the results. Return 1 if a goal is missed, 130 if interrupted."""
    given = _arguments(arguments)
    if given.set == _CLIENTS or (given.set is None and CLIENT_BUGS.keys() & given.bug):
        return _clients(given)
    if given.held_out or given.checkout:
        raise UsageError("--held-out and --checkout need --set clients.")
    if given.set == _REAL or (given.set is None and REAL_BUGS.keys() & given.bug):
        return _real(given)
    bugs = _chosen_bugs(given.bug, given.set)
    is_seeded, is_held_out = bugs[0].is_seeded, bugs[0].bug_set == "held-out"
    goes = given.trials if given.trials is not None else 1 if is_seeded else 3
    if is_held_out and (goes > 1 or given.without):
        raise UsageError(
            "A bug of the second set gets one trial: leave out --trials and --without."
        )
    _reject_unused_patterns(given.without, bugs)
    bench = Bench(
        store=given.store.resolve(),
        budget_s=parse_duration_s(given.budget) if given.budget else 60 * GOAL_MIN,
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
    contributions = _contributions(trials)
    asked = [figures for figures in everything if figures.bug in bugs]
    those = [
        each
        for each in contributions
        if each.pattern in given.without and each.all_but_it.bug in bugs
    ]
    show_results(asked, those)
    if given.page:
        block, results = ("seeded", seeded_results) if is_seeded else ("known", known_results)
        shown = [each for each in everything if each.bug.is_seeded == is_seeded]
        omitted = [each for each in contributions if each.all_but_it.bug.is_seeded == is_seeded]
        write_block(given.page, f"{block} bugs", results(shown, omitted))
    # Measuring a pattern's contribution has no goal.
    goals = [] if given.without else goals_of(asked)
    if given.json:
        document = {
            "bugs": [figures.document() for figures in asked],
            "contributions": [each.document() for each in those],
        }
        _print_json(document, goals)
    return INTERRUPTED if interrupted else exit_code(goals)


def _real(given: argparse.Namespace) -> int:
    if unknown := sorted(set(given.bug) - REAL_BUGS.keys()):
        raise UsageError(
            f"The set real has no {', '.join(unknown)}: choose {', '.join(REAL_BUGS)}."
        )
    if (given.trials or 0) > 1 or given.without or given.fixed_budget:
        raise UsageError("The set real has no --trials above 1, --without or --fixed-budget.")
    bugs, store = [REAL_BUGS[name] for name in given.bug or REAL_BUGS], given.store.resolve()
    budget_s = parse_duration_s(given.budget) if given.budget else 60 * BUDGET_MIN
    with stoppable() as stop:
        with suppress(Interrupted):
            measure(
                bugs if given.trials != 0 else [],
                store,
                stop,
                seed=given.seed,
                budget_s=budget_s,
                with_fixed=given.fixed_trials > 0,
                resume=given.resume,
            )
        interrupted = stop.is_set()
    results = results_of(read_searches(store / REAL_FILE))
    asked = [each for each in results if each.bug in bugs]
    for each in asked:
        say(f"{each.bug.id}: {each.affected.outcome if each.affected else 'not measured yet'}")
    if given.page:
        write_block(given.page, "real bugs", real_results(results))
    goals = real_goals(asked)
    if given.json:
        _print_json({"bugs": [asdict(each) for each in asked]}, goals)
    return INTERRUPTED if interrupted else exit_code(goals)


def _clients(given: argparse.Namespace) -> int:
    if (given.trials or 0) > 1 or given.without or given.fixed_budget:
        raise UsageError("The set clients has no --trials above 1, --without or --fixed-budget.")
    bugs = chosen_client_bugs(given.bug, held_out=given.held_out)
    bench = ClientBench(
        store=given.store.resolve(),
        checkout=given.checkout and given.checkout.resolve(),
        seed=given.seed,
        budget_s=parse_duration_s(given.budget) if given.budget else 60 * _CLIENTS_MIN,
    )
    failed = 0
    with stoppable() as stop:
        if given.trials != 0:
            _drop_partial_line(bench.trials_file)
            with suppress(Interrupted):
                failed = bench.measure(
                    bugs, stop, with_fixed=given.fixed_trials > 0, resume=given.resume
                )
        interrupted = stop.is_set()
    say(client_report(bench, bench.other_checkouts()))
    if given.page:
        write_block(given.page, "client bugs", client_report(bench))
    asked = [each for each in bench.results() if each.bug in bugs]
    goals = [*client_goals(asked), Goal(name="trials without a result", measured=failed, at_most=0)]
    if given.json:
        _print_json({"bugs": [{**asdict(each), "outcome": each.outcome} for each in asked]}, goals)
    return INTERRUPTED if interrupted else exit_code(goals)


def _contributions(trials: Sequence[Trial]) -> list[Contribution]:
    return [
        each
        for bug in _ALL_BUGS.values()
        if any(trial.bug == bug.id and trial.without for trial in trials)
        for name in mix(bug)
        if (each := contribution_of(name, bug, trials, patterns=remaining(name, bug)))
    ]


def _print_json(results: dict[str, Any], goals: Sequence[Goal]) -> None:
    met = [{"name": goal.name, "measured": goal.measured, "is_met": goal.is_met} for goal in goals]
    document = {"schema": SCHEMA, "commit": commit(), **results, "goals": met}
    sys.stdout.write(canonical_json(document))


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
            say(f"{bug.id}: already measured, and a bug of this set gets one trial.")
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
