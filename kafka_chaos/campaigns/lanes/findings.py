"""Count the lanes that found the same, and choose the trials that repeat and shrink a finding."""

import math
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

from harness.journals.clients import OUTAGES
from harness.run.lanes.host import Real
from kafka_chaos.campaigns.lanes.design import Design
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.repetitions import AGAIN, DESIGN, IS_THIN, RETRY
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from verifiers.verdict.fingerprint import Fingerprint

_AT_ONCE, _ROUNDS, _REPEATS = 6, 6, 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Lane:
    """A lane to run. A trial has the `number` and `seed` of the lane whose finding it tries.

    Attributes:
        again: the number of a trial, and 0 for any other lane.
        round: the trials of a round run at once.
    """

    number: int
    seed: int
    design: Design
    again: int = 0
    round: int = 0
    real: Real = "any"
    is_retry: bool = False

    @classmethod
    def read(cls, settings: Mapping[str, Any]) -> "Lane":
        return cls(
            number=settings["number"],
            seed=settings["seed"],
            is_retry=RETRY in settings,
            design=Design.read(settings[DESIGN]),
            again=settings.get(AGAIN, 0),
            round=settings.get("round", 0),
            real=settings.get("real", "any"),
        )

    def settings(self) -> dict[str, Any]:
        """Return its part of a line of runs.jsonl."""
        trial = {AGAIN: self.again, "round": self.round, "real": self.real} if self.again else {}
        own = {"number": self.number, "seed": self.seed, DESIGN: self.design.document()}
        return own | trial | ({RETRY: True} if self.is_retry else {})


@dataclass(frozen=True)
class Outcome:
    """A lane's result. Its settings also have the lane's confirmed `faults`, and `real_faults`."""

    result: ScenarioResult

    @cached_property
    def lane(self) -> Lane:
        return Lane.read(self.result.settings)

    def next_attempt(self, known: AcceptedFindings) -> Lane | None:
        """Return the lane again if it was stopped, or if another attempt may be conclusive."""
        lane, result = self.lane, self.result
        if lane.again or not (result.is_inconclusive_stop or known.lacks_evidence(result)):
            return None
        if result.stopped:
            return lane
        # One that was not executed stays a gap until it is.
        is_last = IS_THIN in result.settings or (lane.is_retry and result.run)
        return None if is_last else replace(lane, is_retry=True)

    @property
    def met_real_faults(self) -> bool:
        return bool(self.result.settings.get("real_faults"))

    def shows(self, violation: Fingerprint) -> bool:
        return any(_name(each) == _name(violation) for each in self.result.fingerprints)


def _name(violation: Fingerprint) -> str:
    return f"{violation.anomaly}({violation.kind})" if violation.kind else violation.anomaly


@dataclass(slots=True, kw_only=True)
class Finding:
    """A violation, the `lanes` that had it, and the `trials` that followed the first of those."""

    violation: Fingerprint
    is_known: bool
    lanes: list[Outcome]
    trials: Sequence[Outcome] = field(default_factory=tuple)

    @property
    def name(self) -> str:
        return _name(self.violation)

    @property
    def reproductions(self) -> list[Outcome]:
        return [trial for trial in self.trials if trial.shows(self.violation)]

    @property
    def best(self) -> Outcome:
        """The simplest lane that has shown it."""
        shown = self.reproductions or self.lanes
        return min(shown, key=lambda each: (each.met_real_faults, len(each.lane.design.parts)))

    def includes(self, violation: Fingerprint, design: Design) -> bool:
        """Return whether a lane matches the same defects, and has the settings that this needs."""
        if violation.defects != self.violation.defects:
            return False
        is_shrunk = self.reproductions and not self.next_trials()
        return not is_shrunk or self.best.lane.design.choices.keys() <= design.choices.keys()

    @property
    def with_real_faults(self) -> bool | None:
        """Whether it shows without any imitated fault; None if no lane has tried."""
        if any(not each.lane.design.imitated for each in (*self.lanes, *self.reproductions)):
            return True
        is_tried = (each.met_real_faults and not each.lane.design.imitated for each in self.trials)
        return False if any(is_tried) else None

    def next_trials(self) -> list[Lane]:
        """Return the next round. The earlier ones must be complete."""
        first, last = self.lanes[0], max((each.lane.round for each in self.trials), default=0)
        if self.is_known or last >= (_ROUNDS if self.reproductions else 2):
            return []
        planned: list[tuple[Design, Real]] = []
        if not self.reproductions:
            # It may need the real faults that it has met.
            real: Real = "some" if last and first.met_real_faults else "none"
            planned += [(first.lane.design, real)] * _REPEATS
        if (self.reproductions and not self.best.met_real_faults) or not last:
            planned += [(design, "none") for design in self._smaller(last)]
        # An episode holds no broker down until the clients have gone on.
        if (
            self.reproductions
            and self.with_real_faults is None
            and self.violation.kind not in OUTAGES
        ):
            design = self.best.lane.design
            planned += [(design.only({*design.parts} - {*design.imitated}), "some")] * _REPEATS
        return [
            replace(
                first.lane, design=design, real=real, again=again, round=last + 1, is_retry=False
            )
            for again, (design, real) in enumerate(planned, start=len(self.trials) + 1)
        ]

    def _smaller(self, last: int) -> list[Design]:
        """Leave out all that the last round could do without, and then a part of the rest."""
        best = self.best.lane.design if last else self.lanes[0].lane.design
        latest = [each.lane.design.parts for each in self.reproductions if each.lane.round == last]
        needed = [part for part in best.parts if all(part in parts for parts in latest)]
        tried = {frozenset(best.parts), *(frozenset(t.lane.design.parts) for t in self.trials)}
        candidates = dict.fromkeys(map(frozenset, (needed, *_without_chunks(needed))))
        return [best.only(parts) for parts in candidates if parts not in tried][:_AT_ONCE]


def _without_chunks(parts: Sequence[str]) -> Iterator[list[str]]:
    size = math.ceil(len(parts) / _AT_ONCE)
    while size:
        for begin in range(0, len(parts), size):
            yield [*parts[:begin], *parts[begin + size :]]
        size //= 2


def findings_of(outcomes: Sequence[Outcome], known: AcceptedFindings) -> list[Finding]:
    """Group the lanes by their most severe new violation, or else their most severe known one."""
    findings: list[Finding] = []
    for outcome in outcomes:
        result, lane = outcome.result, outcome.lane
        if not result.fingerprints:
            continue
        is_known = known.covers(result)
        violation = next(
            each for each in result.fingerprints if is_known or not known.in_run(each, result)
        )
        alike = [f for f in findings if f.is_known == is_known and outcome.shows(f.violation)]
        if lane.again:
            # A trial has no trials of its own, but what only it has found is still listed.
            findings += (
                [] if alike else [Finding(violation=violation, is_known=is_known, lanes=[outcome])]
            )
        elif finding := next((f for f in alike if f.includes(violation, lane.design)), None):
            finding.lanes.append(outcome)
        else:
            trials = [t for t in outcomes if t.lane.again and t.lane.number == lane.number]
            findings.append(
                Finding(violation=violation, is_known=is_known, lanes=[outcome], trials=trials)
            )
    return findings
