"""JSON-lines transport to an external client process (docs/reference/workloads.md)."""

import base64
import json
import os
import queue
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import IO, Any
from weakref import WeakSet

from confluent_kafka import KafkaError, KafkaException

from harness.core.clients.library import CLIENT_COMMAND
from harness.core.clients.producer_settings import GUARANTEE_KEYS
from harness.core.errors import EnvironmentBroken
from harness.processes.guarded import GUARD, start_guarded
from harness.processes.stacks import DUMP_S, request_dump
from harness.security import oauth
from harness.security.jaas import format_login, format_module

RESPONSE_S = 60.0
"""Timeout of a request that should return immediately."""
_START_S = 150.0
"""Timeout of the client's start. A run waits 180 s for its first acknowledgements.

The process inherits the producer's niceness, so on a busy machine a JVM gets a tenth of the CPU.
"""
_EXIT_S = 5.0

AUTOMATIC = "kafka-chaos.automatic"
"""A consumer setting: the library commits by itself. Java's then gets no rebalance listener."""

_JAVA_NAMES = {
    AUTOMATIC: None,
    "sasl.username": None,
    "sasl.password": None,
    **dict.fromkeys((oauth.METHOD, oauth.CLIENT_ID, oauth.SECRET, oauth.SCOPE, oauth.EXTENSIONS)),
    "socket.timeout.ms": None,
    "topic.metadata.refresh.interval.ms": "metadata.max.age.ms",
    "topic.metadata.refresh.fast.interval.ms": None,
    "fetch.error.backoff.ms": None,
    "queue.buffering.max.kbytes": None,
    "queued.max.messages.kbytes": None,
    "queued.min.messages": None,
    "enable.auto.offset.store": None,
    "enable.partition.eof": None,
    "fetch.wait.max.ms": "fetch.max.wait.ms",
    "ssl.ca.location": None,
    "enable.ssl.certificate.verification": None,
    "socket.send.buffer.bytes": "send.buffer.bytes",
    "socket.receive.buffer.bytes": "receive.buffer.bytes",
    "message.max.bytes": "max.request.size",
    "broker.address.family": None,
    "log_level": None,
    "ssl.ca.pem": "ssl.truststore.certificates",
    "ssl.certificate.pem": "ssl.keystore.certificate.chain",
    "ssl.key.pem": "ssl.keystore.key",
}
"""The Java names of librdkafka settings. None: Java has no such setting, or it is set elsewhere."""
_STRATEGY = "partition.assignment.strategy"
_ASSIGNORS = {
    name: f"org.apache.kafka.clients.consumer.{kind}Assignor"
    for name, kind in (
        ("range", "Range"),
        ("roundrobin", "RoundRobin"),
        ("cooperative-sticky", "CooperativeSticky"),
    )
}


def kafka_config(config: Mapping[str, Any]) -> dict[str, str]:
    """Translate librdkafka settings to Java client properties, without callbacks."""
    properties: dict[str, str] = {}
    for name, value in config.items():
        if callable(value):
            continue
        java_name = _JAVA_NAMES.get(name, name)
        if java_name is not None:
            properties[java_name] = _property_text(value)
    properties |= _ssl_properties(config) | _oauth_properties(config)
    if {"delivery.timeout.ms", "request.timeout.ms", "linger.ms"} <= properties.keys():
        # Java, unlike librdkafka, refuses a request timeout that outlasts the delivery timeout. A
        # short transaction timeout shortens the latter.
        left_ms = int(properties["delivery.timeout.ms"]) - int(properties["linger.ms"])
        properties["request.timeout.ms"] = str(min(int(properties["request.timeout.ms"]), left_ms))
    if user := config.get("sasl.username"):
        mechanism = str(config.get("sasl.mechanism", "PLAIN"))
        properties["sasl.jaas.config"] = format_login(mechanism, user, config["sasl.password"])
    if (assignor := properties.get(_STRATEGY, "")) in _ASSIGNORS:
        properties[_STRATEGY] = _ASSIGNORS[assignor]
    if properties.get("auto.offset.reset") == "error":
        properties["auto.offset.reset"] = "none"
    return properties


