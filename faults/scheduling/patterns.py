"""The built-in patterns: short sequences of faults in which one step waits for an event.

Most windows for data loss last under a second, so independent random faults rarely hit them.
"""

from dataclasses import dataclass, replace

from faults.crash_at import CrashAt
from faults.failpoints.catalog import built_in_failpoint
from faults.fetch_stall import FetchStall
from faults.link import Link
from faults.pause_at import PauseAt
from faults.request_hold import RequestHold
from faults.response_delay import ResponseDelay
from faults.scheduling.events import BrokerAnswers, FaultHit, Healed, IsrGrew, IsrShrank
from faults.scheduling.targets import (
    AllBrokers,
    CoordinatorOf,
    FollowerOf,
    IsrButOneFollower,
    IsrDownTo,
    LastHit,
    LeaderOf,
    OutOfSync,
    Receivers,
    TransactionCoordinatorOf,
    TwoFollowers,
    WholeIsr,
)
from faults.support.request_selection import RequestFault
from harness.core.event import Event
from harness.core.fault import Fault, FaultTraits, Target, fault_traits
from harness.core.fault_hooks import fault_hooks
from harness.core.pattern import Deck, is_elected, pattern
from harness.core.scenario import LONGEST_WAIT_S, After, Step
from harness.core.support.registry import registered_name

_PARTITION_LEAD_S = 1.0
"""Time for a partition to take effect before the leader is hit."""
_OVERLAP_S = 1.0
"""Time for a fault to take effect before the previous one is healed."""
_WRITES_S = 4.0
"""Time for producers to find a new leader and write to it."""
_ARM_S, _REJOIN_S = 1.0, 10.0
"""Time to arm a failpoint, and for a restarted follower to rejoin the ISR."""
_REQUEST_S = 3.0
"""The hold of a fault that waits for one request. Without a hit, it is extended."""
_RESTART_S = 5.0
"""Time for a crashed broker to start again."""
_LATE_S = 5.0
"""How long after a fault's hold to keep waiting for the event that it should cause."""


@pattern("each_role")
@dataclass(frozen=True, slots=True)
class EachRole:
    """Hit a leader, the controller and each coordinator in turn, until a successor is in use.

    A crash is healed almost at once: the broker cannot register again before it has lost its roles.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return Successor().fits(fault, deck) and not fault_traits(fault).hits_code

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        is_crash = fault_traits(fault).ends_lead_by == "crash"
        targets = [target for target in deck.targets if is_elected(target)]
        steps: list[Step] = []
        at_s = 0.0
        while targets:
            target = deck.one_of(f"target {len(steps)}", targets)
            targets = [other for other in targets if type(other) is not type(target)]
            replaced_s = round(deck.long_hold_s(f"hold {len(steps)}") + _WRITES_S, 1)
            hold_s = _OVERLAP_S if is_crash else replaced_s
            steps.append(Step(at_s=at_s, fault=fault, target=target, hold_s=hold_s))
            at_s = round(at_s + hold_s + (_RESTART_S if is_crash else _OVERLAP_S), 1)
        return tuple(steps)


@pattern("successor")
@dataclass(frozen=True, slots=True)
class Successor:
    """Hit a leader, controller or coordinator, then its successor 0 to 2 s after the election."""

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return fault_traits(fault).causes_elections and any(map(is_elected, deck.targets))

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        target, election = deck.elected("target")
        hold_s, other = deck.long_hold_s("hold"), deck.fault("next fault")
        return (
            Step(at_s=0, fault=fault, target=target, hold_s=hold_s),
            _following(election, other, target, deck, within_s=hold_s + _LATE_S),
        )


@pattern("returned")
@dataclass(frozen=True, slots=True)
class Returned:
    """Hit a follower, then the leader as soon as the follower is back."""

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return _has_partition(fault, deck)

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        leader = _partition(deck)
        key = leader.topic, leader.partition
        recovery = deck.one_of("event", (IsrGrew(*key), *_recovery_events(fault)))
        return (
            Step(at_s=0, fault=fault, target=FollowerOf(*key), hold_s=deck.long_hold_s("hold")),
            _following(recovery, deck.fault("next fault"), leader, deck),
        )


@pattern("recovering")
@dataclass(frozen=True, slots=True)
class Recovering:
    """Hit one target, then another while the first recovers."""

    def fits(self, fault: Fault, deck: Deck) -> bool:  # noqa: ARG002 (protocol signature)
        return not fault_traits(fault).cuts_clients

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        recovery = deck.one_of("event", _recovery_events(fault))
        other = deck.fault("next fault")
        return (
            Step(
                at_s=0,
                fault=fault,
                target=deck.target("target", fault),
                hold_s=deck.hold_s_of("hold"),
            ),
            _following(recovery, other, deck.target("next target", other), deck),
        )


@pattern("relapse")
@dataclass(frozen=True, slots=True)
class Relapse:
    """Hit a follower, heal it, and hit it again before it has caught up."""

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return _has_partition(fault, deck)

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        leader = _partition(deck)
        key = leader.topic, leader.partition
        return (
            Step(at_s=0, fault=fault, target=FollowerOf(*key), hold_s=deck.long_hold_s("hold")),
            _following(Healed(), fault, OutOfSync(*key), deck),
        )


@pattern("last_in_sync")
@dataclass(frozen=True, slots=True)
class LastInSync:
    """Hit all followers of a partition, then destroy data on the last in-sync replica.

    A plain crash would lose nothing: the replica would lead again with all acknowledged records.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return _has_partition(fault, deck) and not fault_traits(fault).destroys_data

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        leader = _partition(deck)
        key = leader.topic, leader.partition
        hold_s, destroying = 2 * deck.long_hold_s("hold"), deck.destroying("next fault")
        shrank = IsrShrank(*key, replicas=1)
        return (
            Step(at_s=0, fault=fault, target=IsrDownTo(1, *key), hold_s=hold_s),
            _following(shrank, destroying, leader, deck, within_s=hold_s + _LATE_S),
        )


