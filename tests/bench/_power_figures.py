"""Statistics over the trials of `bench power`: detection rate, time and false alarms."""

import math
import statistics
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

from harness.journals.run_dir import SCHEMA, read_lines
from kafka_chaos.configuration.field_values import read_dataclass
from tests.bench._bugs import Bug, Side
from tests.bench._goals import Goal

GOAL_MIN = 10.0
GOAL_PERCENT = 80
"""This share of the bugs should have a median time to detection of at most GOAL_MIN minutes."""
_UNKNOWN = "UNKNOWN"


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """One search of one version, or one replay: a line of power.jsonl.

    Attributes:
        without: the omitted pattern, if any.
        settings: the search flags other than seed, budget and store.
        seconds: the time until the first run that showed the bug was verified; None if none did.
        anomalies, run: that run's anomaly counts, and its folder relative to the store.
        others: the `run` and `anomalies` of each run with other forbidden anomalies.
        situations: the number of situations that any run reached.
        commit: the kafka-chaos commit, with `+` appended if the tree had changes.
        at_utc: the end time of the search.
        replayed: the `run` of a seeded bug that this trial repeated on the unpatched release.
    """

    bug: str
    side: Side
    seed: int
    without: str = ""
    settings: tuple[str, ...]
    budget_s: float
    found: bool
    seconds: float | None = None
    anomalies: Mapping[str, int] = field(default_factory=dict)
    run: str = ""
    others: tuple[Mapping[str, Any], ...] = ()
    verdicts: Mapping[str, int] = field(default_factory=dict)
    situations: int
    elapsed_s: float
    commit: str
    at_utc: str
    replayed: str = ""

    @property
    def runs(self) -> int:
        return sum(self.verdicts.values())

    @property
    def known(self) -> int:
        """The number of runs that are not UNKNOWN."""
        return self.runs - self.verdicts.get(_UNKNOWN, 0)

    def document(self) -> dict[str, Any]:
        return {"schema": SCHEMA, **asdict(self)}


def read_trials(path: Path) -> list[Trial]:
    return [read_dataclass(Trial, line) for line in read_lines(path)]


def is_same(trial: Trial, *, bug: Bug, side: Side, settings: Sequence[str]) -> bool:
    return (trial.bug, trial.side, trial.settings) == (bug.id, side, tuple(settings))


@dataclass(frozen=True, slots=True, kw_only=True)
class Figures:
    """The trials of one bug. Each `affected` trial had at least `budget_s`."""

    bug: Bug
    budget_s: float
    affected: Sequence[Trial]
    fixed: Sequence[Trial] = ()

    @property
    def found(self) -> int:
        """The number of trials that found the bug within the budget."""
        return sum(seconds < math.inf for seconds in self._times_s)

    @property
    def _times_s(self) -> list[float]:
        """Each trial's time to detection; infinite if it was late or is not confirmed."""
        times = [trial.seconds if self._is_confirmed(trial) else None for trial in self.affected]
        return [math.inf if each is None or each > self.budget_s else each for each in times]

    def _is_confirmed(self, trial: Trial) -> bool:
        replays = self._replays(trial)
        if not self.bug.is_seeded:
            return True
        return bool(replays) and not any(each.found for each in replays)

    def _replays(self, trial: Trial) -> list[Trial]:
        """Return the conclusive replays of a trial's run."""
        return [each for each in self.fixed if each.replayed == trial.run and each.known]

    @property
    def unreplayed(self) -> list[Trial]:
        """The detections of a seeded bug that still need a conclusive replay."""
        detections = [trial for trial in self.affected if trial.found and self.bug.is_seeded]
        return [trial for trial in detections if not self._replays(trial)]

    @property
    def median_s(self) -> float | None:
        """The median time to detection, counting a trial without one as the full budget.

        It is a lower bound if exactly half found nothing, and None if more did.
        """
        times = self._times_s
        if not times or 2 * self.found < len(times):
            return None
        return statistics.median(min(seconds, self.budget_s) for seconds in times)

    @property
    def is_median_known(self) -> bool:
        return 2 * self.found > len(self.affected)

    @property
    def meets_goal(self) -> bool:
        return self.is_median_known and (self.median_s or 0.0) <= GOAL_MIN * 60

    @property
    def median_min(self) -> str:
        if not self.affected:
            return "not measured yet"
        if self.median_s is None:
            return f"> {self.budget_s / 60:g}"
        return f"{'' if self.is_median_known else '≥ '}{self.median_s / 60:.1f}"

    @property
    def fixed_budget_s(self) -> float:
        """The budget on the fixed version: the median plus one run, at most the full budget.

        A search starts no run that may end after its budget, so the median alone would often
        exclude the run that corresponds to the detection.
        """
        if self.median_s is None:
            return self.budget_s
        run_s = sum(trial.elapsed_s for trial in self.affected) / sum(
            trial.runs for trial in self.affected
        )
        return min(self.median_s + run_s, self.budget_s)

    @property
    def false_alarms(self) -> list[Trial]:
        return [trial for trial in self.fixed if trial.found]

    @property
    def situations(self) -> float | None:
        """The median number of situations that a trial on the affected version reached."""
        return (
            statistics.median(trial.situations for trial in self.affected)
            if self.affected
            else None
        )

    @property
    def runs_an_hour(self) -> float | None:
        trials = [*self.affected, *self.fixed]
        elapsed_s = sum(trial.elapsed_s for trial in trials)
        return 3600 * sum(trial.runs for trial in trials) / elapsed_s if elapsed_s else None

    @property
    def others(self) -> list[Mapping[str, Any]]:
        """The runs on the fixed version that found other forbidden anomalies."""
        return [run for trial in self.fixed for run in trial.others]

    def document(self) -> dict[str, Any]:
        rate = self.runs_an_hour
        return {
            "bug": self.bug.id,
            "set": self.bug.bug_set,
            "anomalies": list(self.bug.anomalies),
            "affected": str(self.bug.affected),
            "fixed": str(self.bug.fixed),
            "budget_s": self.budget_s,
            "found": self.found,
            "goes": len(self.affected),
            "median_s": self.median_s if self.is_median_known else None,
            "median_min": self.median_min,
            "situations": self.situations,
            "runs_an_hour": None if rate is None else round(rate, 1),
            "verdicts": dict(_verdicts(self.affected)),
            "fixed_goes": len(self.fixed),
            "fixed_verdicts": dict(_verdicts(self.fixed)),
            "false_alarms": [trial.run for trial in self.false_alarms],
            "unreplayed": [trial.run for trial in self.unreplayed],
            "others_on_fixed": [dict(run) for run in self.others],
        }


