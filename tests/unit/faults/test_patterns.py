"""Patterns: what follows what, and draws that one more kind of fault leaves as they are."""

from collections import Counter
from dataclasses import replace
from itertools import pairwise

import pytest

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.client_link import ClientLink
from faults.fetch_stall import FetchStall
from faults.link import Link
from faults.partition import Partition
from faults.power_loss import PowerLoss
from faults.response_drop import ResponseDrop
from faults.scheduling.patterns import (
    Alternation,
    Blackout,
    BriefLeader,
    Divided,
    EachRole,
    LastInSync,
    Late,
    Recovering,
    Relapse,
    Returned,
    StaleLeader,
    StaleReplica,
    Successor,
)
from faults.scheduling.targets import (
    AllBrokers,
    Controller,
    CoordinatorOf,
    FollowerOf,
    IsrButOneFollower,
    IsrDownTo,
    LeaderAndFollower,
    LeaderOf,
    OutOfSync,
    RandomBroker,
    Receivers,
    TransactionCoordinatorOf,
    TwoFollowers,
    WholeIsr,
)
from harness.core.errors import UsageError
from harness.core.fault import Fault, Target, describe
from harness.core.pattern import PATTERNS, Alone, Deck, Pattern, fitting
from harness.core.scenario import SCENARIOS, Step
from harness.core.schedule import Mix
from harness.run.nemesis import plan
from harness.run.pending_steps import opens_pattern
from tests.scenarios import configured

FAULTS: tuple[Fault, ...] = (BrokerKill(), BrokerStop(), Partition())
TARGETS = (LeaderOf("orders", 0), LeaderOf("orders", 1), Controller(), RandomBroker())
EVERYBODY = (*TARGETS, AllBrokers(), LeaderAndFollower("orders"), TwoFollowers("orders"))


def deck(stream: str = "7") -> Deck:
    return Deck(stream=stream, faults=FAULTS, targets=TARGETS, limits_s=(3.0,))


@pytest.mark.parametrize("stream", [str(n) for n in range(10)])
@pytest.mark.parametrize("name", sorted(set(PATTERNS) - {"tripwire", "on_request"}))
def test_a_pattern_begins_with_the_fault_it_was_given(name: str, stream: str) -> None:
    pattern = PATTERNS[name]()
    cards = replace(deck(stream), targets=(*EVERYBODY, CoordinatorOf("orders-group")))
    faults = BrokerStop(), BrokerKill(), Link(), ClientLink()
    first = next(fault for fault in faults if pattern.fits(fault, cards))

    steps = pattern.steps(first, cards)

    assert steps[0].fault == (Link(quiet=True) if name == "divided" else first)
    assert (steps[0].at_s, steps[0].after) == (0, None)
    assert all(step.after is not None or step.at_s > 0 for step in steps[1:])
    assert all(0 <= step.after.delay_s <= 2 for step in steps if step.after)
    # Two holds of 2.5 limits at most; a stale leader has 4 s more to write.
    assert all(1.5 <= step.hold_s <= (19 if name == "stale_leader" else 15) for step in steps)
    assert steps == pattern.steps(first, cards)


def _words(steps: tuple[Step, ...]) -> list[tuple[str, str]]:
    return [
        (describe(step.target)["name"], describe(step.after.event)["name"] if step.after else "")
        for step in steps
    ]


def test_clients_of_coordinators_are_cut_off_for_longer_than_they_wait() -> None:
    coordinators = CoordinatorOf("orders-group"), TransactionCoordinatorOf("transactor-0")
    cards = replace(deck(), targets=(*EVERYBODY, *coordinators), waits_s=(6.0, 10.0))

    strokes = [Late().steps(ClientLink(), replace(cards, stream=str(n)))[0] for n in range(40)]

    assert {step.target for step in strokes} == set(coordinators)
    assert all(15 <= step.hold_s <= 25 for step in strokes)
    assert not Late().fits(BrokerKill(), cards)
    assert not Late().fits(ClientLink(), deck())
    asked = replace(cards, hold_s=(2.0, 3.0))
    assert 2 <= Late().steps(ClientLink(), asked)[0].hold_s <= 3


def test_late_follows_the_requests_of_one_api_to_any_broker():
    coordinator = CoordinatorOf("orders-group")
    cards = replace(deck(), targets=(coordinator, Receivers()))

    assert Late().steps(ResponseDrop(api="SyncGroup"), cards)[0].target == Receivers()
    assert Late().steps(ResponseDrop(), cards)[0].target == coordinator


