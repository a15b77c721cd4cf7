"""The protocol and registry of fault patterns, and the deck that their steps are sampled from."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Protocol, TypeVar, runtime_checkable

from harness.core.event import Event
from harness.core.fault import (
    Fault,
    FaultTraits,
    Target,
    describe,
    fault_traits,
    phrase,
    target_traits,
)
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Step
from harness.core.support.registry import Registry

_Thing = TypeVar("_Thing", bound=Fault | Target | Event)

_ABOVE = (1.1, 1.6)
FAR_ENOUGH = _ABOVE[1]
"""A hold of this multiple of a timeout is sure to exceed it."""
_FAR_ABOVE = (1.5, 2.5)
_BANDS = (_ABOVE, _ABOVE, _ABOVE, (2.0, 2.5), (0.5, 0.9))
"""Ranges to sample a hold from, as multiples of a timeout: just above, far above and below."""
_FAILOVER_SHARE = 0.85
_LONGEST_DELAY_S = 2.0
_ABRUPT = frozenset({"crash", "power loss"})
_ABRUPT_WEIGHT = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Deck:
    """The choices that one pattern's steps are sampled from.

    Each draw has a name and its own random stream, and so does each candidate. Adding a candidate
    therefore changes only the draws that it wins.

    Attributes:
        stream: the prefix of this pattern's random streams.
        limits_s: the timeouts that holds are sampled around.
        waits_s: the clients' timeouts, including those too long for `limits_s`.
        hold_s: the minimum and maximum hold; overrides `limits_s`.
        failover_s: the cluster's shortest timeout, if short holds are preferred.
    """

    stream: str
    faults: tuple[Fault, ...]
    targets: tuple[Target, ...]
    limits_s: tuple[float, ...] = ()
    waits_s: tuple[float, ...] = ()
    hold_s: tuple[float, float] | None = None
    unclean_election: bool = True
    failover_s: float | None = None

    def fault(self, draw: str) -> Fault:
        """Return a fault, preferring those that take the roles from their victim."""
        others = [fault for fault in self.faults if fault_traits(fault).causes_elections]
        return self.one_of(draw, others or self.faults)

    def destroying(self, draw: str) -> Fault:
        """Return a fault that destroys data; failing that an abrupt one, or else any."""
        destroying = [fault for fault in self.faults if fault_traits(fault).destroys_data]
        candidates = destroying or [fault for fault in self.faults if _is_abrupt(fault)]
        return self.one_of(draw, candidates) if candidates else self.fault(draw)

    def only(self, is_wanted: Callable[[FaultTraits], bool]) -> "Deck":
        """Return a deck of the matching faults, or of all faults if none matches."""
        faults = tuple(fault for fault in self.faults if is_wanted(fault_traits(fault)))
        return replace(self, faults=faults or self.faults)

    def target(self, draw: str, fault: Fault) -> Target:
        """Return a target that suits the fault."""
        return self.one_of(draw, fitting(fault, self.targets))

    def elected(self, draw: str) -> tuple[Target, Event]:
        """Return a target with an elected role, and the event of its successor's election."""
        target = self.one_of(draw, [t for t in self.targets if is_elected(t)])
        assert isinstance(target, Elected)  # noqa: S101 (filtered above)
        return target, target.election()

    def hold_s_of(self, draw: str) -> float:
        """Return a hold, rounded to 0.1 s."""
        random = self._random(draw)
        if self.hold_s is not None:
            return round(random.uniform(*self.hold_s), 1)
        low, high = random.choice(_BANDS)
        return round(random.choice(self.limits_s) * random.uniform(low, high), 1)

    def long_hold_s(self, draw: str) -> float:
        """Return a hold that the cluster is likely to notice.

        It is the longest of three samples or, in most cases where short holds are preferred, just
        long enough for a failover.
        """
        random = self._random(draw)
        if self.hold_s is None and self.failover_s and random.random() < _FAILOVER_SHARE:
            return round(self.failover_s * random.uniform(*_FAR_ABOVE), 1)
        return max(self.hold_s_of(f"{draw} {turn}") for turn in range(3))

    def outlasting_s(self, draw: str) -> float:
        """Return a hold long enough for requests sent early in it to time out, if possible."""
        if self.hold_s is not None or not self.waits_s:
            return self.hold_s_of(draw)
        random = self._random(draw)
        return round(max(self.waits_s) * random.uniform(*_FAR_ABOVE), 1)

    def delay_s(self, draw: str) -> float:
        """Return a step's delay after its event: 0 to 2 s, with a median of 0.5 s."""
        random = self._random(draw)
        return round(_LONGEST_DELAY_S * random.random() ** 2, 2)

    def one_of(self, draw: str, things: Sequence[_Thing]) -> _Thing:
        """Return one of the given faults, targets or events."""
        return pick(f"{self.stream}/{draw}", things)

    def _random(self, draw: str) -> Random:
        return Random(f"{self.stream}/{draw}")  # noqa: S311 (seeded, not a secret)


