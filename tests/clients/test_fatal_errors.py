"""Every client records the error that made it unusable, wherever it first meets that error."""

import gc
import json
import sys
import weakref

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

from harness.core.clients.library import CLIENT_COMMAND
from harness.core.wait import wait_until
from harness.history.seal import seal
from kafka_chaos.recorder import Recorder
from tests.clients.mock_kafka import END_TXN, PRODUCE, TOPIC, MockKafka, mock_run
from tests.clients.test_producer import here, rows_here
from tests.clients.test_recorder import lines_of
from tests.clients.test_transactor import SENDING
from workloads.clients import foreign_client
from workloads.clients.control import Control
from workloads.clients.errors import underlying_error
from workloads.clients.librdkafka import fatal_error_of
from workloads.clients.transaction import (
    ProducerCallbacks,
    TransactionalProducer,
    TransactionFailed,
)

OUT_OF_ORDER = KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER
JOIN_GROUP = 11


@pytest.fixture
def kafka():
    return MockKafka(brokers=1)


def config_of(kafka):
    return {"bootstrap.servers": kafka.bootstrap, "log_level": 0}


def await_failure(client):
    """Wait without a poll, which would serve the error."""
    wait_until(lambda: fatal_error_of(client), timeout_s=60, what="a fatal error")


def failed_producer(kafka, folder):
    producer = here(kafka.bootstrap, folder)
    producer.send(1)
    producer.drain(lambda: 60.0)
    kafka.fail_next(PRODUCE, OUT_OF_ORDER)
    producer.send(1)
    await_failure(producer._producer)
    return producer


def fatal_names(rows):
    return [row["detail"].partition(":")[0] for row in rows if row["f"] == "fatal"]


@pytest.mark.parametrize("path", ["produce", "produce, unknown library", "poll", "flush"])
def test_a_producer_records_the_cause(kafka, tmp_path, monkeypatch, path):
    producer = failed_producer(kafka, tmp_path)
    if "unknown library" in path:
        monkeypatch.setattr("workloads.clients.librdkafka._KNOWN_MAJOR_VERSION", "0")

    if path.startswith("produce"):
        producer.send(1)
        # The refusal can come before the error is queued for a poll.
        producer._rebuild(producer._fatal)
    if path == "poll":
        producer.poll(5.0)
    producer.finish(Control())

    assert fatal_names(rows_here(tmp_path, b"event")) == ["OUT_OF_ORDER_SEQUENCE_NUMBER"]


@pytest.mark.parametrize(
    ("api_key", "response", "name"),
    [(PRODUCE, "INVALID_PRODUCER_EPOCH", "_FENCED"), (END_TXN, *["INVALID_TXN_STATE"] * 2)],
)
def test_a_transactor_records_the_cause(tmp_path, api_key, response, name):
    with mock_run(tmp_path, brokers=1) as run:
        run.kafka.fail_next(api_key, getattr(KafkaError, response))
        client = run.start(SENDING, abort_share=0.0)
        client.await_total("committed", 1)
        assert client.stop() == 0
        seal(run.folder)

        assert fatal_names(run.rows("event")) == [name]


@pytest.fixture
def live_producers(monkeypatch):
    """The librdkafka producers that still exist. Clients rarely run the garbage collector."""
    live = weakref.WeakSet()

    class Tracked(Producer):
        def __init__(self, config):
            super().__init__(config)
            live.add(self)

    for module in ("producer", "transaction"):
        monkeypatch.setattr(f"workloads.clients.{module}.Producer", Tracked)
    gc.disable()
    yield live
    gc.enable()


def test_a_replaced_producer_is_destroyed(kafka, tmp_path, live_producers):
    producer = failed_producer(kafka, tmp_path)
    (failed,) = map(weakref.ref, live_producers)

    producer.poll(5.0)

    assert (failed(), len(live_producers)) == (None, 1)


