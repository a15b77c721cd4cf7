"""When faults destroyed every copy that an acknowledgement stands for, and when only one."""

from dataclasses import replace
from pathlib import Path

import pytest

from tests.unit.event_story import S, Story
from verifiers.facts.causes.loss_causes import copies_destroyed, loss_causes, taken_notes
from verifiers.facts.replicas.copied import Replica

ALL = (1, 2, 3)
State = tuple[float, int | None, tuple[int, ...]]
Cut = tuple[float, int, int]
"""When a fault cut which broker's log, and to which offset."""


def story(path: Path, min_isr: int, states: list[State], cuts: list[Cut]) -> Story:
    told = Story(path=path, min_isr=min_isr)
    for at_s, leader, isr in states:
        told.state(at_s, leader, isr)
    for at_s, broker, to in cuts:
        told.fault(at_s, at_s + 1, broker, cut={str(broker): {"orders-0": {"end_after": to}}})
    return told


@pytest.mark.parametrize(
    ("min_isr", "states", "cuts", "until_s", "cut_to"),
    [
        (1, [(0, 1, ALL), (10, 1, (1,))], [(20, 1, 7)], 20, 7),
        (2, [(0, 1, (1, 2))], [(20, 1, 7), (21, 2, 9)], 20, 9),
        (2, [(0, 1, (1, 2)), (25, 2, (2,))], [(20, 1, 7), (30, 2, 5)], 20, 7),
        (1, [(0, 1, (1, 2)), (15, 1, (1,))], [(10, 2, 9), (20, 1, 7)], 20, 7),
    ],
    ids=[
        "the only one in the ISR",
        "both in the ISR",
        "one that had just left the ISR, then the last",
        "one that had left the ISR is no copy where one is enough",
    ],
)
def test_a_loss_of_every_copy_is_reported(
    min_isr: int, states: list[State], cuts: list[Cut], until_s: float, cut_to: int, tmp_path: Path
) -> None:
    events = story(tmp_path, min_isr, states, cuts).events()

    (row,) = (row for row in loss_causes(events, ()) if row["destroys"])

    assert (row["until_ns"], row["cut_to"]) == (until_s * S, cut_to)
    assert (row["cause"].code, row["cause"].fault) == ("truncation", "made_up")
    assert copies_destroyed(events)


@pytest.mark.parametrize(
    ("min_isr", "states", "cuts", "gone"),
    [
        (1, [(0, 1, ALL), (10, 1, (1,))], [(20, 1, 7), (30, 1, 7)], {(20, 7), (30, 7)}),
        (
            2,
            [(0, 1, (1, 2))],
            [(20, 1, 3), (30, 1, 7), (40, 2, 5), (50, 1, 9)],
            {(20, 5), (30, 7), (40, 9)},
        ),
    ],
    ids=["the only one in the ISR, twice", "one of two in the ISR, before and after the other"],
)
def test_a_replica_that_is_cut_again_loses_again(
    min_isr: int,
    states: list[State],
    cuts: list[Cut],
    gone: set[tuple[float, int]],
    tmp_path: Path,
) -> None:
    events = story(tmp_path, min_isr, states, cuts).events()

    rows = [row for row in loss_causes(events, ()) if row["destroys"]]

    # Whatever was acknowledged before, at this offset or beyond.
    assert {(row["until_ns"] / S, row["cut_to"]) for row in rows} == gone


@pytest.mark.parametrize(
    ("min_isr", "states", "cuts"),
    [
        (1, [(0, 1, ALL)], [(20, 1, 7)]),
        (2, [(0, 1, (1,))], [(20, 1, 7)]),
        (2, [(0, 1, ALL)], [(20, 1, 7), (21, 2, 9)]),
        (2, [(0, 1, (1, 2)), (25, 1, ALL), (28, 2, (2,))], [(20, 1, 7), (30, 2, 5)]),
        (1, [(0, 1, (1,)), (10, 1, ALL)], [(20, 1, 7)]),
    ],
    ids=[
        "others in the ISR have it",
        "one copy of the two that were promised",
        "the third in the ISR has it",
        "the ISR was full in between",
        "it was alone long ago",
    ],
)
def test_where_a_copy_is_left_nothing_excuses_a_loss(
    min_isr: int, states: list[State], cuts: list[Cut], tmp_path: Path
) -> None:
    events = story(tmp_path, min_isr, states, cuts).events()

    assert not any(row["destroys"] for row in loss_causes(events, ()))
    assert not copies_destroyed(events)


@pytest.mark.parametrize(("min_isr", "destroys"), [(1, True), (2, False)])
def test_where_the_isr_is_not_known_one_cut_may_have_taken_the_only_copy(
    min_isr: int, destroys: bool, tmp_path: Path
) -> None:
    events = story(tmp_path, min_isr, [], [(20, 1, 7)]).events()

    (row,) = loss_causes(events, ())

    assert (row["words"], row["destroys"]) == (None, destroys)
    assert copies_destroyed(events) is destroys