@runtime_checkable
class Pattern(Protocol):
    """A sequence of related faults: a frozen dataclass whose fields are parameters."""

    def fits(self, fault: Fault, deck: Deck) -> bool:
        """Return whether the pattern can begin with a fault, given the rest of the deck."""

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        """Return the steps, starting with this fault at time 0. Deterministic for a given deck."""


@runtime_checkable
class Elected(Protocol):
    """A target with an elected role."""

    def election(self) -> Event:
        """Return the election of its successor."""


def is_elected(target: Target) -> bool:
    """Return whether a target has an elected role."""
    # isinstance() with a protocol is too slow for the tens of thousands of calls in planning.
    return callable(getattr(target, "election", None))


def fitting(fault: Fault, targets: Sequence[Target]) -> tuple[Target, ...]:
    """Return the targets that suit a fault: pairs for a fault on a link, and otherwise the rest."""
    if own_target := fault_hooks(fault).own_target:
        return (own_target,)
    traits = fault_traits(fault)
    reserved = tuple(target for target in targets if target_traits(target).for_requests)
    if reserved and traits.hits_requests:
        return reserved
    return tuple(
        target
        for target in targets
        if target_traits(target).hits_pairs == traits.hits_pairs
        and not (target_traits(target).for_requests or target_traits(target).is_app)
        and not (target_traits(target).hits_all and traits.cuts_links)
    )


def pick(stream: str, things: Sequence[_Thing]) -> _Thing:
    """Return the candidate with the highest random number; each has its own stream.

    The streams ignore the run's topic and group names, so a seed gives the same plan when a run is
    repeated on one cluster with a new topic.
    """
    seen: Counter[str] = Counter()
    streams = []
    for thing in things:
        key = _stream_key(thing)
        # Candidates that differ only in those names still need separate streams.
        streams.append(f"{stream}/{key}" + f"/{seen[key]}" * bool(seen[key]))
        seen[key] += 1
    numbers = [lot(*each) for each in zip(streams, things, strict=True)]
    return things[max(range(len(things)), key=numbers.__getitem__)]


def _stream_key(thing: object) -> str:
    described = describe(thing)
    named = {
        name: _NAMES.get(name, value) if value is not None else None
        for name, value in described["parameters"].items()
    }
    return phrase({**described, "parameters": named})


def lot(stream: str, thing: object) -> float:
    """Return a candidate's weighted random number between 0 and 1; the highest wins.

    Crashes and power losses have triple weight, because they open the shortest race windows.

    Source: P. Efraimidis, P. Spirakis, Weighted random sampling with a reservoir, 2006.
    """
    weight = _ABRUPT_WEIGHT if _is_abrupt(thing) else 1
    number: float = Random(stream).random() ** (1 / weight)  # noqa: S311 (seeded, not a secret)
    return number


def _is_abrupt(thing: object) -> bool:
    traits = getattr(thing, "traits", None)
    return isinstance(traits, FaultTraits) and traits.ends_lead_by in _ABRUPT


_NAMES = {"topic": "orders", "group": "orders-group"}
"""Fixed substitutes for a run's own names in stream keys."""

PATTERNS: Registry[Callable[..., Pattern]] = Registry("pattern", "faults.scheduling")
pattern = PATTERNS.register


@pattern("alone")
@dataclass(frozen=True, slots=True)
class Alone:
    """One fault on its own; the default."""

    def fits(self, fault: Fault, deck: Deck) -> bool:  # noqa: ARG002 (protocol signature)
        return True

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        target = deck.target("target", fault)
        own_s = None if deck.hold_s else fault_hooks(fault).own_hold_s
        return (Step(at_s=0, fault=fault, target=target, hold_s=own_s or deck.hold_s_of("hold")),)
