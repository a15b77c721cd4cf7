"""Each client library through the gateway, with a prefix and aliases, across imitated failovers."""

import os
import secrets
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, nullcontext
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from json import dumps
from pathlib import Path

import confluent_kafka
import pytest
from confluent_kafka import KafkaException, TopicPartition

from harness.cluster.gateway import Gateway, GatewayEntrance, OwnNames
from harness.cluster.protocol import kafka_python
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.clients.adapters import ADAPTERS
from harness.core.clients.library import CLIENT_COMMAND, ClientLibrary
from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.deployment.spec import NAME_PREFIX, ClusterSpec
from harness.core.proxy_rule import GatewayRule
from harness.core.version import DEFAULT_KAFKA
from harness.core.wait import pause, wait_until
from harness.provision.client_packages import ensure_client
from kafka_chaos import launch
from tests.suites.commands import EXAMPLES, require
from workloads.clients import foreign_client
from workloads.clients.client_config import consumer_config, producer_config
from workloads.clients.group_config import member_config, short_sessions

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

JAVA = f"java:{DEFAULT_KAFKA}"
LIBRARIES = ("librdkafka", JAVA, *ADAPTERS)
KAFKA_GO = "github.com/segmentio/kafka-go@v0.4.49"
PARTITIONS = range(3)
"""Each alias leads one."""
FAILOVERS = (("outage", "group", 4), ("restart", "transaction", 2), ("moves", "leader", 3))
"""The kind, the victim and the seconds of each."""
FRAGILE_TRANSACTORS = ("kafka-python", "aiokafka")
"""A lost connection ends their transactional producers on any cluster (findings 53 and 61)."""
LIMIT_S = 60
SHARE_RELAY = """
import java.util.*;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

class ShareRelay {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"), "group.id", "relay");
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        var text = new StringDeserializer();
        var consumer = new KafkaShareConsumer<>(config, text, text);
        consumer.subscribe(List.of("events"));
        while (true) {
            for (var record : consumer.poll(java.time.Duration.ofMillis(200))) {
                producer.send(new ProducerRecord<>("copies", record.key(), record.value()));
            }
            producer.flush();
        }
    }
}
"""


@dataclass
class Trial:
    """The values that were acknowledged and read, and how to write and read more."""

    cluster: object
    entrance: GatewayEntrance
    prefix: str
    written: set = field(default_factory=set)
    read: list = field(default_factory=list)
    numbers: count = field(default_factory=count)
    all_aliases_up: threading.Lock = field(default_factory=threading.Lock)
    stop: threading.Event = field(default_factory=threading.Event)

    def create(self, *topics):
        for topic in topics:
            spec = TopicSpec(
                name=self.prefix + topic, partitions=len(PARTITIONS), replication_factor=1
            )
            self.cluster.admin.create_topic(spec)

    def send(self, producer, topic):
        """Write a record to each partition, and return the values that were acknowledged."""
        reports = []
        for partition in PARTITIONS:
            number = next(self.numbers)
            producer.produce(
                topic,
                b"%d" % number,
                b"key-%d" % (number % 30),
                partition=partition,
                on_delivery=lambda error, record: reports.append(not error and record.value()),
            )
        assert producer.flush(LIMIT_S) == 0
        return set(filter(None, reports))

    def receive(self, consumer):
        """Return the next records. The input's value is the last word of an output."""
        records = [each for each in consumer.consume(500, 0.1) if not each.error()]
        self.read += [each.value().split()[-1] for each in records]
        return records

    def carry(self, write, read):
        """Write and read until the failovers are over, and then read the rest."""
        with ThreadPoolExecutor(1) as pool, ExitStack() as stack:
            stack.callback(self.stop.set)
            failovers = pool.submit(self._fail_over)
            while not failovers.done():
                self.written |= write()
                read()
            failovers.result()

        def has_all():
            read()
            return self.written <= set(self.read)

        wait_until(has_all, timeout_s=LIMIT_S, what="every acknowledged record")

    def _fail_over(self):
        for how, victim, hold_s in FAILOVERS:
            self._await_progress(f"before the {how}")
            rule = GatewayRule(self.entrance)
            with nullcontext() if how == "moves" else self.all_aliases_up:
                rule.arm({"effect": "failover", "how": how, "victim": victim, "ms": 60_000})
                pause(hold_s)
                wait_until(lambda r=rule: r.journal()["hits"], timeout_s=30, what=f"a hit: {how}")
                rule.disarm()
            assert rule.journal()["is_elected"]
        self._await_progress("after the failovers")

    def _await_progress(self, when):
        first = next(self.numbers)
        wait_until(
            lambda: sum(int(value) > first for value in self.read) >= 10,
            timeout_s=LIMIT_S,
            stop=self.stop,
            what=f"new records {when}",
        )


