"""The metadata log of KRaft, from its bytes to the changes of a partition."""

import struct
from pathlib import Path

import pytest

from tests.metadata import (
    batch,
    change,
    clear_elr,
    frame,
    leader_change,
    no_op,
    partition,
    topic,
    write_metadata,
)
from verifiers.facts.timeline.metadata_log import (
    MetadataLog,
    NodeChange,
    PartitionChange,
    furthest,
    read_metadata_logs,
)

BEGIN = batch(0, 1000, [topic("orders"), partition(0, [1, 2, 3], leader=1)])


def read(path: Path, content: bytes) -> MetadataLog:
    write_metadata(path, content)
    log = furthest(read_metadata_logs(path / "cluster"))
    assert log is not None
    return log


def states(log: MetadataLog) -> list[tuple[int | None, tuple[int, ...], int]]:
    return [(one.leader, one.isr, one.leader_epoch) for one in log.changes]


def test_a_partition_begins_with_its_first_record(tmp_path: Path) -> None:
    log = read(tmp_path, BEGIN)

    assert log.changes == [
        PartitionChange(
            topic="orders",
            partition=0,
            at_ms=1000,
            leader=1,
            isr=(1, 2, 3),
            replicas=(1, 2, 3),
            elr=(),
            leader_epoch=0,
        )
    ]
    assert (log.last_ms, log.end) == (1000, (1, 1))


def test_a_change_keeps_what_it_does_not_name(tmp_path: Path) -> None:
    content = (
        BEGIN + batch(2, 2000, [change(0, isr=[1, 3])]) + batch(3, 3000, [change(0, leader=3)])
    )

    log = read(tmp_path, content)

    assert states(log) == [(1, (1, 2, 3), 0), (1, (1, 3), 0), (3, (1, 3), 1)]
    assert [one.at_ms for one in log.changes] == [1000, 2000, 3000]


def test_a_leader_that_is_named_again_begins_an_epoch(tmp_path: Path) -> None:
    log = read(tmp_path, BEGIN + batch(2, 2000, [change(0, leader=1)]))

    assert states(log)[-1] == (1, (1, 2, 3), 1)


def test_no_leader_is_none(tmp_path: Path) -> None:
    log = read(tmp_path, BEGIN + batch(2, 2000, [change(0, isr=[1], leader=-1)]))

    assert states(log)[-1] == (None, (1,), 1)


def test_eligible_leader_replicas_are_read(tmp_path: Path) -> None:
    begin = batch(0, 1000, [topic("orders"), partition(0, [1], leader=1, elr=[2])])

    log = read(tmp_path, begin + batch(2, 2000, [change(0, isr=[1, 2], elr=[])]))

    assert [one.elr for one in log.changes] == [(2,), ()]


@pytest.mark.parametrize(("name", "elr"), [("orders", ()), ("", ()), ("payments", (2,))])
def test_the_elr_is_cleared_for_one_topic_or_for_all(tmp_path: Path, name, elr) -> None:
    begin = batch(0, 1000, [topic("orders"), partition(0, [1], leader=1, elr=[2])])
    cleared = batch(2, 2000, [clear_elr(name)])

    log = read(tmp_path, begin + cleared + batch(3, 3000, [change(0, isr=[1, 3])]))

    assert [one.at_ms for one in log.changes] == ([1000, 3000] if elr else [1000, 2000, 3000])
    assert (log.changes[-1].elr, log.changes[-1].leader_epoch) == (elr, 0)


def test_controllers_are_identified_by_their_control_batches(tmp_path: Path) -> None:
    content = leader_change(0, 900, 101, epoch=4) + batch(1, 1000, [no_op()], epoch=4)

    log = read(tmp_path, content)

    assert log.controllers == [NodeChange(at_ms=900, node_id=101, state="controller", epoch=4)]
    assert log.changes == []


def test_half_a_batch_at_the_end_is_left_out(tmp_path: Path) -> None:
    log = read(tmp_path, BEGIN + batch(2, 2000, [change(0, isr=[1])])[:-3])

    assert states(log) == [(1, (1, 2, 3), 0)]


def test_the_longest_copy_of_the_log_is_used(tmp_path: Path) -> None:
    longer = BEGIN + batch(2, 2000, [change(0, isr=[1])])
    newer = BEGIN + batch(2, 2000, [change(0, isr=[2], leader=2)], epoch=2)
    write_metadata(tmp_path, longer + batch(3, 3000, [no_op()]), service="controller-101")
    write_metadata(tmp_path, newer, service="controller-102")

    log = furthest(read_metadata_logs(tmp_path / "cluster"))

    assert log is not None
    assert states(log)[-1] == (2, (2,), 1)


def test_a_log_without_its_beginning_is_unusable(tmp_path: Path) -> None:
    write_metadata(tmp_path, batch(7, 2000, [change(0, isr=[1])]), first=7)

    assert furthest(read_metadata_logs(tmp_path / "cluster")) is None


def test_a_change_of_an_unknown_partition_makes_the_log_unusable(tmp_path: Path) -> None:
    write_metadata(tmp_path, batch(0, 2000, [change(0, isr=[1])]))

    assert furthest(read_metadata_logs(tmp_path / "cluster")) is None


def test_truncated_records_make_the_log_unusable(tmp_path: Path) -> None:
    write_metadata(tmp_path, batch(0, 2000, [topic("orders")[:9]]))

    assert furthest(read_metadata_logs(tmp_path / "cluster")) is None


def test_a_run_without_a_metadata_log_has_none(tmp_path: Path) -> None:
    assert furthest(read_metadata_logs(tmp_path / "cluster")) is None


def test_brokers_register_with_record_0_and_controllers_with_27(tmp_path):
    # RegisterBrokerRecord and RegisterControllerRecord both begin with the node id.
    records = [frame(0, struct.pack(">i", 2)), frame(27, struct.pack(">i", 101))]

    log = read(tmp_path, batch(0, 1000, records))

    assert [(change.node_id, change.state) for change in log.registrations] == [
        (2, "registered"),
        (101, "registered as a controller"),
    ]
