"""Give sampled runs what the openings set, so that it also occurs in other combinations."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from harness.campaigns.search.sampled_settings import Flags, is_built_in
from harness.campaigns.search.steering import OPENINGS, Recipe
from harness.campaigns.search.swarm import OUTAGES
from harness.core.errors import UsageError
from harness.core.scenario import Scenario
from harness.core.support.rotation import cycled
from harness.core.workload import transactional_ids_of

_TIMING = ("hold", "gap", "max_at_once", "duration")
_TOGETHER = (
    ("racks", "consumer_config"), ("delivery_timeout", "request_timeout"),
    ("group_reset", "commits"), ("log_dirs", "tiered"),
)  # fmt: skip
"""Settings that only have their effect together. Any other is borrowed on its own."""
_SAMPLED_ELSEWHERE = ("client", "assignor", "feature", "unclean_election")
"""Where these are unset, that is deliberate: they depend on the version or have their own turn."""
_TURNS = (True, *[False] * 5)


@dataclass(frozen=True, slots=True, kw_only=True)
class Borrower:
    """Borrows for one run.

    Attributes:
        make: builds the scenario for a set of flags, or raises UsageError.
        stream, index: as in `Swarm`. All candidates for a run borrow the same, because their
            comparison would always favour short holds.
    """

    make: Callable[[Flags], Scenario]
    stream: str
    index: int

    def plan(self, flags: Flags) -> Recipe | None:
        """Return, for one run in three, the timing, the targets or the upgrade of an opening."""
        plans = [each for each in _plans() if each.fits(flags)]
        has_turn = cycled((True, False, False), f"{self.stream}/borrow", self.index)
        if has_turn and plans:
            return cycled(plans, f"{self.stream}/borrowed plan", self.index // 3)
        return None

    def with_settings(self, flags: Flags) -> Flags:
        """Add each setting to one run in six, if `flags` leave it open and the run accepts it."""
        for names, recipes in _settings().items():
            stream = f"{self.stream}/borrow {names[0]}"
            recipe = cycled(recipes, f"{stream}/value", self.index // len(_TURNS))
            if cycled(_TURNS, stream, self.index) and recipe.fits(flags) and is_built_in(flags):
                with suppress(UsageError):
                    added = recipe.added_to(flags)
                    if not _is_harmful(names, self.make({**added, "faults": OUTAGES[0]})):
                        flags = added
        return flags


def _is_harmful(names: tuple[str, ...], scenario: Scenario) -> bool:
    # The openings' broker properties would expire the workload's own ids during an outage.
    return "broker_config" in names and bool(transactional_ids_of(scenario.workload))


def _settings() -> dict[tuple[str, ...], list[Recipe]]:
    """Return, by the names of a group, the openings' values for it."""
    left_out = {*_SAMPLED_ELSEWHERE, *_TIMING, "targets"}
    groups: dict[tuple[str, ...], list[Recipe]] = {}
    for opening in OPENINGS.values():
        settings: dict[str, Any] = {k: v for k, v in opening.settings.items() if k not in left_out}
        if "log_dirs" in opening.preferred:
            # Some releases refuse several directories with tiered storage.
            settings |= {"log_dirs": opening.preferred["log_dirs"], "tiered": None}
        for name in settings:
            names = next((g for g in _TOGETHER if name in g), (name,))
            recipe = Recipe(settings={each: settings[each] for each in names if each in settings})
            if recipe not in groups.setdefault(names, []):
                groups[names].append(recipe)
    return groups


def _plans() -> Iterator[Recipe]:
    """Yield each opening's way of scheduling faults.

    The swarm adds faults to a kill, which has an effect however short its hold is.
    """
    killing = Recipe(faults=OUTAGES[:1], patterns=("alone",))
    for opening in OPENINGS.values():
        if timing := {name: opening.settings[name] for name in _TIMING if name in opening.settings}:
            yield replace(killing, settings=timing, upgrades=opening.upgrades)
        if targets := opening.settings.get("targets"):
            # Only the opening's own workloads are sure to have these roles.
            yield replace(killing, settings={"targets": targets}, workloads=opening.workloads)
