"""Static, frozen and mixed members of the consumer_group workload."""

from random import Random

import pytest

from harness.core.errors import UsageError
from tests.scenarios import configured
from workloads.consumer_group import ConsumerGroup
from workloads.support.group_moves import MAX_MEMBERS


def configs(workload):
    return [workload.member(number).settings["config"] for number in range(3)]


def test_static_members_have_instance_ids_of_their_own_and_the_auditor_none():
    workload = ConsumerGroup(static_members=True)

    assert len({config["group.instance.id"] for config in configs(workload)}) == 3
    assert "group.instance.id" not in workload.readers(None)[-1].settings["config"]


def test_a_mixed_group_starts_with_both_protocols_and_short_broker_sessions():
    workload = ConsumerGroup(mixed_protocols=True, assignor="cooperative-sticky")

    classic, modern, _ = configs(workload)

    assert classic["partition.assignment.strategy"] == "cooperative-sticky"
    assert [workload.member(n).settings["awaits_commit"] for n in range(3)] == [False, True, False]
    assert modern["group.protocol"] == "consumer"
    assert not modern.keys() & {"partition.assignment.strategy", "session.timeout.ms"}
    assert workload.cluster_config("4.4.0")["group.consumer.session.timeout.ms"] == "6000"


def test_freezes_and_restarts_come_first_and_only_on_request():
    both = ConsumerGroup(static_members=True, freeze_members=True).moves(Random(1), 60)
    plain = ConsumerGroup().moves(Random(1), 600)

    assert [(move.kind, move.before) for move in both[:2]] == [
        ("freeze", "commit"),
        ("restart", None),
    ]
    assert {move.kind for move in plain} == {"join", "leave", "crash"}


@pytest.mark.parametrize("seed", range(10))
def test_a_long_run_leaves_process_numbers_for_the_final_restarts(seed):
    workload = ConsumerGroup(static_members=True)

    moves = workload.moves(Random(seed), 10_000)

    started = workload.subscribers + sum(move.kind in ("join", "restart") for move in moves)
    assert started + 3 <= MAX_MEMBERS


@pytest.mark.parametrize(
    ("workload", "more", "message"),
    [
        ({"static_members": True}, {"cluster": {"kafka": "2.0.1"}}, "need Kafka 2.4"),
        ({"mixed_protocols": True}, {"cluster": {"kafka": "3.9.1"}}, "--mixed-protocols off"),
        ({"mixed_protocols": True, "assignor": "consumer"}, {}, "that of the classic members"),
        ({"assignor": "consumer"}, {"client": "java:3.6.2"}, "needs java 4.0"),
        ({"freeze_members": True, "churn_s": 0}, {}, "--churn-every above 0"),
    ],
)
def test_invalid_settings_are_rejected(workload, more, message):
    with pytest.raises(UsageError, match=message):
        configured("mixed", workload_name="consumer_group", workload=workload, **more)
