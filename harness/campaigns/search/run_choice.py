"""Choose the settings, faults and seed of a search's next run."""

import math
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import count
from random import Random
from typing import Any

from harness.campaigns.search.app_swarm import AppSwarm
from harness.campaigns.search.borrowed_settings import Borrower
from harness.campaigns.search.client_runs import (
    ClientRecipe,
    ClientSwarm,
    client_recipes,
    is_of_client,
    names_client,
)
from harness.campaigns.search.leads import FOLLOW_UP, Lead
from harness.campaigns.search.sampled_settings import Flags, pair_probabilities, sample_flags
from harness.campaigns.search.skipped_faults import fault_names
from harness.campaigns.search.steering import APP, FULL_SPEED, OPENINGS, RECIPES, Recipe
from harness.campaigns.search.swarm import BURST, ON_REQUEST, OUTAGES, Swarm
from harness.campaigns.search.tour import tour_flags
from harness.campaigns.shared.campaign import RUNS_PER_CLUSTER
from harness.campaigns.shared.rarity import rarity_weights
from harness.campaigns.shared.repetitions import topic_of
from harness.campaigns.shared.shard import Shard
from harness.core.builds.upgrade_paths import previous_release
from harness.core.errors import UsageError
from harness.core.fault import describe, parameter_text
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario
from harness.core.version import FIRST_SAMPLED_REPLICAS, numbers
from harness.run.nemesis import plan

