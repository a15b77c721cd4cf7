"""What a program must do for each op of the client protocol (docs/reference/workloads.md).

The checks of a group run in order, and share a topic and a client. librdkafka writes what the
program must read, and reads what it has written.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import IO, Any

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from harness.core.contract import Contract
from harness.core.wait import wait_until
from workloads.clients.client_config import (
    Config,
    consumer_config,
    producer_config,
    subscriber_config,
)
from workloads.clients.conformance.mock_cluster import PRODUCE, MockCluster
from workloads.clients.foreign_pipe import Pipe, differing_settings, to_text

_PARTITIONS, _RECORDS = 2, 5
_EXIT_S = 5.0
_PLAIN = producer_config(Contract(acks="1", max_in_flight=1))


class Mismatch(Exception):
    """The program did not do what the protocol requires."""


def _expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise Mismatch(f"{what}: expected {expected!r}, got {actual!r}")


class Subject:
    """The program under test, with a topic of its own. `pipe` is its latest client."""

    pipe: Pipe

    def __init__(
        self,
        command: Sequence[str],
        cluster: MockCluster,
        topic: str,
        log: IO[bytes],
        timeout_s: float,
    ) -> None:
        self._command, self._log, self._timeout_s = command, log, timeout_s
        self.cluster, self.topic = cluster, topic
        self._pipes: list[Pipe] = []
        self.events: list[dict[str, Any]] = []
        cluster.create_topic(topic, _PARTITIONS)

    def close(self) -> None:
        for pipe in self._pipes:
            pipe.kill()

    def open(self, kind: str, config: Config) -> dict[str, Any]:
        address = {"bootstrap.servers": self.cluster.bootstrap} if config else {}
        self.pipe = Pipe(
            kind, config | address, command=self._command, log=self._log, start_s=self._timeout_s
        )
        self._pipes.append(self.pipe)
        return self.pipe.hello

    def call(self, op: str, **fields: object) -> dict[str, Any]:
        return self.pipe.call({"op": op, **fields}, self._timeout_s, self.events.append)

    def query(self, op: str, **fields: object) -> dict[str, Any]:
        return self.call(op, timeout_ms=int(self._timeout_s * 1000), **fields)

    def produce(self, value: bytes | None, **fields: object) -> dict[str, Any]:
        return self.call("produce", topic=self.topic, value=to_text(value), **fields)

    def fill(self) -> None:
        """Append records to partition 1. The last one is a tombstone with a key and a header."""
        producer = self.cluster.producer
        for number in range(_RECORDS - 1):
            producer.produce(self.topic, b"%d" % number, partition=1)
        producer.produce(self.topic, None, b"key", partition=1, headers=[("name", b"\xff")])
        producer.flush(self._timeout_s)

    def poll(self, count: int, *, max_records: int = 100, wait_ms: int = 100) -> list[list[Any]]:
        """Poll until at least `count` records have arrived."""
        records: list[list[Any]] = []

        def has_enough() -> bool:
            polled = self.call("poll", max=max_records, timeout_ms=wait_ms)["records"]
            if len(polled) > max_records:
                raise Mismatch(f"a poll with max={max_records} returned {len(polled)} records")
            records.extend(polled)
            return len(records) >= count

        wait_until(has_enough, timeout_s=self._timeout_s, what=f"{count} records", interval_s=0.001)
        return records

    def offsets(self, op: str) -> list[int | None]:
        """Return the `committed` offset or the `position` of partition 1."""
        return [at for _, _, at in self.query(op, partitions=[[self.topic, 1]])["offsets"]]

    def log(self, partition: int, count: int) -> list[tuple[Any, ...]]:
        """Return the key, value and headers of a partition's first records."""
        config = {"bootstrap.servers": self.cluster.bootstrap, "fetch.wait.max.ms": 10}
        reader = Consumer({**config, "group.id": "reader", "log_level": 0})
        try:
            reader.assign([TopicPartition(self.topic, partition, 0)])
            records = reader.consume(count, self._timeout_s)
            return [(each.key(), each.value(), each.headers()) for each in records]
        finally:
            reader.close()