def request(cluster, api, version):
    (address,) = cluster.admin.addresses().values()
    with closing(BrokerSocket(address, {}, timeout_s=10)) as broker:
        return broker.send(api, version)


def group_type(trial, group):
    groups = request(trial.cluster, "ListGroups", 5)["Groups"]
    return {each["GroupId"]: each["GroupType"].lower() for each in groups}[trial.prefix + group]


def one_broker(kafka=DEFAULT_KAFKA, **config):
    return launch(ClusterSpec(kafka=kafka, brokers=1, config=tuple(config.items())))


@contextmanager
def trial_on(cluster, names):
    with closing(Gateway(cluster.admin.addresses(), cluster.access)) as gateway:
        entrance = gateway.open(names, is_restricted=True, has_aliases=True)
        yield Trial(cluster, entrance, names.prefix if names else "")
        gateway.require_intact()
        assert gateway.warnings() == []


def exchange(trial, library, protocol="classic", *, is_transactional=False):
    """One library writes `orders`, and reads it in the group `billing`."""
    adapter, access = ADAPTERS.get(library), trial.entrance.access.config()
    in_flight = adapter.idempotent.max_in_flight if adapter else 5
    # Before 0.11, Kafka has no idempotence.
    contract = Contract(max_in_flight=in_flight, idempotence=trial.cluster.spec.kafka > "0.11")
    writing = producer_config(contract) | access
    if adapter and "retries" in adapter.keys:
        writing["retries"] = 1000
    if is_transactional:
        writing |= {"transactional.id": "writer", "transaction.timeout.ms": 120_000}
    reading = member_config(
        "billing",
        {"group.protocol": protocol} if protocol == "consumer" else {},
        isolation="read_committed" if is_transactional else "read_uncommitted",
    )
    trial.create("orders")
    with pytest.MonkeyPatch.context() as patch, ExitStack() as stack:
        module = confluent_kafka if library == "librdkafka" else foreign_client
        if module is foreign_client:
            runtime = ensure_client(ClientLibrary.parse(library), say=print)
            patch.setenv(CLIENT_COMMAND, dumps(runtime.command))
        producer = module.Producer(writing)
        stack.callback(producer._pipe.kill if module is foreign_client else producer.purge)
        consumer = stack.enter_context(closing(module.Consumer(reading | access)))
        consumer.subscribe(["orders"])

        def transact(*, with_offsets):
            producer.begin_transaction()
            try:
                values = trial.send(producer, "orders")
                if with_offsets and trial.read and (not adapter or adapter.offsets_in_transactions):
                    offsets = [TopicPartition("orders", 0, 1)]
                    group = consumer.consumer_group_metadata()
                    producer.send_offsets_to_transaction(offsets, group, LIMIT_S)
                producer.commit_transaction(LIMIT_S)
            except KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                producer.abort_transaction(LIMIT_S)
                return set()
            return values

        def write():
            with trial.all_aliases_up if library in FRAGILE_TRANSACTORS else nullcontext():
                # librdkafka's call hangs once a coordinator that it knows has failed (finding 12).
                return transact(with_offsets=library != "librdkafka")

        read = partial(trial.receive, consumer)
        if is_transactional:
            producer.init_transactions(LIMIT_S)
            trial.carry(write, read)
            assert set(trial.read) == trial.written
            assert transact(with_offsets=True)
        else:
            trial.carry(partial(trial.send, producer, "orders"), read)
    assert trial.cluster.admin.group_offsets(
        f"{trial.prefix}billing", f"{trial.prefix}orders", PARTITIONS
    )


def relay(trial, command, source="events", sink="copies", **variables):
    """A program copies one topic to another. The test's own clients bypass the gateway."""
    trial.create(source, sink)
    direct = trial.cluster.access.config()
    variables["KAFKA_BOOTSTRAP_SERVERS"] = trial.entrance.access.bootstrap
    reading = consumer_config("read_committed") | direct | {"group.id": f"{trial.prefix}test"}
    producer = confluent_kafka.Producer(direct)
    with (
        closing(confluent_kafka.Consumer(reading)) as consumer,
        subprocess.Popen(command, env=os.environ | variables) as program,
    ):
        try:
            consumer.assign([TopicPartition(trial.prefix + sink, n, 0) for n in PARTITIONS])
            trial.carry(
                lambda: trial.send(producer, trial.prefix + source), lambda: trial.receive(consumer)
            )
            assert program.poll() is None
        finally:
            program.kill()


