"""Give sampled runs what the openings set, so that it also occurs in other combinations.

All candidates for a run borrow the same, because their comparison would always favour short holds.
"""

from contextlib import suppress
from dataclasses import replace
from functools import cache

from faults.broker_kill import BrokerKill
from harness.core.errors import UsageError
from harness.core.pattern import Alone
from harness.core.settings.record import RunSettings, settings
from harness.core.support.rotation import cycled
from harness.core.workload import transactional_ids_of
from kafka_chaos.campaigns.search.sampled_settings import is_built_in
from kafka_chaos.campaigns.search.steering import OPENINGS, Recipe
from kafka_chaos.campaigns.search.turns import SearchSpace, Turn

_TIMING = ("hold_s", "gap_s", "max_at_once", "duration_s")
_TOGETHER = (
    ("racks", "consumer_config"),
    ("delivery_timeout_ms", "request_timeout_ms"),
    ("group_reset", "commits"),
)
"""Settings that only have their effect together. Any other is borrowed on its own."""
_SAMPLED_ELSEWHERE = ("client", "assignor", "unclean_election")
"""Where these are unset, that is deliberate: they depend on the version or have their own turn."""
_TURNS = (True, *[False] * 5)


def borrowed_plan(space: SearchSpace, turn: Turn) -> Recipe | None:
    """Return, for one run in three, the timing, the targets or the upgrade of an opening."""
    fitting = [each for each in plans() if each.fits(turn.fixed)]
    has_turn = cycled((True, False, False), f"{space.stream}/borrow", turn.index)
    if has_turn and fitting:
        return cycled(fitting, f"{space.stream}/borrowed plan", turn.index // 3)
    return None


def with_borrowed_settings(drawn: RunSettings, space: SearchSpace, turn: Turn) -> RunSettings:
    """Add each setting to one run in six, if `drawn` leaves it open and the run accepts it."""
    for name, recipes in recipes_by_setting().items() if is_built_in(drawn) else ():
        stream = f"{space.stream}/borrow {name}"
        recipe = cycled(recipes, f"{stream}/value", turn.index // len(_TURNS))
        if cycled(_TURNS, stream, turn.index) and recipe.fits(drawn):
            with suppress(UsageError):
                added = recipe.added_to(drawn)
                workload = space.scenario(added.replace(faults=(BrokerKill(),))).workload
                # The openings' broker properties would expire its own ids during an outage.
                if not (name == "config" and transactional_ids_of(workload)):
                    drawn = added
    return drawn


@cache
def recipes_by_setting() -> dict[str, list[Recipe]]:
    """Return the openings' values for each setting, or for the first of a group."""
    groups: dict[str, list[Recipe]] = {}
    for opening in OPENINGS.values():
        own = opening.settings.without(*_SAMPLED_ELSEWHERE, *_TIMING, "targets")
        for name in own.given():
            names = next((group for group in _TOGETHER if name in group), (name,))
            recipe = Recipe(settings=own.only(*names))
            if recipe not in groups.setdefault(names[0], []):
                groups[names[0]].append(recipe)
        if log_dirs := opening.preferred.get("log_dirs"):
            # Some releases refuse several directories with tiered storage.
            groups["log_dirs"] = [Recipe(settings=settings(log_dirs=log_dirs), unset=("tiered",))]
    return groups


@cache
def plans() -> list[Recipe]:
    """Return each opening's way of scheduling faults.

    The swarm adds faults to a kill, which has an effect however short its hold is.
    """
    killing, recipes = Recipe(faults=(BrokerKill(),), patterns=(Alone(),)), []
    for opening in OPENINGS.values():
        if opening.settings.has(*_TIMING):
            timing = opening.settings.only(*_TIMING)
            recipes.append(replace(killing, settings=timing, upgrades=opening.upgrades))
        if opening.settings.has("targets"):
            # Only the opening's own workloads are sure to have these roles.
            targets = opening.settings.only("targets")
            recipes.append(replace(killing, settings=targets, workloads=opening.workloads))
    return recipes