@dataclass(frozen=True, slots=True)
class Check:
    """One expectation of an op. If it `is_essential`, the rest of its group depends on it."""

    op: str
    expectation: str
    perform: Callable[[Subject], object]
    is_essential: bool = False


def _identifies(subject: Subject) -> None:
    hello = subject.open("none", {})
    for name in ("client", "version"):
        if not isinstance(hello.get(name), str):
            raise Mismatch(f"the response has no string `{name}`")


def _refuses(subject: Subject, op: str, **fields: object) -> KafkaError:
    try:
        subject.call(op, **fields)
    except KafkaException as raised:
        error: KafkaError = raised.args[0]
        if subject.pipe.dead is None and error.code() != KafkaError._TIMED_OUT:
            return error
        raise
    raise Mismatch(f"{op} succeeded")


def _opens_producer(subject: Subject) -> None:
    if differences := differing_settings(_PLAIN, subject.open("producer", _PLAIN)):
        raise Mismatch(f"the producer has {' and '.join(differences)}")


def _acknowledges(subject: Subject) -> None:
    responses = [subject.produce(value, partition=1) for value in (b"\x00\xff", b"second")]
    placed = [(each.get("partition"), each.get("offset")) for each in responses]
    _expect("partitions and offsets", placed, [(1, 0), (1, 1)])
    _expect("the log", subject.log(1, 2), [(None, b"\x00\xff", None), (None, b"second", None)])


def _passes_everything(subject: Subject) -> None:
    subject.produce(None, partition=0, key=to_text(b"key"), headers=[["name", to_text(b"x")]])
    _expect("the log", subject.log(0, 1), [(b"key", None, [("name", b"x")])])


def _chooses_partition(subject: Subject) -> None:
    placed = subject.produce(b"anywhere")
    _expect("the value", subject.log(placed["partition"], placed["offset"] + 1)[-1][1], b"anywhere")


def _fail_send(subject: Subject) -> KafkaError:
    subject.cluster.fail_next(PRODUCE, KafkaError.INVALID_TIMESTAMP)
    return _refuses(subject, "produce", topic=subject.topic, value=to_text(b"x"), partition=0)


def _reports_code(subject: Subject) -> None:
    _expect("the code", _fail_send(subject).code(), KafkaError.INVALID_TIMESTAMP)


def _exits(subject: Subject) -> None:
    subject.open("producer", _PLAIN | {"linger.ms": 30_000})
    subject.pipe.post({"op": "produce", "topic": subject.topic, "value": "", "partition": 0})
    subject.pipe.flush()
    if not subject.pipe.end_input(_EXIT_S):
        raise Mismatch(f"the process was still running after {_EXIT_S:g} s")


def _initialises(subject: Subject) -> None:
    config = producer_config(Contract())
    config |= {"transactional.id": subject.topic, "transaction.timeout.ms": 120_000}
    try:
        subject.open("producer", config)
    except KafkaException:
        # Some libraries allow only one request in flight with idempotence.
        subject.open("producer", config | {"max.in.flight.requests.per.connection": 1})
    subject.call("init_transactions")


def _begins(subject: Subject) -> None:
    subject.call("begin_transaction")
    subject.produce(b"in a transaction", partition=0)


def _sends_offsets(subject: Subject) -> None:
    group = [subject.topic, -1, "", None]
    subject.call("send_offsets", offsets=[[subject.topic, 1, 3]], group=group)


def _aborts(subject: Subject) -> None:
    _begins(subject)
    subject.call("abort_transaction")


def _keeps_failed_transaction(subject: Subject) -> None:
    _begins(subject)
    _fail_send(subject)
    _refuses(subject, "commit_transaction")


def _assigns(subject: Subject) -> None:
    subject.fill()
    subject.open("consumer", consumer_config("read_committed") | {"group.id": subject.topic})
    subject.call("assign", partitions=[[subject.topic, 1, "beginning"]])


def _polls(subject: Subject) -> None:
    expected: list[list[Any]] = [[n, None, to_text(b"%d" % n)] for n in range(_RECORDS - 1)]
    expected.append([_RECORDS - 1, to_text(b"key"), None, [["name", to_text(b"\xff")]]])
    records = subject.poll(_RECORDS, max_records=2)
    # An empty list of headers is the same as none.
    records = [each[:5] if each[5:] == [[]] else each for each in records]
    _expect("the records", records, [[subject.topic, 1, *each] for each in expected])