def test_client_faults_appear_only_in_the_pattern_alone() -> None:
    cards = replace(deck(), faults=(*FAULTS, ClientLink()), targets=EVERYBODY)

    fitting_it = {name for name in PATTERNS if PATTERNS[name]().fits(ClientLink(), cards)}

    assert fitting_it == {"alone"}
    assert all(cards.fault(str(n)) != ClientLink() for n in range(100))


def test_each_pattern_has_its_targets_and_events() -> None:
    kill, cards = BrokerKill(), deck()

    target, election = _words(Successor().steps(kill, cards))[1]
    assert (target, election) in {
        ("leader_of", "leader_elected"),
        ("controller", "controller_elected"),
    }
    assert [who for who, _ in _words(Returned().steps(kill, cards))] == ["follower_of", "leader_of"]
    assert _words(Relapse().steps(kill, cards)) == [("follower_of", ""), ("out_of_sync", "healed")]
    assert _words(LastInSync().steps(kill, cards)) == [
        ("isr_down_to", ""),
        ("leader_of", "isr_shrank"),
    ]
    assert [who for who, _ in _words(Alternation().steps(kill, cards))] == ["leader_of"] * 3
    cards = replace(cards, targets=EVERYBODY)
    assert _words(Divided().steps(Link(), cards)) == [
        ("two_followers", ""),
        ("leader_of", ""),
        ("leader_of", "leader_elected"),
    ]
    assert _words(Blackout().steps(kill, cards)) == [("all", ""), ("leader_of", "leader_elected")]


def test_a_division_lasts_until_the_second_leader_is_hit() -> None:
    for number in range(20):
        cards = replace(deck(str(number)), targets=EVERYBODY)
        cut, first, second = Divided().steps(Link(), cards)

        assert cut.hold_s >= first.at_s + first.hold_s
        assert second.after is not None


def test_blackouts_need_process_faults_and_divisions_need_links() -> None:
    cards = replace(deck(), targets=EVERYBODY)

    assert Blackout().fits(BrokerKill(), cards)
    assert not Blackout().fits(Partition(), cards)
    assert not Blackout().fits(PowerLoss(), cards)
    assert not LastInSync().fits(PowerLoss(), cards)
    assert all(Divided().fits(fault, cards) for fault in (Link(), FetchStall()))
    # A link may hide the election from a follower.
    assert not Divided().fits(Link(), replace(cards, faults=(*FAULTS, FetchStall())))
    assert not Divided().fits(BrokerKill(), cards)
    assert not Divided().fits(Link(), deck())


@pytest.mark.parametrize("fault", [Link, FetchStall])
def test_divided_accepts_a_link_that_is_idle_until_the_election(fault):
    first, *_ = Divided().steps(fault(), replace(deck(), targets=EVERYBODY))

    assert first.fault == fault(quiet=True)


@pytest.mark.parametrize("hold_s", [None, (0.4, 0.9)])
@pytest.mark.parametrize("stream", [str(n) for n in range(10)])
def test_a_stale_replica_comes_back_when_its_leader_is_gone(
    stream: str, hold_s: tuple[float, float] | None
) -> None:
    steps = StaleLeader().steps(BrokerKill(), replace(deck(stream), hold_s=hold_s))

    assert [who for who, _ in _words(steps)] == ["isr_but_one_follower", "leader_of", "leader_of"]
    assert steps[1].hold_s > steps[0].hold_s
    for before, step in pairwise(steps):
        assert before.at_s < step.at_s < before.at_s + before.hold_s
        assert before.at_s + before.hold_s - step.at_s < 1.01


@pytest.mark.parametrize("stream", [str(n) for n in range(5)])
def test_a_brief_leader_is_hit_after_its_election_without_a_restart(stream):
    _, second, last = BriefLeader().steps(BrokerKill(), deck(stream))

    assert (last.fault, last.after.event) == (Partition(), second.target.election())
    assert last.hold_s >= second.hold_s


def test_only_kills_make_stale_leaders() -> None:
    faults = (*FAULTS, BrokerPause(), PowerLoss(), Link())

    assert [f for f in faults if StaleLeader().fits(f, deck())] == [BrokerKill()]


