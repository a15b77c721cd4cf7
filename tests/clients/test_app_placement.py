"""The partitions of the records that a run writes for a program, on a mock cluster."""

import gc
from contextlib import closing
from dataclasses import asdict, replace
from types import SimpleNamespace

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from harness.app_records.placement import partition_of
from harness.app_records.render import Renderer
from harness.core.app.model import BAD_INPUT_HEADER, KEYS, key_of
from harness.core.wait import wait_until
from harness.run.app import bad_inputs
from harness.run.app.preparation import write_reference_data
from harness.security.access import Access
from tests.clients.mock_kafka import PARTITIONS, RUN_ID, TOPIC, MockKafka
from tests.scenarios import scenario_of
from tests.unit.workloads.test_app_clients import rows
from workloads.clients.control import Control
from workloads.clients.producer import ProducerProcessSettings, SendingProducer


@pytest.fixture
def kafka():
    yield MockKafka(brokers=1)
    # Producers in reference cycles would log their lost connections during later tests.
    gc.collect()


def workload(**flags):
    own = {"app": "./worker", "app_input": TOPIC, "app_output": "out"}
    return replace(scenario_of(own | flags).workload, partitions=PARTITIONS)


def send(kafka, folder, app, count, **config):
    """Return the sends of the history."""
    settings = ProducerProcessSettings(
        run_id=RUN_ID,
        seed=1,
        process=0,
        history=str(folder / "sends"),
        topic=TOPIC,
        bootstrap=kafka.bootstrap,
        partitions=PARTITIONS,
        record_size_bytes=100,
        config=config,
        app_formats=asdict(app.formats),
        single_attempt=False,
        flush_s=60,
    )
    (producer := SendingProducer(settings)).send(count)
    producer.finish(Control())
    return rows(settings.history, b"send")


def read(kafka, topic, count):
    records = []
    with closing(Consumer({"bootstrap.servers": kafka.bootstrap, "group.id": "g"})) as consumer:
        consumer.assign([TopicPartition(topic, n, OFFSET_BEGINNING) for n in range(PARTITIONS)])
        wait_until(
            lambda: records.extend(consumer.consume(500, 0.1)) or len(records) >= count,
            timeout_s=60,
            what="the records",
        )
    return records


def misplaced(kafka, records):
    """Compare with librdkafka's implementation of the Java client's partitioner."""
    producer, places = (
        Producer({"bootstrap.servers": kafka.bootstrap, "partitioner": "murmur2"}),
        {},
    )
    for record in records:
        producer.produce(
            "other",
            key=record.key(),
            on_delivery=lambda _, sent: places.update({sent.key(): sent.partition()}),
        )
    producer.flush(60)
    return [each.key() for each in records if each.partition() != places[each.key()]]


@pytest.mark.parametrize("key", ["{key}", "{uuid}", "int32:{key}", "same"])
def test_inputs_and_joined_records_are_where_kafka_puts_their_keys(kafka, tmp_path, key):
    sends = send(kafka, tmp_path, workload(app_key=key, app_joined="payments"), 100)

    inputs = read(kafka, TOPIC, 100)
    assert misplaced(kafka, [*inputs, *read(kafka, "payments", 100)]) == []
    decode = Renderer(workload().formats, TOPIC, RUN_ID).decode
    places = {decode(each.value(), TOPIC)[0]: each.partition() for each in inputs}
    assert {each["value"]: each["partition"] for each in sends} == places


def test_records_without_a_key_are_spread_evenly(kafka, tmp_path):
    sends = send(kafka, tmp_path, workload(app_key="none"), 40)

    assert [each["partition"] for each in sends] == [key_of(s["value"]) % PARTITIONS for s in sends]


def test_a_refused_send_has_the_partition_of_its_key(kafka, tmp_path):
    app = workload(app_key="same", app_record="{id}" + "x" * 2000)

    sends = send(kafka, tmp_path, app, 8, **{"message.max.bytes": 1000})

    expected = ("MSG_SIZE_TOO_LARGE", partition_of(b"same", 0, PARTITIONS))
    assert {(each["error"], each["partition"]) for each in sends} == {expected}


def test_reference_data_is_where_a_join_looks_for_it(kafka):
    app = workload(app_input=f"{TOPIC},customers", app_topic_record=["customers=name {key}"])
    cluster = SimpleNamespace(access=Access(kafka.bootstrap))

    write_reference_data(
        app.application, app.formats, SimpleNamespace(run_id=RUN_ID, cluster=cluster)
    )

    assert misplaced(kafka, read(kafka, "customers", KEYS)) == []


@pytest.mark.timeout(120)
@pytest.mark.parametrize(
    ("kind", "key", "count"),
    [("duplicate", "same", 1), ("malformed", "{key}", PARTITIONS), ("aborted", "{id}", PARTITIONS)],
)
def test_bad_inputs_await_only_partitions_with_inputs(
    kafka, tmp_path, monkeypatch, kind, key, count
):
    monkeypatch.setattr(bad_inputs, "OFFSET_END", OFFSET_BEGINNING)
    monkeypatch.setattr(bad_inputs, "_REQUEST_S", 600)
    send(kafka, tmp_path, app := workload(app_key=key), 100)
    render = Renderer(app.formats, TOPIC, RUN_ID)

    written = bad_inputs.send_bad_inputs(kind, app.application, Access(kafka.bootstrap), render)

    bad = [
        r for r in read(kafka, TOPIC, 100 + count) if BAD_INPUT_HEADER in dict(r.headers() or ())
    ]
    assert len(written) == len(bad) == count
    assert misplaced(kafka, bad) == []


@pytest.mark.parametrize(
    ("partitioner", "of_librdkafka"),
    [("murmur2", "murmur2"), ("crc32", "consistent"), ("fnv1a", "fnv1a")],
)
def test_each_partitioner_places_keys_as_librdkafka_does(kafka, partitioner, of_librdkafka):
    producer = Producer({"bootstrap.servers": kafka.bootstrap, "partitioner": of_librdkafka})
    placed = {}
    for key in (b"customer-%d" % n for n in range(200)):
        producer.produce(
            TOPIC,
            key=key,
            on_delivery=lambda _, sent: placed.update({sent.key(): sent.partition()}),
        )

    assert not producer.flush(30)
    assert placed == {key: partition_of(key, 0, PARTITIONS, partitioner) for key in placed}
