"""A program's inputs in transactions, on a mock cluster."""

import threading
from dataclasses import asdict

import pytest
from confluent_kafka import KafkaError, KafkaException

from harness.app_records.render import Renderer
from harness.core.op import OpType
from harness.core.wait import wait_until
from harness.history.format import SEND_TYPES
from harness.run.app import input_gaps
from harness.security.access import Access
from tests.clients.mock_kafka import END_TXN, PARTITIONS, RUN_ID, TOPIC
from tests.clients.test_app_placement import kafka, workload  # noqa: F401
from tests.unit.workloads.test_app_clients import rows
from workloads.clients.control import Control
from workloads.clients.producer import ProducerProcessSettings, SendingProducer

INIT_PRODUCER_ID = 22


@pytest.fixture
def producer(kafka, tmp_path):  # noqa: F811
    settings = ProducerProcessSettings(
        run_id=RUN_ID,
        seed=1,
        process=0,
        history=str(tmp_path / "sends"),
        topic=TOPIC,
        bootstrap=kafka.bootstrap,
        partitions=PARTITIONS,
        record_size_bytes=100,
        config={"linger.ms": 300},
        app_formats=asdict(workload(app_key="same").formats),
        single_attempt=False,
        flush_s=60,
    )
    return SendingProducer(settings)


def test_transactions_keep_the_order_of_the_inputs_around_them(producer, tmp_path):
    producer.transactions.switch(is_on=True)
    producer.send(3)

    def has_committed():
        producer.transact()
        producer.poll(0.01)
        return producer.used > 3

    wait_until(has_committed, timeout_s=60, what="a transaction")
    producer.transactions.switch(is_on=False)
    assert not producer.transact()
    producer.send(3)
    producer.finish(Control())

    sends = sorted(rows(str(tmp_path / "sends"), b"send"), key=lambda each: each["value"])
    assert [each["offset"] for each in sends] == [*range(9), 10, 11, 12]
    assert {SEND_TYPES[each["type"]] for each in sends} == {OpType.OK}


def test_an_input_is_not_acknowledged_unless_it_is_committed(kafka, producer, tmp_path):  # noqa: F811
    producer.transactions.switch(is_on=True)
    kafka.fail_next(END_TXN, KafkaError.INVALID_TXN_STATE)

    with pytest.raises(KafkaException):
        producer.transact()

    producer.finish(Control())
    sends = rows(str(tmp_path / "sends"), b"send")
    assert OpType.OK not in {SEND_TYPES[each["type"]] for each in sends}
    assert producer.used == 6


def test_without_the_permission_the_inputs_continue_as_before(kafka, producer):  # noqa: F811
    kafka.fail_next(INIT_PRODUCER_ID, KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)

    producer.transactions.switch(is_on=True)

    assert not producer.transact()


@pytest.mark.parametrize(("transactions", "has_gaps"), [(0, False), (2, False), (3, True)])
def test_a_partition_needs_two_gaps_between_records(
    kafka,  # noqa: F811
    producer,
    monkeypatch,
    transactions,
    has_gaps,
):
    monkeypatch.setattr(input_gaps, "_GAPS_S", 60 if has_gaps else 2)
    renderers = {TOPIC: Renderer(workload(app_key="same").formats, TOPIC, RUN_ID)}
    producer.send(20)
    producer.drain(lambda: 1)

    def transact(*, is_on):
        producer.transactions.switch(is_on=is_on and transactions > 0)
        for _ in range(transactions):
            producer.transact()
        if is_on and not transactions:
            producer.send(20)
            producer.drain(lambda: 1)

    by_partition = input_gaps.make_gaps(
        renderers, PARTITIONS, Access(kafka.bootstrap), transact, threading.Event()
    )

    assert list(by_partition.values()) == [has_gaps]
    assert not producer.transactions.is_on