_CANDIDATES = 12
_FIRST_TO_VARY = 5
_KNOWN_PENALTY = 3
"""The choices of a run with only known findings count as used this many more times."""
_FAULT_FLAGS = ("faults", "dense_faults", "patterns", "targets", "hold")
_PLAN_FLAGS = (*_FAULT_FLAGS, "steps", "duration", "gap", "max_at_once")
_FOLLOW_UPS, _AMONG_RUNS = 2, 4
"""At most this many of so many consecutive runs follow up leads."""
_FAULT_KEY, _PATTERN_KEY = "fault ", "pattern "
_TURNS = 6
_DESTRUCTIVE_TURNS, _STEERED_TURNS, _FULL_SPEED_TURN, _TURN_WITHOUT_DENSE = (0, 3), (0, 2, 4), 1, 3
"""Runs take six turns in rotation, so that even a short search has each kind of run."""
_UNCLEAN = "unclean_election"
_OPENING_TRIGGERS = 4
_EXCLUDE_TOURS = ("duration", "max_at_once", "image", "compose", "bootstrap", "kubernetes")
_EXCLUDE_UPGRADES = (
    "image",
    "compose",
    "bootstrap",
    "kubernetes",
    "kafka_patch",
    "feature",
    "metadata",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """The flags and seed of one run, and keys for the choices that they make.

    `purpose` is the key of its opening or of the lead that it follows up, and otherwise empty.
    """

    flags: Flags
    seed: int
    kinds: frozenset[str]
    purpose: str = ""

    @property
    def is_follow_up(self) -> bool:
        return self.purpose.startswith(FOLLOW_UP)


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchSpace:
    """What a search chooses from; see `Search`. `swarms` means that it also chooses the faults.

    `impossible` names the faults that earlier runs could not inject. `earlier` has, by purpose,
    the number of runs in the store's earlier searches.
    """

    make: Callable[[Flags, str], Scenario]
    flags: Flags
    kafka: str
    seed: int
    shard: Shard
    draws: bool
    swarms: bool
    workloads: Sequence[str]
    failed_checks: Collection[str]
    jobs: int
    impossible: Collection[str] = ()
    earlier: Mapping[str, int] = field(default_factory=dict)

    def stored(self, settings: Mapping[str, Any]) -> Choice:
        """Return the choice that a stored run was made with, possibly by an earlier release."""
        flags, seed = settings["flags"], int(settings["seed"])
        purpose = str(settings.get("purpose", ""))
        kinds = frozenset([*self.kinds(flags, seed, self.flags), *purposes_of(settings)])
        return Choice(flags=flags, seed=seed, kinds=kinds, purpose=purpose)

    def kinds(self, flags: Flags, seed: int, fixed: Flags) -> dict[str, float]:
        """Return the probability of each choice by its key; raise UsageError for invalid flags."""
        kinds = _plan_kinds(self.make(flags, topic_of(1, None)), seed)
        if not self.draws:
            return kinds
        fixed = {**fixed, "workload": flags.get("workload")}
        dense = dict.fromkeys(_dense_texts(flags) if self.swarms else (), 1.0)
        return pair_probabilities(flags, fixed, kafka=self.kafka) | kinds | dense


@dataclass(frozen=True, kw_only=True)
class NextRun:
    """Chooses run `number`.

    Attributes:
        chosen: the earlier runs by number.
        reached: by run, its situations. Runs whose verification may be pending are left out, so
            that the choice is deterministic.
        with_known_findings: those of the same runs that found only what is known.
        avoided, avoided_in_openings: see `Swarm`.
        leads: those of the same runs, the most suspicious first.
        borrows: whether a sampled run may get settings of the openings.
    """

    space: SearchSpace
    number: int
    chosen: Mapping[int, Choice]
    reached: Mapping[int, Collection[str]]
    with_known_findings: Collection[int] = field(default_factory=frozenset)
    avoided: Collection[str] = ()
    avoided_in_openings: Collection[str] = ()
    leads: Sequence[Lead] = ()
    borrows: bool = True

    def most_novel(self) -> Choice:
        """Sample several candidates, and return the one whose choices have been used least.

        Choices that reached rare situations weigh more. Raises UsageError if none can be run.
        """
        if follow_up := self._follow_up():
            return follow_up
        rarity = rarity_weights({n: self.chosen[n].kinds for n in self.reached}, self.reached)
        refused = UsageError("No valid settings could be sampled.")
        for aim, recipe in self._recipes():
            best, best_score = None, (0, 0.0)
            for candidate in range(_CANDIDATES):
                try:
                    flags, seed, kinds = self._sample(f"{self._stream}/{candidate}", recipe)
                except UsageError as error:
                    # Sampled settings can conflict with each other or with the user's flags.
                    refused = error
                    continue
                novelty = sum(
                    rarity.get(kind, 1.0) / (1 + self._uses[kind] / share)
                    for kind, share in kinds.items()
                )
                # A short plan can miss some of the swarm's faults, or of a recipe's patterns.
                wanted = (_FAULT_KEY, _PATTERN_KEY + ("" if recipe.is_complete else ON_REQUEST))
                planned = sum(kind.startswith(wanted) for kind in kinds)
                score = (planned if self.space.swarms else 0, novelty)
                if best is None or score > best_score:
                    keys = frozenset([*kinds, *filter(None, [aim])])
                    purpose = "" if aim in RECIPES else aim
                    best = Choice(flags=flags, seed=seed, kinds=keys, purpose=purpose)
                    best_score = score
            if best is not None:
                return best
        if self.borrows and self.space.swarms:
            return replace(self, borrows=False).most_novel()
        raise refused

    def _follow_up(self) -> Choice | None:
        """Return a run with the settings of a lead's run and its fault alone, if one is due."""
        recent = (self.chosen.get(self.number - n) for n in range(1, _AMONG_RUNS))
        has_room = sum(bool(each and each.is_follow_up) for each in recent) < _FOLLOW_UPS
        # A lead is in a broker's log.
        is_reserved = APP.fits(self._fixed) or is_of_client(self._fixed, self.number - 1)
        if not (has_room and self.space.swarms) or is_reserved:
            return None
        followed = Counter(choice.purpose for choice in self.chosen.values())
        followed.update(self.space.earlier)
        seed = self.space.shard.next_seed(Random(f"{self._stream}/lead"))  # noqa: S311 (seeded)
        for lead in sorted(self.leads, key=lambda lead: followed[lead.purpose]):
            if followed[lead.purpose] >= lead.runs_wanted:
                continue
            source = self.chosen[lead.number].flags
            kept = {name: value for name, value in source.items() if name not in _PLAN_FLAGS}
            kept |= {name: value for name, value in self._fixed.items() if name in _PLAN_FLAGS}
            for recipe in lead.recipes(upgrades=self._upgrades(source)):
                # The user's own timing and targets take precedence.
                flags = {**recipe.settings, **kept}
                with suppress(UsageError):
                    flags = self._swarm_flags(flags, self._stream, self._upgrading(recipe)) | flags
                    if dense := source.get("dense_faults"):
                        flags["dense_faults"] = dense
                    else:
                        flags.pop("dense_faults", None)
                    kinds = frozenset([*self.space.kinds(flags, seed, self._fixed), lead.purpose])
                    return Choice(flags=flags, seed=seed, kinds=kinds, purpose=lead.purpose)
        return None

    def _upgrades(self, flags: Flags) -> bool:
        return flags.get("kafka") != self._fixed.get("kafka")

    def _upgrading(self, recipe: Recipe) -> Recipe:
        """Return the recipe with the operation that upgrades the cluster, if it needs one."""
        if not recipe.upgrades:
            return recipe
        target = parameter_text("to", str(self._fixed.get("kafka_dist") or self.space.kafka))
        return replace(recipe, faults=(*recipe.faults, f"upgrade(to={target},finalize=features)"))

    @property
    def _stream(self) -> str:
        return f"{self.space.seed}{self.space.shard.suffix}/{self.number}"

    @property
    def _step(self) -> int:
        # Shift the turns after each round of workloads, so that every workload gets every turn.
        return sum(divmod(self.number - 1, max(1, len(self.space.workloads))))

    @property
    def _turn(self) -> int:
        # Shift them again after every six, or the openings would always take the same three.
        step = self._step + self._step // _TURNS
        return (self.space.seed + self.space.shard.index + step) % _TURNS

    @property
    def _has_bursts(self) -> bool:
        """Every second run has bursts. The openings take the runs before and after."""
        return self._step % 2 == 1

    @property
    def _unclean_election(self) -> str | None:
        """The value for this run, unless the user has set one: "on" in at most one run of six."""
        space = self.space
        # With a common factor, the same workloads would always have it.
        period = next(n for n in count(_TURNS) if math.gcd(n, len(space.workloads) or 1) == 1)
        # It excuses most losses, so it comes last.
        return None if (space.shard.index - 1 + self.number) % period else "on"

    @cached_property
    def _uses(self) -> Counter[str]:
        uses = Counter[str]()
        for number, choice in self.chosen.items():
            times = 1 + _KNOWN_PENALTY * (number in self.with_known_findings)
            uses.update(dict.fromkeys(choice.kinds, times))
        return uses

    @cached_property
    def _repeated(self) -> Choice | None:
        """The run whose plan is tried with other settings, because it reached something new."""
        number = self.number - 2 * self.space.jobs
        is_rotating = self.space.workloads or names_client(self._fixed)
        if is_rotating or number in self.with_known_findings:
            return None
        before = {name for n, names in self.reached.items() if n < number for name in names}
        # Early runs are always the first to reach something.
        is_new = number > _FIRST_TO_VARY and not before.issuperset(self.reached.get(number, ()))
        if not is_new:
            return None
        choice = self.chosen[number]
        # Its fault flags are copied, so they must not have a fault that cannot be injected.
        is_possible = fault_names(choice.flags).isdisjoint(self.space.impossible)
        # Its patterns may need unclean election, which only one run in six may have.
        is_unclean = choice.flags.get(_UNCLEAN) != self._fixed.get(_UNCLEAN)
        is_tour = "steps" in choice.flags and self.space.swarms
        # Its targets may not exist in another cluster.
        is_aimed = choice.flags.get("targets") != self._fixed.get("targets")
        is_upgrade = self._upgrades(choice.flags)
        is_special = is_unclean or is_tour or is_aimed or is_upgrade or choice.is_follow_up
        return choice if is_possible and not is_special else None

    @cached_property
    def _fixed(self) -> Flags:
        """The flags that no candidate changes."""
        space = self.space
        flags = {name: value for name, value in space.flags.items() if value is not None}
        if space.workloads:
            place = (space.seed + space.shard.index + self.number) % len(space.workloads)
            flags["workload"] = space.workloads[place]
        return flags

    @property
    def _borrower(self) -> Borrower:
        return Borrower(
            make=lambda flags: self.space.make(flags, topic_of(1, None)),
            stream=f"{self.space.seed}{self.space.shard.suffix}",
            index=self.number - 1,
        )

    @property
    def _can_tour(self) -> bool:
        """Whether the invariants are checked, and the user has left the timing to the search."""
        is_open = not any(map(self._fixed.get, _EXCLUDE_TOURS))
        # Several shards would make the same tours.
        is_first = self.space.shard.index == 1
        return is_open and is_first and numbers(self.space.kafka) >= FIRST_SAMPLED_REPLICAS

    def _recipes(self) -> Iterator[tuple[str, Recipe]]:
        """Yield the recipes to try in order, with a key for each; last, an empty one."""
        if APP.fits(self._fixed):
            yield "", APP
            return
        if self.space.swarms and self._repeated is None:
            if is_of_client(self._fixed, self.number - 1):
                stream, index = self._borrower.stream, self.number - 1
                recipes = client_recipes(self._fixed, stream=stream, index=index)
                yield from (("", recipe) for recipe in recipes)
            yield from self._openings()
            if self._turn == _FULL_SPEED_TURN and FULL_SPEED.fits(self._fixed):
                yield "", FULL_SPEED
            may_destroy = self._turn in _DESTRUCTIVE_TURNS
            for aim in self._aims():
                recipe = RECIPES[aim]
                unclean = self._fixed.get(_UNCLEAN, self._unclean_election)
                if recipe.settings.get(_UNCLEAN, unclean) != unclean:
                    continue
                if recipe.fits(self._fixed) and recipe.is_destructive == may_destroy:
                    yield aim, recipe
            borrowed = self._borrower.plan(self._fixed)
            # A borrowed hold would also shorten the bursts.
            if borrowed and not (self._has_bursts and "hold" in borrowed.settings):
                yield "", borrowed
        yield "", Recipe()

    def _openings(self) -> Iterator[tuple[str, Recipe]]:
        """Yield the openings that are due with their keys, those that the store had least first."""
        keys = {_opening_key(name, self._fixed): recipe for name, recipe in OPENINGS.items()}
        earlier = Counter({key: self.space.earlier.get(key, 0) for key in keys})
        for key in sorted(keys, key=earlier.__getitem__):
            recipe = keys[key]
            if _UNCLEAN in self._fixed or not self._unclean_election:
                is_due = self._step % 2 == 0 and recipe.settings.get(_UNCLEAN) in (
                    None, self._fixed.get(_UNCLEAN),
                )  # fmt: skip
            else:
                # Only this run of six may have unclean election, whichever opening is next.
                is_due = _UNCLEAN in recipe.settings and earlier[key] < max(1, *earlier.values())
            is_possible = recipe.fits(self._fixed) and (self._can_tour or not recipe.tour)
            if is_due and is_possible and not self._uses[key]:
                yield key, recipe

    def _aims(self) -> Iterator[str]:
        """Yield the situations to aim at, most urgent first."""
        if self._turn in _STEERED_TURNS:
            reached = {name for names in self.reached.values() for name in names}
            aims = [name for name in RECIPES if name not in reached]
            Random(f"{self._stream}/aim").shuffle(aims)  # noqa: S311 (seeded, not a secret)
            # The rotation reaches a single fault soon, but rarely a particular pattern.
            yield from sorted(aims, key=lambda name: (self._uses[name], not RECIPES[name].patterns))

    def _sample(self, stream: str, recipe: Recipe) -> tuple[Flags, int, dict[str, float]]:
        space, repeated = self.space, self._repeated
        seed = space.shard.next_seed(Random(f"{stream}/seed"))  # noqa: S311 (seeded, not a secret)
        flags = fixed = recipe.added_to(self._fixed)
        kafka = space.kafka
        if recipe.upgrades:
            kafka, recipe = _release_before(space.kafka, fixed), self._upgrading(recipe)
            flags = fixed = {**fixed, "kafka": kafka, "kafka_dist": None}
        if space.draws:
            flags = sample_flags(
                fixed, stream, clusters=f"{space.seed}{space.shard.suffix}", kafka=kafka,
                cluster=(self.number - 1) // (RUNS_PER_CLUSTER * space.jobs),
                preferred={_UNCLEAN: self._unclean_election, **recipe.preferred},
            )  # fmt: skip
        if repeated is not None:
            seed = repeated.seed
            flags |= {name: value for name, value in repeated.flags.items() if name in _FAULT_FLAGS}
        elif isinstance(recipe, ClientRecipe):
            flags = recipe.with_clients(flags, self._fixed)
            flags = self._swarm_flags(flags, stream, recipe) | flags
        elif space.swarms:
            is_fixed = recipe.is_complete or recipe.tour or recipe in (APP, FULL_SPEED)
            if self.borrows and not is_fixed:
                flags = dict(self._borrower.with_settings(flags))
            flags = self._swarm_flags(flags, stream, recipe) | flags
        return flags, seed, space.kinds(flags, seed, fixed)

    def _swarm_flags(self, flags: Flags, stream: str, recipe: Recipe) -> dict[str, Any]:
        tests_client = isinstance(recipe, ClientRecipe)
        swarm = (AppSwarm if recipe is APP else ClientSwarm if tests_client else Swarm)(
            # The scenario's own faults may not suit this cluster, and are replaced anyway.
            scenario=self.space.make({**flags, "faults": OUTAGES[0]}, topic_of(1, None)),
            random=Random(f"{stream}/swarm"),  # noqa: S311 (seeded, not a secret)
            stream=f"{self.space.seed}{self.space.shard.suffix}",
            index=self.number - 1,
            uses=self._uses,
            failed_checks=self.space.failed_checks,
            impossible=self.space.impossible,
            avoided={*self.avoided, *(self.avoided_in_openings if recipe.is_complete else ())},
        )
        if recipe.tour:
            return tour_flags(recipe.tour, swarm)
        if not all(map(swarm.can_inject, (*recipe.faults, *recipe.dense_faults))):
            raise UsageError("This cluster or machine lacks a fault that the situation needs.")
        faults = [*recipe.faults, *filter(swarm.can_inject, recipe.optional_faults)]
        patterns = list(recipe.patterns)
        if ON_REQUEST in patterns:
            faults += swarm.triggers(_OPENING_TRIGGERS)
        if not recipe.is_complete:
            faults = swarm.faults(is_destructive=self._turn in _DESTRUCTIVE_TURNS, required=faults)
            patterns = swarm.patterns(faults, required=patterns)
            if self._has_bursts and not (tests_client or recipe is APP):
                faults += filter(swarm.can_inject, [BURST])
        # The brokers of a program are not under test, and full speed needs all the CPU.
        if recipe not in (APP, FULL_SPEED):
            faults += swarm.delays(recipe.delayed)
        texts = {"faults": faults, "patterns": patterns}
        if self._turn != _TURN_WITHOUT_DENSE:
            texts["dense_faults"] = swarm.dense_faults(required=recipe.dense_faults)
        return {name: ",".join(each) for name, each in texts.items() if each}


def _release_before(kafka: str, flags: Flags) -> str:
    """Return the release on which a cluster starts that is upgraded to the search's."""
    previous = previous_release(kafka)
    if previous is None or any(map(flags.get, _EXCLUDE_UPGRADES)):
        raise UsageError("This cluster cannot start on the previous release.")
    return previous


def purposes_of(settings: Mapping[str, Any]) -> list[str]:
    """Return the purpose of a stored run, or the openings that it fits if it has none stored."""
    if purpose := settings.get("purpose"):
        return [purpose]
    flags = settings["flags"]
    return [_opening_key(name, flags) for name, each in OPENINGS.items() if each.produced(flags)]


def _opening_key(name: str, flags: Flags) -> str:
    return f"opening: {name} ({flags.get('workload') or 'send_poll'})"


def _dense_texts(flags: Flags) -> list[str]:
    """Return the dense faults that the swarm chose, none of which contains a comma."""
    return list(filter(None, str(flags.get("dense_faults", "")).split(",")))


def _plan_kinds(scenario: Scenario, seed: int) -> dict[str, float]:
    """Return a key for each combination of fault, target, trigger and failpoint, with weight 1."""
    keys, previous = [], ""
    for step in plan(scenario, seed):
        if step.dense:
            continue
        fault, target = (describe(part)["name"] for part in (step.fault, step.target))
        keys += [f"{_FAULT_KEY}{fault}", f"{_PATTERN_KEY}{step.pattern}"]
        if step.lane != "faults":
            # An operation's target matters little, and it follows no other fault.
            continue
        hooks = fault_hooks(step.fault)
        if place := hooks.point or hooks.api:
            keys.append(f"{fault} at {place}")
        if step.after is None:
            keys.append(f"{fault} on {target}")
        else:
            event = describe(step.after.event)["name"]
            keys.append(f"{previous}, after {event} {fault} on {target}")
        previous = f"{fault} on {target}"
    return dict.fromkeys(keys, 1.0)