@pytest.mark.parametrize("is_unclean", [True, False])
def test_stale_leaders_come_first_or_never_as_the_contract_says(is_unclean: bool) -> None:
    asked = dict(contract={"unclean_election": is_unclean}, duration_s=1200)

    for seed in range(5):
        dealt = [step.pattern for step in plan(configured("search", **asked), seed)]

        assert dealt[0] == "stale_leader" if is_unclean else "stale_leader" not in dealt


def test_stale_leaders_alone_are_refused_where_elections_are_clean() -> None:
    with pytest.raises(UsageError, match=r"No pattern \(stale_leader\).*unclean election off"):
        configured("search", patterns=("stale_leader",))


def test_crashes_and_losses_of_power_are_sampled_more_often() -> None:
    faults = (BrokerKill(), PowerLoss(), BrokerStop(), Partition())
    drawn = Counter(
        replace(deck(str(number)), faults=faults).fault("next fault") for number in range(400)
    )

    # Three of eight each, and one of eight each.
    assert min(drawn[BrokerKill()], drawn[PowerLoss()]) > 110
    assert max(drawn[BrokerStop()], drawn[Partition()]) < 90


@pytest.mark.parametrize("pattern", [Successor(), LastInSync()])
def test_the_wait_for_a_faults_event_ends_soon_after_the_fault(pattern: Pattern) -> None:
    first, second = pattern.steps(Partition(), deck())

    assert second.after is not None
    assert second.after.within_s == first.hold_s + 5


def test_the_last_replica_in_sync_loses_data_or_is_gone_at_once() -> None:
    faults = (BrokerKill(), PowerLoss(), BrokerStop(), Partition())
    decks = [replace(deck(str(number)), faults=faults) for number in range(40)]

    second = {LastInSync().steps(Partition(), cards)[1].fault for cards in decks}
    kept, cut = (
        LastInSync().steps(Partition(), replace(deck(), faults=faults))[1].fault
        for faults in [(BrokerKill(), BrokerStop()), (Partition(),)]
    )

    assert second == {PowerLoss()}
    assert kept == BrokerKill()
    assert cut == Partition()


@pytest.mark.parametrize(
    ("coordinator", "election"),
    [
        (CoordinatorOf("g"), "coordinator_elected"),
        (TransactionCoordinatorOf("t"), "transaction_coordinator_elected"),
    ],
)
def test_the_next_coordinator_is_hit_after_its_election(coordinator: Target, election: str) -> None:
    cards = Deck(stream="7", faults=FAULTS, targets=(coordinator, RandomBroker()), hold_s=(1, 2))

    first, second = Successor().steps(BrokerKill(), cards)

    assert first.target == second.target == coordinator
    assert second.after is not None
    assert describe(second.after.event)["name"] == election


@pytest.mark.parametrize("pattern", [Returned(), Relapse(), LastInSync(), StaleLeader()])
@pytest.mark.parametrize("stream", [str(n) for n in range(10)])
def test_all_steps_speak_of_one_partition(pattern: Pattern, stream: str) -> None:
    steps = pattern.steps(BrokerKill(), deck(stream))

    places = {
        (step.target.topic, step.target.partition)
        for step in steps
        if isinstance(step.target, (LeaderOf, FollowerOf, OutOfSync, IsrDownTo, IsrButOneFollower))
    }
    assert len(places) == 1


def test_a_pattern_that_fits_no_fault_is_rejected() -> None:
    with pytest.raises(UsageError, match=r"No pattern \(successor\) can be built"):
        Mix(faults=(BrokerKill(),), targets=(RandomBroker(),), patterns=(Successor(),))


def test_a_link_comes_in_patterns_that_hit_pairs() -> None:
    cards = Deck(
        stream="7", faults=(Link(),), targets=(LeaderAndFollower("orders"), *TARGETS), hold_s=(1, 2)
    )

    assert Alone().fits(Link(), cards)
    assert Recovering().fits(Link(), cards)
    assert [step.fault for step in Recovering().steps(Link(), cards)] == [Link(), Link()]
    assert not any(p.fits(Link(), cards) for p in (Successor(), Returned(), LastInSync()))


def test_no_links_are_left_to_cut_between_all_brokers() -> None:
    assert fitting(Partition(), (AllBrokers(), Controller())) == (Controller(),)
    assert fitting(BrokerKill(), (AllBrokers(), Controller())) == (AllBrokers(), Controller())


