"""What the protocol server needs from a Python library, and what kafka-python and aiokafka share.

aiokafka began as a port of kafka-python, so their settings and exceptions have the same names.
"""

import ssl
import tempfile
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Any, Protocol

Json = dict[str, Any]
Partition = tuple[str, int]
Offsets = Mapping[Partition, int]
OnRebalance = Callable[[str, Sequence[Partition]], Callable[[], None]]
"""Queues the event "assigned", "revoked" or "lost" behind the records fetched so far.

The listener must then call the result, which serves requests until the harness resumes.
"""

UNLIMITED = 2**31 - 1

_CLIENT_ERRORS = {
    "KafkaTimeoutError": "_TIMED_OUT",
    "TimeoutError": "_TIMED_OUT",
    "KafkaConnectionError": "_TRANSPORT",
    "NodeNotReadyError": "_TRANSPORT",
    "NoBrokersAvailable": "_TRANSPORT",
    "ProducerFenced": "_FENCED",
    "ChecksumError": "_BAD_MSG",
    "CorruptRecordException": "_BAD_MSG",
    "LogTruncationError": "_LOG_TRUNCATION",
    "NoOffsetForPartitionError": "_AUTO_OFFSET_RESET",
}
"""librdkafka's names for the exceptions that have no Kafka error code."""
_FATAL_FOR_CONSUMERS = frozenset({29, 30, 82})
"""TOPIC_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED and FENCED_INSTANCE_ID."""


class Rejected(Exception):
    """An error of the adapter itself. `name` is librdkafka's name for it."""

    def __init__(self, name: str, message: str) -> None:
        super().__init__(message)
        self.name = name


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    topic: str
    partition: int | None
    key: bytes | None
    value: bytes | None
    headers: Sequence[tuple[str, bytes | None]]
    offset: int = -1


@dataclass(frozen=True, slots=True)
class Settings:
    """The `config`, `sasl` and `automatic` of an `open` request."""

    config: Mapping[str, str]
    sasl: Mapping[str, str]
    is_automatic: bool = False

    def arguments(self, *keys: str, renamed: Mapping[str, str] | None = None) -> Json:
        """Return the connection's keyword arguments, and those of the keys that are set.

        An argument is named like its key with underscores, unless it is in `renamed`.
        """
        names = {key: key.replace(".", "_") for key in keys} | dict(renamed or {})
        given = {
            name: _typed(self.config[key]) for key, name in names.items() if key in self.config
        }
        return {**self._connection(), **given}

    def _connection(self) -> Json:
        protocol = self.config.get("security.protocol", "PLAINTEXT").upper()
        arguments: Json = {
            "bootstrap_servers": self.config["bootstrap.servers"].split(","),
            "security_protocol": protocol,
        }
        for key in ("client.id", "group.id", "group.instance.id", "transactional.id"):
            if key in self.config:
                arguments[key.replace(".", "_")] = self.config[key]
        if protocol.endswith("SSL"):
            arguments["ssl_context"] = self._ssl_context()
        if protocol.startswith("SASL"):
            arguments["sasl_mechanism"] = self.config["sasl.mechanism"]
            arguments["sasl_plain_username"] = self.sasl["username"]
            arguments["sasl_plain_password"] = self.sasl["password"]
        return arguments

    def _ssl_context(self) -> ssl.SSLContext:
        context = ssl.create_default_context(cadata=self.config.get("ssl.truststore.certificates"))
        context.check_hostname = self.config.get("ssl.endpoint.identification.algorithm") != ""
        if key := self.config.get("ssl.keystore.key"):
            # The ssl module reads a private key only from a file.
            with tempfile.NamedTemporaryFile("w") as file:
                file.write(f"{key}\n{self.config['ssl.keystore.certificate.chain']}")
                file.flush()
                context.load_cert_chain(file.name)
        return context

    def assignors(self, classes: Mapping[str, type]) -> Json:
        """Return the assignor argument, given the library's classes by their Java names."""
        name = self.config.get("partition.assignment.strategy", "").rpartition(".")[2]
        if self.config.get("group.protocol") == "consumer" or (name and name not in classes):
            raise Rejected("_INVALID_ARG", f"the library has no {name or 'KIP-848 consumer'}")
        return {"partition_assignment_strategy": (classes[name],)} if name else {}


def _typed(text: str) -> object:
    if text.lstrip("-").isdecimal():
        return int(text)
    return {"true": True, "false": False}.get(text, text)


