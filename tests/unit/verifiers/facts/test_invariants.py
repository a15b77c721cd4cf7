"""The invariants of the replication protocol: each violation beside its nearest correct history."""

from dataclasses import replace

import pytest

from harness.core.errors import HistoryUnreadable
from harness.journals.log_starts import LogStart
from harness.journals.replica_states import DerivedState, ReplicaState, ReplicaStatesFile
from tests.unit.event_story import Story
from verifiers.facts.invariants import derived_state, membership, offsets, quorum, removals
from verifiers.facts.invariants.check import damage_of, with_append_times
from verifiers.facts.invariants.electorate import Electorate, Voters
from verifiers.facts.invariants.evidence import Logged, Vote
from verifiers.facts.invariants.findings import Findings
from verifiers.facts.invariants.partition import Damage, PartitionHistory
from verifiers.facts.timeline.partition_states import CommittedState

THREE = Voters(nodes=frozenset({1, 2, 3}))


def ns(seconds):
    return round(seconds * 1e9)


def state(at_s, leader, isr, epoch=0, elr=()):
    return CommittedState(
        leader=leader,
        isr=isr,
        replicas=(1, 2, 3),
        elr=elr,
        leader_epoch=epoch,
        after_ns=ns(at_s),
        from_ns=ns(at_s),
        to_ns=ns(100),
        joins_next=True,
    )


def read(broker, at_s, end, until_s=None, **more):
    return ReplicaState(broker, ns(at_s), ns(until_s or at_s), 0, end, end, 0)._replace(**more)


def logged(broker, at_s, offset, kind=Logged, **more):
    return kind(broker=broker, after_ns=ns(at_s), by_ns=ns(at_s), offset=offset, **more)


def wiped(broker, at_s):
    return Damage(broker=broker, at_ns=ns(at_s), back_ns=ns(at_s + 1), registered_ns=ns(at_s + 5))


def history(*facts):
    states, readings, damage = (
        [each for each in facts if isinstance(each, kind)]
        for kind in (CommittedState, ReplicaState, Damage)
    )
    ends = [*(each.after_ns for each in states[1:]), ns(100)]
    return PartitionHistory(
        tp=("orders", 0),
        damage=damage,
        states=[replace(each, to_ns=end) for each, end in zip(states, ends, strict=False)],
        readings={node: [each for each in readings if each.broker == node] for node in (1, 2, 3)},
    )


def kinds(check, facts, *more, **options):
    findings = Findings()
    check(history(*facts), *more, findings, **options)
    return " ".join(each.kind for each in findings.violations.values())


def cases(**by_name):
    return pytest.mark.parametrize(("facts", "expected"), by_name.values(), ids=list(by_name))


FIVE_COMMITTED = (state(1, 1, (1, 2)), read(1, 10, 5, isr=(1, 2)))


@cases(
    follower_lacks_a_record=([read(2, 11, 4)], "past-isr"),
    follower_has_all=([read(2, 11, 5)], ""),
    order_of_readings_unknown=([read(2, 10.005, 4)], ""),
    order_within_the_clock_error=(
        [read(1, 12, 6, isr=(1, 2), error_ns=ns(0.5)), read(2, 12.4, 5)],
        "",
    ),
    order_beyond_the_clock_error=(
        [read(1, 12, 6, isr=(1, 2), error_ns=ns(0.5)), read(2, 12.6, 5)],
        "past-isr",
    ),
    may_have_left_within_the_clock_error=(
        [state(11.4, 1, (1,)), read(2, 11, 4, error_ns=ns(0.5))],
        "",
    ),
    left_beyond_the_clock_error=(
        [state(11.6, 1, (1,)), read(2, 11, 4, error_ns=ns(0.5))],
        "past-isr",
    ),
    follower_has_left=([state(9, 1, (1,)), read(2, 11, 4)], ""),
    shrink_is_only_pending=([state(12, 1, (1,)), read(2, 11, 4)], "past-isr"),
    joins_too_early=([state(20, 1, (1, 2, 3)), read(3, 21, 4)], "joined"),
    lagged_before_it_joined=([state(20, 1, (1, 2, 3)), read(3, 19, 4)], ""),
    eligible_without_records=([state(20, 1, (1,), elr=(2,)), read(2, 21, 4)], "elr"),
    eligible_until_it_registers=([wiped(2, 18), state(20, 1, (1,), elr=(2,)), read(2, 21, 4)], ""),
    eligible_once_registered=([wiped(2, 18), state(20, 1, (1,), elr=(2,)), read(2, 24, 4)], "elr"),
    another_is_unregistered=([wiped(3, 18), state(20, 1, (1,), elr=(2,)), read(2, 21, 4)], "elr"),
    deposed_leader_commits=([state(5, 2, (2,), 1), read(2, 11, 4)], "past-isr"),
    unclean_election=([state(20, 3, (3,), 1), read(3, 21, 4)], ""),
    clean_election=([state(20, 2, (2,), 1), read(2, 21, 4)], "isr"),
    own_disk_wiped=([wiped(2, 11), read(2, 13, 0)], ""),
    other_disk_wiped=([wiped(3, 11), read(2, 13, 0)], "past-isr"),
    wiped_and_rejoined=(
        [wiped(2, 11), state(13, 1, (1,)), state(20, 1, (1, 2)), read(2, 21, 4)],
        "joined",
    ),
    wiped_leader_replays_its_old_epoch=(
        [
            wiped(1, 11),
            state(11.5, None, (1,), 1),
            read(1, 12.5, 0, isr=(1, 2)),
            state(13, 1, (1, 2), 2),
            read(2, 21, 0),
        ],
        "",
    ),
    wiped_leader_returns=([wiped(1, 11), state(13, 1, (1, 2), 1), read(2, 21, 0)], ""),
)
def test_members_have_the_committed_records(facts, expected):
    assert kinds(offsets.check_members, [*FIVE_COMMITTED, *facts]) == expected