@pytest.mark.parametrize("seed", range(20))
def test_another_kind_comes_in_between_and_changes_no_other_draw(seed: int) -> None:
    def dealt(*faults: Fault) -> list[Step]:
        mix = Mix(faults=faults, targets=TARGETS, limits_s=(3.0,), gap_s=1.0)
        return list(mix.steps(seed, 300))

    few = [(s.fault, s.target, s.hold_s) for s in dealt(*FAULTS)]
    more = [(s.fault, s.target, s.hold_s) for s in dealt(*FAULTS, PowerLoss())]

    kept = [entry for entry in more if entry[0] != PowerLoss()]
    assert len(kept) < len(more)
    assert kept == few[: len(kept)]


@pytest.mark.parametrize("seed", range(20))
def test_the_steps_of_a_pattern_stay_together(seed: int) -> None:
    schedule = SCENARIOS["search"]().schedule

    steps = schedule.steps(seed, 90)

    assert [step.at_s for step in steps] == sorted(step.at_s for step in steps)
    assert steps[0].after is None
    for before, step in pairwise(steps):
        assert (step.after is None) == (step.at_s > before.at_s)


def test_a_division_destroys_no_data_and_its_last_step_is_unconstrained() -> None:
    faults = (BrokerKill(), BrokerStop(), PowerLoss(), Partition(), Link())
    first: set[str] = set()
    last: set[str] = set()
    for n in range(50):
        dealt = replace(deck(str(n)), faults=faults, targets=EVERYBODY)
        _, *strokes = Divided().steps(Link(), dealt)
        for step, names in zip(strokes, (first, last), strict=True):
            names.add(describe(step.fault)["name"])

    assert first == {"broker_kill", "broker_stop", "partition"}
    assert last == {"broker_kill"}


@pytest.mark.parametrize("seed", range(20))
def test_every_pattern_has_its_turn_however_few_faults_it_can_begin_with(seed: int) -> None:
    schedule = SCENARIOS["search"]().schedule
    assert isinstance(schedule, Mix)

    steps = schedule.steps(seed, 1200)
    begun = [steps[0].pattern]
    begun += [step.pattern for before, step in pairwise(steps) if opens_pattern(step, before)]

    names = {describe(pattern)["name"] for pattern in schedule.patterns}
    assert set(begun[: len(names)]) == names
    assert set(begun[len(names) : 2 * len(names)]) == names


@pytest.mark.parametrize("seed", range(5))
def test_a_step_during_a_partition_adds_no_time(seed: int) -> None:
    faults, targets = (FetchStall(), BrokerKill()), (TwoFollowers("orders"), LeaderOf("orders"))
    mix = Mix(faults=faults, targets=targets, patterns=(Divided(),), hold_s=(8, 8))

    cuts = [step for step in mix.steps(seed, 90) if isinstance(step.fault, FetchStall)]

    # Seventeen seconds of a cut, and what is left of the last stroke.
    assert len(cuts) == 4


@pytest.mark.parametrize("fault", [BrokerKill(), Partition()])
def test_each_role_is_hit_once_and_alone_until_it_has_been_replaced(fault):
    cards = replace(deck(), targets=(*TARGETS, CoordinatorOf("group")), failover_s=3.0)

    steps = EachRole().steps(fault, cards)

    roles = sorted(describe(step.target)["name"] for step in steps)
    assert roles == ["controller", "coordinator_of", "leader_of"]
    assert all(opens_pattern(replace(b, pattern="each_role"), a) for a, b in pairwise(steps))
    assert {step.hold_s > 3 for step in steps} == {fault == Partition()}


def test_the_stale_replica_returns_only_when_the_whole_isr_is_down():
    follower, isr = StaleReplica().steps(BrokerPause(), deck())

    assert (type(follower.target), type(isr.target)) == (FollowerOf, WholeIsr)
    assert 3 < isr.at_s < follower.hold_s < isr.at_s + isr.hold_s
    assert isr.fault == BrokerKill()


def test_most_long_holds_just_cause_a_failover_where_short_holds_are_preferred():
    decks = [replace(deck(str(n)), limits_s=(3.0, 15.0), failover_s=3.0) for n in range(100)]

    holds_s = [each.long_hold_s("hold") for each in decks]

    assert 75 < sum(4.5 <= hold_s <= 7.5 for hold_s in holds_s) < 100
    assert max(holds_s) > 15
    assert replace(decks[0], hold_s=(1.0, 1.0)).long_hold_s("hold") == 1
