"""Choose the next run of a search: draw several candidates, and take the most novel."""

from collections import Counter
from collections.abc import Hashable, Iterable
from contextlib import suppress
from dataclasses import replace
from random import Random

from harness.core.errors import UsageError
from harness.core.fault_hooks import fault_hooks
from harness.core.settings.record import SCHEDULE_FIELDS, RunSettings
from harness.core.support.registry import registered_name
from harness.run.nemesis import plan
from kafka_chaos.campaigns.search.drawing import draw, draw_faults
from kafka_chaos.campaigns.search.due_recipes import due_recipes
from kafka_chaos.campaigns.search.history import Choice, History
from kafka_chaos.campaigns.search.sampled_settings import pair_probabilities
from kafka_chaos.campaigns.search.steering import RECIPES, Recipe, recipe_of_program
from kafka_chaos.campaigns.search.swarm import CHOSEN
from kafka_chaos.campaigns.search.turns import SearchSpace, Turn, turn_of
from kafka_chaos.campaigns.shared.rarity import rarity_weights

_CANDIDATES = 12
_PLAN_FIELDS = (*SCHEDULE_FIELDS, "steps", "duration_s", "max_at_once")
_FOLLOW_UPS, _AMONG_RUNS = 2, 4
"""At most this many of so many consecutive runs follow up leads."""
_Kinds = dict[Hashable, float]
"""The probability of each choice that a run makes, by a key for it."""


def next_run(space: SearchSpace, history: History, number: int) -> Choice:
    """Return run `number`, counted from 1. Raises UsageError if no candidate can be run."""
    turn = turn_of(space, number - 1)
    if follow_up := _follow_up(space, history, turn):
        return follow_up
    recipes = list(due_recipes(space, history, turn))
    # As a last resort, nothing is borrowed from the openings.
    for purpose, recipe in (*recipes, ("", replace(recipes[-1][1], borrows=False))):
        try:
            return _most_novel(space, history, turn, recipe, purpose)
        except UsageError as error:
            refused = error
    raise refused


def _most_novel(
    space: SearchSpace, history: History, turn: Turn, recipe: Recipe, purpose: str
) -> Choice:
    """Return the candidate whose choices have been used least, or have reached rare situations."""
    kinds_by_run = {number: history.chosen[number].kinds for number in history.reached}
    rarity = rarity_weights(kinds_by_run, history.reached)
    scored: list[tuple[tuple[int, float], Choice]] = []
    for candidate in range(_CANDIDATES):
        random = Random(f"{space.stream}/{turn.index}/{candidate}")  # noqa: S311 (seeded)
        seed = space.shard.next_seed(random) if recipe.seed is None else recipe.seed
        try:
            settings = draw(random, recipe, space, history, turn)
            kinds = _kinds(space, settings, seed, fixed=recipe.added_to(turn.fixed))
        except UsageError as error:
            # Sampled settings can conflict with each other or with the user's.
            refused = error
            continue
        novelty = sum(
            rarity.get(kind, 1.0) / (1 + history.uses[kind] / share)
            for kind, share in kinds.items()
        )
        choice = Choice(
            settings=settings,
            seed=seed,
            kinds=frozenset([*kinds, purpose]),
            purpose="" if purpose in RECIPES else purpose,
        )
        scored.append(((_planned(kinds, recipe) if space.swarms else 0, novelty), choice))
    if not scored:
        raise refused
    return max(scored, key=lambda each: each[0])[1]


def _planned(kinds: Iterable[Hashable], recipe: Recipe) -> int:
    """Count the wanted faults and patterns that a plan has. A short one can miss some."""
    return sum(
        kind[0] == "fault"
        or (kind[0] == "pattern" and (recipe.is_complete or "on_request" in kind))
        for kind in kinds
        if isinstance(kind, tuple)
    )


def _follow_up(space: SearchSpace, history: History, turn: Turn) -> Choice | None:
    """Return a run with the settings of a lead's run and its fault alone, if one is due."""
    recent = (history.chosen.get(turn.index - n) for n in range(_AMONG_RUNS - 1))
    has_room = sum(bool(each and each.is_follow_up) for each in recent) < _FOLLOW_UPS
    # A lead is in a broker's log, and other runs test a program.
    if not (has_room and space.swarms) or recipe_of_program(turn.fixed):
        return None
    followed = Counter(choice.purpose for choice in history.chosen.values())
    followed.update(space.earlier)
    random = Random(f"{space.stream}/{turn.index}/lead")  # noqa: S311 (seeded, not a secret)
    seed = space.shard.next_seed(random)
    for lead in sorted(history.leads, key=lambda lead: followed[lead.purpose]):
        if followed[lead.purpose] >= lead.runs_wanted:
            continue
        source = history.chosen[lead.number].settings
        # The user's own timing and targets take precedence.
        kept = source.without(*_PLAN_FIELDS) | turn.fixed.only(*_PLAN_FIELDS)
        for recipe in lead.recipes(upgrades=source.get("kafka") != turn.fixed.get("kafka")):
            with suppress(UsageError):
                settings = draw_faults(random, recipe.settings | kept, recipe, space, history, turn)
                settings = settings.replace(dense_faults=source.get("dense_faults"))
                return stored_choice(space, settings, seed, lead.purpose)
    return None


def stored_choice(space: SearchSpace, settings: RunSettings, seed: int, purpose: str) -> Choice:
    """Return the choice that has these settings. Raises UsageError if they cannot run."""
    kinds = frozenset([*_kinds(space, settings, seed, fixed=space.settings), purpose])
    return Choice(settings=settings, seed=seed, kinds=kinds, purpose=purpose)


def _kinds(space: SearchSpace, settings: RunSettings, seed: int, *, fixed: RunSettings) -> _Kinds:
    """Return the choices of a run: pairs of settings, and faults with their places and triggers."""
    keys: list[Hashable] = []
    previous = None
    for step in plan(space.scenario(settings), seed):
        if step.dense:
            continue
        fault, hooks = registered_name(step.fault), fault_hooks(step.fault)
        keys += [("fault", fault), ("pattern", step.pattern)]
        # An operation's target matters little, and it follows no other fault.
        if step.track == "faults":
            keys += [(fault, "at", place)] if (place := hooks.point or hooks.api) else []
            hit = (fault, "on", registered_name(step.target))
            keys.append((previous, registered_name(step.after.event), hit) if step.after else hit)
            previous = hit
    if space.swarms:
        keys += settings.get("dense_faults") or ()
        keys += [(CHOSEN, fault) for fault in settings.get("faults") or ()]
    pairs = pair_probabilities(settings, fixed, kafka=space.kafka) if space.draws else {}
    return pairs | dict.fromkeys(keys, 1.0)
