"""Shrinks a run to the smallest experiment that still reproduces its finding."""

import math
import time
from collections.abc import Callable, Collection, Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, fields, replace
from itertools import pairwise
from pathlib import Path
from typing import Any, TypeVar

from harness.core.errors import UsageError
from harness.core.fault import describe
from harness.core.scenario import SCENARIOS, Scenario, Step
from harness.core.schedule import Checklist, Script, explicit_steps, schedule_of
from harness.journals.run_dir import SCHEMA, write_atomically
from harness.journals.verdict import Report
from harness.run.nemesis import plan, plan_json
from harness.run.pending_steps import ALONE, opens_pattern
from kafka_chaos.campaigns.narrowing.delay_points import classes_of, points_in, with_only
from kafka_chaos.campaigns.narrowing.trials import Tally, TargetFinding, Trials, write_summary
from kafka_chaos.campaigns.shared.campaign import Campaign, Cell, Session, open_folder, run_campaign
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, scenario_cell
from kafka_chaos.configuration.configure import with_topic
from kafka_chaos.configuration.fault_requirements import awaits_impossible_hit
from verifiers.verdict.fingerprint import covers

_Item = TypeVar("_Item")

CONFIRMED = 3
"""The number of extra runs that measure how often the smallest candidate reproduces the finding."""
_QUIET_S = 3.0
"""Quiet time before the first fault and after the last, as in generated plans."""
_MAX_GAP_S = 5.0
_SHORTEST_HOLD_S = 1.0
_CONFIRMATION_SHARE = 0.25
"""The share of the time budget that is reserved for the confirmation runs."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Candidate:
    """An experiment that may reproduce the finding.

    Candidates are numbered in the order tried; 0 is the original run. `change` describes how it
    differs from the previous smallest candidate.
    """

    number: int
    change: str
    scenario: Scenario


@dataclass(slots=True, kw_only=True)
class Shrink:
    """The state of a shrink.

    Attributes:
        seed: of the original run; it decides random choices such as targets.
        suspects: ids of the steps that the verdict links to the finding; tried first, alone.
        delay_points: where the original run delayed threads.
        is_late: whether the remaining time is needed for the confirmation runs.
    """

    scenario: Scenario
    seed: int
    finding: TargetFinding
    suspects: Collection[str] = ()
    delay_points: Sequence[str] = ()
    is_late: Callable[[], bool] = lambda: False
    tried: list[Candidate] = field(default_factory=list)
    trials: Trials[Candidate] = field(init=False)
    _smallest: Candidate | None = None

    def __post_init__(self) -> None:
        self.trials = Trials(finding=self.finding, cell=self._cell)

    @property
    def smallest(self) -> Candidate | None:
        """The smallest candidate that has reproduced the finding, if any."""
        return self._smallest

    def cells(self) -> Iterator[Cell[ScenarioResult]]:
        """Yield runs of successively smaller candidates, then the confirmation runs."""
        yield from self.trials.cells(self._candidates())
        if self._smallest is not None and self._smallest.number:
            yield from self.trials.confirmed(self._smallest, CONFIRMED)

    def _cell(self, candidate: Candidate, settings: Mapping[str, Any]) -> Cell[ScenarioResult]:
        topic = f"shrink-{candidate.number}-{settings['trial']}"
        return scenario_cell(
            with_topic(candidate.scenario, topic),
            settings={**settings, "words": candidate.change, "seed": self.seed},
            title=f"candidate {candidate.number}, {candidate.change}, run {settings['trial']}",
            seed=self.seed,
            shares_cluster=True,
        )

    def _candidates(self) -> Generator[Candidate, bool, None]:
        # Explicit steps are identical in every candidate that keeps them. They use the scenario's
        # default topic, as plan and scenario files do. Part of a pattern is no longer that pattern.
        steps = plan(self.scenario, self.seed)
        script = schedule_of([replace(step, pattern="") for step in steps])
        registered: Any = SCENARIOS[self.scenario.name]().workload
        begin = with_topic(replace(self.scenario, schedule=script), registered.topic)
        if not (yield from self._try_baseline(self._next("original run", begin), steps)):
            return
        yield from _fewer(steps_of(self._current), self._try_steps)
        if isinstance(script, Checklist):
            # A case has its own timing, and needs its load and its brokers.
            return
        for change, smaller in _REDUCTIONS:
            # Repeat a reduction for as long as it still reproduces the finding.
            while (scenario := smaller(self._current)) is not None:
                if not (yield from self._try(change, scenario)):
                    break
        classes = yield from _fewer(classes_of(self.delay_points), self._try_delays)
        yield from _fewer(points_in(classes, self.delay_points), self._try_delays)

    @property
    def _current(self) -> Scenario:
        return (self._smallest or self.tried[0]).scenario

    def _next(self, change: str, scenario: Scenario) -> Candidate:
        candidate = Candidate(number=len(self.tried), change=change, scenario=scenario)
        self.tried.append(candidate)
        return candidate

    def _try_baseline(
        self, original: Candidate, planned: Sequence[Step]
    ) -> Generator[Candidate, bool, bool]:
        """Try the suspect steps alone, since those runs are shorter, and else the original run.

        The one that reproduces the finding is repeated to estimate how often it does.
        """
        self.trials.base = None
        steps = steps_of(original.scenario)
        related = _with_related_steps(planned, self.suspects)
        alone = tuple(s for n, s in enumerate(steps, start=1) if str(n) in related)
        if 0 < len(alone) < len(steps) and (yield from self._try_steps(alone)):
            self.trials.base = self.tried[-1].number
            return (yield self.tried[-1])
        self.trials.base = original.number
        if reproduces := (yield original):
            self._smallest = original
        return reproduces

    def _try(self, change: str, scenario: Scenario) -> Generator[Candidate, bool, bool]:
        if self.is_late():
            return False
        candidate = self._next(change, scenario)
        reproduces = yield candidate
        if reproduces:
            self._smallest = candidate
        return reproduces

    def _try_delays(self, names: tuple[str, ...]) -> Generator[Candidate, bool, bool]:
        if (scenario := with_only(self._current, names)) is None:
            return False
        return (yield from self._try(f"delays in {len(names)} classes or points", scenario))

    def _try_steps(self, steps: tuple[Step, ...]) -> Generator[Candidate, bool, bool]:
        change = f"{len(steps)} of {len(steps_of(self.tried[0].scenario))} steps"
        return (yield from self._try(change, _with_steps(self._current, steps)))


def suspects(report: Report, finding: TargetFinding, origin_ns: int | None) -> frozenset[str]:
    """Return the ids of the faults that a verdict links to a finding.

    These are the faults named as a loss cause, and those active at the time of a cause or of a
    violation. `origin_ns` is the start of the load, if known.
    """
    for case in report.app.get("cases", ()):
        if finding.anomaly in case["violations"]:
            return frozenset(case["faults"][:1])
    fault_ids: set[str | None] = set()
    for example in report.anomalies[finding.anomaly].examples:
        if (example.kind or "") not in finding.kinds:
            continue
        times_s = []
        if cause := report.loss_cause_of(example):
            fault_ids.add(cause.fault_id)
            times_s += [] if cause.at_s is None else [cause.at_s]
        if example.time_ns is not None and origin_ns is not None:
            times_s.append((example.time_ns - origin_ns) / 1e9)
        for fault in report.faults:
            if any(covers(fault, at_s) for at_s in times_s):
                fault_ids.add(fault.id)
    return frozenset(fault.id for fault in report.faults if fault.id in fault_ids)


def _with_related_steps(steps: Sequence[Step], ids: Collection[str]) -> set[str]:
    """Extend step ids with the other steps of their patterns and those chained by an event."""
    groups: list[set[str]] = []
    before: Step | None = None
    for number, step in enumerate(steps, start=1):
        is_single = step.pattern in ("", ALONE)
        begins = step.after is None and (is_single or opens_pattern(step, before))
        if begins or not groups:
            groups.append(set())
        groups[-1].add(str(number))
        before = step
    return set().union(*(group for group in groups if not group.isdisjoint(ids)))


def steps_of(scenario: Scenario) -> tuple[Step, ...]:
    """Return the steps of a scripted scenario; none if its schedule is random."""
    return explicit_steps(scenario.schedule) or ()


def _fewer(
    items: tuple[_Item, ...],
    reproduces: Callable[[tuple[_Item, ...]], Generator[Candidate, bool, bool]],
) -> Generator[Candidate, bool, tuple[_Item, ...]]:
    """Remove successively smaller groups of items (Zeller's ddmin), and return the rest."""
    parts = 2
    while len(items) > 1:
        parts = min(parts, len(items))
        bounds = [len(items) * n // parts for n in range(parts + 1)]
        for rest in [items[:a] + items[b:] for a, b in pairwise(bounds)]:
            if (yield from reproduces(rest)):
                items, parts = rest, max(2, parts - 1)
                break
        else:
            if parts == len(items):
                break
            parts *= 2
    return items


def _split_delays(steps: Sequence[Step]) -> tuple[list[Step], list[Step]]:
    """Return the thread delays that only accompany other steps, and those other steps."""
    others = [step for step in steps if step.track != "delays"]
    return (
        ([step for step in steps if step.track == "delays"], others) if others else ([], [*steps])
    )


def _with_steps(scenario: Scenario, steps: Sequence[Step]) -> Scenario:
    """Return the scenario with only these steps, trimmed to start and end around them."""
    if isinstance(scenario.schedule, Checklist):
        return replace(scenario, schedule=schedule_of(steps))
    steps = [replace(s, after=None) if awaits_impossible_hit(s, steps) else s for s in steps]
    delays, steps = _split_delays(steps)
    early_s = steps[0].at_s - min(steps[0].at_s, _QUIET_S)
    moved = tuple(replace(step, at_s=round(step.at_s - early_s, 2)) for step in steps)
    last_s = max(step.at_s + step.hold_s + _wait_s(step) for step in moved)
    duration_s = min(scenario.duration_s, round(last_s + _QUIET_S, 1))
    # As in a mix, they share the run.
    share_s = math.floor(duration_s / max(1, len(delays)))
    shared = (replace(step, at_s=n * share_s, hold_s=share_s) for n, step in enumerate(delays))
    return replace(scenario, schedule=Script(script=(*shared, *moved)), duration_s=duration_s)


def _wait_s(step: Step) -> float:
    return 0.0 if step.after is None else step.after.delay_s + step.after.within_s


# -- reductions that apply once no step can be removed -----------------------------------------


def _without_gaps(scenario: Scenario) -> Scenario | None:
    moved: list[Step] = []
    early_s = end_s = 0.0
    delays, steps = _split_delays(steps_of(scenario))
    for step in steps:
        if moved:
            early_s = max(early_s, step.at_s - end_s - _MAX_GAP_S)
        moved.append(replace(step, at_s=round(step.at_s - early_s, 2)))
        end_s = max(end_s, step.at_s + step.hold_s)
    return _with_steps(scenario, [*delays, *moved]) if early_s >= 1 else None


def _shorter_holds(scenario: Scenario) -> Scenario | None:
    (delays, steps), halved, early_s = _split_delays(steps_of(scenario)), [], 0.0
    if all(step.hold_s < 2 * _SHORTEST_HOLD_S for step in steps):
        return None
    for step in steps:
        hold_s = max(_SHORTEST_HOLD_S, round(step.hold_s / 2, 2)) if step.hold_s else step.hold_s
        halved.append(replace(step, at_s=max(0.0, round(step.at_s - early_s, 2)), hold_s=hold_s))
        early_s += max(0.0, step.hold_s - hold_s) if _is_alone(step, steps) else 0.0
    return _with_steps(scenario, [*delays, *halved])


def _is_alone(step: Step, steps: Sequence[Step]) -> bool:
    """Return whether no other step starts while this step's fault is active."""
    return not any(
        step.at_s <= other.at_s < step.at_s + step.hold_s for other in steps if other is not step
    )


def _of_workload(name: str, smallest: Callable[[Any], Any]) -> Callable[[Scenario], Any]:
    """Return a reduction that lowers a field of the workload, if it has that field."""

    def smaller(scenario: Scenario) -> Scenario | None:
        workload: Any = scenario.workload
        if name not in {entry.name for entry in fields(workload)}:
            return None
        before, after = getattr(workload, name), smallest(scenario)
        if after is None or after >= before:
            return None
        try:
            return replace(scenario, workload=replace(workload, **{name: after}))
        except UsageError:
            return None

    return smaller


def _partitions(scenario: Scenario) -> int:
    """Return the number of partitions that the steps need."""
    named = [
        describe(thing)["parameters"].get("partition") or 0
        for step in steps_of(scenario)
        for thing in (step.target, *((step.after.event,) if step.after else ()))
    ]
    return 1 + max(named, default=0)


def _half_rate(scenario: Scenario) -> float | None:
    workload: Any = scenario.workload
    return workload.rate_per_s / 2 if workload.rate_per_s >= 20 else None


def _fewer_brokers(scenario: Scenario) -> Scenario | None:
    least = scenario.contract.replication_factor
    if not scenario.cluster.is_ours or scenario.cluster.brokers <= least:
        return None
    return replace(scenario, cluster=replace(scenario.cluster, brokers=least))


_REDUCTIONS: tuple[tuple[str, Callable[[Scenario], Scenario | None]], ...] = (
    ("no long gaps", _without_gaps),
    ("holds half as long", _shorter_holds),
    ("one producer", _of_workload("producers", lambda _: 1)),
    ("no subscribers", _of_workload("subscribers", lambda _: 0)),
    ("one consumer", _of_workload("consumers", lambda _: 1)),
    ("fewer partitions", _of_workload("partitions", _partitions)),
    ("half the rate", _of_workload("rate_per_s", _half_rate)),
    ("fewer brokers", _fewer_brokers),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class ShrinkSummary:
    """The result of a shrink so far.

    Attributes:
        first: trials of the original run; none if its suspect steps alone reproduce the finding.
        tried: the number of candidates.
        before: the original scenario.
        smallest: None if no run reproduced the finding.
        shown: trials of the smallest candidate, without the one that selected it.
        elapsed_s: since the shrink was started or resumed.
    """

    run: str
    kafka: str
    finding: TargetFinding
    seed: int
    first: Tally
    tried: int
    runs: int
    before: Scenario | None
    smallest: Candidate | None
    shown: Tally
    elapsed_s: float
    state: CampaignState = CampaignState.ENDED
    gaps: Sequence[str] = ()

    @property
    def is_reproduced(self) -> bool:
        return self.smallest is not None

    def lines(self) -> list[str]:
        if self.smallest is None or self.before is None:
            headline = f"{self.finding} of {self.run} was not reproduced in {self.runs} runs."
            return [headline, *self.state.notes, *self.gaps]
        first = f"reproduced in {self.first} runs of the original; " if self.first.made else ""
        lines = [
            f"{self.finding} of {self.run}, Kafka {self.kafka}: {first}{self.tried} candidates, "
            f"{self.runs} runs, {self.elapsed_s / 60:.0f} min"
        ]
        before, after = _sizes(self.before), _sizes(self.smallest.scenario)
        smaller = [
            f"{name} {was:g} → {after[name]:g}"
            for name, was in before.items()
            if after[name] != was
        ]
        lines.append(f"  smaller: {', '.join(smaller) or 'nothing'}")
        if self.smallest.number:
            lines.append(f"  the smallest candidate reproduced it in {self.shown} further runs")
        for number, step in enumerate(steps_of(self.smallest.scenario), start=1):
            when, fault, target, hold = step.words()
            lines.append(f"  {number}  {when}  {fault}  {target}  for {hold}")
        return [*lines, *self.state.notes, *self.gaps]

    def document(self) -> dict[str, Any]:
        return {
            "schema": SCHEMA,
            "state": self.state.value,
            "run": self.run,
            "kafka": self.kafka,
            "anomaly": self.finding.anomaly,
            "kinds": sorted(self.finding.kinds),
            "seed": self.seed,
            "first": {"shown": self.first.shown, "made": self.first.made},
            "reproduced": self.is_reproduced,
            "gaps": list(self.gaps),
            "candidates": self.tried,
            "runs": self.runs,
            "elapsed_s": round(self.elapsed_s, 1),
            "before": self.before and _sizes(self.before),
            "after": self.smallest and _sizes(self.smallest.scenario),
            "again": {"shown": self.shown.shown, "made": self.shown.made},
        }

    def write(self, folder: Path) -> None:
        """Write the summary, and the plan of the smallest candidate."""
        write_summary(folder, self.document(), self.lines())
        if self.smallest is not None:
            write_atomically(folder / "plan.json", plan_json(self.smallest.scenario, self.seed))


def _sizes(scenario: Scenario) -> dict[str, float]:
    workload: Any = scenario.workload
    names = ("partitions", "producers", "consumers", "subscribers", "rate_per_s")
    return {
        "steps": len(steps_of(scenario)),
        "seconds": scenario.duration_s,
        "brokers": scenario.cluster.brokers,
        **{name: getattr(workload, name) for name in names if hasattr(workload, name)},
    }


def run_shrink(shrink: Shrink, run: str, session: Session) -> tuple[ShrinkSummary, Path]:
    """Try smaller experiments until none is left or the session's budget is spent.

    Returns the summary and the folder that holds it and the smallest plan.

    Raises:
        UsageError: there is nothing to resume, or the store is not writable.
        HealFailed: a fault may still be active; no further run was started.
    """
    settings = {"schema": SCHEMA, "run": run, "anomaly": shrink.finding.anomaly}
    folder = open_folder(session, f"*-shrink-{run}", settings)
    begin = time.monotonic()
    if session.budget_s is not None:
        last_s = begin + (1 - _CONFIRMATION_SHARE) * session.budget_s
        shrink.is_late = lambda: time.monotonic() > last_s

    def summarize(results: Sequence[ScenarioResult], state: CampaignState) -> ShrinkSummary:
        shrink.trials.results = results
        smallest = shrink.smallest
        shown = Tally() if smallest is None else shrink.trials.after_first(smallest.number)
        return ShrinkSummary(
            run=run,
            kafka=shrink.scenario.cluster.kafka,
            finding=shrink.finding,
            seed=shrink.seed,
            first=shrink.trials.of(0),
            tried=len(shrink.tried),
            runs=len(results),
            before=shrink.tried[0].scenario if shrink.tried else None,
            smallest=smallest,
            shown=shown,
            elapsed_s=time.monotonic() - begin,
            state=state,
            gaps=shrink.trials.gaps,
        )

    campaign = Campaign(
        cells=shrink.cells(), read=ScenarioResult.read, summarize=summarize, waits=True
    )
    summary = run_campaign(campaign, folder, session)
    session.progress.say(f"the plan and the summary are in {folder}")
    return summary, folder
