"""Schedules, which place the steps of a scenario in time."""

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import MISSING, dataclass, fields, is_dataclass, replace
from itertools import count, takewhile
from random import Random
from typing import Any

from harness.core.errors import UsageError
from harness.core.fault import (
    Fault,
    Target,
    Track,
    describe,
    fault_traits,
    phrase,
    target_traits,
    track_of,
)
from harness.core.fault_hooks import fault_hooks
from harness.core.pattern import FAR_ENOUGH, Alone, Deck, Pattern, fitting, lot
from harness.core.scenario import Scenario, Schedule, Step, check_dense
from harness.core.settings.declaration import setting
from harness.core.support.input_limits import MAX_STEPS
from harness.core.support.rotation import cycled

CHECKLIST_S = 1800.0
"""The default duration of a checklist. Only a shorter one limits its cases."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Script:
    """A fixed list of steps, independent of the seed."""

    script: tuple[Step, ...]

    def steps(self, seed: int, duration_s: float) -> Sequence[Step]:  # noqa: ARG002 (protocol)
        """Return the steps sorted by time; raise UsageError if the run is too short for them."""
        needed_s = max((step.at_s + step.hold_s for step in self.script), default=0.0)
        if needed_s > duration_s:
            raise UsageError(
                f"The script of this scenario needs {needed_s:g} s and the run lasts "
                f"{duration_s:g} s: give a longer --duration."
            )
        placed: list[Step] = []
        for step in self.script:
            # A step that waits for an event must not be sorted before the preceding step.
            earliest_s = placed[-1].at_s if placed and step.after is not None else 0.0
            placed.append(replace(step, at_s=max(step.at_s, earliest_s)))
        return tuple(sorted(placed, key=lambda step: step.at_s))


@dataclass(frozen=True, slots=True, kw_only=True)
class Checklist:
    """Steps that each have a `case`. They follow each other, and a short duration limits them.

    Attributes:
        rest: planned for the whole duration. Its steps that are due after the last case are run.
        is_short: the duration may not suffice, so one case of each family comes first.
        is_limited: False if every case is tried even after a short duration, as in a campaign.
    """

    cases: tuple[Step, ...]
    rest: "Mix | Script | None" = None
    is_short: bool = False
    is_limited: bool = True

    @property
    def faults(self) -> tuple[Fault, ...]:
        return tuple(step.fault for step in self.cases)

    def steps(self, seed: int, duration_s: float) -> Sequence[Step]:
        is_too_short = isinstance(self.rest, Mix) and duration_s < _SHORTEST_REST_S
        rest = () if self.rest is None or is_too_short else self.rest.steps(seed, duration_s)
        return (*self.cases, *rest)


def with_all_cases(scenario: Scenario) -> Scenario:
    """Return a scenario whose duration does not limit its checklist, if it has one."""
    if not isinstance(scenario.schedule, Checklist):
        return scenario
    return replace(scenario, schedule=replace(scenario.schedule, is_limited=False))


def schedule_of(steps: Sequence[Step]) -> Script | Checklist:
    """Return the schedule of explicit steps; raise UsageError if a case follows another step."""
    cases = tuple(takewhile(lambda step: step.case, steps))
    rest = Script(script=tuple(steps[len(cases) :]))
    if any(step.case for step in rest.script):
        raise UsageError("Cases of the checklist must come before all other steps.")
    return Checklist(cases=cases, rest=rest if rest.script else None) if cases else rest


def explicit_steps(schedule: Schedule) -> tuple[Step, ...] | None:
    """Return the steps of a script or a checklist; None if they depend on the seed."""
    if isinstance(schedule, Checklist):
        rest = explicit_steps(schedule.rest) if schedule.rest else ()
        return None if rest is None else (*schedule.cases, *rest)
    return schedule.script if isinstance(schedule, Script) else None


@dataclass(frozen=True, slots=True, kw_only=True)
class Mix:
    """Random faults on random targets, alone or in patterns, separated by quiet gaps.

    Each pair of a pattern and its first fault is used once before any repeats; crashes and power
    losses tend to come first. Hold times are sampled around the timeouts of the cluster or its
    clients: most are longer, some much longer, some shorter. Spare time is spread over the gaps.
    Each choice has its own random stream, so adding a fault does not change the other choices.

    Operations are planned independently of the other faults, so the two overlap. They form no
    patterns. Those with the trait `once_per_run` share the run, in order of their names. So do,
    in another track, the faults with the trait `delays_threads`.

    Attributes:
        targets: sampled for each fault, among those that fit it.
        limits_s: the cluster's timeouts. Those that the run is too short to exceed several times
            are ignored; if none remains, holds last 4 to 8 s.
        client_limits_s: the clients' timeouts, which get as many holds as the cluster's.
        around_clients: also use the timeouts of the workload's clients. They are longer, so fewer
            faults fit in a run.
        hold_s: a (minimum, maximum) hold time that replaces sampling around timeouts.
        unclean_election: whether unclean elections are allowed; a run sets it from its contract.
        dense_faults: request faults that follow each other every 3 s throughout the run, beside
            the other faults.
        calm_share: the part of the run without faults, so that checkers whose findings a fault
            would excuse can fail. It comes first, in each five minutes. Operations continue,
            unless one moves coordinators. A run that is too short for both has a fault instead.
        prefers_short_holds: choose a timeout in inverse proportion to its length, so that each gets
            the same share of the run, instead of the same number of holds. Most faults that have to
            cause an election then last just long enough for it.
        stored_steps: those of an earlier run, which are repeated whatever the seed and duration.
    """

    faults: tuple[Fault, ...] = setting(
        MISSING,
        "Faults to choose from, with optional parameters: "
        "broker_kill,partition(listener=replication), or none. See `list faults`.",
        "FAULT,…",
        syntax="faults",
    )
    targets: tuple[Target, ...] = setting(
        MISSING,
        "Brokers that faults may hit: leader_of,isr_down_to(1),id(3). Targets use the run's topic "
        "by default. See `list targets`.",
        "TARGET,…",
        syntax="targets",
    )
    patterns: tuple[Pattern, ...] = setting(
        (Alone(),),
        "How faults are combined: alone,successor,returned. See `list patterns`.",
        "PATTERN,…",
        syntax="patterns",
    )
    limits_s: tuple[float, ...] = (9.0,)
    client_limits_s: tuple[float, ...] = ()
    around_clients: bool = False
    hold_s: tuple[float, float] | None = setting(
        None,
        "Range of fault durations, such as 2s-20s. Default: around the cluster's failure "
        "detection timeouts.",
        syntax="durations",
    )
    gap_s: float = setting(
        3.0, "Minimum quiet time between fault patterns. Default: 3s, or 2s in a search."
    )
    unclean_election: bool = True
    dense_faults: tuple[Fault, ...] = setting(
        (),
        "Request faults to inject every 3 s, beside the other faults: "
        "response_drop(api=Produce),connection_reset.",
        "FAULT,…",
        syntax="faults",
    )
    calm_share: float = 0.0
    prefers_short_holds: bool = False
    stored_steps: tuple[Step, ...] | None = None

    def __post_init__(self) -> None:
        if not self.faults or not self.targets:
            raise UsageError("A mix needs at least one fault and one target.")
        for fault in self.dense_faults:
            check_dense(fault)
        for fault in (*self.faults, *self.dense_faults):
            if not fitting(fault, self.targets):
                name = type(fault).__name__
                raise UsageError(f"No target of this mix fits {name}.")
        if not self._pairs() and (self._track("faults") or Alone() not in self.patterns):
            names = ", ".join(describe(pattern)["name"] for pattern in self.patterns) or "none"
            elections = "" if self.unclean_election else ", with unclean election off"
            raise UsageError(
                f"No pattern ({names}) can be built from these faults and targets{elections}: "
                "change them, or choose other --patterns."
            )
        limits_s = (*self.limits_s, *self.client_limits_s)
        if not self.limits_s or min(limits_s) <= 0:
            raise UsageError(f"A mix needs timeouts (limits_s) above 0, not {limits_s}.")
        if self.hold_s is not None and not 0 < self.hold_s[0] <= self.hold_s[1]:
            raise UsageError(
                f"The hold range {self.hold_s[0]:g} s to {self.hold_s[1]:g} s is invalid: the "
                "minimum must be above 0 and at most the maximum."
            )
        if self.gap_s < 0:
            raise UsageError(f"The gap must be 0 or more, not {self.gap_s:g} s.")
        if not 0 <= self.calm_share < 1:
            raise UsageError(f"calm_share must be from 0 to below 1, not {self.calm_share:g}.")

    def steps(self, seed: int, duration_s: float) -> Sequence[Step]:
        """Return the steps sorted by time; raise UsageError if no pattern fits in the run."""
        if self.stored_steps is not None:
            return self.stored_steps
        steps = [
            *self._single_steps("delays", seed, duration_s),
            *self._single_steps("once", seed, duration_s),
        ]
        if pairs := self._pairs():
            steps += self._spread(str(seed), pairs, duration_s, self.calm_share)
        if operations := self._track("operations"):
            alone: list[tuple[Pattern, Fault]] = [(Alone(), each) for each in operations]
            is_excusing = any(fault_traits(each).moves_coordinators for each in operations)
            calm = self.calm_share if is_excusing else 0.0
            gap_s = max(self.gap_s, *(fault_hooks(each).min_gap_s for each in operations))
            spaced = replace(self, gap_s=gap_s)
            steps += spaced._spread(f"{seed}/operations", alone, duration_s, calm)
        if self._track("faults") == self.faults and not self.dense_faults:
            return tuple(steps)
        steps += self._dense_steps(seed, duration_s)
        return tuple(sorted(steps, key=lambda step: step.at_s))

    def _dense_steps(self, seed: int, duration_s: float) -> Iterator[Step]:
        """Yield a step for every period, using each fault once before any repeats."""
        periods = int(duration_s // _DENSE_PERIOD_S) if self.dense_faults else 0
        _check_step_count(periods, used_s=duration_s, duration_s=duration_s)
        deck = Deck(stream="", faults=(), targets=self.targets, hold_s=_DENSE_HOLD_S)
        cycle_s = min(duration_s, _CYCLE_S)
        for number in range(periods):
            if number * _DENSE_PERIOD_S % cycle_s < self.calm_share * cycle_s:
                continue
            fault = cycled(self.dense_faults, f"{seed}/dense", number)
            (step,) = Alone().steps(fault, replace(deck, stream=f"{seed}/dense/{number}"))
            yield replace(step, at_s=number * _DENSE_PERIOD_S, dense=True)

    def _track(self, track: str) -> tuple[Fault, ...]:
        return tuple(fault for fault in self.faults if track_of(fault) == track)

    def _single_steps(self, track: Track, seed: int, duration_s: float) -> Iterator[Step]:
        operations = sorted(self._track(track), key=lambda each: str(describe(each)["name"]))
        for number, operation in enumerate(operations):
            share_s = math.floor(duration_s / len(operations) * 10) / 10
            if share_s <= self.gap_s:
                raise UsageError(
                    f"{duration_s:g} s is too short for an operation with its quiet time: give "
                    f"at least --duration {math.floor(self.gap_s + 1) * len(operations)}s."
                )
            deck = replace(self._deck(), stream=f"{seed}/{phrase(describe(operation))}")
            yield Step(
                at_s=round(number * share_s + self.gap_s, 2),
                fault=operation,
                target=deck.target("target", operation),
                hold_s=round(share_s - self.gap_s, 2),
                pattern=describe(Alone())["name"],
            )

    def _spread(
        self,
        seed: str,
        pairs: Sequence[tuple[Pattern, Fault]],
        duration_s: float,
        calm: float = 0.0,
    ) -> Sequence[Step]:
        """Return as many patterns as fit in the run beside its `calm` share, one after another."""
        cycle_s = min(duration_s, _CYCLE_S)
        cycles, rest_s = divmod(duration_s, cycle_s)
        # An incomplete last cycle also begins with a whole calm period.
        busy_s = duration_s - cycles * calm * cycle_s - min(rest_s, calm * cycle_s)
        sampled: list[tuple[Step, ...]] = []
        used_s, shortest_s, step_count = 0.0, math.inf, 0
        for number, steps in enumerate(self._sample(seed, pairs, duration_s)):
            needed_s = self.gap_s + _length_s(steps)
            if used_s + needed_s <= busy_s:
                used_s += needed_s
                sampled.append(steps)
                step_count += len(steps)
                _check_step_count(step_count, used_s=used_s, duration_s=duration_s)
            elif sampled or number == _MAX_SKIPPED:
                break
            else:
                # Keep looking for a shorter pattern, so that success does not depend on the seed.
                shortest_s = min(shortest_s, needed_s)
        if not sampled and calm:
            return self._spread(seed, pairs, duration_s)
        if not sampled:
            raise UsageError(
                f"{duration_s:g} s is too short for a fault with its quiet time: "
                f"give at least --duration {math.ceil(shortest_s)}s."
            )
        slack_s = busy_s - used_s
        random = Random(f"{seed}/gaps")  # noqa: S311 (seeded, not a secret)
        delays_s = sorted(random.uniform(0, slack_s) for _ in sampled)
        planned, begin_s = [], 0.0
        for steps, delay_s in zip(sampled, delays_s, strict=True):
            begin_s += self.gap_s
            calm_periods = 1 + (begin_s + delay_s) // ((1 - calm) * cycle_s)
            at_s = math.floor((begin_s + delay_s + calm_periods * calm * cycle_s) * 10) / 10
            planned += [replace(step, at_s=round(at_s + step.at_s, 2)) for step in steps]
            begin_s += _length_s(steps)
        return tuple(planned)

    def _sample(
        self, seed: str, pairs: Sequence[tuple[Pattern, Fault]], duration_s: float
    ) -> Iterator[tuple[Step, ...]]:
        """Yield the steps of one pattern after another, endlessly.

        Patterns rotate, and so do the first faults of each, so a pattern that few faults fit is as
        frequent as any other. Patterns that need unclean election come first, because few runs
        allow it and a run has time for only about half of the patterns.
        """
        fitting_faults: dict[Pattern, list[Fault]] = {}
        for pattern, fault in pairs:
            fitting_faults.setdefault(pattern, []).append(fault)
        deck = self._deck(duration_s)
        instances = {
            pattern: _instances(seed, pattern, faults, deck)
            for pattern, faults in fitting_faults.items()
        }
        clean = replace(deck, unclean_election=False)
        is_common = {p: p.fits(faults[0], clean) for p, faults in fitting_faults.items()}
        for number in count():
            order_keys = {
                pattern: Random(f"{seed}/{number}/{phrase(describe(pattern))}").random()  # noqa: S311 (seeded, not a secret)
                for pattern in instances
            }
            for pattern in sorted(order_keys, key=lambda each: (is_common[each], order_keys[each])):
                yield next(instances[pattern])

    def _deck(self, duration_s: float = math.inf) -> Deck:
        longest_s = duration_s / _MIN_FAULTS / FAR_ENOUGH
        cluster = tuple(limit_s for limit_s in self.limits_s if limit_s <= longest_s)
        clients = tuple(s for s in self.client_limits_s if s <= duration_s / _MIN_FAULTS)
        # Repeat the entries, so that cluster and client timeouts are sampled equally often.
        usable_limits_s = cluster * max(1, len(clients)) + clients * max(1, len(cluster))
        if self.prefers_short_holds:
            distinct_s = sorted(set(usable_limits_s))
            usable_limits_s = tuple(s for s in distinct_s for _ in range(round(distinct_s[-1] / s)))
        return Deck(
            stream="",
            faults=self._track("faults"),
            targets=self.targets,
            limits_s=usable_limits_s,
            waits_s=clients,
            hold_s=self.hold_s or (None if usable_limits_s else _DEFAULT_HOLD_S),
            unclean_election=self.unclean_election,
            failover_s=min(cluster, default=None) if self.prefers_short_holds else None,
        )

    @property
    def dealt(self) -> tuple[Pattern, ...]:
        """The patterns that can occur: those that at least one of the faults can start."""
        return tuple(dict.fromkeys(pattern for pattern, _ in self._pairs())) or (Alone(),)

    def _pairs(self) -> list[tuple[Pattern, Fault]]:
        deck = self._deck()
        return [(p, fault) for p in self.patterns for fault in deck.faults if p.fits(fault, deck)]


_SHORTEST_REST_S = 15.0
"""In a shorter run, the cases leave no time for a fault of the mix."""
_MIN_FAULTS = 6
"""A timeout is ignored if this many holds just above it do not fit in the run."""
_DEFAULT_HOLD_S = (4.0, 8.0)
_CYCLE_S = 300.0
"""A longer run has a calm period this often."""
_DENSE_PERIOD_S = 3.0
_DENSE_HOLD_S = (1.0, 2.0)
_MAX_SKIPPED = 100
"""A run is too short if this many consecutive patterns do not fit in it."""


def _check_step_count(step_count: int, *, used_s: float, duration_s: float) -> None:
    """Reject a schedule as soon as its first steps show that it will exceed the limit."""
    if step_count >= MAX_STEPS // 20 and step_count * duration_s > MAX_STEPS * used_s:
        raise UsageError(
            f"This run would have more than the limit of {MAX_STEPS:,} steps: choose a shorter "
            "--duration, or a longer --hold or --gap."
        )


def _length_s(steps: Sequence[Step]) -> float:
    """Return the maximum length of a pattern, excluding waits for events.

    A step that waits for an event is assumed to start by the end of the preceding step.
    """
    ends_s: list[float] = []
    for step in steps:
        begin_s = ends_s[-1] + step.after.delay_s if step.after and ends_s else step.at_s
        ends_s.append(begin_s + step.hold_s)
    return max(ends_s)


def _instances(
    seed: str, pattern: Pattern, faults: Sequence[Fault], deck: Deck
) -> Iterator[tuple[Step, ...]]:
    """Yield the steps of a pattern endlessly, rotating its first fault."""
    kind = describe(pattern)
    for number in count():
        order = []
        for fault in faults:
            name = "/".join([seed, str(number), phrase(kind), phrase(describe(fault))])
            order.append((lot(name, fault), name, fault))
        for _, name, fault in sorted(order, key=lambda entry: entry[:2], reverse=True):
            steps = pattern.steps(fault, replace(deck, stream=name))
            yield tuple(replace(step, pattern=kind["name"]) for step in steps)


def longest_outage_s(steps: Sequence[Step]) -> float:
    """Return the longest time for which the steps may keep a replica from fetching.

    Steps that overlap or wait for each other count as one outage. A broker's restart and catch-up
    are not included.
    """
    outages: list[list[Step]] = []
    for track in ("faults", "operations"):
        current: list[Step] = []
        for step in (step for step in steps if step.track == track):
            if not current or not (step.after or step.at_s < _length_s(current)):
                outages.append(current := [])
            current.append(step)
    return max((_length_s(outage) - outage[0].at_s for outage in outages), default=0.0)


def scheduled_faults(schedule: Schedule) -> tuple[Fault, ...]:
    """Return the faults that a schedule may inject; none for a custom schedule."""
    if isinstance(schedule, Checklist):
        # A case with its own target is a custom one. The built-in ones need nothing of the cluster.
        custom = (step.fault for step in schedule.cases if not target_traits(step.target).is_app)
        return (*custom, *(scheduled_faults(schedule.rest) if schedule.rest else ()))
    if isinstance(schedule, Script):
        return tuple(step.fault for step in schedule.script)
    return (*schedule.faults, *schedule.dense_faults) if isinstance(schedule, Mix) else ()


def map_fields(part: Any, change: Callable[[str, Any], Any]) -> Any:  # noqa: ANN401 (any part)
    """Apply `change(field_name, value)` to every dataclass field in a schedule, recursively."""
    if isinstance(part, tuple):
        return tuple(map_fields(each, change) for each in part)
    if not is_dataclass(part) or isinstance(part, type):
        return part
    values = {entry.name: getattr(part, entry.name) for entry in fields(part)}
    new = {name: map_fields(change(name, value), change) for name, value in values.items()}
    changes = {name: value for name, value in new.items() if value != values[name]}
    return replace(part, **changes) if changes else part