def describe(error: BaseException) -> Json:
    """Return an exception as a protocol error, without the flags that depend on a client."""
    described: Json = {"name": type(error).__name__, "message": str(error)}
    cause: BaseException | None = error
    while cause is not None:
        code, name = getattr(cause, "errno", None), _CLIENT_ERRORS.get(type(cause).__name__)
        if name is not None:
            described |= {"name": name, "retriable": name in ("_TIMED_OUT", "_TRANSPORT")}
            break
        if isinstance(code, int) and not isinstance(cause, OSError):
            described |= {"name": getattr(cause, "message", None), "code": code}
            described["retriable"] = bool(getattr(cause, "retriable", False))
            break
        wrapped = (each for each in cause.args if isinstance(each, BaseException))
        cause = cause.__cause__ or next(wrapped, None)
    if partitions := _partitions_of(error):
        described["partitions"] = partitions
    return described


def _partitions_of(error: BaseException) -> list[Partition]:
    """Return the partitions of an error that invalidates positions."""
    subject = getattr(error, "divergent_offsets", None) or next(iter(error.args), None)
    named: Collection[Any] = subject if isinstance(subject, dict | set | list) else [subject]
    return [(each.topic, each.partition) for each in named if hasattr(each, "topic")]


def with_producer_state(error: Json, fatal: BaseException | None, *, must_abort: bool) -> Json:
    """Add the flags that follow from a producer's state. `fatal` has made it unusable."""
    if fatal is not None:
        return {**error, "fatal": True, "retriable": False, "cause": describe(fatal)}
    return {**error, "abortable": True, "retriable": False} if must_abort else error


def with_consumer_state(error: Json) -> Json:
    """Mark the errors after which the application must close a consumer."""
    return {**error, "fatal": error.get("code") in _FATAL_FOR_CONSUMERS}


class Producer(Protocol):
    def settings(self) -> Json:
        """Return the effective `acks`, `idempotence`, `retries` and `max_in_flight`."""

    def with_state(self, error: Json) -> Json: ...

    def send(
        self,
        record: Record,
        on_success: Callable[[int, int], None],
        on_error: Callable[[BaseException], None],
    ) -> None:
        """Queue a record. `on_success` takes its partition and offset."""

    def init_transactions(self) -> None: ...

    def begin_transaction(self) -> None: ...

    def send_offsets(self, offsets: Offsets, group: str) -> None: ...

    def failed_send(self) -> BaseException | None:
        """Return the error of a send in this transaction that the library would commit despite."""

    def commit_transaction(self) -> None: ...

    def abort_transaction(self) -> None: ...

    def close(self) -> None: ...


class Consumer(Protocol):
    def with_state(self, error: Json) -> Json: ...

    def assign(self, partitions: Sequence[Partition]) -> None:
        """Replace the assignment. Partitions that stay keep their positions."""

    def assignment(self) -> Collection[Partition]: ...

    def seek(self, partition: Partition, offset: int | str) -> None:
        """Seek to an offset, "beginning" or "end"."""

    def subscribe(self, topics: Sequence[str], on_rebalance: OnRebalance) -> None: ...

    def fetch(self, max_records: int, timeout_ms: int, result: "Future[list[Record]]") -> None:
        """Start a poll in another thread, which completes `result`."""

    def commit(self, offsets: Offsets) -> None: ...

    def commit_async(
        self, offsets: Offsets, on_done: Callable[[BaseException | None], None]
    ) -> None: ...

    def committed(self, partition: Partition, timeout_ms: int) -> int | None: ...

    def position(self, partition: Partition) -> int | None:
        """Return the next offset of an assigned partition; None if it is not known yet."""

    def ends(self, partition: Partition, timeout_ms: int) -> tuple[int, int]: ...

    def partitions(self, topic: str, timeout_ms: int) -> Collection[int]: ...

    def close(self) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Library:
    """A library. `defaults` returns the `Producer.settings` of a producer without any settings."""

    name: str
    version: str
    defaults: Callable[[], Json]
    producer: Callable[[Settings], Producer]
    consumer: Callable[[Settings], Consumer]


def records_of(polled: Mapping[Any, Sequence[Any]]) -> list[Record]:
    """Return the result of kafka-python's `poll` or aiokafka's `getmany` as one list."""
    return [
        Record(
            topic=each.topic,
            partition=each.partition,
            offset=each.offset,
            key=each.key,
            value=each.value,
            headers=each.headers or (),
        )
        for records in polled.values()
        for each in records
    ]


def acks_name(acks: object) -> str:
    return "all" if acks == -1 else str(acks)
