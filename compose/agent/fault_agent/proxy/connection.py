"""One proxied connection: it forwards bytes, and applies the rules that select its requests."""

import asyncio
import socket
import struct
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import cast

from fault_agent.proxy import refusal
from fault_agent.proxy.framing import (
    REQUEST_HEAD_BYTES,
    RESPONSE_HEAD_BYTES,
    Framer,
    Piece,
    Request,
    correlation_id_of,
    parse_request,
)
from fault_agent.proxy.rules import MAX_JOURNAL, OBSERVER_ID, ON_NEW_CONNECTIONS, Hit, Route, Rule
from fault_agent.proxy.sweep import Sweep, Turn
from fault_agent.proxy.tls import HELLO_BYTES, is_observer

MAX_HELD_BYTES = 4 * 1024 * 1024
"""A larger request is not held. Kafka's default limit for a batch is 1 MiB."""
MAX_HELD = 64
"""The number of requests that one rule holds at once."""
_MAX_AWAITED = 64
"""Per connection. A Produce request with acks=0 never gets its response."""
_ANSWER_S = 5.0
"""How long a connection stays open for the broker's response to a late request."""
_LAST_DATA_SENT = struct.Struct("44xI")
"""`tcpi_last_data_sent` in Linux's `struct tcp_info`, in milliseconds."""


@dataclass(slots=True)
class Shared:
    """What all connections share. `holding` has those with an undelivered request, by sender."""

    rules: dict[str, Rule] = field(default_factory=dict)
    connections: set["Connection"] = field(default_factory=set)
    holding: dict[str, list["Connection"]] = field(default_factory=dict)


class End(asyncio.Protocol):
    """The socket to the sender or to the broker. It is read only while its peer can be written."""

    transport: asyncio.Transport
    peer: "End"

    def __init__(
        self,
        on_connected: Callable[[], None],
        on_data: Callable[[bytes], None],
        on_end: Callable[["End"], None],
    ) -> None:
        self.has_connected = self.has_eof = self.is_closed = self.has_failed = False
        self._on_connected, self._on_data, self._on_end = on_connected, on_data, on_end
        self._pauses: set[str] = set()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self.has_connected = True
        self._on_connected()

    def data_received(self, data: bytes) -> None:
        self._on_data(data)

    def eof_received(self) -> bool:
        self.has_eof = True
        self._on_end(self)
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_closed, self.has_failed = True, exc is not None
        self._on_end(self)

    def pause_writing(self) -> None:
        self.peer.pause("full")

    def resume_writing(self) -> None:
        self.peer.resume("full")

    def pause(self, reason: str) -> None:
        self._pauses.add(reason)
        self.transport.pause_reading()

    def resume(self, reason: str) -> None:
        self._pauses.discard(reason)
        if not self._pauses and not self.has_eof:
            self.transport.resume_reading()

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if not self.transport.is_closing():
            self.transport.write(data)

    def reset(self) -> None:
        """Close with a TCP reset."""
        if not self.is_closed:
            reset_on_close(self.transport.get_extra_info("socket"))
            self.transport.abort()

    def silent_ms(self) -> int:
        """Return the time since data was last sent, as the kernel reports it."""
        tcp = self.transport.get_extra_info("socket")
        info = tcp.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _LAST_DATA_SENT.size)
        return int(_LAST_DATA_SENT.unpack(info)[0])


def reset_on_close(tcp: socket.socket) -> None:
    with suppress(OSError):
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


@dataclass(slots=True)
class _Held:
    rule: Rule
    request: Request
    hit: Hit | None = None
    """Set once the whole request has arrived."""


