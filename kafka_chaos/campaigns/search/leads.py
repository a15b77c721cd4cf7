"""Follow up a lead: an exception or a rare ERROR line that the catalogue lacks."""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from faults.broker_kill import BrokerKill
from faults.failpoints.base import FailpointFault
from faults.partition import Partition
from faults.scheduling.patterns import Tripwire
from faults.scheduling.targets import Receivers
from faults.thread_delay import ThreadDelay
from harness.core.errors import UsageError
from harness.core.fault import fault_traits, track_of
from harness.core.pattern import Alone
from harness.core.settings.record import RUN_TOPIC, settings
from harness.journals.verdict import BrokerException
from kafka_chaos.campaigns.search.exceptions import ranked_exceptions
from kafka_chaos.campaigns.search.steering import Recipe
from kafka_chaos.campaigns.shared.preceding_step import PrecedingStep
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.configuration.descriptions import parse_fault, parse_target

FOLLOW_UP = "lead "
"""The beginning of the purpose of a follow-up run. The lead's id follows."""
_ROLES = (
    "leader_of",
    "follower_of",
    "controller",
    "standby_controller",
    "coordinator_of",
    "transaction_coordinator_of",
    "share_coordinator_of",
)
"""The targets that exist without the other steps of a pattern."""
_BUSY_CLASS = "Partition"
"""Delays without a hit make a run UNKNOWN, and a stack's own classes may not be executed again."""
_LONGEST_HOLD_S = 15.0
_GAP_S = 5.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Lead:
    """What run `number` logged, and the step before it; None if no fault had begun."""

    logged: BrokerException
    number: int
    step: PrecedingStep | None

    @property
    def purpose(self) -> str:
        return f"{FOLLOW_UP}{self.logged.id}"

    @property
    def runs_wanted(self) -> int:
        return 2 if self.logged.exception else 1

    def recipes(self, *, upgrades: bool) -> Iterator[Recipe]:
        """Yield the recipes for a follow-up run, the closest to the step first."""
        recipe = Recipe(delays=(self._delays,), upgrades=upgrades)
        if self.step is not None:
            # Another release may have stored a fault that this one cannot parse.
            with suppress(UsageError):
                yield from _repeating(self.step, replace(recipe, is_complete=True))
        yield recipe

    @property
    def _delays(self) -> ThreadDelay:
        """Delays on the stack's classes, if any can have delay points, and else on all."""
        frames = self.logged.frames
        # In place of a method, a frame may be a logger, which is named after its class.
        classes = [match for frame in frames if (match := re.match(r"[a-z\d.]*([A-Z]\w*)", frame))]
        pattern = ThreadDelay().class_pattern
        names = [match[1] for match in classes if re.search(pattern, f".{match[0]}")]
        return ThreadDelay(only="+".join(dict.fromkeys((*names, _BUSY_CLASS))) if names else None)


def _repeating(step: PrecedingStep, recipe: Recipe) -> Iterator[Recipe]:
    fault = parse_fault(step.fault)
    if isinstance(fault, FailpointFault) and fault.failpoint.reached_by == "event":
        faults = (replace(fault, point=None), Partition())
        yield replace(recipe, faults=faults, patterns=(Tripwire(str(fault.point)),))
        return
    # A recipe that upgrades has that operation already.
    own = () if recipe.upgrades and track_of(fault) == "once" else (fault,)
    # A run in which no fault has a visible effect is UNKNOWN.
    outage = () if own and fault_traits(fault).causes_elections else (BrokerKill(),)
    hold_s = min(step.hold_s, _LONGEST_HOLD_S)
    timing = settings(hold_s=(hold_s, hold_s), gap_s=_GAP_S, max_at_once=1)
    recipe = replace(recipe, faults=(*own, *outage), patterns=(Alone(),), settings=timing)
    if step.target in _ROLES:
        targets = (parse_target(step.target, topic=RUN_TOPIC), Receivers())
        yield replace(recipe, settings=timing.replace(targets=targets))
    yield recipe


def leads_of(results: Sequence[ScenarioResult]) -> list[Lead]:
    """Return the leads of a search's runs, the most suspicious first."""
    by_run = {result.run: result for result in results}
    return [
        Lead(
            logged=each.first,
            number=int(by_run[each.runs[0]].settings["number"]),
            step=by_run[each.runs[0]].preceding_steps.get(each.first.id),
        )
        for each in ranked_exceptions(results)
        if not each.defect
    ]
