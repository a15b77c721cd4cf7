"""Draw the settings of one candidate for a run of a search."""

from dataclasses import replace
from random import Random

from faults.broker_kill import BrokerKill
from faults.operations.burst import Burst
from faults.operations.upgrade import Upgrade
from faults.scheduling.patterns import OnRequest
from harness.core.builds.upgrade_paths import previous_release
from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from kafka_chaos.campaigns.search.borrowed_settings import with_borrowed_settings
from kafka_chaos.campaigns.search.history import History
from kafka_chaos.campaigns.search.sampled_settings import sample_settings
from kafka_chaos.campaigns.search.steering import Recipe
from kafka_chaos.campaigns.search.swarm import Swarm
from kafka_chaos.campaigns.search.tour import tour_settings
from kafka_chaos.campaigns.search.turns import SearchSpace, Turn
from kafka_chaos.campaigns.shared.campaign import RUNS_PER_CLUSTER

_OPENING_TRIGGERS = 4
_EXCLUDE_UPGRADES = (
    "image",
    "compose",
    "bootstrap",
    "kubernetes",
    "kafka_patch",
    "features",
    "metadata",
)


def draw(
    random: Random, recipe: Recipe, space: SearchSpace, history: History, turn: Turn
) -> RunSettings:
    """Return a candidate that follows the recipe. Raises UsageError if that is impossible."""
    settings, kafka = recipe.added_to(turn.fixed), space.kafka
    if recipe.upgrades:
        if (previous := previous_release(kafka)) is None or settings.has(*_EXCLUDE_UPGRADES):
            raise UsageError("This cluster cannot start on the previous release.")
        settings, kafka = settings.replace(kafka=previous, kafka_dist=None), previous
    if space.draws:
        settings = sample_settings(
            random,
            settings,
            kafka=kafka,
            stream=space.stream,
            cluster=turn.index // (RUNS_PER_CLUSTER * space.jobs),
            preferred={"unclean_election": turn.has_unclean_election or None, **recipe.preferred},
        )
    settings = settings.replace(**recipe.load) | turn.fixed.only(*recipe.load)
    if not space.swarms or recipe.seed is not None:
        return settings
    if recipe.borrows and not (recipe.is_complete or recipe.tour):
        settings = with_borrowed_settings(settings, space, turn)
    return draw_faults(random, settings, recipe, space, history, turn)


def draw_faults(
    random: Random,
    settings: RunSettings,
    recipe: Recipe,
    space: SearchSpace,
    history: History,
    turn: Turn,
) -> RunSettings:
    """Add the faults and patterns of the recipe and of a swarm, where `settings` have none."""
    swarm = recipe.swarm(
        # The scenario's own faults may not suit this cluster, and are replaced anyway.
        scenario=space.scenario(settings.replace(faults=(BrokerKill(),))),
        random=random,
        stream=space.stream,
        index=turn.index,
        uses=history.uses,
        failed_checks=space.failed_checks,
        impossible=space.impossible,
        avoided={*history.avoided, *(history.avoided_in_openings if recipe.is_complete else ())},
    )
    if recipe.tour:
        return tour_settings(recipe.tour, swarm) | settings
    if recipe.upgrades:
        upgrade = Upgrade(to=turn.fixed.get("kafka_dist") or space.kafka, finalize="features")
        recipe = replace(recipe, faults=(*recipe.faults, upgrade))
    if not all(map(swarm.can_inject, (*recipe.faults, *recipe.dense_faults))):
        raise UsageError("This cluster or machine lacks a fault that the situation needs.")
    faults, patterns = [*recipe.faults, *swarm.possible(recipe.optional_faults)], recipe.patterns
    if OnRequest() in patterns:
        faults += swarm.triggers(_OPENING_TRIGGERS)
    if not recipe.is_complete:
        faults = swarm.faults(is_destructive=turn.is_destructive, required=faults)
        patterns = swarm.patterns(faults, required=patterns)
        if turn.has_bursts and recipe.swarm is Swarm:
            faults += swarm.possible([Burst()])
    faults += swarm.delays() if recipe.delays is None else swarm.possible(recipe.delays)
    dense = swarm.dense_faults(required=recipe.dense_faults) if turn.has_dense_faults else ()
    drawn = {"faults": tuple(faults), "patterns": patterns, "dense_faults": dense}
    return RunSettings().replace(**{name: each or None for name, each in drawn.items()}) | settings
