"""One proxied connection: it forwards frames, and applies the rules that select its requests."""

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from harness.gateway import refusal
from harness.gateway.codec import Buffer, Codec, Undecodable
from harness.gateway.ends import End
from harness.gateway.framing import Change, Framer, Request, Restore, parse_request
from harness.gateway.partitions import partitions
from harness.gateway.rules import MAX_JOURNAL, OBSERVER_ID, ON_NEW_CONNECTIONS, Hit, Route, Rule
from harness.gateway.view import View

log = logging.getLogger(__name__)

MAX_HELD_BYTES = 4 * 1024 * 1024
"""A larger request is not held. Kafka's default limit for a batch is 1 MiB."""
MAX_HELD = 64
"""The number of requests that one rule holds at once."""
_ANSWER_S = 5.0
"""How long a connection stays open for the broker's response to a late request."""


@dataclass(slots=True)
class Shared:
    """What all connections share.

    Attributes:
        view: without one, a frame that no rule selects passes unchanged, whatever it is.
        holding: the connections with an undelivered request, by sender.
    """

    codec: Codec
    view: View | None = None
    rules: dict[str, Rule] = field(default_factory=dict)
    connections: set["Connection"] = field(default_factory=set)
    holding: dict[str, list["Connection"]] = field(default_factory=dict)


@dataclass(slots=True)
class _Exchange:
    """A request that awaits its response, and the rule that has selected it."""

    request: Request
    rule: Rule | None = None
    restores: list[Restore] = field(default_factory=list)
    hit: Hit | None = None
    """Set if the request is held."""
    own_response: bytes | None = None
    """Set if the broker does not get the request."""


