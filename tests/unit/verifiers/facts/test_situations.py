"""Situations: each is recognised in one made-up run, and not in another that nearly has it."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.core.support.registry import first_sentence
from tests.documented import ROOT
from tests.operation_lines import MOVE
from tests.unit.event_story import S, Story
from verifiers.facts.causes.run_events import is_unclean
from verifiers.facts.situations.situation import SITUATIONS, reached, situations_summary

Tell = Callable[[Story], object]


def _failover(story: Story, *, by: str = "session end", in_flight: bool = True) -> Story:
    """Let broker 1, the leader, be hit from 10 s to 20 s; broker 2 leads from 13 s on."""
    story.state(0, 1, (1, 2, 3)).state(13, 2, (2, 3)).state(25, 2, (1, 2, 3))
    story.fault(10, 20, 1, by=by)
    return story.send(12, 14) if in_flight else story.send(1, 2)


def _moving(story: Story, *, isr: tuple[int, ...]) -> Story:
    """Let a reassignment add broker 4 at 5 s. The partition has this ISR from 8 s on."""
    story.state(0, 1, (1, 2, 3)).state(5, 1, (1, 2, 3), replicas=(4, 2, 3, 1))
    return story.state(8, 1, isr, replicas=(4, 2, 3, 1))


REACHED: dict[str, Tell] = {
    "fault-in-mixed-versions": lambda s: s.fault(1, 2, 1, installs="9.0.0").fault(5, 9, 2),
    "new-leader-on-older-version": lambda s: _failover(s.fault(1, 2, 1, installs="9.0.0")),
    "slow-follower-left-isr": lambda s: (
        s.state(0, 1, (1, 2, 3)).fault(5, 15, 3, slows_links=True).state(10, 1, (1, 2))
    ),
    "leader-at-new-address": lambda s: (
        s.state(0, 2, (2, 3)).fault(5, 9, 1, changes_address=True).state(20, 1, (1, 2))
    ),
    "leader-clock-jumped": lambda s: s.state(0, 1, (1, 2, 3)).fault(5, 9, 1, clock_shift_s=20),
    "read-from-follower": lambda s: s.event(5, "fetch-source", "follower 2"),
    "leader-lost-by-crash": lambda s: _failover(s, by="crash"),
    "leader-lost-by-session-end": lambda s: _failover(s),
    "leader-lost-by-shutdown": lambda s: _failover(s, by="shutdown"),
    "leader-lost-by-power-loss": lambda s: _failover(s, by="power loss"),
    "leader-lost-by-disk-failure": lambda s: _failover(s, by="disk failure"),
    "idle-leader-lost": lambda s: _failover(s, in_flight=False),
    "leader-change-while-follower-lags": lambda s: (
        s.state(0, 1, (1, 2)).fault(10, 20, 1).state(13, 2, (2,))
    ),
    "two-leader-changes-before-catch-up": lambda s: (
        s.state(0, 1, (1, 2, 3)).state(10, 2, (2, 3)).state(20, 3, (3,))
    ),
    "follower-back-when-leader-goes": lambda s: (
        s.state(0, 1, (1, 2, 3)).fault(5, 9, 2, by="crash").fault(10, 20, 1).state(13, 3, (3,))
    ),
    "preferred-leader-elected-back": lambda s: s.state(0, 2, (1, 2, 3)).state(10, 1, (1, 2, 3)),
    "unclean-election": lambda s: s.state(0, 1, (1,)).state(10, None, (1,)).state(11, 2, (2,)),
    "epoch-bumped-over-unreplicated-records": lambda s: _failover(s, by="crash").log(
        22, 1, "[UnifiedLog partition=orders-0, dir=/d] Truncating to offset 7"
    ),
    "deposed-leader-writes": lambda s: _failover(s).log(
        22, 1, "[UnifiedLog partition=orders-0, dir=/d] Truncating to offset 7"
    ),
    "isr-at-minimum": lambda s: s.state(0, 1, (1, 2, 3)).state(10, 1, (1, 2)),
    "isr-below-minimum": lambda s: (
        s.state(0, 1, (1, 2, 3))
        .state(10, 1, (1,))
        .send(11, 12, kind="info", error="NOT_ENOUGH_REPLICAS")
    ),
    "isr-of-one": lambda s: s.state(0, 1, (1, 2, 3)).state(10, 1, (1,)),
    "last-isr-member-lost": lambda s: s.state(0, 1, (1,)).state(10, None, (1,)),
    "log-truncated": lambda s: s.log(
        22, 3, "[UnifiedLog partition=orders-1, dir=/d] Truncating to offset 7"
    ),
    "unclean-shutdown-recovered": lambda s: s.log(
        22, 3, "[LogLoader partition=orders-1, dir=/d] Recovering unflushed segment 0."
    ),
    "fault-during-recovery": lambda s: (
        s.state(0, 1, (1, 2, 3))
        .fault(5, 9, 2)
        .state(8, 1, (1, 3))
        .fault(10, 12, 3)
        .state(20, 1, (1, 2, 3))
    ),
    "log-directory-offline": lambda s: s.log(10, 1, "Stopping serving logs in dir /d"),
    "corrupt-log-recovered": lambda s: s.log(10, 1, "Found invalid messages in log segment /d/0"),
    "leader-kept-on-slow-disk": lambda s: s.state(0, 1, (1, 2, 3)).fault(
        10, 20, 1, slows_disk=True
    ),
    "emptied-replica-back-in-isr": lambda s: _truncated_follower(s, to=0),
    "controller-lost": lambda s: s.controller(0, 1).controller(10, 2),
    "controller-and-leader-lost": lambda s: _failover(s).controller(0, 1).controller(12, 2),
    "quorum-without-majority": lambda s: s.fault(5, 20, 1).fault(10, 20, 2),
    "broker-fenced-and-back": lambda s: s.registration(10, 2, "fenced").registration(
        12, 2, "unfenced"
    ),
    "send-expired": lambda s: s.send(1, 121, kind="info", error="_MSG_TIMED_OUT"),
    "retry-answered-as-duplicate": lambda s: _slow_send(s, answered_s=20),
    "group-coordinator-lost": lambda s: _coordinator(s, "__consumer_offsets"),
    "transaction-coordinator-lost": lambda s: _coordinator(s, "__transaction_state").transaction(
        12, 14
    ),
    "zombie-fenced": lambda s: s.event(10, "fenced"),
    "transaction-timed-out": lambda s: s.log(
        10,
        1,
        "[TransactionCoordinator id=1] Completed rollback of ongoing transaction for "
        "transactionalId t due to timeout",
    ),
    "member-lost-before-commit": lambda s: s.member(10, unprocessed=0, uncommitted=3),
    "rebalance-under-fault": lambda s: s.fault(5, 20, 1).event(10, "rebalance", "assigned"),
    "member-session-expired": lambda s: s.event(10, "rebalance", "lost"),
    "leader-moved-by-operation": lambda s: (
        s.state(0, 1, (1, 2, 3)).operation(9, 11, MOVE).state(10, 2, (2, 3))
    ),
    "new-replica-in-sync": lambda s: _moving(s, isr=(1, 2, 3, 4)),
    "leader-lost-during-reassignment": lambda s: (
        _moving(s, isr=(1, 2, 3)).fault(10, 20, 1).state(13, 2, (2, 3))
    ),
    "reassignment-cancelled": lambda s: s.operation(
        5, 9, replace(MOVE, kind="cancelled", value=(1, 2, 3))
    ),
    "fault-during-operation": lambda s: s.operation(5, 15).fault(10, 20, 1),
}
"""A run that reaches the situation."""

NEARLY: dict[str, Tell] = {
    "fault-in-mixed-versions": lambda s: s.fault(1, 2, 1, 2, 3, installs="9.0.0").fault(5, 9, 2),
    "new-leader-on-older-version": lambda s: _failover(s.fault(1, 2, 2, installs="9.0.0")),
    "slow-follower-left-isr": lambda s: (
        s.state(0, 1, (1, 2, 3)).fault(5, 15, 3, cuts_links=True).state(10, 1, (1, 2))
    ),
    "leader-at-new-address": lambda s: (
        s.state(0, 2, (2, 3)).fault(5, 9, 1, changes_address=True).state(20, 1, (1,))
    ),
    "leader-clock-jumped": lambda s: s.state(0, 1, (1, 2, 3)).fault(5, 9, 2, clock_shift_s=20),
    "read-from-follower": lambda s: s.event(5, "fetch-source", "leader 1"),
    "leader-lost-by-crash": lambda s: _failover(s, by="crash", in_flight=False),
    "leader-lost-by-session-end": lambda s: _failover(s, by="crash"),
    "leader-lost-by-shutdown": lambda s: _failover(s, by="crash"),
    "leader-lost-by-power-loss": lambda s: _failover(s, by="crash"),
    "leader-lost-by-disk-failure": lambda s: _failover(s, by="crash"),
    "idle-leader-lost": lambda s: _failover(s),
    "leader-change-while-follower-lags": lambda s: _failover(s),
    "two-leader-changes-before-catch-up": lambda s: (
        s.state(0, 1, (1, 2, 3)).state(10, 2, (2, 3)).state(15, 2, (1, 2, 3)).state(20, 3, (1, 3))
    ),
    "follower-back-when-leader-goes": lambda s: (
        s.state(0, 1, (1, 2, 3)).fault(5, 9, 2, by="crash").fault(30, 40, 1).state(33, 3, (3,))
    ),
    "preferred-leader-elected-back": lambda s: s.state(0, 1, (1, 2, 3)).state(10, 2, (1, 2, 3)),
    "unclean-election": lambda s: (
        s.state(0, 1, (1,), elr=(2,)).state(10, None, (), elr=(1, 2)).state(11, 2, (2,))
    ),
    "epoch-bumped-over-unreplicated-records": lambda s: _failover(s, by="crash").log(
        22, 3, "[UnifiedLog partition=orders-0, dir=/d] Truncating to offset 7"
    ),
    "deposed-leader-writes": lambda s: _failover(s, by="crash").log(
        22, 1, "[UnifiedLog partition=orders-0, dir=/d] Truncating to offset 7"
    ),
    "isr-at-minimum": lambda s: s.state(0, 1, (1, 2, 3)).state(10, 1, (1,)),
    "isr-below-minimum": lambda s: s.state(0, 1, (1, 2, 3)).state(10, 1, (1,)),
    "isr-of-one": lambda s: s.state(0, 1, (1, 2, 3)).state(10, 1, (1, 2)),
    "last-isr-member-lost": lambda s: s.state(0, 1, (1,)).state(10, 2, (2,)),
    "log-truncated": lambda s: s.log(
        22, 3, "[UnifiedLog partition=orders-1, dir=/d] Truncating to 0 has no effect"
    ),
    "unclean-shutdown-recovered": lambda s: s.log(
        22, 3, "[LogLoader partition=orders-1, dir=/d] Loading producer state till offset 7"
    ),
    "fault-during-recovery": lambda s: (
        s.state(0, 1, (1, 2, 3))
        .fault(5, 9, 2)
        .state(8, 1, (1, 3))
        .state(9.5, 1, (1, 2, 3))
        .fault(10, 12, 3)
    ),
    "log-directory-offline": lambda s: s.log(10, 1, "Error while appending records in dir /d"),
    "corrupt-log-recovered": lambda s: s.log(10, 1, "Recovering unflushed segment 0."),
    "leader-kept-on-slow-disk": lambda s: (
        s.state(0, 1, (1, 2, 3)).fault(10, 20, 1, slows_disk=True).state(15, 2, (2, 3))
    ),
    "emptied-replica-back-in-isr": lambda s: _truncated_follower(s, to=4),
    "controller-lost": lambda s: s.controller(0, 1).controller(10, 1),
    "controller-and-leader-lost": lambda s: _failover(s).controller(0, 1).controller(40, 2),
    "quorum-without-majority": lambda s: s.fault(5, 9, 1).fault(10, 20, 2),
    "broker-fenced-and-back": lambda s: s.registration(10, 2, "fenced").registration(
        12, 3, "unfenced"
    ),
    "send-expired": lambda s: s.send(1, 121, kind="info", error="_TRANSPORT"),
    "retry-answered-as-duplicate": lambda s: _slow_send(s, answered_s=12.5),
    "group-coordinator-lost": lambda s: _coordinator(s, "__transaction_state"),
    "transaction-coordinator-lost": lambda s: _coordinator(s, "__transaction_state").transaction(
        20, 24
    ),
    "zombie-fenced": lambda s: s.event(10, "takeover"),
    "transaction-timed-out": lambda s: s.log(
        10, 1, "[TransactionCoordinator id=1] Completed rollback of ongoing transaction for t"
    ),
    "member-lost-before-commit": lambda s: s.member(10, unprocessed=3, uncommitted=0),
    "rebalance-under-fault": lambda s: s.fault(5, 20, 1).event(21, "rebalance", "assigned"),
    "member-session-expired": lambda s: s.event(10, "rebalance", "revoked"),
    "leader-moved-by-operation": lambda s: _failover(s).operation(9, 14, MOVE),
    "new-replica-in-sync": lambda s: _moving(s, isr=(1, 2, 3)),
    "leader-lost-during-reassignment": lambda s: _failover(s),
    "reassignment-cancelled": lambda s: s.operation(5, 9, MOVE),
    "fault-during-operation": lambda s: s.operation(5, 9).fault(10, 20, 1),
}
"""A run that lacks one thing for it."""


def _truncated_follower(story: Story, *, to: int) -> Story:
    story.fault(10, 20, 3, cut={"3": {"orders-0": {"end_after": to}}})
    return story.state(0, 1, (1, 2, 3)).state(13, 1, (1, 2)).state(25, 1, (1, 2, 3))


def _coordinator(story: Story, topic: str) -> Story:
    story.clients = [{"process": 200, "role": "consumer", "mode": "subscribe"}]
    story.state(0, 1, (1, 2, 3), topic=topic).fault(10, 20, 1).state(13, 2, (2, 3), topic=topic)
    return story


def _slow_send(story: Story, *, answered_s: float) -> Story:
    """Let a record be below the high watermark at 12 s, and be acknowledged later."""
    return story.send(10, answered_s, offset=5).watermark(12, 6)


@pytest.mark.parametrize("name", sorted(REACHED))
def test_a_situation_is_recognised(name: str, tmp_path: Path) -> None:
    story = Story(path=tmp_path)
    REACHED[name](story)

    assert reached(story.events())[name]["count"] == 1


@pytest.mark.parametrize("name", sorted(NEARLY))
def test_a_near_miss_does_not_reach_a_situation(name: str, tmp_path: Path) -> None:
    story = Story(path=tmp_path)
    NEARLY[name](story)

    assert reached(story.events())[name]["count"] == 0


@pytest.mark.parametrize(
    ("isr", "eligible", "led"),
    [((), (), True), ((), (2,), True), ((), (1,), False), ((1,), (), False)],
)
def test_a_leader_from_outside_the_isr_and_elr_is_unclean(
    isr: tuple[int, ...], eligible: tuple[int, ...], led: bool, tmp_path: Path
) -> None:
    story = Story(path=tmp_path).state(0, 1, (1, 2)).state(10, None, (), elr=(1, 2))
    story.state(20, None, isr, elr=eligible).state(21, 1, (1,))

    events = story.events()

    assert reached(events)["unclean-election"]["count"] == led
    assert [change.at_ns for change in events.last_known_leaders] == [21 * S] * led


@pytest.mark.parametrize(
    ("leader", "replicas", "remaining", "expected"),
    [(1, (1, 3, 2), (3, 2), True), (2, (1, 3, 2), (1, 3), False), (1, (1, 2), (3, 2), False)],
    ids=["cancelled", "completed", "completed between two samples"],
)
def test_only_the_cancellation_of_a_reassignment_elects_uncleanly(
    leader, replicas, remaining, expected
):
    before = SimpleNamespace(leader=leader, replicas=replicas, isr=(leader,), elr=())

    assert is_unclean(before, SimpleNamespace(leader=3, replicas=remaining)) is expected


def test_a_rejection_in_a_broker_log_takes_the_time_of_the_line_above(tmp_path: Path) -> None:
    story = Story(path=tmp_path).state(0, 1, (1, 2, 3)).state(10, 1, (1,))
    story.log(
        12,
        1,
        "Error processing append operation on partition orders-0\n"
        "NotEnoughReplicasException: The size of the current ISR is too small",
    )

    assert reached(story.events())["isr-below-minimum"]["count"] == 1


def test_every_situation_has_a_run_that_reaches_it_and_one_that_nearly_does() -> None:
    assert set(REACHED) == set(NEARLY) == set(SITUATIONS)


def test_every_situation_has_a_one_sentence_description() -> None:
    for name, recognise in SITUATIONS.items():
        first, *_ = (recognise.__doc__ or "").split("\n")
        assert first.endswith("."), name


def test_every_situation_is_documented() -> None:
    file = ROOT / "docs/reference/evidence.md"
    page = " ".join(file.read_text("utf-8").split())

    for name, recognise in SITUATIONS.items():
        assert f"| `{name}` | {first_sentence(recognise)} |" in page


def test_a_quiet_run_reaches_no_situation(tmp_path: Path) -> None:
    story = Story(path=tmp_path).state(0, 1, (1, 2, 3)).send(1, 2)

    situations = reached(story.events())

    assert situations_summary(situations) == f"0 of {len(SITUATIONS)} situations"
    assert situations["isr-of-one"] == {"count": 0, "faults": [], "first_s": None, "where": None}


def test_a_situation_names_the_active_fault_and_the_partition(tmp_path: Path) -> None:
    story = Story(path=tmp_path).fault(1, 2, 3)
    _failover(story)

    entry = reached(story.events())["leader-lost-by-session-end"]

    assert entry == {"count": 1, "faults": ["2"], "first_s": 13.0, "where": "orders-0"}


def test_a_cut_names_the_fault_that_made_it(tmp_path: Path) -> None:
    log = {"end_before": 9, "end_after": 4, "bytes": 700}
    story = Story(path=tmp_path).state(0, 1, (1, 2, 3))

    events = story.fault(1, 2, 2, cut={"2": {"orders-0": log}}).events()

    ((at_ns, cut),) = events.cuts
    assert (at_ns, cut.who, cut.to) == (1 * S, "2 (made_up)", 4)


CLIENT_REQUESTS = {"hits_requests": True, "cuts_clients": True}
NODE_REQUESTS = {"hits_requests": True}


def names_reached(story):
    return {name for name, entry in reached(story.events()).items() if entry["count"]}


@pytest.mark.parametrize("traits", [CLIENT_REQUESTS, NODE_REQUESTS])
def test_a_request_fault_does_not_hide_the_fault_that_cost_a_leader(tmp_path, traits):
    story = Story(path=tmp_path).state(0, 1, (1, 2, 3)).fault(10, 20, 1, by="power loss")
    story.fault(11, 14, 1, 2, 3, **traits).state(12, 1, (1, 2, 3)).state(13, 2, (2, 3)).send(11, 14)

    names = names_reached(story)

    assert "leader-lost-by-power-loss" in names
    assert not names & {"leader-lost-by-session-end", "quorum-without-majority"}


@pytest.mark.parametrize("traits", [CLIENT_REQUESTS, NODE_REQUESTS])
def test_a_preferred_election_during_a_request_fault_is_not_a_lost_leader(tmp_path, traits):
    story = Story(path=tmp_path).state(0, 2, (1, 2, 3)).fault(5, 15, 1, 2, 3, **traits)
    story.state(10, 1, (1, 2, 3)).send(9, 11)

    assert names_reached(story) == {"preferred-leader-elected-back"}


def test_an_operation_moves_leadership_during_a_request_fault(tmp_path):
    story = Story(path=tmp_path).fault(5, 15, 1, 2, 3, **CLIENT_REQUESTS)

    REACHED["leader-moved-by-operation"](story)

    assert "leader-moved-by-operation" in names_reached(story)


@pytest.mark.parametrize(("traits", "is_cause"), [(CLIENT_REQUESTS, False), (NODE_REQUESTS, True)])
def test_only_a_fault_on_requests_between_nodes_can_get_a_leader_fenced(tmp_path, traits, is_cause):
    story = Story(path=tmp_path).state(0, 1, (1, 2, 3)).fault(10, 20, 1, 2, 3, **traits)
    story.state(13, 2, (2, 3)).send(12, 14)

    assert ("leader-lost-by-session-end" in names_reached(story)) is is_cause


@pytest.mark.parametrize("trait", ["hits_pairs", "cuts_clients", "slows_links", "hits_requests"])
def test_a_fault_that_leaves_its_voters_in_the_quorum_costs_no_majority(tmp_path, trait):
    story = Story(path=tmp_path).fault(5, 20, 1, 2, **{trait: True})

    assert "quorum-without-majority" not in names_reached(story)


@pytest.mark.parametrize(
    ("victim", "by", "isr", "count"),
    [
        (1, "power loss", (1,), 1),
        (2, "power loss", (1,), 0),
        (1, "session end", (1,), 0),
        (1, "power loss", (1, 2), 0),
    ],
)
def test_the_last_isr_member_is_lost_although_no_controller_records_it(
    tmp_path, victim, by, isr, count
):
    story = Story(path=tmp_path).state(0, 1, isr).fault(10, 20, victim, by=by, stops_process=True)
    story.state(25, 1, (1, 2, 3))

    assert reached(story.events())["last-isr-member-lost"]["count"] == count


def test_a_recorded_loss_of_the_last_isr_member_counts_once(tmp_path):
    story = Story(path=tmp_path).state(0, 1, (1,)).fault(10, 20, 1, by="crash", stops_process=True)

    assert reached(story.state(13, None, (1,)).events())["last-isr-member-lost"]["count"] == 1
