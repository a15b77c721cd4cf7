"""A fault in the proxy: which requests it selects, and the journal of its hits."""

import re
import time
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from random import Random
from typing import Any

from harness.gateway.census import Census
from harness.gateway.framing import Request
from harness.gateway.sweep import Sweep

OBSERVER_ID = "kafka-chaos"
"""The client id of the harness's own connections, which are never hit."""
MAX_JOURNAL = 5000
"""Later hits are only counted. Later requests are not held: the verifier must know each one."""
ON_NEW_CONNECTIONS = ("close", "silence")
_PASSIVE = ("reset", "sweep", "watch", "failover", "chain", *ON_NEW_CONNECTIONS)
"""The effects whose settings select no request."""
_EFFECTS = ("hold", "drop", "delay", "cut_off", "refuse", *_PASSIVE)
_HANDSHAKE_KEYS = (17, 18, 36)
"""SaslHandshake, ApiVersions and SaslAuthenticate, which are hit only if a rule names them."""
_WRITE_KEYS = (0, 8, 26, 28, 79)
"""Produce, OffsetCommit, EndTxn, TxnOffsetCommit and ShareAcknowledge."""

Route = tuple[int, int]
"""In the agent, a container's pid and a port. In the gateway, a node id and one of its aliases."""
Hit = dict[str, Any]
"""An entry of the journal; compose/agent/README.md lists its keys."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """The parameters of a rule; compose/agent/README.md describes them."""

    effect: str
    api_key: int | None = None
    api_keys: tuple[int, ...] = ()
    blocked_keys: tuple[int, ...] = ()
    start_ms: int = 0
    every: int = 1
    share: float | None = None
    seed: int = 0
    limit: int | None = None
    ms: int = 0
    until_key: int | None = None
    of_program: bool = False
    own_prefix: str = f"{OBSERVER_ID}-"
    addresses: tuple[str, ...] = ()
    other_addresses: tuple[str, ...] = ()
    before: bool = False
    skip: int = 0
    error_code: int = 0
    cells: tuple[object, ...] = ()
    links: tuple[dict[str, Any], ...] = ()
    senders: str | None = None
    resets_silent: bool = False
    alias: int | None = None
    how: str = ""
    victim: str = ""
    topics: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        if self.effect not in _EFFECTS:
            raise ValueError(f"The effect {self.effect!r} is not one of {', '.join(_EFFECTS)}.")
        if self.every < 1 or self.ms < 0:
            raise ValueError(f"A rule cannot have every={self.every} and ms={self.ms}.")


@dataclass(slots=True, eq=False)
class Rule:
    """A rule and its state. After `stop` it selects nothing, but still records reactions.

    Attributes:
        routes: the node id of each listener that it applies to.
        nodes: in the gateway, it applies to all listeners of these nodes instead; of all if empty.
        pending: for each held request or delayed response, the function that delivers it now.
        chooses: selects requests for an effect that has no other way to.
        before_request: sees each request before any rule selects it.
        facts: further entries of its journal.
        unanswered: the number of held requests whose connection to the broker is still open, or of
            silent connections that their senders have not closed.
    """

    settings: Settings
    routes: dict[Route, int] = field(default_factory=dict)
    nodes: Collection[int] | None = None
    facts: dict[str, Any] = field(default_factory=dict)
    chooses: Callable[[Route, Request], bool] = lambda *_: False
    before_request: Callable[[Route, Request], None] | None = None
    is_active: bool = True
    matched: int = 0
    selected: int = 0
    hit_count: int = 0
    blocked: int = 0
    census: Census = field(default_factory=Census)
    unanswered: int = 0
    hits: list[Hit] = field(default_factory=list)
    pending: dict[object, Callable[[], None]] = field(default_factory=dict)
    _disconnected: dict[str, list[Hit]] = field(default_factory=dict)
    sweep: Sweep | None = None
    _random: Random = field(init=False)
    _start_s: float = field(init=False)

    def __post_init__(self) -> None:
        self._random = Random(self.settings.seed)  # noqa: S311 (seeded, not a secret)
        self._start_s = time.monotonic() + self.settings.start_ms / 1000
        if self.settings.effect == "sweep":
            self.sweep = Sweep(
                self.settings.cells,
                has_own_ids=bool(self.settings.senders),
                pick=self._random if self.settings.limit else None,
            )

    def covers(self, route: Route) -> bool:
        if self.nodes is None:
            return route in self.routes
        return (not self.nodes or route[0] in self.nodes) and self.settings.alias in (
            None,
            route[1],
        )

    def node_of(self, route: Route) -> int:
        return self.routes.get(route, route[0])

    def applies_to(self, address: str, client_id: str) -> bool:
        """Return whether a sender is among those that the rule is for."""
        settings = self.settings
        if settings.senders and not re.search(settings.senders, client_id):
            return False
        if settings.addresses:
            return address in settings.addresses
        is_own = client_id == OBSERVER_ID or client_id.startswith(settings.own_prefix)
        return not (settings.of_program and (is_own or address in settings.other_addresses))

    def selects(self, route: Route, request: Request) -> bool:
        """Count a request, and return whether to hit it."""
        settings = self.settings
        if not self.is_active or not self.covers(route):
            return False
        if settings.effect in _PASSIVE:
            return self.chooses(route, request)
        if settings.effect == "cut_off":
            is_due = not self.selected and time.monotonic() >= self._start_s
            matches = is_due and request.api_key in settings.api_keys
        elif settings.api_key is None:
            matches = request.api_key not in _HANDSHAKE_KEYS
        else:
            matches = request.api_key == settings.api_key
        if not matches or request.client_id == OBSERVER_ID:
            return False
        self.matched += 1
        if self.matched <= settings.skip:
            return False
        if settings.limit is not None and self.selected >= settings.limit:
            return False
        if settings.share is None:
            is_selected = (self.matched - 1) % settings.every == 0
        else:
            is_selected = self._random.random() < settings.share
        self.selected += is_selected
        return is_selected

    def miss(self) -> None:
        """Select another request instead of one whose connection ended before it was hit."""
        # A program stays cut off from its first selected request on.
        if self.settings.effect != "cut_off":
            self.selected -= 1

    def blocks(self, route: Route, request: Request) -> bool:
        """Return whether a request of the program must not reach the broker."""
        keys = _WRITE_KEYS if self.selected else self.settings.blocked_keys
        is_cut_off = self.is_active and self.settings.effect == "cut_off"
        return is_cut_off and self.covers(route) and request.api_key in keys

    def record(self, route: Route, sender: str, request: Request | None) -> Hit:
        """Journal a hit on a request, or on a whole connection."""
        node, now_ns = self.node_of(route), time.monotonic_ns()
        hit: Hit = {"node": node, "client_id": sender, "hit_ns": now_ns}
        if request is not None:
            hit |= {"api_key": request.api_key, "correlation_id": request.correlation_id}
        self.hit_count += 1
        if len(self.hits) < MAX_JOURNAL or self.settings.effect == "hold":
            self.hits.append(hit)
            if self.settings.effect not in ("delay", "cut_off", "refuse", "sweep", "failover"):
                self._disconnected.setdefault(sender, []).append(hit)
        return hit

    def observe(self, sender: str, api_key: int | None, opened_ns: int) -> None:
        """Record a request as the reaction to the hits that preceded its connection."""
        hits = self._disconnected.get(sender)
        if not hits:
            return
        now_ns, waiting = time.monotonic_ns(), []
        for hit in hits:
            if hit["hit_ns"] < opened_ns:
                hit.setdefault("reconnected_ns", now_ns)
                if "api_key" not in hit:
                    continue
                if hit["api_key"] == api_key:
                    hit["retried_ns"] = now_ns
                    continue
            waiting.append(hit)
        self._disconnected[sender] = waiting

    def stop(self) -> None:
        """Select nothing more, and deliver everything that is held or delayed."""
        self.is_active = False
        if self.sweep:
            self.sweep.is_active = False
        for deliver in list(self.pending.values()):
            deliver()