class Connection:
    """A sender's connection and the proxy's own connection to the broker.

    Attributes:
        sender_id: the client id, or the address if the stream is encrypted; None before a request.
        heard_s: when the sender last sent anything, on the monotonic clock.
    """

    def __init__(self, shared: Shared, route: Route, address: tuple[str, int]) -> None:
        self.route, self.address, self.heard_s = route, address, time.monotonic()
        self.sender_id: str | None = None
        self.sender = End(self._on_connected, self._from_sender, self._on_end)
        self.broker = End(self._on_connected, self._from_broker, self._on_end)
        self.sender.peer, self.broker.peer = self.broker, self.sender
        self._shared = shared
        self._opened_ns = time.monotonic_ns()
        self._requests, self._responses = Framer(), Framer()
        # After the first version of SaslHandshake, this many tokens come without a header.
        self._tokens = self._token_responses = 0
        self._unsent: deque[Buffer] = deque()
        self._awaited: dict[int, _Exchange] = {}
        self._held: _Exchange | None = None
        self._delayed: tuple[Rule, Hit, Buffer] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._is_blocked = self._has_unanswered_writes = False
        self._silenced: tuple[Rule, Hit] | None = None

    def is_open(self) -> bool:
        return not (self.sender.has_eof or self.sender.is_closed)

    def is_subject_to(self, rule: Rule) -> bool:
        """The harness's observers are spared. Any sender could be one until its first request."""
        sender = self.sender_id
        return sender not in (None, OBSERVER_ID) and rule.applies_to(self.address[0], sender or "")

    def reset(self) -> None:
        self._is_blocked = True
        self.sender.reset()
        self.broker.reset()

    def close(self) -> None:
        """End the sender's connection with a FIN, and without the responses that it awaits."""
        self._is_blocked = True
        self.sender.close()
        self.broker.reset()

    def _on_connected(self) -> None:
        if self.sender.has_connected:
            self._shared.connections.add(self)
            if not self.broker.is_writable or self.broker.has_eof:
                self.reset()

    def _reject(self, reason: object, level: int = logging.ERROR) -> None:
        """What the view cannot read may have an address or a name, so it must not pass."""
        log.log(level, "The gateway closed a connection of %r. %s", self.sender_id or "", reason)
        self.close()

    # -- requests ----------------------------------------------------------------------------------

    def _from_sender(self, data: bytes) -> None:
        self.heard_s = time.monotonic()
        for frame in () if self._is_blocked else self._requests.feed(data):
            is_opaque = self._requests.is_opaque
            if self._tokens and not is_opaque:
                self._tokens, self._token_responses = self._tokens - 1, self._token_responses + 1
                self.broker.write_frame(frame)
            elif not is_opaque and (request := parse_request(frame, self._shared.codec)):
                self._on_request(request)
            elif self._shared.view:
                self._reject(
                    "It sent no Kafka request. Does it use TLS, unlike the cluster?",
                    logging.WARNING,
                )
            else:
                self._identify(self.sender_id or self.address[0], None)
                if not self._is_blocked:
                    (self.broker.write if is_opaque else self.broker.write_frame)(frame)
            # Requests pipelined behind a held one are lost with the sender's connection.
            if self._is_blocked:
                return

    def _identify(self, sender_id: str, api_key: int | None) -> None:
        is_new, self.sender_id = self.sender_id is None, sender_id
        for rule in self._shared.rules.values():
            rule.observe(sender_id, api_key, self._opened_ns)
            fails = rule.settings.effect in ON_NEW_CONNECTIONS and rule.covers(self.route)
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
            if rule.settings.resets_silent:
                rule.pending[self] = self.reset

    def _on_request(self, request: Request) -> None:
        self._identify(request.client_id, request.api_key)
        for rule in list(self._shared.rules.values()):
            if rule.before_request and not self._is_blocked:
                rule.before_request(self.route, request)
        if self._is_blocked:
            return
        rules = [
            rule
            for rule in self._shared.rules.values()
            if rule.covers(self.route) and rule.applies_to(self.address[0], request.client_id)
        ]
        for rule in (r for r in rules if r.settings.effect == "watch" and r.is_active):
            rule.census.count(rule.node_of(self.route), request, self.is_open)
        if blocking := next((r for r in rules if r.blocks(self.route, request)), None):
            self._block(blocking)
            return
        selecting = next(
            (r for r in rules if _can_apply(r, request) and r.selects(self.route, request)), None
        )
        if selecting is None:
            self._forward(_Exchange(request), self._swept(request, rules))
        elif selecting.settings.before:
            selecting.record(self.route, request.client_id, request)
            self._block(selecting)
        elif selecting.settings.effect == "hold":
            self._hold(_Exchange(request, selecting), selecting)
        else:
            self._forward(_Exchange(request, selecting), _refused(request, selecting))

    def _swept(self, request: Request, rules: list[Rule]) -> Change | None:
        for rule in rules if len(request.frame) <= MAX_HELD_BYTES else ():
            if rule.sweep and rule.sweep.reads(request):
                rule.matched += rule.is_active
                record = partial(rule.record, self.route, request.client_id, request)
                if change := rule.sweep.take(request, self, self._opened_ns, record):
                    return change
        return None

    def _forward(self, exchange: _Exchange, change: Change | None = None) -> None:
        request, view = exchange.request, self._shared.view
        if view and (response := view.own_response(request)):
            exchange.own_response, self._awaited[request.correlation_id] = response, exchange
            self._send_responses()
            return
        has_response = request.api != "Produce" or request.body.get("Acks") != 0
        changes = [change] if change else []
        try:
            changes += view.changes(change[0] if change else request, self.route) if view else ()
        except Undecodable as error:
            self._reject(error)
            return
        exchange.restores = [restore for _, restore in reversed(changes)]
        self._has_unanswered_writes |= not has_response
        if has_response:
            self._awaited[request.correlation_id] = exchange
        elif exchange.rule and not exchange.hit:
            exchange.rule.miss()
        self.broker.write_frame((changes[-1][0] if changes else request).frame)

    def _block(self, rule: Rule) -> None:
        """Discard this request and all later ones, and reset the connection when the rule stops."""

        def reset() -> None:
            del rule.pending[reset]
            self.reset()

        self._is_blocked = True
        rule.blocked += 1
        rule.pending[reset] = reset

    def _hold(self, held: _Exchange, rule: Rule) -> None:
        self._held, self._is_blocked, client_id = held, True, held.request.client_id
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
        if not (held and held.rule and held.hit and held.rule.pending.pop(self, None)):
            return
        holding = self._shared.holding[held.request.client_id]
        holding.remove(self)
        if not holding:
            del self._shared.holding[held.request.client_id]
        if self.broker.is_writable:
            held.hit["delivered_ns"] = time.monotonic_ns()
            self._forward(held)
        self._start_timer(_ANSWER_S, self.broker.reset)

    def deliver_after(self, request: Request) -> None:
        """Deliver the held request if it waits for the API of its sender's completed request."""
        if self._held and self._held.rule and self._held.rule.settings.until_key == request.api_key:
            self._deliver()

    # -- responses ---------------------------------------------------------------------------------

    def _from_broker(self, data: bytes) -> None:
        if self._requests.is_opaque and not self._silenced:
            self.sender.write(data)
        elif not self._silenced:
            self._unsent.extend(self._responses.feed(data))
            self._send_responses()

    def _send_responses(self) -> None:
        while self._delayed is None and (frame := self._next_response()) is not None:
            view = self._shared.view
            if self._responses.is_opaque:
                self._reject("The broker uses TLS.") if view else self.sender.write(frame)
            elif exchange := self._awaited.pop(int.from_bytes(frame[:4], signed=True), None):
                try:
                    self._on_response(exchange, frame)
                except Undecodable as error:
                    self._reject(error)
            elif view and not self._token_responses:
                # Event Hubs responds even to acks=0. Like Kafka, the gateway does not.
                if not self._has_unanswered_writes:
                    self._reject("The broker responded to no request.")
            else:
                self._token_responses -= 1
                self.sender.write_frame(frame)

    def _next_response(self) -> Buffer | None:
        """The gateway's own response is due when those before it have been sent."""
        if (oldest := next(iter(self._awaited.values()), None)) and oldest.own_response:
            return oldest.own_response
        return self._unsent.popleft() if self._unsent else None

    def _on_response(self, exchange: _Exchange, frame: Buffer) -> None:
        request, rule = exchange.request, exchange.rule
        if exchange.hit:
            exchange.hit["answered_ns"] = time.monotonic_ns()
            self.broker.close()
            return
        if (request.api, request.version) == ("SaslHandshake", 0) and not any(frame[4:6]):
            self._tokens = 2 if request.body.get("Mechanism", "").startswith("SCRAM") else 1
        for restore in exchange.restores:
            frame = restore(frame)
        # Before the response is forwarded, so that the late request precedes the sender's next.
        for connection in list(self._shared.holding.get(request.client_id, ())):
            connection.deliver_after(request)
        if rule and not (rule.is_active and self.sender.is_writable):
            rule.miss()
        elif rule:
            hit = rule.record(self.route, request.client_id, request)
            if rule.settings.effect == "refuse":
                hit |= _refusals(request, frame, rule.settings.error_code)
            if rule.settings.effect == "drop":
                self.reset()
                return
            self._delayed = rule, hit, frame
            rule.pending[self] = self._end_delay
            self.broker.pause("delay")
            self._start_timer(rule.settings.ms / 1000, self._end_delay)
            return
        self.sender.write_frame(frame)

    def _end_delay(self) -> None:
        if self._delayed is None:
            return
        (rule, hit, frame), self._delayed = self._delayed, None
        del rule.pending[self]
        if self.is_open():
            now_ns, silent_ms = time.monotonic_ns(), self.sender.silent_ms()
            waited_ms = (now_ns - hit["hit_ns"]) // 1_000_000 if silent_ms is None else silent_ms
            hit |= {"delivered_ns": now_ns, "silent_ms": waited_ms}
        else:
            hit["abandoned_ns"] = time.monotonic_ns()
        self.sender.write_frame(frame)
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
        elif self._held is not None:
            if end is self.broker:
                self._end_detached(self._held)
        elif end.has_failed:
            end.peer.reset()
        elif end.is_closed:
            end.peer.close()
        else:
            end.peer.write_eof()
            if end.peer.has_eof:
                end.close()
        if self.sender.is_closed and self.broker.is_closed:
            self._forget()

    def _forget(self) -> None:
        self._end_delay()
        while self._awaited:
            _, exchange = self._awaited.popitem()
            if exchange.rule and not exchange.hit:
                exchange.rule.miss()
        self._shared.connections.discard(self)
        if self._timer is not None:
            self._timer.cancel()

    def _end_silence(self, rule: Rule, hit: Hit) -> None:
        """The broker cannot end a silent connection."""
        if not self.is_open() and "abandoned_ns" not in hit:
            hit["abandoned_ns"] = time.monotonic_ns()
            rule.unanswered -= 1
            self.reset()

    def _end_detached(self, held: _Exchange) -> None:
        self.broker.close()
        self._deliver()
        if self.broker.is_closed and held.rule:
            held.rule.unanswered -= 1


def _can_apply(rule: Rule, request: Request) -> bool:
    if rule.settings.effect == "refuse":
        # With acks=0, a client expects no response.
        return request.api == "Produce" and bool(request.body.get("Acks"))
    return rule.settings.effect != "hold" or (
        len(request.frame) <= MAX_HELD_BYTES
        and len(rule.pending) < MAX_HELD
        and rule.hit_count < MAX_JOURNAL
    )


def _refused(request: Request, rule: Rule) -> Change | None:
    if rule.settings.effect != "refuse":
        return None
    places = ((topic, index) for topic, index, _ in partitions(request.body))
    return refusal.diverted(
        request, {each: {"ErrorCode": rule.settings.error_code} for each in places}
    )


def _refusals(request: Request, frame: Buffer, code: int) -> dict[str, int]:
    """A batch gets the rule's error only if the broker has refused it."""
    with suppress(Undecodable):
        results = partitions(request.decode_response(frame))
        if count := sum(partition["ErrorCode"] == code for _, _, partition in results):
            return {"refused": count}
    return {}