@cases(
    first_registration=([(15, 2, "registered"), (18, 2, "registered")], 15),
    before_the_fault=([(5, 2, "registered")], 20),
    at_the_start_of_the_fault=([(10, 2, "registered"), (50, 2, "registered")], 20),
    another_broker=([(15, 3, "registered")], 20),
    only_fenced=([(15, 2, "fenced")], 20),
)
def test_a_crashed_broker_has_registered_by_its_record_or_by_the_heal(tmp_path, facts, expected):
    story = Story(path=tmp_path).fault(10, 20, 2, destroys_data=True, stops_process=True)
    for change in facts:
        story.registration(*change)

    (damage,) = damage_of(story.events())

    assert damage.registered_ns == pytest.approx(ns(expected), abs=ns(0.1))


@pytest.mark.parametrize(("killed_s", "is_damaged"), [(15, True), (30, False)])
def test_a_repaired_bit_costs_records_only_if_recovery_met_it(tmp_path, killed_s, is_damaged):
    story = Story(path=tmp_path).fault(10, 20, 2, damages_data=True)
    events = story.fault(killed_s, 40, 2, by="crash", stops_process=True).events()

    assert bool(list(damage_of(events))) is is_damaged


def test_a_broker_that_is_damaged_while_it_runs_stays_registered(tmp_path):
    events = Story(path=tmp_path).fault(10, 20, 2, damages_data=True).events()

    assert not history(*damage_of(events)).is_unregistered(2, ns(15))


@cases(
    rises=({}, "below-min-isr"),
    stays=({"watermark": 5}, ""),
    isr_changed_in_between=({"version": 2}, ""),
    minimum_was_lowered=({"min_isr": 1}, ""),
)
def test_the_high_watermark_stays_below_min_isr(facts, expected):
    alone = {"isr": (1,), "min_isr": 2}
    readings = [read(1, 10, 5, **alone), read(1, 11, 6, **alone | facts)]

    assert kinds(offsets.check_min_isr, [state(1, 1, (1,)), *readings]) == expected


@cases(
    committed=([read(2, 11, 7, watermark=3)], "truncated"),
    left_before_the_commit=([state(9, 1, (1,)), read(2, 11, 7, watermark=3)], ""),
    adopted_the_watermark=([state(9, 1, (1,)), read(2, 11, 7, watermark=5)], ""),
    left_after_the_commit=([state(12, 1, (1,)), read(2, 11, 7, watermark=3)], "truncated"),
    after_unclean_election=([state(20, 3, (3,), 1), read(2, 11, 5)], ""),
    before_unclean_election=([state(40, 3, (3,), 1), read(2, 11, 5)], "truncated"),
)
def test_no_replica_truncates_committed_records(facts, expected):
    facts = [*FIVE_COMMITTED, *facts]

    assert kinds(offsets.check_truncations, facts, [logged(2, 30, 4)]) == expected
    assert not kinds(offsets.check_truncations, facts, [logged(2, 30, 5)])


