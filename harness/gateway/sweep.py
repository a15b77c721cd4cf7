"""Returns a list of errors in turn, one at a time for each API.

A request that must not be performed is replaced with another one, so the broker's response to
that keeps its place among the others. The response is then replaced with the error.
"""

import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from random import Random
from typing import Any

from harness.gateway import refusal
from harness.gateway.batches import Batch
from harness.gateway.codec import Buffer, Message, Undecodable
from harness.gateway.framing import Change, Request
from harness.gateway.partitions import first_of, partitions

_CLASSIC_APIS = ("JoinGroup", "Heartbeat", "SyncGroup")
_CLASSIC_MEMBER = re.compile(r"-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$")
"""The classic protocol's member id is the client's id and a UUID. It shows before any heartbeat."""
_DATA_APIS = ("Produce", "Fetch", "ShareFetch")
_LAST_OF_CLIENTS = {"AddPartitionsToTxn": 3}
"""Only brokers send later versions."""
_NOT_ENOUGH_REPLICAS = 19
_MAX_IN_FLIGHT, _BACKOFF_S = 5, 2.0
_PATIENCE_S = 8.0
"""How long an API waits for a client to continue before it returns its next error."""
_PROGRESS_NS = 1_500_000_000
"""Records that are sent or fetched this long after the error of another API show progress."""
_REST_S, _FATAL_REST_S = 0.2, 1.0
"""The time without errors after a client has continued, in which its retries succeed."""