@pattern("stale_replica")
@dataclass(frozen=True, slots=True)
class StaleReplica:
    """Hit a follower until it has missed records, then the whole ISR just before it returns.

    The only live replica then lacks acknowledged records, and may lead only by unclean election.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        traits = fault_traits(fault)
        # A partition cannot be confirmed as healed while the other replicas are down.
        is_plain = not (traits.cuts_links or traits.destroys_data or traits.hits_code)
        return is_plain and _has_partition(fault, deck)

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        leader = _partition(deck)
        key = leader.topic, leader.partition
        hold_s = round(deck.long_hold_s("hold") + _OVERLAP_S, 1)
        first = Step(at_s=0, fault=fault, target=FollowerOf(*key), hold_s=hold_s)
        second = _before_healing(first, WholeIsr(*key), hold_s=deck.long_hold_s("next hold"))
        return first, replace(second, fault=deck.only(_can_overlap_partition).fault("next fault"))


@pattern("alternation")
@dataclass(frozen=True, slots=True)
class Alternation:
    """Hit `turns` successive leaders, each as soon as the previous one is back."""

    turns: int = 3

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return _has_partition(fault, deck)

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        leader = _partition(deck)
        event = deck.one_of("event", _recovery_events(fault))
        return tuple(
            Step(
                at_s=0,
                fault=fault,
                target=leader,
                hold_s=deck.hold_s_of(f"hold {turn}"),
                after=After(event=event, delay_s=deck.delay_s(f"delay {turn}")) if turn else None,
            )
            for turn in range(self.turns)
        )


@pattern("stale_leader")
@dataclass(frozen=True, slots=True)
class StaleLeader:
    """Crash all replicas but one, then two leaders in turn; needs `--unclean-election on`.

    Each leader crashes one second before the previous victims are healed. A returning replica has
    no leader to fetch from and is elected from outside the ISR, so replicas write the same offsets
    in epochs unknown to each other (KIP-279).
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        # A shutdown or a freeze takes effect too late, and overlapping partitions share a link.
        traits = fault_traits(fault)
        is_crash = traits.ends_lead_by == "crash" and not traits.destroys_data
        return deck.unclean_election and is_crash and _has_partition(fault, deck)

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        leader = _partition(deck)
        # An election shrinks the ISR at once; a leader that stays may wait for the lag limit.
        others = IsrButOneFollower(leader.topic, leader.partition)
        alone_s = round(deck.long_hold_s("hold") + _WRITES_S, 1)
        # The stale leader is elected, and then writes about as much as it has missed.
        stale_s = round(deck.long_hold_s("next hold") + alone_s, 1)
        first = Step(at_s=0, fault=fault, target=others, hold_s=alone_s)
        second = _before_healing(first, leader, hold_s=stale_s)
        return (
            first,
            second,
            _before_healing(second, leader, hold_s=deck.long_hold_s("last hold")),
        )