@cases(
    from_the_isr=([state(5, 2, (2,), 1)], ""),
    from_the_elr=([state(5, None, (), 1, (1, 2)), state(6, 2, (2,), 2, (1,))], ""),
    last_known_leader=([state(5, None, (), 1), state(6, 1, (1,), 2)], ""),
    not_the_last_leader=([state(5, None, (), 1), state(6, 2, (2,), 2)], "unclean-election"),
    in_both=([state(5, 1, (1, 2), elr=(2,))], "in-isr-and-elr"),
    fenced=([state(5, 1, (1, 2, 3))], "fenced-joined"),
)
def test_the_controller_chooses_eligible_replicas(facts, expected):
    given = (membership.check_changes, [state(1, 1, (1, 2)), *facts], [{3}] * 3)

    assert kinds(*given, since_ns=0, may_be_unclean=False) == expected
    assert "unclean" not in kinds(*given, since_ns=0, may_be_unclean=True)


@cases(
    above=([read(1, 9, 5, 12)], "cleaner"),
    at=([read(1, 9, 6, 12)], ""),
    rose_in_between=([read(1, 9, 5), read(1, 10.5, 6)], ""),
    restarted_with_a_lower_checkpoint=([read(1, 9, 5), read(1, 20, 2)], ""),
)
def test_the_cleaner_stays_below_the_high_watermark(facts, expected):
    assert kinds(removals.check_cleaner, facts, [logged(1, 10, 6)]) == expected


@cases(kept=((2, True), "delete-records"), deleted=((3, True), ""), fenced=((2, False), ""))
def test_acknowledged_deletions_have_reached_the_live_replicas(facts, expected):
    start, is_alive = facts
    request = LogStart(
        event="delete-confirmed",
        topic="orders",
        partition=0,
        offset=3,
        asked_ns=ns(20),
        answered_ns=ns(21),
    )
    facts = [*FIVE_COMMITTED, read(2, 21.5, 5, start=start)]

    assert kinds(removals.check_deletions, facts, [request], lambda *_: is_alive) == expected


@cases(complete=(5, ""), stale=(4, "stale-leader"))
def test_a_quorum_leader_has_the_committed_metadata(facts, expected):
    assert kinds(quorum.check_leaders, [read(1, 10, 5)], [(1, logged(2, 20, facts))]) == expected


@cases(majority=(5, ""), minority=(4, "minority-commit"))
def test_a_majority_has_the_committed_metadata(facts, expected):
    readings = [read(1, 10, 5), read(2, 11, facts), read(3, 11, 4)]

    assert kinds(quorum.check_commits, readings, Electorate(sets=[THREE])) == expected


@cases(
    two_of_three=({}, ""),
    removed_voter_does_not_count=({"changed": {}}, "minority-commit"),
    removal_is_above_the_watermark=({"changed": {"offset": 5}}, ""),
    added_voter_counts_once_requested=({"added_ns": ns(9)}, ""),
    added_voter_does_not_count_before=({"added_ns": ns(12)}, "minority-commit"),
)
def test_the_majority_is_that_of_the_voters_at_the_time(facts, expected):
    readings = [read(1, 10, 5), read(2, 11, 4, 0), read(3, 11, 5, 0)]
    sets = [THREE]
    if facts:
        sets.append(Voters(nodes=frozenset({1, 2}), **{"offset": 2, **facts.get("changed", {})}))
    if "added_ns" in facts:
        sets.append(replace(THREE, offset=7, after_ns=facts["added_ns"]))

    assert kinds(quorum.check_commits, readings, Electorate(sets=sets)) == expected


@cases(
    replaced_in_between=((3, 10.5, 20), ""),
    replaced_later=((3, 12, 20), "minority-commit"),
    replaced_and_back_before=((3, 2, 8), "minority-commit"),
    another_node=((1, 10.5, 20), "minority-commit"),
)
def test_only_a_replaced_directory_may_forget_what_it_accepted(facts, expected):
    readings = [read(1, 10, 5), read(2, 11, 4, 0), read(3, 11, 0, 0)]
    node, from_s, to_s = facts
    electorate = Electorate(sets=[THREE], replaced=[(node, (ns(from_s), ns(to_s)))])

    assert kinds(quorum.check_commits, readings, electorate) == expected