_KeyedBatch = tuple[tuple[object, ...], Batch]
"""Its key is its producer id, epoch, topic and partition."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Cell:
    """An error of an API. compose/agent/README.md describes the fields."""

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
    connection: object
    record: Callable[[], dict[str, Any]]
    hit: dict[str, Any] | None = None
    busy_until_s: float = 0.0

    def substitute(self) -> Request:
        """Return the request that the broker gets."""
        request, body = self.request, self.request.body
        if "after" in self.cell.words:
            return request
        if "evict" in self.cell.words and body.get("MemberId"):
            return request.instead(request.codec.definitions.keys["LeaveGroup"], 0, body)
        return request.placeholder()


class Sweep:
    """`has_own_ids`: no two clients share an id. With `pick`, it returns one random error."""

    def __init__(self, cells: Sequence[Any], *, has_own_ids: bool, pick: Random | None) -> None:
        self.is_active = True
        numbered = pick.sample(list(enumerate(cells)), len(cells)) if pick else enumerate(cells)
        self._left = {number: Cell(**cell) for number, cell in numbered}
        self._is_single, self._has_own_ids = pick is not None, has_own_ids
        self._open: list[Turn] = []
        self._seen: set[tuple[int, int, frozenset[str]]] = set()
        self._classic: set[str] = set()
        # By producer id, epoch and partition: the next sequence, how many came in order, and when.
        self._sequences: dict[tuple[object, ...], tuple[int, int, float]] = {}
        self._forgotten: dict[tuple[object, ...], Cell] = {}

    def reads(self, request: Request) -> bool:
        """Return whether `take` needs this request."""
        is_needed = self.is_active or (self._forgotten and request.api == "Produce")
        is_needed = is_needed or any(time.monotonic() < turn.busy_until_s for turn in self._open)
        is_of_client = request.version <= _LAST_OF_CLIENTS.get(request.api, request.version)
        return bool(is_needed and is_of_client and request.body)

    def unreached(self) -> list[int]:
        """Return the numbers of the remaining errors that some request could have got."""
        return [n for n, cell in self._left.items() if any(cell.fits(*s) for s in self._seen)]

    def take(
        self,
        request: Request,
        connection: object,
        opened_ns: int,
        record: Callable[[], dict[str, Any]],
    ) -> Change | None:
        """Return the change if a request gets an error. `record` journals its hit."""
        number, batches = None, list(_batches(request))
        lost = {key[2:]: self._forgotten[key] for key, _ in batches if key in self._forgotten}
        if (cell := next(iter(lost.values()), None)) is None:
            self._observe(request, connection, opened_ns)
            kind = request.api_key, request.version, self._facts(request, batches)
            if not self.is_active or "exempt" in kind[2]:
                return None
            # A later batch of the same producer will be known to be unwritten.
            self._seen.add((*kind[:2], kind[2] | {"unwritten"}))
            if (number := self._next(request, kind)) is None:
                return None
            cell = self._left[number]
            self._left = {number: cell} if self._is_single else self._left
        turn = Turn(
            cell=cell,
            number=number,
            request=request,
            connection=connection,
            record=record,
            busy_until_s=time.monotonic() + _PATIENCE_S,
        )
        if number is not None:
            self._open.append(turn)
            # A leader without a producer's state accepts sequence 0, so a client may retry that.
            lasting = batches if "lasting" in cell.words else ()
            self._forgotten |= {key: cell for key, batch in lasting if batch.sequence}
            if "after" not in cell.words:
                self._record(turn)
        return turn.substitute(), partial(self._respond, turn, lost)

    def _respond(
        self, turn: Turn, lost: Mapping[tuple[object, ...], Cell], frame: Buffer
    ) -> Buffer:
        """Return the response with the error. `lost` has the partitions of a lasting one."""
        cell, request, response = turn.cell, turn.request, None
        if "after" not in cell.words:
            response = refusal.empty_response(request)
        elif self.is_active and turn.number in self._left:
            with suppress(Undecodable):
                response = request.decode_response(frame)
            # A real error stays, because the request was not performed.
            response = None if refusal.has_error(response) else response
        if response is not None:
            response = refusal.with_error(request, response, cell.code, is_top="top" in cell.words)
        if response is None:
            self._open = [each for each in self._open if each is not turn]
            return frame
        for topic, index, partition in partitions(response) if lost else ():
            own = lost.get((topic, index))
            partition["ErrorCode"] = own.code if own else _NOT_ENOUGH_REPLICAS
        if turn.number is not None:
            (turn.hit or self._record(turn))["delivered_ns"] = time.monotonic_ns()
        return request.encode_response(response)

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

    def _observe(self, request: Request, connection: object, opened_ns: int) -> None:
        """Journal a request as the sign that its client has continued after an error."""
        now_ns, now_s = time.monotonic_ns(), time.monotonic()
        for turn in self._open:
            hit, is_same_api = turn.hit or {}, turn.cell.api_key == request.api_key
            is_awaited = "delivered_ns" in hit and "continued_ns" not in hit
            if not is_awaited or turn.request.client_id != request.client_id:
                continue
            if is_same_api and request.api == "Produce":
                is_same_api = not _places(request.body).isdisjoint(_places(turn.request.body))
            # The instances of a program share their client id.
            is_own = self._has_own_ids or connection is turn.connection or opened_ns > hit["hit_ns"]
            is_progress = turn.request.api not in _DATA_APIS and request.api in _DATA_APIS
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

    def _facts(self, request: Request, batches: Sequence[_KeyedBatch]) -> frozenset[str]:
        """Return what a request shows about its client, in the words of `Cell.needs`."""
        body, api = request.body, request.api
        if api in _CLASSIC_APIS:
            self._classic.add(body["GroupId"])
        member, share_epoch = body.get("MemberId"), body.get("ShareSessionEpoch", 0)
        generation = first_of(body, "GenerationId", "GenerationIdOrMemberEpoch", "MemberEpoch") or 0
        are_new = [self._is_new(key, batch.sequence, batch.records) for key, batch in batches]
        transactional_id = first_of(body, "TransactionalId", "V3AndBelowTransactionalId")
        is_transactional = bool(transactional_id) or body.get("KeyType") == 1
        is_classic = _CLASSIC_MEMBER.search(member or "") or body.get("GroupId") in self._classic
        # A leader accepts any sequence from a new producer, so the next batch would overtake.
        is_first = any(batch.epoch == batch.sequence == 0 for _, batch in batches)
        is_leaving = api.endswith("GroupHeartbeat") and generation < 0
        facts = {
            "exempt": is_first or is_leaving or share_epoch < 0 or body.get("Acks") == 0,
            "acks_all": body.get("Acks") == -1,
            "idempotent": batches,
            "transactional": is_transactional,
            "plain": not is_transactional,
            "unwritten": is_transactional or all(are_new),
            "classic": is_classic and member,
            "static": first_of(body, "GroupInstanceId", "InstanceId"),
            "joined": generation > 0 or body.get("SessionId") or share_epoch,
            "joining": not (generation or share_epoch),
            "stable": body.get("RequireStable"),
        }
        return frozenset(name for name, is_true in facts.items() if is_true)


def _batches(request: Request) -> Iterator[_KeyedBatch]:
    """Yield the idempotent batches of a Produce request."""
    for topic, index, partition in partitions(request.body) if request.api == "Produce" else ():
        if (batch := Batch.of(partition)).producer_id >= 0:
            yield (batch.producer_id, batch.epoch, topic, index), batch


def _places(message: Message) -> set[tuple[object, int]]:
    return {(topic, index) for topic, index, _ in partitions(message)}
