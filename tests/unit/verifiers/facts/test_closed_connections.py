"""With acks=0, a closed connection explains the loss of what was sent through it, and no other."""

from dataclasses import replace

import pytest

from harness.journals.machine import CpuPressure
from tests.unit.event_story import S, Story
from verifiers.facts.causes.closed_connections import reconnects
from verifiers.facts.causes.loss_causes import loss_causes
from verifiers.facts.causes.lost_records import lost_records
from verifiers.oracle.table import rule
from verifiers.verdict.rulings import circumstances_of

CLOSING = (
    "[KafkaApi-2] Closing connection due to error during produce request with correlation id 8 "
    "from client id producer-1 with ack=0"
)
TIMEOUT = (
    "%4|40.000|REQTMOUT|producer-1#producer-1| [thrd:b:9/2]: b:9/2: Timed out 1 in-flight, "
    "0 retry-queued, 0 out-queue, 0 partially-sent requests"
)


def two_leaders(path, acks="0", **client):
    story = Story(path=path, acks=acks, clients=[{"process": 1, "role": "producer", **client}])
    return story.state(0, 1, (1, 2, 3)).state(0, 2, (1, 2, 3), partition=1)


def explained(events):
    """Return the producer, the partition and the interval in seconds of each cause."""
    return [
        (row["producer"], row["partition"], round(row["since_ns"] / S), round(row["until_ns"] / S))
        for row in loss_causes(events, ())
    ]


@pytest.mark.parametrize(("acks", "expected"), [("0", [(1, 1, 10, 45)]), ("1", []), ("all", [])])
def test_a_broker_that_closes_a_connection_affects_the_partitions_it_leads(
    tmp_path, acks, expected
):
    assert explained(two_leaders(tmp_path, acks).log(40, 2, CLOSING).events()) == expected


def test_only_overlapping_intervals_are_merged(tmp_path):
    story = two_leaders(tmp_path).log(40, 2, CLOSING).log(50, 2, CLOSING).log(90, 2, CLOSING)

    assert explained(story.events()) == [(1, 1, 10, 55), (1, 1, 60, 95)]


@pytest.mark.parametrize(("role", "expected"), [("producer", [(1, 1, 10, 45)]), ("consumer", [])])
def test_a_request_timeout_closes_the_producers_connection(tmp_path, role, expected):
    (tmp_path / "clients").mkdir()
    (tmp_path / "clients" / "process-1.log").write_text(TIMEOUT)

    assert explained(two_leaders(tmp_path, role=role).events()) == expected


@pytest.mark.parametrize(("busy_s", "since_s"), [(80, 60), (50, 89)])
def test_an_exit_loses_more_than_a_second_only_on_a_busy_machine(tmp_path, busy_s, since_s):
    events = two_leaders(tmp_path, process=200).event(90, "close").events()
    pressure = CpuPressure(from_ns=busy_s * S, to_ns=(busy_s + 4) * S, slowdown=30)
    events.timeline = replace(events.timeline, machine=(pressure,))

    assert explained(events) == [(200, 0, since_s, 95), (200, 1, since_s, 95)]


def test_a_closed_connection_does_not_explain_a_reused_offset(tmp_path):
    events = two_leaders(tmp_path).log(40, 2, CLOSING).events()

    assert list(lost_records(events, loss_causes(events, ()))) == []


def test_a_closed_connection_can_reorder_sends_but_an_exit_cannot(tmp_path):
    events = two_leaders(tmp_path, process=200).log(40, 2, CLOSING).event(90, "close").events()

    (window,) = reconnects(loss_causes(events, ()))

    assert (window.process, window.tp) == (1, ("orders", 1))
    assert (round(window.from_ns / S), round(window.to_ns / S)) == (35, 45)


@pytest.mark.parametrize(
    ("acks", "client", "kind", "expected"),
    [
        ("0", "java:3.9.1", "unexplained", "UNKNOWN"),
        ("0", "java:3.9.1", "unread", "forbidden"),
        ("1", "java:3.9.1", "unexplained", "forbidden"),
        ("0", "librdkafka:2.13.0", "unexplained", "forbidden"),
        ("0", None, "unexplained", "forbidden"),
    ],
)
def test_a_loss_is_unknown_if_closed_connections_are_not_recorded(
    tmp_path, acks, client, kind, expected
):
    run = two_leaders(tmp_path, acks).events().run
    run = replace(run, info=replace(run.info, client=client))

    assert rule("lost-write", kind, circumstances_of(run)).ruling == expected