@pytest.mark.parametrize("ending", ["commit", "abort"])
def test_a_discarded_transactional_producer_is_destroyed(kafka, live_producers, ending):
    reports = []
    callbacks = ProducerCallbacks(
        on_delivery=lambda error, _: reports.append(error),
        on_client_error=print,
        keep_waiting=lambda: True,
    )
    config = {**config_of(kafka), "transactional.id": "fenced"}
    producer = TransactionalProducer(config, callbacks, limit_s=60)
    producer.init()
    producer.begin()
    producer.send(TOPIC, b"record", 0)
    assert producer.await_reports(lambda: reports, limit_s=60)
    kafka.fail_next(END_TXN, KafkaError.PRODUCER_FENCED)
    with pytest.raises(TransactionFailed, match="_FENCED"):
        getattr(producer, ending)()

    producer.discard()

    wait_until(lambda: not live_producers, timeout_s=10, what="the producer's destruction")


def test_the_recorder_names_the_cause_of_a_refused_send(kafka, tmp_path):
    inner = Producer({**config_of(kafka), "enable.idempotence": True})
    with Recorder(tmp_path / "h.jsonl") as recorder:
        producer = recorder.producer(inner)
        producer.produce(TOPIC, b"first", partition=0)
        producer.flush(60)
        kafka.fail_next(PRODUCE, OUT_OF_ORDER)
        producer.produce(TOPIC, b"rejected", partition=0)
        await_failure(inner)
        with pytest.raises(KafkaException) as raised:
            producer.produce(TOPIC, b"refused", partition=0)

    assert raised.value.args[0].code() == KafkaError._FATAL
    (refused,) = lines_of(tmp_path / "h.jsonl", kind="fail")
    assert refused["error"] == "OUT_OF_ORDER_SEQUENCE_NUMBER"


def test_the_recorder_names_the_fatal_error_of_a_commit(kafka, tmp_path):
    with Recorder(tmp_path / "h.jsonl") as recorder:
        config = {**config_of(kafka), "transactional.id": "t"}
        producer = recorder.producer(Producer(config))
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce(TOPIC, b"x", partition=0)
        kafka.fail_next(END_TXN, KafkaError.INVALID_TXN_STATE)
        with pytest.raises(KafkaException):
            producer.commit_transaction(60)

    assert [op["error"] for op in lines_of(tmp_path / "h.jsonl", kind="info")] == [
        "INVALID_TXN_STATE"
    ]


def test_a_consumers_fatal_error_has_its_cause(kafka, tmp_path):
    kafka.fail_next(JOIN_GROUP, KafkaError.FENCED_INSTANCE_ID)
    inner = Consumer({**config_of(kafka), "group.id": "g", "group.instance.id": "i"})
    with Recorder(tmp_path / "h.jsonl") as recorder:
        consumer = recorder.consumer(inner)
        consumer.subscribe([TOPIC])
        (message,) = wait_until(lambda: consumer.consume(1, 0.2), timeout_s=60, what="an error")

    assert message.error().code() == KafkaError._FATAL
    for client in (inner, None):
        assert underlying_error(client, message.error()).name() == "FENCED_INSTANCE_ID"
    (poll,) = lines_of(tmp_path / "h.jsonl", "poll", "fail")
    assert poll["error"] == "FENCED_INSTANCE_ID"


FAILING_CLIENT = """
import json, sys
errors = iter(json.loads(sys.argv[1]))
for request in map(json.loads, sys.stdin):
    error = {} if request["op"] == "open" else {"error": next(errors) | {"fatal": True}}
    print(json.dumps({"id": request["id"], **error}), flush=True)
"""


def test_a_custom_client_reports_the_cause_or_inherits_an_earlier_one(monkeypatch):
    errors = [{"name": "_TIMED_OUT", "cause": {"code": OUT_OF_ORDER}}, {"name": "IllegalState"}]
    command = [sys.executable, "-c", FAILING_CLIENT, json.dumps(errors)]
    monkeypatch.setenv(CLIENT_COMMAND, json.dumps(command))
    of_client, of_record = [], []
    producer = foreign_client.Producer({"error_cb": of_client.append})

    producer.produce(TOPIC, b"x", None, 0, lambda error, _: of_record.append(error))
    producer.flush(60)
    with pytest.raises(KafkaException) as raised:
        producer.commit_transaction(60)
    producer._pipe.kill()

    assert [error.name() for error in of_record] == ["_TIMED_OUT"]
    assert [(e.code(), e.fatal()) for e in (*of_client, raised.value.args[0])] == [
        (OUT_OF_ORDER, True)
    ] * 2