def test_the_election_of_a_last_known_leader_is_reported(tmp_path: Path) -> None:
    told = Story(path=tmp_path).state(0, 1, ALL).state(10, None, (), elr=(2,)).state(20, 1, (1,))

    (row,) = (row for row in loss_causes(told.events(), ()) if row["is_last_known"])

    assert row["until_ns"] == 20 * S
    assert row["words"] == (
        "broker 1 became the leader of orders-0 at 20.0 s, although it was neither in the ISR nor "
        "an eligible leader replica"
    )


def test_after_a_leaderless_period_the_log_continues_at_the_next_leaders_offset(
    tmp_path: Path,
) -> None:
    told = Story(path=tmp_path).state(0, 1, ALL).state(10, None, (1,)).state(20, 1, (1,))
    replica = Replica(
        broker=1,
        topic="orders",
        partition=0,
        segments=(),
        sizes_bytes=(),
        epochs=((0, 0), (2, 40)),
        high_watermark=None,
        recovery_point=None,
        log_start=0,
        in_sync=True,
        leads=True,
    )

    (row,) = loss_causes(told.events(), [replica])

    assert (row["at_ns"], row["cut_to"], row["is_lead"]) == (10 * S, 40, True)
    assert row["words"] == (
        "orders-0 lost its leader, broker 1, at 10.0 s. The new leader's log continues at offset 40"
    )


@pytest.mark.parametrize(
    ("cut", "is_cut_later"),
    [
        pytest.param((15, 2, 40), True, id="the new leader"),
        pytest.param((15, 2, 41), False, id="above it"),
        pytest.param((5, 1, 40), False, id="before the change"),
        pytest.param((35, 1, 40), False, id="after the epoch began"),
        pytest.param((35, 2, 40), True, id="the leader began the epoch again"),
        pytest.param((35, 2, 30), False, id="the leader did not begin the epoch there"),
    ],
)
def test_an_epoch_that_starts_at_a_faults_truncation_does_not_bound_the_earlier_change(
    cut: Cut, is_cut_later: bool, tmp_path: Path
) -> None:
    states: list[State] = [(0, 1, ALL), (10, 2, (2,)), (20, None, (2,)), (30, 2, (2,))]
    replica = Replica(
        broker=2,
        topic="orders",
        partition=0,
        segments=(),
        sizes_bytes=(),
        epochs=((0, 0), (3, 40)),
        high_watermark=None,
        recovery_point=None,
        log_start=0,
        in_sync=True,
        leads=True,
    )

    row, *_ = loss_causes(story(tmp_path, 2, states, [cut]).events(), [replica])

    assert (row["at_ns"], row["cut_to"], row["is_cut_later"]) == (10 * S, 40, is_cut_later)
    assert (row["cause"].offset == 40) != is_cut_later


@pytest.mark.parametrize(
    ("cut", "taken_s"),
    [
        ([(20, 1), (30, 2)], (20, 30)),
        ([(20, 3), (30, 1)], (20, None)),
        ([], (None, None)),
    ],
    ids=["both in the ISR", "one that was not, and one of the two", "none"],
)
def test_the_first_loss_of_coordinator_state_has_its_time(
    cut: list[tuple[float, int]], taken_s: tuple[int | None, int | None], tmp_path: Path
) -> None:
    topic = "__transaction_state"
    told = Story(path=tmp_path, min_isr=2).state(0, 1, (1, 2), topic=topic)
    for at_s, broker in cut:
        told.fault(at_s, at_s + 1, broker, cut={str(broker): {f"{topic}-0": {"end_after": 7}}})

    taken = taken_notes(loss_causes(told.events(), ()))

    nanoseconds = [None if at_s is None else at_s * S for at_s in taken_s]
    assert [taken["copy_taken_ns"], taken["all_taken_ns"]] == nanoseconds


def test_without_known_leaders_no_loss_is_attributed_to_coordinator_state(
    tmp_path: Path,
) -> None:
    told = Story(path=tmp_path)
    told.fault(20, 21, 1, cut={"1": {"__transaction_state-0": {"end_after": 7}}})

    assert taken_notes(loss_causes(told.events(), ())) == {
        "copy_taken_ns": None,
        "all_taken_ns": None,
    }


LED_BY_OTHERS: list[State] = [(0, 1, ALL), (12, 2, (2, 3)), (20, 2, ALL)]