@cases(
    repeated=({}, ""),
    other_candidate=({"candidate": 3}, "second-vote"),
    pre_vote=({"candidate": 3, "is_pre_vote": True}, ""),
    next_epoch=({"candidate": 3, "epoch": 3}, ""),
    shorter_log=({"offset": 4}, "stale-vote"),
    shorter_log_of_a_later_epoch=({"offset": 4, "last_epoch": 1}, ""),
    restarted_since_the_reading=({"offset": 4, "started_ns": ns(15)}, ""),
)
def test_a_voter_votes_once_and_for_a_complete_log(facts, expected):
    vote = logged(1, 20, 5, Vote, epoch=2, candidate=2, last_epoch=0)
    votes = [vote, replace(vote, **facts)]

    assert kinds(quorum.check_votes, [read(1, 10, 5)], votes, []) == expected


@cases(same_log=({}, "producers"), longer=({"end": 6}, ""), other_epoch=({"epoch": 1}, ""))
def test_replicas_derive_the_same_state_from_the_same_log(facts, expected):
    first = DerivedState(1, ns(10), 5, 0, ("7:0:4:-1", "none", "0:0", "5"))
    other = first._replace(broker=2, parts=("none", *first.parts[1:]), **facts)

    assert kinds(derived_state.check_derived, [], [first, other], ()) == expected


@cases(
    current=({"expiry": ns(21)}, "producers"),
    expires_in_between=({"expiry": ns(19)}, ""),
    earlier_release=({"expiry": ""}, "producers"),
    other_part=({"expiry": ns(19), "stable": 4}, "last-stable-offset"),
)
def test_a_producer_may_expire_between_two_readings(tmp_path, facts, expected):
    (file := tmp_path / "states").write_text(
        f"D orders-0 {ns(10)} 5 0 7:0:4:-1 none 0:0 5 {facts['expiry']} .\n"
        f"D orders-0 {ns(20)} 5 0 none none 0:0 {facts.get('stable', 5)} {ns(900)} .\n"
    )
    states = ReplicaStatesFile(file, 1).states_of("orders-0").derived

    for order in (states, states[::-1]):
        assert kinds(derived_state.check_derived, [], order, ()) == expected


def test_a_line_that_a_kill_has_cut_is_ignored_and_a_damaged_one_is_an_error(tmp_path):
    file, reading = tmp_path / "states", read(1, 10, 5, isr=(1, 2))
    line = reading.line("orders-0")

    file.write_text(f"{line}{line[:-5]}\n")
    assert ReplicaStatesFile(file, 1).states_of("orders-0").readings == [reading]

    file.write_text(reading.line("orders-1") + line.replace(" 5 ", " x "))
    with pytest.raises(HistoryUnreadable, match="Line 2"):
        ReplicaStatesFile(file, 1).states_of("orders-0")


@pytest.mark.parametrize(
    ("late_offset", "lags_at_s", "expected"),
    [(7, 20.02, ""), (7, 20.1, "joined"), (None, 20.02, "joined")],
)
def test_a_join_late_in_its_batch_counts_once_the_batch_is_written(
    late_offset, lags_at_s, expected
):
    joined = history(*FIVE_COMMITTED, state(20, 1, (1, 2, 3)), read(3, lags_at_s, 4))
    metadata, findings = history(read(1, 19, 6, until_s=20.01), read(1, 20.05, 8)), Findings()

    offsets.check_members(with_append_times(joined, [None, late_offset], metadata), findings)

    assert " ".join(each.kind for each in findings.violations.values()) == expected


def test_the_history_before_a_damage_begins_when_the_partition_had_last_recovered():
    whole = (1, 2, 3)
    earlier = (
        state(1, 1, whole),
        wiped(1, 5),
        state(7, 2, (2, 3), 1),
        state(9, 2, whole, 1),
        state(12, 2, whole, 1),
        state(20, 2, whole, 1),
        wiped(2, 30),
        state(32, 3, (1, 3), 2),
    )
    last = (read(3, 50, 5, isr=(1, 3), epoch=2), read(1, 51, 4), wiped(3, 60))
    findings = Findings()

    *_, (until_ns, before) = history(*earlier, *last).before_damage()
    offsets.check_members(before, findings)

    assert (before.states[0].from_ns, until_ns) == (ns(12), ns(60))
    assert [each.broker for each in before.damage] == [2]
    assert [each.kind for each in findings.violations.values()] == ["past-isr"]