@pattern("brief_leader")
@dataclass(frozen=True, slots=True)
class BriefLeader:
    """Like `stale_leader`, but hit the stale leader 0 to 2 s after its election.

    Its epoch may then have no records. A fault that leaves the process running is preferred,
    because log recovery removes such an epoch.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return StaleLeader().fits(fault, deck)

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        first, second, _ = StaleLeader().steps(fault, deck)
        leader = _partition(deck)
        other = deck.only(_keeps_running).fault("last fault")
        last = _following(leader.election(), other, leader, deck, within_s=first.hold_s + _LATE_S)
        # With equal holds, the previous leader is back before the stale one.
        second = replace(second, hold_s=first.hold_s)
        return first, second, replace(last, at_s=second.at_s, hold_s=first.hold_s)


@pattern("divided")
@dataclass(frozen=True, slots=True)
class Divided:
    """Stop replication between two followers, then hit the leader and its successor.

    The other follower stays in the ISR but cannot fetch from the new leader. No fault destroys
    data, so any loss is Kafka's own truncation. A fault that drops only fetches is preferred: in
    ZooKeeper mode, a full partition may hide the controller and thus the election.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        traits = fault_traits(fault)
        is_best = traits.reads_requests or not any(map(_stalls_fetches, deck.faults))
        has_followers = any(isinstance(target, TwoFollowers) for target in deck.targets)
        return traits.hits_pairs and traits.cuts_links and is_best and has_followers

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        followers = [target for target in deck.targets if isinstance(target, TwoFollowers)]
        pair = deck.one_of("partition", followers)
        if isinstance(fault, FetchStall | Link):
            # If one broker leads every partition, the link is idle until the election.
            fault = replace(fault, quiet=True)
        leader = LeaderOf(pair.topic, pair.partition)
        hold_s = deck.long_hold_s("first hold")
        partition_s = round(_PARTITION_LEAD_S + hold_s + deck.hold_s_of("hold"), 1)
        election, other = leader.election(), deck.only(_can_overlap_partition).fault("last fault")
        last = _following(election, other, leader, deck, within_s=hold_s + _LATE_S)
        return (
            Step(at_s=0, fault=fault, target=pair, hold_s=partition_s),
            Step(
                at_s=_PARTITION_LEAD_S,
                fault=deck.only(_keeps_disks).fault("next fault"),
                target=leader,
                hold_s=hold_s,
            ),
            replace(last, at_s=_PARTITION_LEAD_S, hold_s=deck.long_hold_s("next hold")),
        )


@pattern("blackout")
@dataclass(frozen=True, slots=True)
class Blackout:
    """Hit all brokers at once, then the first leader that is elected.

    Never with a fault that destroys data: no contract survives that on every broker.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        traits = fault_traits(fault)
        is_harmless = traits.stops_process and not traits.destroys_data
        return is_harmless and _has_partition(fault, deck)

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        leader = _partition(deck)
        return (
            Step(at_s=0, fault=fault, target=AllBrokers(), hold_s=deck.hold_s_of("hold")),
            _following(leader.election(), deck.fault("next fault"), leader, deck),
        )


@pattern("late")
@dataclass(frozen=True, slots=True)
class Late:
    """Partition clients from a coordinator until they retry, so that old requests arrive late.

    TCP can retransmit the original request after the heal, up to the partition's duration later.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        return fault_traits(fault).cuts_clients and bool(_coordinators(deck))

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        target = deck.one_of("coordinator", _coordinators(deck))
        if fault_hooks(fault).api and Receivers() in deck.targets:
            # The API may belong to another coordinator, and a coordinator may move.
            target = Receivers()
        return (Step(at_s=0, fault=fault, target=target, hold_s=deck.outlasting_s("hold")),)


@pattern("on_request")
@dataclass(frozen=True, slots=True)
class OnRequest:
    """Hit one request with a request fault, then at once the broker that received it.

    The request fault decides the moment: `request_hold` keeps the request from the broker, and
    `response_delay` and `response_drop` act once the broker has handled it.
    """

    def fits(self, fault: Fault, deck: Deck) -> bool:
        has_outage = any(map(_can_follow_request, map(fault_traits, deck.faults)))
        return isinstance(fault, RequestFault) and has_outage

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        assert isinstance(fault, RequestFault)  # noqa: S101 (see fits)
        if isinstance(fault, RequestHold | ResponseDelay):
            # Keep the request in flight while the harness notices it and injects the outage.
            fault = replace(fault, ms=max(fault.ms or 0, int(_REQUEST_S * 1000)))
        return (
            Step(at_s=0, fault=replace(fault, limit=1), target=Receivers(), hold_s=_REQUEST_S),
            Step(
                at_s=0,
                fault=deck.only(_can_follow_request).fault("next fault"),
                target=LastHit(),
                hold_s=deck.long_hold_s("next hold"),
                after=After(event=FaultHit(registered_name(fault)), delay_s=0.0),
            ),
        )