@pytest.mark.parametrize(
    ("states", "broker", "started_s", "leads_no_more"),
    [
        (LED_BY_OTHERS, 1, 15, True),
        (LED_BY_OTHERS, 3, 15, True),
        (LED_BY_OTHERS, 1, 11.4, False),
        (LED_BY_OTHERS, 1, 11.6, True),
        (LED_BY_OTHERS, 2, 15, False),
        (LED_BY_OTHERS, 1, 11, False),
        (LED_BY_OTHERS, 1, None, False),
        (LED_BY_OTHERS, 1, 9, False),
        (LED_BY_OTHERS, 1, 31, False),
        ([*LED_BY_OTHERS, (80, 1, ALL)], 1, 15, False),
        ([*LED_BY_OTHERS, (80, 1, ALL), (90, 2, ALL)], 1, 15, False),
        ([(0, 2, ALL)], 1, 15, True),
        ([(0, 1, ALL)], 1, 15, False),
        ([], 1, 15, False),
    ],
)
def test_a_broker_that_lost_power_leads_no_more_if_others_do_to_the_end(
    states: list[State], broker: int, started_s: float | None, leads_no_more: bool, tmp_path: Path
) -> None:
    told = story(tmp_path, 2, states, [])
    cut = {str(broker): {"orders-0": {"end_after": 7}}}
    told.fault(10, 30, broker, cut=cut, started_s=started_s)
    told.fault(40, 50, 3)

    rows = loss_causes(told.events(), ())

    assert any(row["leads_no_more"] for row in rows) == leads_no_more
    assert not any(row["leads_no_more"] for row in rows if not row["takes_a_copy"])


@pytest.mark.parametrize(
    ("missed", "epochs", "leads_no_more"),
    [
        ((), (0, 1, 2), True),
        ((0,), (0, 1, 2), False),
        ((1,), (0, 1, 2), True),
        ((1,), (0, 1, 1), True),
        ((1,), (0, 1, 3), False),
    ],
    ids=[
        "every state is known",
        "the ISR when it lost power may have been another one",
        "only an ISR was missed later",
        "only an ISR was missed later, of one epoch",
        "a leader was missed later",
    ],
)
def test_whether_a_broker_leads_no_more_is_only_known_with_its_states(
    missed: tuple[int, ...], epochs: tuple[int, ...], leads_no_more: bool, tmp_path: Path
) -> None:
    told = story(tmp_path, 2, LED_BY_OTHERS, [])
    told.fault(10, 30, 1, cut={"1": {"orders-0": {"end_after": 7}}}, started_s=15)
    events = told.events()
    states = [
        replace(
            state,
            leader_epoch=epoch,
            after_ns=state.after_ns - 3 * S,
            joins_next=number not in missed,
        )
        for number, (state, epoch) in enumerate(
            zip(events.timeline.states["orders", 0], epochs, strict=True)
        )
    ]
    timeline = replace(events.timeline, states={("orders", 0): states})

    rows = loss_causes(replace(events, timeline=timeline), ())

    assert any(row["leads_no_more"] for row in rows) == leads_no_more


@pytest.mark.parametrize(("is_lane", "until_s"), [(False, 10), (True, 40)])
def test_a_deposed_leader_explains_later_losses_only_where_truncations_are_unknown(
    is_lane, until_s, tmp_path
):
    events = story(tmp_path, 2, [(0, 1, ALL), (10, 2, ALL)], []).events()
    events = replace(events, timeline=replace(events.timeline, has_only_epochs=is_lane))

    (row,) = loss_causes(events, ())

    assert row["until_ns"] == until_s * S


@pytest.mark.parametrize(
    ("acks", "leaders", "is_excused"),
    [
        ("1", [(0, 1), (10, 2), (12, 1)], True),
        ("all", [(0, 1), (10, 2), (12, 1)], False),
        ("1", [(0, 1), (10, 2), (12, 3)], False),
        ("1", [(0, 1), (10, 2), (25, 1)], False),
        ("1", [(0, 1), (10, 2), (50, 1)], False),
    ],
)
def test_only_a_leader_that_soon_returns_replaces_records_below_its_epoch(
    acks, leaders, is_excused, tmp_path
):
    run = Story(path=tmp_path, acks=acks)
    for at_s, leader in leaders:
        run.state(at_s, leader, ALL)

    since_s = [row["since_ns"] / S for row in loss_causes(run.events(), ()) if row["since_ns"]]

    assert since_s == pytest.approx([10] * is_excused, abs=1)


def test_a_leader_that_left_the_isr_in_between_knew_that_it_was_deposed(tmp_path):
    run = Story(path=tmp_path, acks="1").state(0, 1, ALL).state(10, 2, (2, 3))
    run.state(12, 2, ALL).state(12.5, 1, ALL)

    assert not any(row["since_ns"] for row in loss_causes(run.events(), ()))


def test_a_leader_that_returns_has_what_was_committed(tmp_path):
    run = Story(path=tmp_path, acks="1").state(0, 1, ALL).state(10, 2, ALL).state(12, 1, ALL)
    run.watermark(9, 30).watermark(11, 40).watermark(13, 50)

    (row,) = (row for row in loss_causes(run.events(), ()) if row["since_ns"])

    assert row["cut_to"] == 40
    assert "offset" not in row["words"]