@pytest.fixture(scope="module")
def java():
    """Return the command that has Kafka's clients, Kafka Streams and the example as its classes."""
    require("mvn", "maven")
    require("javac", "default-jdk-headless")
    folder = EXAMPLES / "streams"
    subprocess.run(["mvn", "-q", "compile", "dependency:copy-dependencies"], cwd=folder, check=True)
    classes = f"{folder}/target/classes:{folder}/target/dependency/*"
    return ["java", "-Xmx192m", "-XX:TieredStopAtLevel=1", "-cp", classes]


class TestWithPrefix:
    """A class, so that its cluster is gone before those of the older releases start."""

    @pytest.fixture(scope="class")
    @staticmethod
    def cluster():
        share_state = {
            f"share.coordinator.state.topic.{key}": "1"
            for key in ("replication.factor", "min.isr", "num.partitions")
        }
        with one_broker(**short_sessions(DEFAULT_KAFKA), **share_state) as started:
            yield started

    @pytest.fixture
    def trial(self, cluster):
        def real_names():
            states = request(cluster, "ListTransactions", 0)["TransactionStates"]
            ids = (each["TransactionalId"] for each in states)
            return {*cluster.admin.topic_names(), *kafka_python.group_ids(cluster.access), *ids}

        before, prefix = real_names(), f"{NAME_PREFIX}{secrets.token_hex(4)}-"
        with trial_on(cluster, OwnNames(prefix=prefix)) as started:
            yield started
        assert [name for name in real_names() - before if not name.startswith(prefix)] == []

    @pytest.mark.parametrize("library", LIBRARIES)
    def test_a_classic_group(self, trial, library):
        exchange(trial, library)

    @pytest.mark.parametrize("library", ["librdkafka", JAVA, "franz-go"])
    def test_the_consumer_protocol(self, trial, library):
        exchange(trial, library, "consumer")

        assert group_type(trial, "billing") == "consumer"

    @pytest.mark.parametrize("library", LIBRARIES)
    def test_transactions(self, trial, library):
        exchange(trial, library, is_transactional=True)

    def test_kafka_go(self, trial, tmp_path):
        source = Path(__file__).parents[1] / "bench" / "programs" / "relays" / "kafka-go"
        (tmp_path / "main.go").write_text((source / "main.go").read_text())
        for words in ("mod init relay", f"get {KAFKA_GO}", "build -mod=mod -buildvcs=false"):
            subprocess.run(["go", *words.split()], cwd=tmp_path, check=True)

        relay(trial, [tmp_path / "relay"])

    @pytest.mark.parametrize("protocol", ["classic", "streams"])
    def test_kafka_streams(self, trial, java, tmp_path, protocol):
        properties = tmp_path / "client.properties"
        properties.write_text(f"group.protocol={protocol}\n")

        relay(
            trial,
            [*java, "Counts", "exactly_once_v2"],
            "orders",
            "counts",
            KAFKA_CLIENT_PROPERTIES=str(properties),
            APP_STATE_DIR=str(tmp_path),
            ROCKSDB_SHAREDLIB_DIR=str(tmp_path),
        )

        assert group_type(trial, "counts") == protocol
        assert sorted(trial.read) == sorted(trial.written)
        assert any(
            name.startswith(f"{trial.prefix}counts-") and name.endswith("-changelog")
            for name in trial.cluster.admin.topic_names()
        )

    def test_a_share_consumer(self, trial, java, tmp_path):
        (tmp_path / "ShareRelay.java").write_text(SHARE_RELAY)
        # A record whose response was lost stays locked for the second of these.
        settings = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "15000"}
        trial.cluster.admin.alter_group_config(f"{trial.prefix}relay", settings)

        relay(trial, [*java, tmp_path / "ShareRelay.java"])


@pytest.mark.parametrize("kafka", ["0.10.2.2", "2.8.2"])
@pytest.mark.parametrize("library", ["librdkafka", "java:2.8.2"])
def test_an_older_release_without_a_prefix(kafka, library):
    with one_broker(kafka) as cluster, trial_on(cluster, None) as trial:
        exchange(trial, library, is_transactional=kafka > "0.11")