@pattern("tripwire")
@dataclass(frozen=True, slots=True)
class Tripwire:
    """Arm a failpoint that needs another fault, then hit another replica to reach it.

    A point of the leader is reached when a follower leaves or rejoins the ISR, and any other point
    when the leader changes.
    """

    point: str = "isr_change_sent"

    def __post_init__(self) -> None:
        built_in_failpoint(self.point)  # An unknown name is rejected.

    def fits(self, fault: Fault, deck: Deck) -> bool:
        can_arm = isinstance(fault, CrashAt | PauseAt) and fault.point is None
        has_partition = any(isinstance(target, LeaderOf) for target in deck.targets)
        return can_arm and has_partition and any(map(_triggers, map(fault_traits, deck.faults)))

    def steps(self, fault: Fault, deck: Deck) -> tuple[Step, ...]:
        assert isinstance(fault, CrashAt | PauseAt)  # noqa: S101 (see fits)
        leader = _partition(deck)
        follower = FollowerOf(leader.topic, leader.partition)
        is_leader = built_in_failpoint(self.point).role == "leader"
        armed, other = (leader, follower) if is_leader else (follower, leader)
        hold_s = round(deck.long_hold_s("hold") + _WRITES_S, 1)
        trigger = deck.only(_triggers).fault("next fault")
        return (
            Step(
                at_s=0,
                fault=replace(fault, point=self.point),
                target=armed,
                hold_s=_ARM_S + hold_s + _REJOIN_S,
            ),
            Step(at_s=_ARM_S, fault=trigger, target=other, hold_s=hold_s),
        )


def _triggers(traits: FaultTraits) -> bool:
    return traits.causes_elections and not (traits.hits_code or traits.destroys_data)


def _can_follow_request(traits: FaultTraits) -> bool:
    # A failpoint strikes later, and an address cannot change while the proxy is in the path.
    return traits.causes_elections and not (traits.hits_code or traits.changes_address)


def _coordinators(deck: Deck) -> list[Target]:
    kinds = CoordinatorOf, TransactionCoordinatorOf
    return [target for target in deck.targets if isinstance(target, kinds)]


def _stalls_fetches(fault: Fault) -> bool:
    traits = fault_traits(fault)
    return traits.hits_pairs and traits.reads_requests


def _keeps_running(traits: FaultTraits) -> bool:
    return traits.causes_elections and not traits.stops_process


def _keeps_disks(traits: FaultTraits) -> bool:
    return not (traits.hits_pairs or traits.destroys_data)


def _can_overlap_partition(traits: FaultTraits) -> bool:
    """Return whether a fault can start on a broker that has a partitioned link.

    Another partition or a controlled shutdown would wait until the link is healed.
    """
    return _keeps_disks(traits) and not traits.cuts_links and traits.ends_lead_by != "shutdown"


def _following(
    event: Event, fault: Fault, target: Target, deck: Deck, *, within_s: float = LONGEST_WAIT_S
) -> Step:
    """Return a step that starts 0 to 2 s after an event."""
    return Step(
        at_s=0,
        fault=fault,
        target=target,
        hold_s=deck.hold_s_of("next hold"),
        after=After(event=event, delay_s=deck.delay_s("delay"), within_s=within_s),
    )


def _before_healing(step: Step, target: Target, *, hold_s: float) -> Step:
    """Return the fault of a step on another target, just before that step is healed."""
    return replace(step, at_s=step.at_s + step.hold_s - _OVERLAP_S, target=target, hold_s=hold_s)


def _recovery_events(fault: Fault) -> tuple[Event, ...]:
    """Return the events that show a victim's recovery."""
    return (BrokerAnswers(), Healed()) if fault_traits(fault).stops_process else (Healed(),)


def _has_partition(fault: Fault, deck: Deck) -> bool:
    has_partition = any(isinstance(target, LeaderOf) for target in deck.targets)
    return has_partition and fault_traits(fault).causes_elections


def _partition(deck: Deck) -> LeaderOf:
    leaders = [target for target in deck.targets if isinstance(target, LeaderOf)]
    return deck.one_of("partition", leaders)
