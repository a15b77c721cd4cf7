"""Repeats runs of a candidate until it is clear whether it reproduces a finding."""

import math
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Generic, Protocol, TypeVar

from harness.core.errors import UsageError
from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir, canonical_json, write_atomically
from harness.journals.verdict import Report
from harness.markdown import escape
from kafka_chaos.campaigns.shared.campaign import Cell
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, undecided_gaps

MISSED = 0.1
"""The accepted probability of rejecting a candidate that reproduces as often as the base."""
MOST = 6
"""The most runs of one candidate, however rare the finding is."""
REPRODUCED = 2
"""The reproductions needed to estimate the base's rate."""
_UNCLEAR = 2
"""The UNKNOWN runs tolerated per candidate; they count neither way."""


class Numbered(Protocol):
    """A candidate."""

    @property
    def number(self) -> int:
        """Its position in the order of candidates; 0 is the original run."""


C = TypeVar("C", bound=Numbered)


@dataclass(frozen=True, slots=True, kw_only=True)
class TargetFinding:
    """A forbidden anomaly and its forbidden kinds; "" means no kind."""

    anomaly: str
    kinds: frozenset[str]

    @classmethod
    def of(cls, run_dir: RunDir, report: Report, anomaly: str | None = None) -> "TargetFinding":
        """Return the named forbidden anomaly, or else the most severe; UsageError if none."""
        forbidden = {name: each for name, each in report.anomalies.items() if each.forbidden}
        if not forbidden:
            raise UsageError(
                f"{run_dir.path} is {report.verdict.name} and has no forbidden anomaly. Give a run "
                "that is INVALID."
            )
        if anomaly is None:
            anomaly = min(forbidden, key=lambda name: (forbidden[name].severity, name))
        if anomaly not in forbidden:
            raise UsageError(
                f"{run_dir.path} has no forbidden {anomaly}; it has {', '.join(sorted(forbidden))}."
            )
        return cls(anomaly=anomaly, kinds=frozenset(forbidden[anomaly].kinds_forbidden))

    def is_in(self, result: ScenarioResult) -> bool:
        """Return whether a run reproduced the finding."""
        return any(
            each.anomaly == self.anomaly and each.kind in self.kinds for each in result.fingerprints
        )

    def __str__(self) -> str:
        kinds = ", ".join(sorted(filter(None, self.kinds)))
        return f"{self.anomaly} ({kinds})" if kinds else self.anomaly


@dataclass(frozen=True, slots=True, kw_only=True)
class Tally:
    """A candidate's runs by outcome.

    `shown` reproduced the finding. Of the others, `unclear` ended UNKNOWN or could not start.
    """

    shown: int = 0
    clean: int = 0
    unclear: int = 0

    @property
    def made(self) -> int:
        """The number of conclusive runs."""
        return self.shown + self.clean

    @property
    def rate(self) -> float:
        """The estimated reproduction rate: the posterior mean under the Jeffreys prior."""
        return (self.shown + 0.5) / (self.made + 1)

    def __str__(self) -> str:
        return f"{self.shown} of {self.made}"


def runs_needed(rate: float, missed: float = MISSED, most: int = MOST) -> int:
    """Return how many clean runs rule out a reproduction rate, with error probability `missed`."""
    return min(most, math.ceil(math.log(missed) / math.log(1 - rate)))


def still_missed(rate: float, runs: int) -> float:
    """Return the probability that `runs` runs all miss a finding that has this rate."""
    return float((1 - rate) ** runs)


@dataclass(slots=True, kw_only=True)
class Trials(Generic[C]):
    """Decides how many runs each candidate needs.

    The base candidate is run until it has reproduced the finding twice, or `most` times. Any other
    candidate is accepted at its first reproduction. It is rejected after `runs_needed` clean runs
    at the base's rate, which is taken as 0.5 while `base` is None.

    `cell` builds a run of a candidate from the settings that identify the trial.
    """

    finding: TargetFinding
    cell: Callable[[C, Mapping[str, Any]], Cell[ScenarioResult]]
    missed: float = MISSED
    most: int = MOST
    results: Sequence[ScenarioResult] = field(default_factory=tuple)
    base: int | None = 0

    @property
    def gaps(self) -> list[str]:
        """Why a candidate may have been rejected wrongly."""
        return undecided_gaps([run for run in self.results if not self.finding.is_in(run)])

    def of(self, number: int) -> Tally:
        """Return a candidate's tally so far."""
        return self._tally(self._runs_of(number))

    def after_first(self, number: int) -> Tally:
        """Return a candidate's tally after the run that selected it, which would bias the rate."""
        runs = self._runs_of(number)
        first = next((n for n, run in enumerate(runs) if self.finding.is_in(run)), len(runs))
        return self._tally(runs[first + 1 :])

    def _runs_of(self, number: int) -> list[ScenarioResult]:
        runs = [
            result
            for result in self.results
            if result.settings["candidate"] == number and not result.stopped
        ]
        return sorted(runs, key=lambda run: int(run.settings["trial"]))

    def _tally(self, runs: Sequence[ScenarioResult]) -> Tally:
        shown = sum(map(self.finding.is_in, runs))
        unclear = sum(
            run.verdict is Verdict.UNKNOWN and not self.finding.is_in(run) for run in runs
        )
        return Tally(shown=shown, clean=len(runs) - shown - unclear, unclear=unclear)

    def shows(self, number: int) -> bool | None:
        """Return whether a candidate reproduces the finding; None if it needs more runs."""
        tally = self.of(number)
        if number == self.base:
            if tally.shown >= REPRODUCED or tally.made >= self.most:
                return tally.shown > 0
            return tally.shown > 0 if self.is_unclear(number) else None
        if tally.shown:
            return True
        rate = (Tally() if self.base is None else self.of(self.base)).rate
        needed = runs_needed(rate, self.missed, self.most)
        return False if tally.clean >= needed or self.is_unclear(number) else None

    def is_unclear(self, number: int) -> bool:
        """Return whether too many runs of a candidate were inconclusive."""
        return self.of(number).unclear > _UNCLEAR

    def cells(self, candidates: Generator[C, bool, None]) -> Iterator[Cell[ScenarioResult]]:
        """Yield runs until each candidate is decided, and send the decision to `candidates`."""
        try:
            candidate = next(candidates)
            while True:
                yield from self._cells_of(candidate)
                candidate = candidates.send(bool(self.shows(candidate.number)))
        except StopIteration:
            return

    def _cells_of(self, candidate: C) -> Iterator[Cell[ScenarioResult]]:
        while self.shows(candidate.number) is None:
            yield self.again(candidate)

    def confirmed(self, candidate: C, times: int) -> Iterator[Cell[ScenarioResult]]:
        """Yield further runs of an accepted candidate, to measure its rate."""
        while (tally := self.after_first(candidate.number)).made + tally.unclear < times:
            yield self.again(candidate)

    def again(self, candidate: C) -> Cell[ScenarioResult]:
        """Return one more run of a candidate."""
        # A resumed campaign drops runs that could not start, so count from the highest number.
        numbers = (int(run.settings["trial"]) for run in self._runs_of(candidate.number))
        trial = 1 + max(numbers, default=0)
        return self.cell(candidate, {"candidate": candidate.number, "trial": trial})


def write_summary(folder: Path, document: Mapping[str, Any], lines: Sequence[str]) -> None:
    """Write summary.json and summary.md."""
    write_atomically(folder / "summary.json", canonical_json(document))
    headline, *details = map(escape, lines)
    page = [headline, "", *(f"- {line}" for line in details)]
    write_atomically(folder / "summary.md", "\n".join(page).rstrip() + "\n")
