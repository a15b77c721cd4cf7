"""Returns a list of errors in turn, one at a time for each API.

A request that must not be performed is replaced with another one, so the broker's response to
that keeps its place among the others. The response is then replaced with the error.
"""

import re
import struct
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from fault_agent.proxy.fields import PRODUCE
from fault_agent.proxy.framing import Request
from fault_agent.proxy.layouts import LAYOUTS
from fault_agent.proxy.messages import Message, has_error

_LEAVE_GROUP, _API_VERSIONS = 13, 18
_CLASSIC_KEYS = (11, 12, 14)
_CLASSIC_MEMBER = re.compile(rb"-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")
"""The classic protocol's member id is the client's id and a UUID. It shows before any heartbeat."""
_DATA_KEYS = (PRODUCE, 1, 78)
_NOT_ENOUGH_REPLICAS = 19
_BATCH = struct.Struct(">16xb26xqhii")
"""Magic, producer id, producer epoch, base sequence and the number of records."""
_MAX_IN_FLIGHT, _BACKOFF_S = 5, 2.0
_PATIENCE_S = 8.0
"""How long an API waits for a client to continue before it returns its next error."""
_PROGRESS_NS = 1_500_000_000
"""Records that are sent or fetched this long after the error of another API show progress."""
_REST_S, _FATAL_REST_S = 0.2, 1.0
"""The time without errors after a client has continued, in which its retries succeed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cell:
    """An error of an API. README.md describes the fields."""

    api_key: int
    code: int
    is_fatal: bool = False
    since: int = 0
    words: Sequence[str] = ()
    needs: Sequence[str] = ()

    def fits(self, api_key: int, version: int, facts: frozenset[str]) -> bool:
        return api_key == self.api_key and version >= self.since and facts.issuperset(self.needs)


@dataclass(slots=True, eq=False, kw_only=True)
class Turn:
    """A request that gets an error. Without a `number`, it repeats the error of an earlier one."""

    cell: Cell
    number: int | None
    request: Request
    message: Message
    connection: object
    record: Callable[[], dict[str, Any]]
    hit: dict[str, Any] | None = None
    busy_until_s: float = 0.0

    def substitute(self) -> bytes | None:
        """Return the frame that the broker gets instead of the request, if any."""
        if "after" in self.cell.words:
            return None
        evicts = "evict" in self.cell.words and self.message.get("member")
        texts = [self.request.client_id.encode()]
        texts += [self.message["group"], self.message["member"]] if evicts else []
        header = struct.pack(
            ">hhi", _LEAVE_GROUP if evicts else _API_VERSIONS, 0, self.request.correlation_id
        )
        return _framed(header + b"".join(len(text).to_bytes(2) + text for text in texts))


class Sweep:
    """`senders` matches the client ids to hit, each of one client; None hits any."""

    def __init__(self, cells: Sequence[Any], senders: str | None) -> None:
        self.is_active = True
        self._left = {number: Cell(**cell) for number, cell in enumerate(cells)}
        self._senders = senders
        self._open: list[Turn] = []
        self._seen: set[tuple[int, int, frozenset[str]]] = set()
        self._classic: set[bytes] = set()
        # By producer id, epoch and partition: the next sequence, how many came in order, and when.
        self._sequences: dict[tuple[object, ...], tuple[int, int, float]] = {}
        self._forgotten: dict[tuple[object, ...], Cell] = {}

    def reads(self, request: Request) -> bool:
        """Return whether `take` needs this request."""
        layout = LAYOUTS.get(request.api_key)
        is_needed = self.is_active or (self._forgotten and request.api_key == PRODUCE)
        is_needed = is_needed or any(time.monotonic() < turn.busy_until_s for turn in self._open)
        is_sender = self._senders is None or re.search(self._senders, request.client_id)
        return bool(layout and request.version <= layout.last_version and is_needed and is_sender)

    def unreached(self) -> list[int]:
        """Return the numbers of the remaining errors that some request could have got."""
        return [n for n, cell in self._left.items() if any(cell.fits(*s) for s in self._seen)]

    def take(
        self, request: Request, frame: bytes, connection: object, opened_ns: int,
        record: Callable[[], dict[str, Any]],
    ) -> Turn | None:  # fmt: skip
        """Return the turn of a whole request, if it gets an error. `record` journals its hit."""
        try:
            message = LAYOUTS[request.api_key].read_request(frame)
        except EOFError:
            return None
        number, cell, batches = None, None, list(_batches(message))
        if cell := next(filter(None, (self._forgotten.get(key) for key, *_ in batches)), None):
            for key, _, _, part in batches:
                part["code"] = self._forgotten[key].code if key in self._forgotten else (
                    _NOT_ENOUGH_REPLICAS
                )  # fmt: skip
        else:
            self._observe(request, message, connection, opened_ns)
            kind = request.api_key, request.version, self._facts(request, message, batches)
            if not self.is_active or "exempt" in kind[2]:
                return None
            # A later batch of the same producer will be known to be unwritten.
            self._seen.add((*kind[:2], kind[2] | {"unwritten"}))
            if (number := self._next(request, kind)) is None:
                return None
            cell = self._left[number]
        turn = Turn(
            cell=cell, number=number, request=request, message=message, connection=connection,
            record=record, busy_until_s=time.monotonic() + _PATIENCE_S,
        )  # fmt: skip
        if number is not None:
            self._open.append(turn)
            # A leader without a producer's state accepts sequence 0, so a client may retry that.
            lasting = batches if "lasting" in cell.words else ()
            self._forgotten |= {key: cell for key, sequence, *_ in lasting if sequence}
            if "after" not in cell.words:
                self._record(turn)
        return turn

    def respond(self, turn: Turn, frame: bytes) -> bytes:
        """Return the frame that the client gets for the broker's response."""
        cell, layout, source = turn.cell, LAYOUTS[turn.request.api_key], turn.message
        errors, body = {"top" if "top" in cell.words else "error": cell.code}, None
        if "after" not in cell.words:
            body = layout.response_body(source, turn.request.version, errors)
        elif self.is_active and turn.number in self._left:
            try:
                source = layout.read_response(frame, turn.request.version)
            except EOFError:
                source = {"error": b"\xff"}
            # A real error stays, because the request was not performed.
            if not has_error(source):
                body = layout.response_body(source, turn.request.version, errors)
        if body is None:
            self._open = [each for each in self._open if each is not turn]
            return frame
        if turn.number is not None:
            (turn.hit or self._record(turn))["delivered_ns"] = time.monotonic_ns()
        return _framed(frame[4:8] + body)

    def _record(self, turn: Turn) -> dict[str, Any]:
        del self._left[turn.number or 0]
        turn.hit = turn.record()
        turn.hit["cell"] = turn.number
        return turn.hit

    def _next(self, request: Request, kind: tuple[int, int, frozenset[str]]) -> int | None:
        """A client gets no other error together with a fatal one, so a stop has one cause."""
        busy = [turn for turn in self._open if time.monotonic() < turn.busy_until_s]
        own = [turn.cell for turn in busy if turn.request.client_id == request.client_id]
        if any(t.cell.api_key == request.api_key for t in busy) or any(c.is_fatal for c in own):
            return None
        fitting = (n for n, c in self._left.items() if c.fits(*kind) and not (own and c.is_fatal))
        return next(fitting, None)

    def _observe(
        self, request: Request, message: Message, connection: object, opened_ns: int
    ) -> None:
        """Journal a request as the sign that its client has continued after an error."""
        now_ns, now_s = time.monotonic_ns(), time.monotonic()
        for turn in self._open:
            hit, is_same_api = turn.hit or {}, turn.cell.api_key == request.api_key
            is_awaited = "delivered_ns" in hit and "continued_ns" not in hit
            if not is_awaited or turn.request.client_id != request.client_id:
                continue
            if is_same_api and request.api_key == PRODUCE:
                is_same_api = not _partitions(message).isdisjoint(_partitions(turn.message))
            # The instances of a program share their client id.
            is_own = self._senders or connection is turn.connection or opened_ns > hit["hit_ns"]
            is_progress = turn.cell.api_key not in _DATA_KEYS and request.api_key in _DATA_KEYS
            if (is_own and is_same_api) or (
                is_progress and now_ns > hit["delivered_ns"] + _PROGRESS_NS
            ):
                hit["continued_ns"] = now_ns
                turn.busy_until_s = now_s + (_FATAL_REST_S if turn.cell.is_fatal else _REST_S)
        self._open = [
            turn
            for turn in self._open
            if now_s < turn.busy_until_s or (turn.hit and "continued_ns" not in turn.hit)
        ]

    def _is_new(self, key: tuple[object, ...], sequence: int, count: int) -> bool:
        """Return whether a batch is no retry, which may have been written already.

        The retries of the batches that were in flight come one shortly after another.
        """
        expected, streak, previous_s = self._sequences.get(key, (None, 0, 0.0))
        streak = streak + 1 if sequence == expected else 0
        self._sequences[key] = sequence + count, streak, time.monotonic()
        return streak > (0 if time.monotonic() > previous_s + _BACKOFF_S else _MAX_IN_FLIGHT)

    def _facts(self, request: Request, message: Message, batches: list[Any]) -> frozenset[str]:
        """Return what a request shows about its client, in the words of `Cell.needs`."""

        def number(name: str) -> int:
            return int.from_bytes(message.get(name, b""), signed=True)

        if request.api_key in _CLASSIC_KEYS:
            self._classic.add(message["group"])
        are_new = [self._is_new(key, sequence, count) for key, sequence, count, _ in batches]
        is_transactional = bool(message.get("transaction")) or number("key_type") == 1
        is_named = _CLASSIC_MEMBER.search(message.get("member") or b"")
        is_classic = is_named or message.get("group") in self._classic
        # A leader accepts any sequence from a new producer, so the next batch would overtake.
        is_first = any(key[1] == sequence == 0 for key, sequence, *_ in batches)
        is_leaving = request.api_key in (68, 76) and number("generation") < 0
        facts = {
            "exempt": is_first or is_leaving or number("share_epoch") < 0
            or message.get("acks") == b"\0\0",
            "acks_all": number("acks") == -1,
            "idempotent": batches,
            "transactional": is_transactional,
            "plain": not is_transactional,
            "unwritten": is_transactional or all(are_new),
            "classic": is_classic and message.get("member"),
            "static": message.get("instance"),
            "joined": number("generation") > 0 or number("session") or number("share_epoch"),
            "joining": not (number("generation") or number("share_epoch")),
            "stable": number("stable"),
        }  # fmt: skip
        for topic in message.get("topics", ()):
            if (indexes := topic.get("indexes")) is not None:
                topic["parts"] = [{"index": indexes[n : n + 4]} for n in range(0, len(indexes), 4)]
        return frozenset(name for name, is_true in facts.items() if is_true)


def _batches(message: Message) -> Iterator[tuple[tuple[object, ...], int, int, Message]]:
    """Yield the key, base sequence, record count and partition of each idempotent batch."""
    for topic in message.get("topics", ()) if "acks" in message else ():
        for part in topic["parts"]:
            if len(part["records"] or b"") >= _BATCH.size:
                magic, producer, epoch, sequence, count = _BATCH.unpack_from(part["records"])
                if magic >= 2 and producer >= 0:
                    place = topic.get("name") or topic.get("id"), part["index"]
                    yield (producer, epoch, *place), sequence, count, part


def _partitions(message: Message) -> set[tuple[bytes, bytes]]:
    topics = message["topics"]
    return {(t.get("name") or t.get("id"), part["index"]) for t in topics for part in t["parts"]}


def _framed(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data