def _verdicts(trials: Iterable[Trial]) -> Counter[str]:
    total: Counter[str] = Counter()
    for trial in trials:
        total.update(trial.verdicts)
    return total


def figures_of(
    bug: Bug, trials: Sequence[Trial], *, budget_s: float, patterns: Sequence[str] = ()
) -> Figures:
    """Select a bug's trials that used the current flags and had enough time.

    `patterns` are the flags that omit a pattern, if any.
    """

    def trials_on(side: Side) -> list[Trial]:
        settings = [*bug.arguments(side), *patterns]
        return [trial for trial in trials if is_same(trial, bug=bug, side=side, settings=settings)]

    return Figures(
        bug=bug,
        budget_s=budget_s,
        affected=[trial for trial in trials_on("affected") if trial.budget_s >= budget_s],
        fixed=trials_on("fixed"),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Contribution:
    """A bug's results with and without one pattern, within the same budget."""

    pattern: str
    all_patterns: Figures
    all_but_it: Figures

    def document(self) -> dict[str, Any]:
        return {
            "pattern": self.pattern,
            "all_patterns": self.all_patterns.document(),
            "all_but_it": self.all_but_it.document(),
        }


def contribution_of(
    pattern: str, bug: Bug, trials: Sequence[Trial], *, patterns: Sequence[str]
) -> Contribution | None:
    """Return a pattern's contribution, or None if no trial used `patterns` to omit it."""
    settings = [*bug.arguments("affected"), *patterns]
    budgets_s = [
        trial.budget_s
        for trial in trials
        if is_same(trial, bug=bug, side="affected", settings=settings)
    ]
    if not budgets_s:
        return None
    budget_s = min(budgets_s)
    return Contribution(
        pattern=pattern,
        all_patterns=figures_of(bug, trials, budget_s=budget_s),
        all_but_it=figures_of(bug, trials, budget_s=budget_s, patterns=patterns),
    )


def goals_of(asked: Sequence[Figures]) -> list[Goal]:
    """Return the goals of the requested bugs."""
    goals = [
        Goal(
            name=f"bugs with a median of at most {GOAL_MIN:g} minutes, of {len(asked)}",
            measured=sum(figures.meets_goal for figures in asked),
            at_least=math.ceil(len(asked) * GOAL_PERCENT / 100),
        )
    ]
    for figures in asked:
        name = f"{figures.bug.id}, on the fixed version {figures.bug.fixed}"
        alarms, known = len(figures.false_alarms), sum(trial.known for trial in figures.fixed)
        goals.append(Goal(name=f"{name}, false alarms", measured=alarms, at_most=0))
        if figures.bug.is_seeded:
            others = len(figures.others)
            goals.append(Goal(name=f"{name}, other new findings", measured=others, at_most=0))
        else:
            # The absence of false alarms means nothing if every run was UNKNOWN.
            goals.append(Goal(name=f"{name}, runs not UNKNOWN", measured=known, at_least=1))
    return goals
