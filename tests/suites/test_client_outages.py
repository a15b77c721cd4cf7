"""Client libraries and their adapters while one real broker is down or slow.

See docs/results/findings.md.
"""

import queue
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path
from uuid import uuid4

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition

from harness.core.clients.library import ClientLibrary
from harness.core.wait import occurs, wait_until
from harness.provision.client_packages import ensure_client
from kafka_chaos import BrokerKill, RequestHold, ResponseDelay, ResponseDrop, TopicSpec
from workloads.clients.foreign_pipe import Pipe, to_text

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.chaos(brokers=1, scope="module")]


def adapter(name):
    return ensure_client(ClientLibrary.parse(name), say=print).command


def new_topic(cluster):
    name = f"orders-{uuid4().hex[:8]}"
    cluster.admin.create_topic(TopicSpec(name=name, partitions=1, replication_factor=1))
    cluster.await_full_isr([name], timeout_s=60)
    return name


def produce(topic, value):
    return {"op": "produce", "topic": topic, "partition": 0, "value": to_text(value)}


def log_end(cluster, topic):
    with closing(Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "ends"})) as reader:
        return reader.get_watermark_offsets(TopicPartition(topic, 0), timeout=60)[1]


@pytest.fixture
def open_producer(kafka_cluster):
    with ExitStack() as stack:

        def opened(command, config):
            servers = {"bootstrap.servers": kafka_cluster.bootstrap}
            pipe = Pipe("producer", servers | config, command=command)
            stack.callback(pipe.kill)
            return pipe

        yield opened


PLAIN_KAFKAJS = """
const { Kafka, logLevel } = require(process.argv[1])
let producer
const ops = {
  open: ({ config }) => {
    const kafka = new Kafka({
      brokers: [config['bootstrap.servers']], requestTimeout: 20000, logLevel: logLevel.NOTHING,
      ...JSON.parse(process.argv[2]),
    })
    producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1, retry: { retries: 1e9 } })
    return producer.connect()
  },
  produce: ({ topic, value }) =>
    producer.send({ topic, messages: [{ value }] }).then(([r]) => ({ offset: +r.baseOffset })),
}
require('readline').createInterface({ input: process.stdin }).on('line', async line => {
  const request = JSON.parse(line)
  const result = await ops[request.op](request).catch(({ name }) => ({ error: { name } }))
  console.log(JSON.stringify({ id: request.id, ...result }))
})
"""


def test_kafkajs_loses_the_record_after_a_failed_send_unless_it_keeps_reconnecting(
    kafka_cluster, chaos, open_producer
):
    ours, (broker,) = adapter("kafkajs:2.2.4"), kafka_cluster.brokers
    plain = ("node", "-e", PLAIN_KAFKAJS, str(Path(ours[-1]).parent / "node_modules" / "kafkajs"))
    commands = {
        "finding 30": (*plain, "{}"),
        "control": (*plain, '{"retry": {"retries": 1e9}}'),
        "adapter": ours,
    }
    topics = {name: new_topic(kafka_cluster) for name in commands}
    config = {"enable.idempotence": True, "request.timeout.ms": 10_000}

    with chaos(ResponseDelay("Produce", every=1, limit=3, ms=60_000), broker, hold_s=300):
        producers = {name: open_producer(command, config) for name, command in commands.items()}
        for name, producer in producers.items():
            producer.post(produce(topics[name], "first"))
            producer.flush()
        wait_until(
            lambda: all(log_end(kafka_cluster, topic) == 1 for topic in topics.values()),
            timeout_s=15,
            what="the appends whose responses are withheld",
        )
        with chaos(BrokerKill(), broker, hold_s=150):
            assert "error" in producers["finding 30"].completed.get(timeout=120)
            # The backoff is random, so five retries can take a few seconds longer.
            with pytest.raises(queue.Empty):
                producers["adapter"].completed.get(timeout=10)
    for name in ("control", "adapter"):
        assert producers[name].completed.get(timeout=120).get("offset") == 0

    offsets_and_ends = {
        name: (
            producer.call(produce(topics[name], "second"), 120)["offset"],
            log_end(kafka_cluster, topics[name]),
        )
        for name, producer in producers.items()
    }
    assert offsets_and_ends == {"finding 30": (0, 1), "control": (1, 2), "adapter": (1, 2)}


@pytest.mark.parametrize("name", ["franz-go", "franz-go:1.20.0"])
def test_franz_go_survives_a_port_that_closes_connections(
    kafka_cluster, chaos, open_producer, name
):
    """Docker's port proxy accepts and closes connections while the broker is down."""
    topic, (broker,) = new_topic(kafka_cluster), kafka_cluster.brokers
    producer = open_producer(adapter(name), {"transactional.id": topic})
    errors = []

    def initializes():
        try:
            return producer.call({"op": "init_transactions", "timeout_ms": 500}, 60)
        except KafkaException as raised:
            errors.append(raised.args[0])

    with chaos(BrokerKill(), broker, hold_s=60):
        assert not any(initializes() for _ in range(20))
    wait_until(initializes, timeout_s=120, what="a producer id")
    for request in ({"op": "begin_transaction"}, produce(topic, "a"), {"op": "commit_transaction"}):
        producer.call(request, 60)

    assert [error.str() for error in errors if error.fatal()] == []


