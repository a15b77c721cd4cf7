"""The recipes that a run of a search may follow, the most urgent first."""

from collections.abc import Iterator
from dataclasses import replace
from random import Random

from harness.core.version import FIRST_SAMPLED_REPLICAS, numbers
from kafka_chaos.campaigns.search.borrowed_settings import borrowed_plan
from kafka_chaos.campaigns.search.history import History
from kafka_chaos.campaigns.search.sampled_settings import workload_of
from kafka_chaos.campaigns.search.skipped_faults import fault_names
from kafka_chaos.campaigns.search.steering import (
    FULL_SPEED,
    OPENINGS,
    RECIPES,
    Recipe,
    recipe_of_program,
)
from kafka_chaos.campaigns.search.turns import SearchSpace, Turn

_FIRST_TO_VARY = 5
_UNCLEAN = "unclean_election"
_EXCLUDE_TOURS = ("duration_s", "max_at_once", "image", "compose", "bootstrap", "kubernetes")
_OF_PLAN = ("faults", "dense_faults", "patterns", "targets", "hold_s")


def due_recipes(space: SearchSpace, history: History, turn: Turn) -> Iterator[tuple[str, Recipe]]:
    """Yield recipes with the key of their opening or situation, if any. The last always applies."""
    repeated = _repeated_plan(space, history, turn)
    if own := recipe_of_program(turn.fixed):
        yield "", replace(own, settings=repeated.settings, seed=repeated.seed) if repeated else own
        return
    if space.swarms and not repeated:
        yield from _openings(space, history, turn)
        if turn.is_at_full_speed and FULL_SPEED.fits(turn.fixed):
            yield "", FULL_SPEED
        if turn.aims:
            yield from _aims(space, history, turn)
        borrowed = borrowed_plan(space, turn)
        # A borrowed hold would also shorten the bursts.
        if borrowed and not (turn.has_bursts and borrowed.settings.has("hold_s")):
            yield "", borrowed
    yield "", repeated or Recipe()


def _repeated_plan(space: SearchSpace, history: History, turn: Turn) -> Recipe | None:
    """Return the plan of the last verified run, to try with other settings, if that was novel."""
    number, fixed = turn.index + 1 - 2 * space.jobs, turn.fixed
    if (
        space.workloads
        or fixed.has("client", "client_cmd")
        or number in history.with_known_findings
    ):
        return None
    before = {name for n, names in history.reached.items() if n < number for name in names}
    # Early runs are always the first to reach something.
    if number <= _FIRST_TO_VARY or before.issuperset(history.reached.get(number, ())):
        return None
    choice = history.chosen[number]
    # Its patterns may need unclean election, and its targets or its upgrade that one cluster.
    is_special = any(choice.settings.get(n) != fixed.get(n) for n in (_UNCLEAN, "targets", "kafka"))
    is_tour = choice.settings.has("steps") and space.swarms
    is_impossible = not fault_names(choice.settings).isdisjoint(space.impossible)
    if is_special or is_tour or is_impossible or choice.is_follow_up:
        return None
    return Recipe(settings=choice.settings.only(*_OF_PLAN), seed=choice.seed)


def _openings(space: SearchSpace, history: History, turn: Turn) -> Iterator[tuple[str, Recipe]]:
    """Yield the openings that this search has not had, those that the store had least first."""
    workload, own_unclean = workload_of(turn.fixed), turn.fixed.get(_UNCLEAN)
    recipes = {f"opening: {name} ({workload})": recipe for name, recipe in OPENINGS.items()}
    earlier = {key: space.earlier.get(key, 0) for key in recipes}
    # Tours need the invariants and their own timing. Several shards would make the same ones.
    has_invariants = numbers(space.kafka) >= FIRST_SAMPLED_REPLICAS
    can_tour = has_invariants and space.shard.index == 1 and not turn.fixed.has(*_EXCLUDE_TOURS)
    for key in sorted(recipes, key=earlier.__getitem__):
        recipe = recipes[key]
        if turn.has_unclean_election and own_unclean is None:
            # Only this run of six may have unclean election, whichever opening is next.
            is_due = recipe.settings.has(_UNCLEAN) and earlier[key] < max(1, *earlier.values())
        else:
            is_due = not turn.has_bursts and recipe.settings.get(_UNCLEAN) in (None, own_unclean)
        is_possible = recipe.fits(turn.fixed) and (can_tour or not recipe.tour)
        if is_due and is_possible and not history.uses[key]:
            yield key, recipe


def _aims(space: SearchSpace, history: History, turn: Turn) -> Iterator[tuple[str, Recipe]]:
    """Yield the recipes for the situations that the search has not reached."""
    reached = {name for names in history.reached.values() for name in names}
    aims = [name for name in RECIPES if name not in reached]
    Random(f"{space.stream}/{turn.index}/aim").shuffle(aims)  # noqa: S311 (seeded, not a secret)
    may_be_unclean = turn.fixed.contract.get(_UNCLEAN, turn.has_unclean_election)
    # The rotation reaches a single fault soon, but rarely a particular pattern.
    for name in sorted(aims, key=lambda name: (history.uses[name], not RECIPES[name].patterns)):
        recipe = RECIPES[name]
        is_permitted = may_be_unclean or not recipe.settings.get(_UNCLEAN)
        if (
            is_permitted
            and recipe.fits(turn.fixed)
            and recipe.is_destructive == turn.is_destructive
        ):
            yield name, recipe
