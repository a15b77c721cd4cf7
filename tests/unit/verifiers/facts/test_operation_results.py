"""What the verifier concludes from operations.jsonl, and what an operation may explain."""

import json
from dataclasses import replace

import pytest

from harness.core.changes import Change
from harness.core.contract import Contract
from harness.core.errors import HistoryUnreadable
from harness.journals.operations import OPERATIONS_JOURNAL, ChangeHistory
from tests.operation_lines import MOVE, requested, seen
from tests.spark.disks import alike, whole, write_disks
from tests.spark.everything import write_everything
from tests.spark.ops import Folder
from tests.unit.event_story import S, Story
from verifiers.facts.causes.effects import effects
from verifiers.facts.causes.loss_causes import loss_causes
from verifiers.facts.features.operations import OPERATIONS, outcome_of
from verifiers.facts.replicas.copied import read_copied
from verifiers.facts.timeline.explanations import explanations
from verifiers.facts.timeline.windows import demands
from verifiers.run_folder.folder import read_run
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.run_contents import RunContents
from verifiers.self_test.run_copy import RunCopy

OLD, NEW = (1, 2, 3), (4, 2, 3)
ELECTION = Change(kind="leader", topic="orders", partition=0, value=(2,))
CANCEL = replace(MOVE, kind="cancelled", value=OLD)


def kinds(story, lines):
    run = story.events().run
    run = replace(run, info=replace(run.info, state="complete"))
    outcomes = (outcome_of(each, run) for each in ChangeHistory(lines).changes)
    return [outcome.stuck or outcome.lost for outcome in outcomes]


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (requested(MOVE), ["unchecked"]),
        (requested(MOVE, seen(11, NEW)), ["unchecked"]),
        (requested(MOVE, seen(70, OLD, healthy_s=59)), ["unchecked"]),
        (requested(MOVE, seen(70, OLD, healthy_s=60)), ["not-applied"]),
        (requested(MOVE, seen(70, OLD, healthy_s=60), seen(90, NEW, final=True)), [None]),
        (requested(MOVE, seen(11, NEW), seen(90, OLD, healthy_s=9, final=True)), ["unchecked"]),
        (requested(ELECTION, seen(11, (2,))), [None]),
        (requested(ELECTION, seen(70, (1,), healthy_s=60)), ["not-applied"]),
        (
            requested(ELECTION, seen(20, (1,))) + requested(ELECTION, seen(21, (2,)), number=2),
            [None, None],
        ),
        (
            requested(MOVE)
            + requested(CANCEL, seen(20, (2, 3, 1)), seen(90, (2, 3, 1), final=True), number=2),
            [None, None],
        ),
    ],
    ids=[
        "never read",
        "not read at the end",
        "not healthy for long enough",
        "never applied",
        "completed late",
        "wrong in an unhealthy cluster",
        "leadership need not last",
        "election without effect",
        "election repeated",
        "cancelled, in another order",
    ],
)
def test_the_outcome_of_a_change(tmp_path, lines, expected):
    assert kinds(Story(path=tmp_path), lines) == expected


def test_a_fault_may_depose_an_elected_leader_before_it_is_seen(tmp_path):
    story = Story(path=tmp_path).fault(10, 15, 2)

    assert kinds(story, requested(ELECTION, seen(90, (1,), healthy_s=60))) == ["unchecked"]


def leader_change(tmp_path, replicas):
    story = Story(path=tmp_path, acks="1").state(0, 1, OLD).operation(9, 11, MOVE)
    (row,) = loss_causes(story.state(10, 2, (2, 3), replicas=replicas).events(), ())
    return row


def test_a_planned_leader_change_is_attributed_to_its_operation(tmp_path):
    row = leader_change(tmp_path, OLD)

    assert "to broker 2 at 10.0 s, during fault 1 (made_up)" in row["words"]
    assert row["until_ns"] == 10 * S


def test_a_removed_leader_may_acknowledge_until_it_learns_of_the_change(tmp_path):
    assert leader_change(tmp_path, NEW)["until_ns"] == 40 * S


def test_an_operation_has_an_effect_only_if_a_change_completed(tmp_path):
    events = Story(path=tmp_path).operation(5, 6, MOVE).operation(7, 8).events()

    by_id = effects(events, (), {"1": True, "2": True})

    assert by_id["1"].signs == ("Kafka changed the replicas of orders-0",)
    assert by_id["2"].felt == "unfelt"


def test_only_an_operation_that_moves_partitions_explains_an_error(tmp_path):
    story = (
        Story(path=tmp_path).operation(5, 6).fault(7, 8, is_operation=True, moves_partitions=True)
    )

    rows = explanations(story.events().run.journal, [0])

    assert {row["family"]: row["begins_ns"] for row in rows if row["begins_ns"]} == {
        "topic": [7 * S]
    }


def test_a_broker_that_joined_counts_for_availability(tmp_path):
    run = Story(path=tmp_path).operation(0, 30).fault(10, 20, 1, 4).events().run

    spans = demands(
        run.journal, replace(run.info.cluster, spare_brokers=1), Contract(), (0, 30 * S)
    )

    assert spans == [(0, 10 * S), (20 * S, 30 * S)]


def write_lines(path, lines):
    path.write_text("".join(json.dumps(line) + "\n" for line in lines))


def test_replicas_are_compared_on_the_final_assignment_and_partitions(tmp_path):
    topics = [{"name": "orders", "partitions": 1, "replication_factor": 3}]
    meta = {"topics": topics, "partitions_at_end": {"orders": {"0": 5, "1": 0}}}
    Folder([], meta=meta).write(tmp_path, disks=False)
    write_disks(tmp_path, {**alike(whole(5)), (4, 0): whole(5)})
    state = {"time_ns": 1, "topic": "orders", "partition": 0, "leader": 4}
    write_lines(tmp_path / "timeline.jsonl", [{**state, "isr": NEW, "replicas": NEW}])
    write_lines(tmp_path / OPERATIONS_JOURNAL, requested(MOVE))

    copied = read_copied(read_run(tmp_path))

    assert [replica.broker for replica in copied.replicas] == [2, 3, 4]
    assert "orders-1 has 0 of its 3 replicas" in copied.reasons[0]


def test_a_damaged_journal_is_unreadable(tmp_path):
    Folder([]).write(tmp_path, disks=False)
    write_lines(tmp_path / OPERATIONS_JOURNAL, requested(MOVE)[1:])

    with pytest.raises(HistoryUnreadable, match="is not a journal of operations"):
        read_run(tmp_path)


def test_a_new_replica_that_replaces_the_leader_is_not_elected_uncleanly(tmp_path):
    story = Story(path=tmp_path).state(0, 1, OLD, replicas=(4, 2, 3, 1))

    assert story.state(10, 4, NEW, replicas=NEW).events().unclean_elections == ()


@pytest.mark.parametrize(
    "name", [n for n, each in INJECTIONS.items() if each.feature == OPERATIONS]
)
def test_an_injection_causes_the_anomaly_that_it_announces(tmp_path, name):
    write_everything(tmp_path)
    write_lines(tmp_path / OPERATIONS_JOURNAL, requested(ELECTION, seen(11, (2,))))

    (violation,) = INJECTIONS[name].apply(RunCopy(tmp_path, RunContents(tmp_path))).violations

    run = read_run(tmp_path)
    outcome = outcome_of(run.changes[-1], run)
    found = {"operation-stuck": outcome.stuck, "operation-lost": outcome.lost}
    assert found[violation.anomaly] == violation.kind