def _ssl_properties(config: Mapping[str, Any]) -> dict[str, str]:
    """Return the Java truststore and keystore properties, for inline PEM (KIP-651)."""
    properties: dict[str, str] = {}
    if "ssl.ca.pem" in config:
        properties["ssl.truststore.type"] = "PEM"
    if "ssl.key.pem" in config:
        properties["ssl.keystore.type"] = "PEM"
    if config.get("ssl.endpoint.identification.algorithm") == "none":
        properties["ssl.endpoint.identification.algorithm"] = ""
    return properties


def _oauth_properties(config: Mapping[str, Any]) -> dict[str, str]:
    """Return the Java properties of a login with a client id and secret (KIP-768)."""
    if oauth.CLIENT_ID not in config:
        return {}
    keys = {"clientId": oauth.CLIENT_ID, "clientSecret": oauth.SECRET, "scope": oauth.SCOPE}
    options = {option: config[key] for option, key in keys.items() if key in config}
    options |= {f"extension_{name}": value for name, value in oauth.extensions_of(config).items()}
    handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler"
    return {
        "sasl.jaas.config": format_module("oauthbearer.OAuthBearer", options),
        "sasl.login.callback.handler.class": handler,
    }


def _property_text(value: object) -> str:
    if isinstance(value, bool):
        return str(value).lower()
    # Java takes whole milliseconds where librdkafka takes fractions.
    return str(round(value)) if isinstance(value, float) else str(value)


class Message:
    """Replaces `confluent_kafka.Message`: a sent record, a fetched record or an error."""

    __slots__ = ("_error", "_headers", "_key", "_offset", "_partition", "_topic", "_value")

    def __init__(  # noqa: PLR0913 (what a record has)
        self,
        topic: str,
        partition: int,
        *,
        offset: int | None = None,
        key: bytes | None = None,
        value: bytes | None = None,
        headers: list[tuple[str, bytes]] | None = None,
        error: KafkaError | None = None,
    ) -> None:
        self._topic, self._partition, self._offset = topic, partition, offset
        self._key, self._value, self._headers, self._error = key, value, headers, error

    def topic(self) -> str:
        return self._topic

    def partition(self) -> int:
        """Return the partition, or -1 if it is unknown."""
        return self._partition

    def offset(self) -> int | None:
        """Return the offset, or None if it is unknown."""
        return self._offset

    def key(self) -> bytes | None:
        return self._key

    def value(self) -> bytes | None:
        return self._value

    def headers(self) -> list[tuple[str, bytes]] | None:
        return self._headers

    def error(self) -> KafkaError | None:
        """Return the error, or None for a record."""
        return self._error


def error_of(error: Mapping[str, Any]) -> KafkaError:
    """Convert a protocol error to a KafkaError. An unknown error becomes `_FAIL`."""
    name = str(error.get("name", ""))
    # librdkafka uses Kafka's codes for broker errors, and its own names for client errors.
    code = error.get("code", getattr(KafkaError, name, None))
    return KafkaError(
        KafkaError._FAIL if code is None else code,
        f"{name}: {error.get('message', '')}",
        fatal=bool(error.get("fatal")),
        retriable=bool(error.get("retriable")),
        txn_requires_abort=bool(error.get("abortable")),
    )


