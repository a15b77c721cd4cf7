"""Serve the client protocol (docs/reference/workloads.md) for a Python library."""

import base64
import faulthandler
import json
import logging
import os
import queue
import signal
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

from workloads.clients.adapters.library import (
    Consumer,
    Json,
    Library,
    Offsets,
    Partition,
    Producer,
    Record,
    Rejected,
    Settings,
    describe,
)

_LOG = logging.getLogger(__name__)

_DEFAULT_TIMEOUT_MS = 10_000
_RECONNECT_S = 0.5


@dataclass(frozen=True, slots=True)
class _Rebalance:
    """A rebalance callback that waits for its `turn` in a poll, and sets `done` afterwards."""

    turn: threading.Event = field(default_factory=threading.Event)
    done: threading.Event = field(default_factory=threading.Event)


class Server:
    """Reads requests from stdin, and performs them with a library."""

    _producer: Producer
    _consumer: Consumer

    def __init__(self, library: Library) -> None:
        self._library = library
        self._requests: queue.SimpleQueue[Json] = queue.SimpleQueue()
        self._output = threading.Lock()
        # Rebalances and the ends of fetches, in the order in which the library produced them.
        self._consumer_events: queue.SimpleQueue[_Rebalance | None] = queue.SimpleQueue()
        self._client: Producer | Consumer | None = None
        self._config: Mapping[str, str] = {}
        self._poll_id = 0
        self._reports_positions = False
        self._is_closing = False
        self._has_id = False
        self._send_error: BaseException | None = None

    def serve(self) -> None:
        """Serve requests until the input ends."""
        faulthandler.enable()
        faulthandler.register(signal.SIGQUIT)
        logging.Formatter.converter = time.gmtime
        logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(name)s %(message)s")
        threading.Thread(target=self._read_stdin, daemon=True).start()
        while True:
            self._handle(self._requests.get())

    def _read_stdin(self) -> None:
        for line in sys.stdin.buffer:
            self._requests.put(json.loads(line))
        os._exit(0)  # Like a crash: nothing is flushed, and the group is not left.

    def _respond(self, number: int, response: Json) -> None:
        line = json.dumps({"id": number, **response}).encode() + b"\n"
        with self._output:
            sys.stdout.buffer.write(line)
            sys.stdout.buffer.flush()

    def _handle(self, request: Json) -> None:
        try:
            perform = getattr(self, f"_op_{request['op']}", None)
            if perform is None:
                raise Rejected("_NOT_IMPLEMENTED", f"no op {request['op']}")  # noqa: TRY301
            response = perform(request)
        except Exception as error:  # noqa: BLE001 (every error is a response)
            response = {"error": self._describe(error)}
        if response is not None:
            self._respond(request["id"], response)

    def _describe(self, error: BaseException) -> Json:
        if isinstance(error, Rejected):
            return {"name": error.name, "message": str(error)}
        described = describe(error)
        return described if self._client is None else self._client.with_state(described)

    def _op_open(self, request: Json) -> Json:
        hello = {"client": self._library.name, "version": self._library.version}
        if request["kind"] == "none":
            return {**hello, "defaults": self._library.defaults()}
        self._config, self._reports_positions = request["config"], bool(request.get("positions"))
        settings = Settings(self._config, request.get("sasl") or {}, bool(request.get("automatic")))
        while True:
            try:
                if request["kind"] == "consumer":
                    self._client = self._consumer = self._library.consumer(settings)
                    return hello
                self._client = self._producer = self._library.producer(settings)
                return {**hello, "settings": self._producer.settings()}
            except Exception as error:
                # These libraries connect in their constructors, and every broker may be down.
                if not self._describe(error).get("retriable"):
                    raise
                _LOG.warning("not connected yet: %r", error)
                threading.Event().wait(_RECONNECT_S)

    def _op_close(self, _: Json) -> Json:
        self._is_closing = True
        while not self._consumer_events.empty():
            if waiting := self._consumer_events.get():
                waiting.turn.set()
        if self._client is not None:
            self._client.close()
        return {}

    # -- producers ---------------------------------------------------------------------------------

    def _op_produce(self, request: Json) -> None:
        def on_success(partition: int, offset: int) -> None:
            threading.Event().wait(request.get("callback_ms", 0) / 1000)
            has_offset = offset >= 0 and self._config.get("acks") != "0"
            placed = {"partition": partition, **({"offset": offset} if has_offset else {})}
            self._respond(request["id"], placed)

        def on_error(error: BaseException) -> None:
            self._respond(request["id"], {"error": self._describe(error)})

        record = Record(
            topic=request["topic"],
            partition=request.get("partition"),
            key=_decode(request.get("key")),
            value=_decode(request["value"]),
            headers=[(name, _decode(text)) for name, text in request.get("headers", ())],
        )
        try:
            self._producer.send(record, on_success, on_error)
        except Exception as error:
            # The library does not know that the transaction lacks this record.
            self._send_error = self._send_error or error
            raise

    def _op_init_transactions(self, _: Json) -> Json:
        if not self._has_id:
            self._producer.init_transactions()
            self._has_id = True
        return {}

    def _op_begin_transaction(self, _: Json) -> Json:
        self._send_error = None
        self._producer.begin_transaction()
        return {}

    def _op_send_offsets(self, request: Json) -> Json:
        self._producer.send_offsets(_offsets(request["offsets"]), request["group"][0])
        return {}

    def _op_commit_transaction(self, _: Json) -> Json:
        if error := self._send_error or self._producer.failed_send():
            described = self._describe(error)
            is_fatal = described.get("fatal", False)
            return {"error": {**described, "retriable": False, "abortable": not is_fatal}}
        self._producer.commit_transaction()
        return {}

    def _op_abort_transaction(self, _: Json) -> Json:
        self._producer.abort_transaction()
        return {}

    # -- consumers ---------------------------------------------------------------------------------

    def _op_assign(self, request: Json) -> Json:
        self._consumer.assign([(topic, number) for topic, number, _ in request["partitions"]])
        for each in request["partitions"]:
            self._op_seek({"partition": each})
        return {}

    def _op_seek(self, request: Json) -> Json:
        topic, number, offset = request["partition"]
        if offset is not None:
            self._consumer.seek((topic, number), offset)
        return {}

    def _op_subscribe(self, request: Json) -> Json:
        self._consumer.subscribe(request["topics"], self._queue_rebalance)
        return {}

    def _queue_rebalance(self, event: str, partitions: Sequence[Partition]) -> Callable[[], None]:
        if not partitions or self._is_closing:
            return lambda: None
        rebalance = _Rebalance()
        self._consumer_events.put(rebalance)

        def report() -> None:
            # kafka-python 2 holds its locks during a callback, so this thread serves the requests.
            rebalance.turn.wait()
            if not self._is_closing:
                self._respond(self._poll_id, {"event": event, "partitions": sorted(partitions)})
                while (request := self._requests.get())["op"] != "resume":
                    self._handle(request)
            rebalance.done.set()

        return report

    def _op_poll(self, request: Json) -> Json:
        self._poll_id = request["id"]
        # Hold no records back behind a rebalance that began between two polls.
        while not self._consumer_events.empty():
            self._serve_next_event()
        fetched: Future[list[Record]] = Future()
        fetched.add_done_callback(lambda _: self._consumer_events.put(None))
        self._consumer.fetch(request["max"], request["timeout_ms"], fetched)
        while self._serve_next_event():
            pass
        response: Json = {"records": [], "errors": []}
        if error := fetched.exception():
            response["errors"].append(self._describe(error))
        else:
            response["records"] = [_record_json(record) for record in fetched.result()]
        if self._reports_positions:
            response["positions"] = _triples(self._positions())
        return response

    def _serve_next_event(self) -> bool:
        """Let the next rebalance report itself. Returns False at the end of the fetch instead."""
        rebalance = self._consumer_events.get()
        if rebalance is not None:
            rebalance.turn.set()
            rebalance.done.wait()
        return rebalance is not None

    def _positions(self) -> dict[Partition, int]:
        positions = {tp: self._consumer.position(tp) for tp in self._consumer.assignment()}
        return {tp: offset for tp, offset in positions.items() if offset is not None}

    def _op_commit(self, request: Json) -> None:
        offsets = self._positions() if request["offsets"] is None else _offsets(request["offsets"])

        def on_done(error: BaseException | None) -> None:
            failure = {} if error is None else {"error": self._describe(error)}
            self._respond(request["id"], {"committed": _triples(offsets), **failure})

        if request.get("async"):
            self._consumer.commit_async(offsets, on_done)
        else:
            self._consumer.commit(offsets)
            on_done(None)

    def _op_committed(self, request: Json) -> Json:
        timeout_ms = request.get("timeout_ms", _DEFAULT_TIMEOUT_MS)
        return _per_partition(request, lambda tp: self._consumer.committed(tp, timeout_ms))

    def _op_position(self, request: Json) -> Json:
        owned = self._consumer.assignment()
        return _per_partition(
            request, lambda tp: self._consumer.position(tp) if tp in owned else None
        )

    def _op_ends(self, request: Json) -> Json:
        topic, number, *_ = request["partition"]
        low, high = self._consumer.ends((topic, number), request["timeout_ms"])
        return {"low": low, "high": high}

    def _op_partitions(self, request: Json) -> Json:
        numbers = self._consumer.partitions(request["topic"], request["timeout_ms"])
        if not numbers:
            raise Rejected("_TIMED_OUT", f"no metadata for {request['topic']} yet")
        return {"partitions": sorted(numbers)}

    def _op_group_metadata(self, _: Json) -> Json:
        # A transaction commits offsets by group id alone.
        return {"group": [self._config["group.id"], -1, "", None]}


def _per_partition(request: Json, offset_of: Callable[[Partition], int | None]) -> Json:
    return {"offsets": [[t, p, offset_of((t, p))] for t, p, *_ in request["partitions"]]}


def _offsets(triples: Sequence[Sequence[Any]]) -> Offsets:
    return {(topic, number): offset for topic, number, offset in triples}


def _triples(offsets: Offsets) -> list[list[Any]]:
    return [[*partition, offset] for partition, offset in offsets.items()]


def _record_json(record: Record) -> list[Any]:
    fields = [record.topic, record.partition, record.offset]
    headers = [[name, _encode(content)] for name, content in record.headers]
    return [*fields, _encode(record.key), _encode(record.value), *([headers] if headers else [])]


def _encode(content: bytes | None) -> str | None:
    return None if content is None else base64.b64encode(content).decode()


def _decode(text: str | None) -> bytes | None:
    return None if text is None else base64.b64decode(text)
