"""What the earlier runs of a search had and reached."""

from collections import Counter
from collections.abc import Collection, Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from harness.core.fault import Fault
from harness.core.settings.record import RunSettings
from kafka_chaos.campaigns.search.leads import FOLLOW_UP, Lead

_KNOWN_PENALTY = 3
"""The choices of a run with only known findings count as used this many more times."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Choice:
    """The settings and seed of one run.

    Attributes:
        kinds: a key for each choice that they make, such as a fault on a target.
        purpose: the key of its opening or of the lead that it follows up, and otherwise empty.
    """

    settings: RunSettings
    seed: int
    kinds: frozenset[Hashable]
    purpose: str = ""

    @property
    def is_follow_up(self) -> bool:
        return self.purpose.startswith(FOLLOW_UP)


@dataclass(frozen=True, kw_only=True)
class History:
    """The earlier runs, by their number from 1.

    Attributes:
        reached: by run, its situations. Runs whose verification may be pending are left out, so
            that the choice of the next is deterministic.
        with_known_findings: those of the same runs that found only what is known.
        avoided, avoided_in_openings: see `Swarm`.
        leads: those of the same runs, the most suspicious first.
    """

    chosen: Mapping[int, Choice] = field(default_factory=dict)
    reached: Mapping[int, Collection[str]] = field(default_factory=dict)
    with_known_findings: Collection[int] = ()
    avoided: Collection[Fault] = ()
    avoided_in_openings: Collection[Fault] = ()
    leads: Sequence[Lead] = ()

    @cached_property
    def uses(self) -> Counter[Hashable]:
        """By kind of choice, the number of runs that had it."""
        uses = Counter[Hashable]()
        for number, choice in self.chosen.items():
            times = 1 + _KNOWN_PENALTY * (number in self.with_known_findings)
            uses.update(dict.fromkeys(choice.kinds, times))
        return uses
