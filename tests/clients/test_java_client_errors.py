"""Kafka's Java client reports errors of a mock cluster by code, and with the right severity."""

import json

import pytest
from confluent_kafka import KafkaError, KafkaException, TopicPartition

from harness.core.clients.library import CLIENT_COMMAND
from harness.core.wait import wait_until
from harness.provision.java_client import java_command
from tests.clients.mock_kafka import END_TXN, PRODUCE, TOPIC, MockKafka
from tests.clients.mock_proxy import CORRUPTED_PAYLOAD, proxy
from workloads.clients.foreign_client import Consumer, Producer

# Its jars come from a broker image.
pytestmark = [pytest.mark.docker, pytest.mark.nightly]


@pytest.fixture
def kafka():
    kafka = MockKafka(brokers=1)
    with proxy(kafka):
        yield kafka


@pytest.fixture
def start(kafka, monkeypatch):
    monkeypatch.setenv(CLIENT_COMMAND, json.dumps(java_command("4.3.1", say=print)))
    clients = []

    def start(kind, config):
        shared = {"bootstrap.servers": kafka.bootstrap, "enable.metrics.push": False}
        clients.append(kind(shared | config))
        return clients[-1]

    yield start
    for client in clients:
        client._pipe.kill()


def send(producer):
    errors = []
    producer.produce(TOPIC, b"x", None, 0, lambda error, _: errors.append(error))
    assert producer.flush(120) == 0
    return errors[0]


def first_poll_error(start):
    errors = []
    consumer = start(Consumer, {"error_cb": errors.append})
    consumer.assign([TopicPartition(TOPIC, 0, 0)])
    wait_until(lambda: consumer.consume(1, 0.2) or errors, timeout_s=60, what="a poll's result")
    return errors[0]


def test_an_unknown_server_error_has_its_code(kafka, start):
    producer = start(Producer, {"enable.idempotence": False})
    kafka.fail_next(PRODUCE, KafkaError.UNKNOWN)

    assert send(producer).name() == "UNKNOWN"


def test_a_fatal_error_of_a_send_reaches_the_error_callback(kafka, start):
    errors = []
    producer = start(Producer, {"enable.idempotence": True, "error_cb": errors.append})
    kafka.fail_next(PRODUCE, KafkaError.CLUSTER_AUTHORIZATION_FAILED)

    send(producer)
    send(producer)

    assert [(e.name(), e.fatal()) for e in errors] == [("CLUSTER_AUTHORIZATION_FAILED", True)]


@pytest.mark.parametrize(
    ("api_key", "name", "is_fatal"),
    [
        (END_TXN, "INVALID_TXN_STATE", True),
        (END_TXN, "UNKNOWN", True),
        (PRODUCE, "TOPIC_AUTHORIZATION_FAILED", False),
    ],
)
def test_a_failed_commit_is_fatal_only_if_the_producer_is_unusable(
    kafka, start, api_key, name, is_fatal
):
    producer = start(Producer, {"transactional.id": "t"})
    producer.init_transactions()
    producer.begin_transaction()
    kafka.fail_next(api_key, getattr(KafkaError, name))
    send(producer)

    with pytest.raises(KafkaException) as raised:
        producer.commit_transaction()

    error = raised.value.args[0]
    assert (error.name(), error.fatal(), error.txn_requires_abort()) == (
        name,
        is_fatal,
        not is_fatal,
    )


def test_a_checksum_failure_is_a_bad_message(kafka, start):
    kafka.append(CORRUPTED_PAYLOAD, 0)

    assert first_poll_error(start).name() == "_BAD_MSG"


def test_a_call_after_a_fatal_error_reports_that_error(kafka, start):
    producer = start(Producer, {"transactional.id": "t"})
    producer.init_transactions()
    producer.begin_transaction()
    kafka.fail_next(END_TXN, KafkaError.INVALID_TXN_STATE)
    send(producer)

    # The client refuses the second call with an exception of its own.
    for call in (producer.commit_transaction, producer.begin_transaction):
        with pytest.raises(KafkaException) as raised:
            call()
        assert (raised.value.args[0].name(), raised.value.args[0].fatal()) == (
            "INVALID_TXN_STATE",
            True,
        )
