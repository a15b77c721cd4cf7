"""The kinds of run that take turns, so that even a short search has each of them."""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import count

from harness.core.scenario import Scenario
from harness.core.settings.record import RunSettings
from harness.core.support.rotation import cycled
from kafka_chaos.campaigns.shared.shard import WHOLE, Shard
from kafka_chaos.configuration.configure import MakeScenario, configure


@dataclass(frozen=True, slots=True, kw_only=True)
class SearchSpace:
    """What a search chooses from; see `Search`. `swarms` means that it also chooses the faults.

    `impossible` names the faults that earlier runs could not inject. `earlier` has, by purpose,
    the number of runs in the store's earlier searches.
    """

    settings: RunSettings
    kafka: str
    seed: int
    make: MakeScenario = configure
    shard: Shard = WHOLE
    draws: bool = True
    swarms: bool = True
    workloads: Sequence[str] = ()
    failed_checks: Collection[str] = ()
    jobs: int = 1
    impossible: Collection[str] = ()
    earlier: Mapping[str, int] = field(default_factory=dict)

    @property
    def stream(self) -> str:
        """Seeds every choice of the search."""
        return f"{self.seed}{self.shard.suffix}"

    def scenario(self, settings: RunSettings) -> Scenario:
        """Return the scenario of a candidate. Raises UsageError if it cannot run."""
        return self.make(settings.replace(topic="candidate"))


@dataclass(frozen=True, slots=True, kw_only=True)
class Turn:
    """What is decided about a run before anything is drawn.

    Attributes:
        index: the run's position, from 0.
        fixed: the user's settings and the run's workload, which no candidate changes.
        aims: it aims at a situation that the search has not reached.
        has_bursts: true for every second run. The openings take the others.
        has_unclean_election: unless the user has set it. It excuses most losses, so it is rare.
    """

    index: int = 0
    fixed: RunSettings = field(default_factory=RunSettings)
    aims: bool = False
    is_destructive: bool = False
    is_at_full_speed: bool = False
    has_dense_faults: bool = True
    has_bursts: bool = False
    has_unclean_election: bool = False


_TURNS = (
    Turn(aims=True, is_destructive=True),
    Turn(aims=True),
    Turn(aims=True),
    Turn(is_at_full_speed=True),
    Turn(is_destructive=True, has_dense_faults=False),
    Turn(),
)


def turn_of(space: SearchSpace, index: int) -> Turn:
    """Return the turn of a run. Each workload has every turn before it has one again."""
    workloads: Sequence[str | None] = space.workloads or [space.settings.workload_name]
    lap, place = divmod(index, len(workloads))
    workload = workloads[(space.seed + space.shard.index + place) % len(workloads)]
    # If the period had a factor in common with the laps, the same workloads would always have it.
    period = next(n for n in count(len(_TURNS)) if math.gcd(n, len(workloads)) == 1)
    return replace(
        cycled(_TURNS, f"{space.stream}/turn/{place}", lap),
        index=index,
        fixed=space.settings.replace(workload_name=workload),
        has_bursts=(lap + place) % 2 == 1,
        has_unclean_election=(space.shard.index + index) % period == 0,
    )