class Pipe:
    """One client process. `hello` is its response to `open`, with its name and version."""

    def __init__(
        self,
        kind: str,
        config: Mapping[str, Any],
        *,
        command: Sequence[str] = (),
        log: IO[bytes] | None = None,
        within: "Pipe | None" = None,
        start_s: float = _START_S,
    ) -> None:
        """Start the process and open the client, or raise KafkaException.

        By default, the command is that of `CLIENT_COMMAND`, and it shares this process's stderr.
        With `within`, the client is attached to the process of that pipe instead.
        """
        self._process: subprocess.Popen[bytes] | _Attached
        if within is not None:
            self._process = _Attached(within)
        else:
            words = command or json.loads(os.environ[CLIENT_COMMAND])
            pipe = subprocess.PIPE
            self._process = start_guarded(
                lambda: subprocess.Popen(words, stdin=pipe, stdout=pipe, stderr=log),  # noqa: S603 (the command that is under test)
                os.environ.get(GUARD),
                "--client-cmd",
            )
        _PIPES.add(self)
        # One thread may block in a call while another polls for delivery reports.
        self._lock = threading.RLock()
        self._out: list[bytes] = []
        self._ids = 0
        self._responses: dict[int, queue.SimpleQueue[dict[str, Any]]] = {}
        self.completed: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
        self.dead: KafkaError | None = None
        self._fatal_cause: KafkaError | None = None
        assert self._process.stdin is not None  # noqa: S101 (follows from PIPE)
        self._in = self._process.stdin
        self._listener = threading.Thread(target=self._listen, name="answers", daemon=True)
        self._listener.start()
        request: dict[str, Any] = {
            "op": "open",
            "kind": kind,
            "config": kafka_config(config),
            "positions": bool(config.get("enable.partition.eof")),
        }
        if config.get(AUTOMATIC):
            request["automatic"] = True
        if user := config.get("sasl.username"):
            request["sasl"] = {"username": user, "password": config["sasl.password"]}
        try:
            self.hello = self.call(request, start_s)
        except KafkaException:
            self.kill()
            raise

    def post(self, request: dict[str, Any]) -> int:
        """Queue a request and return its id. The response arrives in `completed`."""
        with self._lock:
            self._ids += 1
            self._out.append(json.dumps({"id": self._ids, **request}).encode() + b"\n")
            return self._ids

    def call(
        self,
        request: dict[str, Any],
        timeout_s: float,
        events: Callable[[dict[str, Any]], None] | None = None,
    ) -> dict[str, Any]:
        """Send a request and return its response.

        `events` receives each event that precedes the response; the client resumes when it returns.
        Raises KafkaException on an error response, a timeout or the client's death.
        """
        with self._lock:
            number = self.post(request)
            waiting = self._responses[number] = queue.SimpleQueue()
            self.flush()
        end = time.monotonic() + timeout_s
        try:
            while True:
                try:
                    response = waiting.get(timeout=max(0.0, end - time.monotonic()))
                except queue.Empty:
                    timeout = KafkaError(
                        KafkaError._TIMED_OUT, "the client did not respond in time", retriable=True
                    )
                    raise KafkaException(timeout) from None
                if "event" in response:
                    if events is not None:
                        events(response)
                    self._send_now({"op": "resume", "id": number})
                    continue
                if "error" in response:
                    raise KafkaException(self.underlying_error(response["error"]))
                return response
        finally:
            self._responses.pop(number, None)

    def underlying_error(self, reported: Mapping[str, Any]) -> KafkaError:
        """Convert a protocol error. A fatal one becomes the error that made the client unusable.

        That is its `cause` or, if it has no name of its own, an earlier fatal error that has one.
        """
        error = error_of(reported)
        if not error.fatal():
            return error
        if isinstance(cause := reported.get("cause"), Mapping):
            error = error_of({**cause, "fatal": True})
        if error.code() in (KafkaError._FATAL, KafkaError._FAIL):
            return self._fatal_cause or error
        self._fatal_cause = self._fatal_cause or error
        return error

    def flush(self) -> None:
        """Write the queued requests."""
        with self._lock:
            if self._out and self.dead is None:
                lines, self._out = b"".join(self._out), []
                self._write(lines)

    def close(self, timeout_s: float) -> None:
        """Close the client, and kill it after `timeout_s`, once it has printed its threads."""
        end_s = time.monotonic() + timeout_s
        with suppress(KafkaException):
            self.call({"op": "close"}, timeout_s)
        is_stuck = time.monotonic() >= end_s and self._process.poll() is None
        if is_stuck and request_dump(self._process.pid):
            self._listener.join(DUMP_S)
        self.kill()

    def end_input(self, timeout_s: float) -> bool:
        """Close the process's stdin, and return whether it exits in time."""
        self._in.close()
        self._listener.join(timeout_s)
        return not self._listener.is_alive()

    def kill(self) -> None:
        self._process.kill()
        self._listener.join(_EXIT_S)
        with suppress(OSError):
            self._in.close()

    def _send_now(self, line: Mapping[str, Any]) -> None:
        with self._lock:
            self._write(json.dumps(line).encode() + b"\n")

    def _write(self, lines: bytes) -> None:
        try:
            self._in.write(lines)
            self._in.flush()
        except (OSError, ValueError):
            # ValueError means that the pipe is closed. The listener thread reports the exit.
            return

    def _listen(self) -> None:
        assert self._process.stdout is not None  # noqa: S101 (follows from PIPE)
        for line in self._process.stdout:
            try:
                response = json.loads(line)
                waiting = self._responses.get(response.get("id"))
            except (ValueError, AttributeError):
                sys.stderr.write(f"the client printed {line[:200]!r}\n")
                continue
            (self.completed if waiting is None else waiting).put(response)
        self._process.stdout.close()
        code = self._process.wait()
        self.dead = KafkaError(
            KafkaError._FATAL, f"the client's process ended with {code}", fatal=True
        )
        for waiting in list(self._responses.values()):
            waiting.put({"error": {"name": "_FATAL", "message": str(code), "fatal": True}})