def _rereads(op: str, offset: int) -> Callable[[Subject], None]:
    def perform(subject: Subject) -> None:
        place = [subject.topic, 1, offset]
        subject.call(op, **({"partitions": [place]} if op == "assign" else {"partition": place}))
        offsets = [each[2] for each in subject.poll(_RECORDS - offset)]
        _expect("the offsets", offsets, list(range(offset, _RECORDS)))

    return perform


def _lists_ends(subject: Subject) -> None:
    ends = subject.query("ends", partition=[subject.topic, 1])
    _expect("low and high", (ends["low"], ends["high"]), (0, _RECORDS))


def _lists_partitions(subject: Subject) -> None:
    numbers = subject.query("partitions", topic=subject.topic)["partitions"]
    _expect("the partitions", sorted(numbers), list(range(_PARTITIONS)))


def _subscribes(subject: Subject) -> None:
    subject.fill()
    subject.open("consumer", subscriber_config("read_committed", group=subject.topic))
    subject.call("subscribe", topics=[subject.topic])
    # One poll should cover the join: kafka-python repeats one that ends between two polls.
    subject.poll(1, max_records=1, wait_ms=5_000)
    assigned = [tp for e in subject.events if e["event"] == "assigned" for tp in e["partitions"]]
    if [subject.topic, 1] not in assigned:
        raise Mismatch("a record arrived before the `assigned` event of its partition")


def _commits(subject: Subject) -> None:
    offsets = [[subject.topic, 1, 1]]
    _expect("the response", subject.call("commit", offsets=offsets)["committed"], offsets)


def _reads_commit(subject: Subject) -> None:
    _commits(subject)
    _expect("the offset", subject.offsets("committed"), [1])


def _closes(subject: Subject) -> None:
    subject.call("close")


GROUPS: Sequence[Sequence[Check]] = (
    (
        Check("open", "names the client and its version", _identifies, is_essential=True),
        Check("unknown op", "is an error", lambda subject: _refuses(subject, "dance")),
    ),
    (
        Check("produce", "the producer has the given settings", _opens_producer, is_essential=True),
        Check("produce", "returns the partition and offset", _acknowledges),
        Check("produce", "passes a key, headers and a null value", _passes_everything),
        Check("produce", "chooses a partition if there is none", _chooses_partition),
        Check("produce", "reports a broker's error code", _reports_code),
        Check("close", "closes a producer", _closes),
        Check("end of input", "exits without flushing", _exits),
    ),
    (
        Check("init_transactions", "succeeds", _initialises, is_essential=True),
        Check("begin_transaction", "allows a send", _begins, is_essential=True),
        Check("send_offsets", "succeeds", _sends_offsets),
        Check("commit_transaction", "succeeds", lambda s: s.call("commit_transaction")),
        Check("abort_transaction", "succeeds", _aborts),
        Check("commit_transaction", "fails after a failed send", _keeps_failed_transaction),
    ),
    (
        Check("assign", "succeeds", _assigns, is_essential=True),
        Check("poll", "returns complete records in order, up to max", _polls, is_essential=True),
        Check(
            "position",
            "follows the last record",
            lambda s: _expect("the position", s.offsets("position"), [_RECORDS]),
        ),
        Check("assign", "starts at a given offset", _rereads("assign", 3)),
        Check("seek", "goes back", _rereads("seek", 1)),
        Check("ends", "returns the watermarks", _lists_ends),
        Check("partitions", "lists them", _lists_partitions),
        Check(
            "committed",
            "is null without a commit",
            lambda s: _expect("the offset", s.offsets("committed"), [None]),
        ),
        Check("group_metadata", "returns a group", lambda s: s.call("group_metadata")["group"]),
    ),
    (
        Check("subscribe", "reports the assignment first", _subscribes, is_essential=True),
        Check("commit", "returns the offsets", _commits),
        Check("committed", "returns the commit", _reads_commit),
        Check("close", "leaves the group", _closes),
    ),
)