PLAIN_KAFKA_PYTHON = """
import sys
from kafka import KafkaProducer
servers, topic = sys.argv[1:]
producer = KafkaProducer(bootstrap_servers=servers, transactional_id=topic, request_timeout_ms=5000)
producer.init_transactions()
producer.begin_transaction()
producer.send(topic, b"record").get(60)
for call in (producer.commit_transaction, producer.begin_transaction):
    try:
        print(call())
    except Exception as error:
        print(error)
"""


@pytest.mark.parametrize("times_out", [True, False], ids=["finding 31", "control"])
def test_kafka_python_is_unusable_after_one_end_txn_timeout(kafka_cluster, chaos, times_out):
    topic, python = new_topic(kafka_cluster), adapter("kafka-python:3.0.13")[:3]
    late, reset = ResponseDelay("EndTxn", limit=1, ms=15_000), ResponseDrop("EndTxn", limit=1)

    with chaos(late if times_out else reset, kafka_cluster.brokers[0], hold_s=120):
        command = [*python, "-c", PLAIN_KAFKA_PYTHON, kafka_cluster.bootstrap, topic]
        commit, begin = subprocess.check_output(command, text=True, timeout=120).splitlines()

    wait_until(lambda: log_end(kafka_cluster, topic) == 2, timeout_s=30, what="the marker")
    if times_out:
        assert "for unknown reasons: [Error 7] RequestTimedOutError" in commit
        assert "we are in an error state" in begin
    else:
        assert (commit, begin) == ("None", "None")


GAP_IN_KAFKA_PYTHON = """
import sys
from kafka import KafkaProducer
servers, topic = sys.argv[1:]
producer = KafkaProducer(bootstrap_servers=servers, transactional_id=topic, retries=1)
producer.init_transactions()
producer.begin_transaction()
producer.send(topic, b"first").get(60)
input("written\\n")
producer.send(topic, b"second")
producer.flush()
producer.abort_transaction()
producer.begin_transaction()
third = producer.send(topic, b"third")
producer.commit_transaction()
print(type(third.exception).__name__)
"""


@pytest.mark.parametrize(
    ("attempts", "error"),
    [(2, "OutOfOrderSequenceNumberError"), (1, "NoneType")],
    ids=["finding 70", "control"],
)
def test_kafka_python_commits_after_an_epoch_bump(kafka_cluster, chaos, attempts, error):
    topic, python = new_topic(kafka_cluster), adapter("kafka-python:3.0.13")[:3]
    command = [*python, "-c", GAP_IN_KAFKA_PYTHON, kafka_cluster.bootstrap, topic]
    hold = RequestHold("Produce", every=1, limit=attempts, ms=60_000)

    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as run:
        assert run.stdout.readline() == "written\n"
        with chaos(hold, kafka_cluster.brokers[0], hold_s=120):
            assert run.communicate("\n", timeout=120)[0].strip() == error


@pytest.mark.chaos(brokers=3)
@pytest.mark.parametrize(
    ("name", "read"),
    [("sarama:1.62.0", set()), ("sarama:1.45.1", {0})],
    ids=["finding 68", "control"],
)
def test_sarama_joins_no_group_while_a_partition_has_no_leader(
    kafka_cluster, chaos, open_producer, name, read
):
    topic, command = f"orders-{uuid4().hex[:8]}", adapter(name)
    spec = TopicSpec(name=topic, partitions=2, replication_factor=1, assignment=((1,), (3,)))
    kafka_cluster.admin.create_topic(spec)
    kafka_cluster.await_full_isr([topic], timeout_s=60)
    open_producer(command, {}).call(produce(topic, "a"), 60)
    config = {
        "bootstrap.servers": kafka_cluster.bootstrap,
        "group.id": topic,
        "auto.offset.reset": "earliest",
    }
    partitions = set()

    def has_read():
        response = member.call({"op": "poll", "max": 1, "timeout_ms": 500}, 60, lambda *_: None)
        partitions.update(record[1] for record in response["records"])
        return partitions

    with ExitStack() as stack:
        with chaos(BrokerKill(), kafka_cluster.brokers[2], hold_s=120):
            wait_until(
                lambda: (
                    (state := kafka_cluster.admin.partitions(topic).get((topic, 1)))
                    and state.leader is None
                ),
                timeout_s=60,
                what="a partition without a leader",
            )
            stack.callback((member := Pipe("consumer", config, command=command)).kill)
            member.call({"op": "subscribe", "topics": [topic]}, 60)
            occurs(has_read, timeout_s=40, what="a record")
            assert partitions == read
        wait_until(has_read, timeout_s=60, what="a record, once the leader is back")