class Connection:
    """A sender's connection and the proxy's own connection to the broker.

    Attributes:
        sender_id: the client id, or the address if the stream is encrypted; None before a request.
    """

    def __init__(self, shared: Shared, route: Route, address: str) -> None:
        self.route = route
        self.sender_id: str | None = None
        self.sender = End(self._on_connected, self._from_sender, self._on_end)
        self.broker = End(self._on_connected, self._from_broker, self._on_end)
        self.sender.peer, self.broker.peer = self.broker, self.sender
        self._shared, self._address = shared, address
        self._hello = bytearray()
        self._opened_ns = time.monotonic_ns()
        self._requests = Framer(REQUEST_HEAD_BYTES)
        self._responses = Framer(RESPONSE_HEAD_BYTES)
        # The start of a frame is withheld only while a rule may apply to it.
        self._request_start: bytearray | None = None
        self._response_start: bytearray | None = None
        self._unsent: deque[Piece] = deque()
        # By correlation id: each request whose response matters, and the rule that selected it.
        self._awaited: dict[int, tuple[Request, Rule | None]] = {}
        self._held: _Held | None = None
        # The request that is withheld until sweeps have read all of it, and their turns by id.
        self._swept: tuple[Request, list[tuple[Rule, Sweep]]] | None = None
        self._turns: dict[int, tuple[Sweep, Turn]] = {}
        self._delayed: tuple[Rule, Hit] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._is_blocked = False
        self._silenced: tuple[Rule, Hit] | None = None
        self._response_id: int | None = None

    @property
    def is_detached(self) -> bool:
        """Whether the sender was disconnected because its request is held."""
        return self._held is not None and self._held.hit is not None

    def is_open(self) -> bool:
        return not (self.sender.has_eof or self.sender.is_closed)

    def is_subject_to(self, rule: Rule) -> bool:
        """The harness's observers are spared. Any sender could be one until its first request."""
        sender = self.sender_id
        return sender not in (None, OBSERVER_ID) and rule.applies_to(self._address, sender or "")

    def reset(self) -> None:
        self.sender.reset()
        self.broker.reset()

    def close(self) -> None:
        """End the sender's connection with a FIN, and without the responses that it awaits."""
        self._is_blocked = True
        self.sender.transport.close()
        self.broker.reset()

    def _on_connected(self) -> None:
        if self.sender.has_connected and self.broker.has_connected:
            self._shared.connections.add(self)

    # -- requests ----------------------------------------------------------------------------------

    def _from_sender(self, data: bytes) -> None:
        for piece in () if self._is_blocked else self._requests.feed(data):
            if piece.is_first and any(r.is_active or r.sweep for r in self._shared.rules.values()):
                self._request_start = bytearray()
            if self._request_start is None:
                self.broker.write(piece.data)
            else:
                self._request_start += piece.data
            if piece.head is not None:
                self._on_request(parse_request(piece.head))
                if self._is_blocked:
                    self._request_start = None
                    return
                if self._held is None and self._swept is None:
                    self._send_request()
            if piece.is_last and self._swept is not None:
                self._sweep(*self._swept)
            if piece.is_last and self._held is not None:
                # Requests pipelined behind it are lost with the sender's connection.
                self._hold(self._held)
                return
        if self.sender_id is None:
            self._read_hello(data)

    def _read_hello(self, data: bytes) -> None:
        self._hello += data[: HELLO_BYTES - len(self._hello)]
        if self._requests.is_opaque and (observes := is_observer(self._hello)) is not None:
            self._identify(OBSERVER_ID if observes else self._address, None)

    def _identify(self, sender_id: str, api_key: int | None) -> None:
        is_new, self.sender_id = self.sender_id is None, sender_id
        for rule in self._shared.rules.values():
            rule.observe(sender_id, api_key, self._opened_ns)
            fails = rule.settings.effect in ON_NEW_CONNECTIONS and self.route in rule.routes
            if is_new and fails and rule.is_active and self.is_subject_to(rule):
                is_new = False
                self._fail_handshake(rule, rule.record(self.route, sender_id, None))

    def _fail_handshake(self, rule: Rule, hit: Hit) -> None:
        rule.matched += 1
        if rule.settings.effect == "close":
            self.close()
        else:
            self._is_blocked, self._silenced = True, (rule, hit)
            rule.unanswered += 1

    def _on_request(self, request: Request | None) -> None:
        if request is not None:
            self._identify(request.client_id, request.api_key)
            if not self._is_blocked:
                self._apply_rules(request)

    def _apply_rules(self, request: Request) -> None:
        rules = [
            rule
            for rule in self._shared.rules.values()
            if rule.is_active and rule.applies_to(self._address, request.client_id)
        ]
        for rule in (r for r in rules if r.settings.effect == "watch" and self.route in r.routes):
            rule.census.count(rule.routes[self.route], request, self.is_open)
        if blocking := next((r for r in rules if r.blocks(self.route, request)), None):
            self._block(blocking)
            return
        selecting = next(
            (r for r in rules if self._can_apply(r, request) and r.selects(self.route, request)),
            None,
        )
        if selecting and selecting.settings.effect == "refuse" and self._request_start:
            refusal.invalidate(self._request_start, request)
        if selecting is not None and selecting.settings.before:
            selecting.record(self.route, request.client_id, request)
            self._block(selecting)
        elif selecting is not None and selecting.settings.effect == "hold":
            self._held = _Held(selecting, request)
        elif selecting is not None or self._shared.holding.get(request.client_id):
            self._awaited[request.correlation_id] = request, selecting
            oldest = next(iter(self._awaited))
            if len(self._awaited) > _MAX_AWAITED and not self._is_refused(oldest):
                self._stop_awaiting(oldest)
        if selecting is None:
            self._offer(request)

    def _offer(self, request: Request) -> None:
        """Withhold a request that any sweep must read."""
        if self._request_start and request.size <= MAX_HELD_BYTES:
            sweeps = [
                (rule, rule.sweep)
                for rule in self._shared.rules.values()
                if rule.sweep and self.route in rule.routes and rule.sweep.reads(request)
                if rule.applies_to(self._address, request.client_id)
            ]
            self._swept = (request, sweeps) if sweeps else None

    def _sweep(self, request: Request, sweeps: list[tuple[Rule, Sweep]]) -> None:
        """Send a whole request, or its substitute if it gets an error without being performed."""
        self._swept, frame = None, bytes(self._request_start or b"")
        for rule, sweep in sweeps:
            rule.matched += rule.is_active
            record = partial(rule.record, self.route, request.client_id, request)
            if turn := sweep.take(request, frame, self, self._opened_ns, record):
                self._turns[request.correlation_id] = sweep, turn
                self._request_start = bytearray(turn.substitute() or frame)
                break
        self._send_request()

    def _is_refused(self, correlation_id: int) -> bool:
        _, rule = self._awaited.get(correlation_id, (None, None))
        return rule is not None and rule.settings.effect == "refuse"

    def _stop_awaiting(self, correlation_id: int) -> None:
        _, rule = self._awaited.pop(correlation_id)
        if rule is not None:
            rule.miss()

    def _cancel_hold(self) -> None:
        """Forget a selected request that has not arrived completely."""
        if self._held is not None and self._held.hit is None:
            self._held.rule.miss()
            self._held = None

    def _block(self, rule: Rule) -> None:
        """Discard this request and all later ones, and reset the connection when the rule stops."""

        def reset() -> None:
            del rule.pending[reset]
            self.reset()

        self._is_blocked = True
        rule.blocked += 1
        rule.pending[reset] = reset

    def _can_apply(self, rule: Rule, request: Request) -> bool:
        if rule.settings.effect == "refuse":
            return self._request_start is not None and refusal.can_refuse(request)
        return rule.settings.effect != "hold" or (
            self._request_start is not None
            and request.size <= MAX_HELD_BYTES
            and len(rule.pending) < MAX_HELD
            and rule.hit_count < MAX_JOURNAL
        )

    def _send_request(self) -> None:
        withheld, self._request_start = self._request_start, None
        if withheld:
            self.broker.write(withheld)

    def _hold(self, held: _Held) -> None:
        rule, client_id = held.rule, held.request.client_id
        if not rule.is_active:
            self._held = None
            self._send_request()
            return
        self._end_delay()
        held.hit = rule.record(self.route, client_id, held.request)
        rule.pending[self] = self._deliver
        rule.unanswered += 1
        self._shared.holding.setdefault(client_id, []).append(self)
        self._start_timer(rule.settings.ms / 1000, self._deliver)
        self.sender.reset()
        self.broker.resume("full")

    def _deliver(self) -> None:
        """Send the held request to the broker, unless the broker has closed the connection."""
        held = self._held
        if held is None or held.hit is None or held.rule.pending.pop(self, None) is None:
            return
        holding = self._shared.holding[held.request.client_id]
        holding.remove(self)
        if not holding:
            del self._shared.holding[held.request.client_id]
        if not self.broker.transport.is_closing():
            held.hit["delivered_ns"] = time.monotonic_ns()
            self._send_request()
        self._start_timer(_ANSWER_S, self.broker.reset)

    def deliver_after(self, request: Request) -> None:
        """Deliver the held request if it waits for the API of its sender's completed request."""
        if self._held is not None and self._held.rule.settings.until_key == request.api_key:
            self._deliver()

    # -- responses ---------------------------------------------------------------------------------

    def _from_broker(self, data: bytes) -> None:
        if self._silenced is not None:
            return
        self._unsent.extend(self._responses.feed(data))
        self._send_responses()

    def _send_responses(self) -> None:
        while self._unsent and self._delayed is None:
            piece = self._unsent.popleft()
            if piece.is_first and (self._awaited or self._turns):
                self._response_start = bytearray()
            if self._response_start is None:
                self.sender.write(piece.data)
            else:
                self._response_start += piece.data
            if piece.head is not None:
                self._response_id = correlation_id_of(piece.head)
            # The error codes of a refused request are spread over its whole response.
            needs_all = self._response_id is not None and (
                self._response_id in self._turns or self._is_refused(self._response_id)
            )
            if piece.is_last if needs_all else piece.head is not None:
                correlation_id, self._response_id = self._response_id, None
                self._on_response(correlation_id)
                if self._delayed is None:
                    self._send_response_start()

    def _send_response_start(self) -> None:
        withheld, self._response_start = self._response_start, None
        if withheld:
            self.sender.write(withheld)

    def _on_response(self, correlation_id: int | None) -> None:
        held = self._held
        if held and held.hit and correlation_id == held.request.correlation_id:
            held.hit["answered_ns"] = time.monotonic_ns()
            self.broker.transport.close()
        if correlation_id in self._turns and self._response_start:
            sweep, turn = self._turns.pop(correlation_id)
            self._response_start[:] = sweep.respond(turn, bytes(self._response_start))
        if correlation_id not in self._awaited:
            return
        request, rule = self._awaited.pop(correlation_id)
        # Before the response is forwarded, so that the late request precedes the sender's next.
        for connection in list(self._shared.holding.get(request.client_id, ())):
            connection.deliver_after(request)
        if rule is None:
            return
        refused = 0
        if rule.settings.effect == "refuse" and self._response_start:
            refused = refusal.replace_errors(self._response_start, rule.settings.error_code)
        if not rule.is_active or self.sender.transport.is_closing():
            rule.miss()
            return
        hit = rule.record(self.route, request.client_id, request)
        hit |= {"refused": refused} if refused else {}
        if rule.settings.effect == "drop":
            self.reset()
        else:
            self._delayed = rule, hit
            rule.pending[self] = self._end_delay
            self.broker.pause("delay")
            self._start_timer(rule.settings.ms / 1000, self._end_delay)

    def _end_delay(self) -> None:
        if self._delayed is None:
            return
        (rule, hit), self._delayed = self._delayed, None
        del rule.pending[self]
        if self.sender.has_eof or self.sender.is_closed:
            hit["abandoned_ns"] = time.monotonic_ns()
        else:
            hit |= {"delivered_ns": time.monotonic_ns(), "silent_ms": self.sender.silent_ms()}
        self._send_response_start()
        self.broker.resume("delay")
        if self._held is None:
            self._send_responses()
        else:
            self._unsent.clear()

    def _start_timer(self, delay_s: float, callback: Callable[[], None]) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(delay_s, callback)

    # -- closing -----------------------------------------------------------------------------------

    def _on_end(self, end: End) -> None:
        """Pass an end of stream, a close or a reset on to the other side."""
        if self._silenced is not None:
            self._end_silence(*self._silenced)
        elif self.is_detached:
            if end is self.broker:
                self._end_detached()
        elif end.has_failed:
            end.peer.reset()
        elif end.is_closed:
            end.peer.transport.close()
        else:
            self._pass_eof(end)
        if self.sender.is_closed and self.broker.is_closed:
            self._end_delay()
            self._cancel_hold()
            for correlation_id in list(self._awaited):
                self._stop_awaiting(correlation_id)
            self._shared.connections.discard(self)
            if self._timer is not None:
                self._timer.cancel()

    def _end_silence(self, rule: Rule, hit: Hit) -> None:
        """Only the sender ends a silent connection."""
        if not self.is_open() and "abandoned_ns" not in hit:
            hit["abandoned_ns"] = time.monotonic_ns()
            rule.unanswered -= 1
            self.reset()

    def _pass_eof(self, end: End) -> None:
        if end is self.sender:
            self._cancel_hold()
            self._send_request()
        else:
            self._send_response_start()
        try:
            end.peer.transport.write_eof()
        except OSError:
            self.reset()
        if end.peer.has_eof:
            end.transport.close()

    def _end_detached(self) -> None:
        self.broker.transport.close()
        self._deliver()
        if self.broker.is_closed and self._held is not None:
            self._held.rule.unanswered -= 1