_PIPES: "WeakSet[Pipe]" = WeakSet()


def kill_all() -> None:
    """Kill every client's process, because one that spins never sees the end of its input."""
    for pipe in list(_PIPES):
        if isinstance(pipe._process, subprocess.Popen):
            pipe._process.kill()


class _Attached:
    """Stands for the process of a client that another client's process serves on named pipes."""

    def __init__(self, host: Pipe) -> None:
        self._host = host._process
        self.pid: int = self._host.pid
        with tempfile.TemporaryDirectory(prefix="kafka-chaos-client-") as folder:
            paths = {name: f"{folder}/{name}" for name in ("requests", "responses")}
            for path in paths.values():
                os.mkfifo(path, 0o600)
            host.call({"op": "attach", **paths}, _START_S)
            self.stdin = os.fdopen(os.open(paths["requests"], os.O_WRONLY), "wb")
            self.stdout = os.fdopen(os.open(paths["responses"], os.O_RDONLY), "rb")

    def poll(self) -> int | None:
        return self._host.poll()

    def wait(self) -> int:
        return self._host.poll() or 0

    def kill(self) -> None:
        with suppress(OSError):
            self.stdin.close()


def identify(command: Sequence[str] = ()) -> dict[str, Any]:
    """Return a client's response to an `open` of no kind, or raise EnvironmentBroken."""
    try:
        pipe = Pipe("none", {}, command=command)
    except KafkaException as error:
        raise EnvironmentBroken(f"The client did not start: {error.args[0].str()}.") from error
    pipe.kill()
    return pipe.hello


def differing_settings(config: Mapping[str, Any], hello: Mapping[str, Any]) -> list[str]:
    """Describe each effective setting in a producer's response to `open` that is not as given."""
    effective = hello.get("settings", {})
    return [
        f"{key}={_property_text(effective[name])} instead of {_property_text(config[key])}"
        for name, key in GUARANTEE_KEYS.items()
        if key in config
        and name in effective
        and _property_text(effective[name]) != _property_text(config[key])
    ]


def to_text(content: bytes | str | None) -> str | None:
    """Encode a key or value in base64."""
    if content is None:
        return None
    return base64.b64encode(content.encode() if isinstance(content, str) else content).decode()


def to_bytes(text: str | None) -> bytes | None:
    """Decode a key or value from base64."""
    return None if text is None else base64.b64decode(text)
