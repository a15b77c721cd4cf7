"""The connections and rules of a proxy. A subclass says where it listens and connects."""

import asyncio
import logging
import socket
import ssl
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

from harness.gateway.connection import Connection, Shared
from harness.gateway.ends import reset_on_close
from harness.gateway.rules import ON_NEW_CONNECTIONS, Route, Rule, Settings

log = logging.getLogger(__name__)

Reply = dict[str, Any]

_BACKLOG = 1024
_BUFFER_BYTES = 100 * 1024
"""A broker's default. With more, a producer would not feel a busy broker, and would batch less."""
_ACCEPT_RETRY_S = 0.1
_CONNECT_S = 30.0
_RESET_POLL_S = 0.1
"""How often a reset looks for connections while it finds none."""
_MAX_STOPPED_RULES = 16


class Proxy(ABC):
    """The methods that return a `Reply` are commands. With `tls`, senders must use TLS."""

    def __init__(self, shared: Shared, tls: ssl.SSLContext | None = None) -> None:
        self.shared, self._tls = shared, tls
        self._accepting: dict[Route, asyncio.Task[None]] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    @abstractmethod
    async def _connect(self, connection: Connection, sender: socket.socket) -> None:
        """Connect `connection.broker`, or raise OSError."""

    def disarm(self, rule: str) -> Reply:
        if rule in self.shared.rules:
            self.shared.rules[rule].stop()
        return {}

    def journal(self, rule: str) -> Reply:
        state = self.shared.rules.get(rule)
        if state is None:
            return {}
        return {
            "nodes": sorted(
                {*state.routes.values(), *(state.nodes or ())} if state.is_active else ()
            ),
            "matched": state.matched,
            "hit_count": state.hit_count,
            "pending": len(state.pending),
            "unanswered": state.unanswered,
            "hits": state.hits,
            "blocked": state.blocked,
            **state.facts,
            **({"census": state.census.summary()} if state.settings.effect == "watch" else {}),
            **({"unreached": state.sweep.unreached()} if state.sweep else {}),
        }

    def _rule(self, name: str, settings: Mapping[str, Any]) -> Rule:
        """Return a rule; the first call creates it. Null selects the default of a setting."""
        rules = self.shared.rules
        if name not in rules:
            stopped = [name for name, each in rules.items() if not each.is_active]
            for old in stopped[:-_MAX_STOPPED_RULES]:
                del rules[old]
            rules[name] = Rule(Settings(**{k: v for k, v in settings.items() if v is not None}))
        return rules[name]

    def _disconnect(self, rule: Rule, is_hit: Callable[[Route], bool]) -> None:
        """End the established connections, if that is the rule's effect."""
        effect, hits_before = rule.settings.effect, rule.hit_count
        if not (rule.is_active and effect in ("reset", *ON_NEW_CONNECTIONS)):
            return
        for connection in list(self.shared.connections):
            is_subject = is_hit(connection.route) and connection.is_subject_to(rule)
            if is_subject and connection.sender.is_writable:
                rule.matched += 1
                rule.record(connection.route, connection.sender_id or "", None)
                (connection.reset if effect == "reset" else connection.close)()
        delay_s = rule.settings.ms / 1000 if rule.hit_count > hits_before else _RESET_POLL_S
        if delay_s and effect == "reset":
            asyncio.get_running_loop().call_later(delay_s, self._disconnect, rule, is_hit)

    def _listen(self, route: Route, address: tuple[str, int]) -> int:
        """Accept the connections of a route, and return their port."""
        tcp = socket.create_server(address, backlog=_BACKLOG)
        tcp.settimeout(0)
        self._accepting[route] = asyncio.create_task(self._accept(tcp, route))
        self._accepting[route].add_done_callback(lambda _: tcp.close())
        return int(tcp.getsockname()[1])

    def _unlisten(self, route: Route) -> None:
        self._accepting.pop(route).cancel()
        for connection in list(self.shared.connections):
            if connection.route == route:
                connection.reset()

    def _is_accepting(self, route: Route) -> bool:
        return route in self._accepting

    def _start(self, work: Coroutine[object, object, None]) -> None:
        self._tasks.add(task := asyncio.create_task(work))
        task.add_done_callback(self._tasks.discard)

    async def _accept(self, listener: socket.socket, route: Route) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                sender, address = await loop.sock_accept(listener)
            except OSError:
                await asyncio.sleep(_ACCEPT_RETRY_S)
            else:
                self._start(self._carry(Connection(self.shared, route, address), sender))

    async def _carry(self, connection: Connection, sender: socket.socket) -> None:
        """The broker comes first: it sends nothing before a request."""
        loop = asyncio.get_running_loop()
        try:
            tune(sender)
            sender.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
            await asyncio.wait_for(self._connect(connection, sender), _CONNECT_S)
        except OSError as error:
            if isinstance(error, ssl.SSLCertVerificationError):
                log.warning("The gateway does not trust a broker: %s", error.verify_message)
            reset_on_close(sender)
            sender.close()
            return
        try:
            await loop.connect_accepted_socket(lambda: connection.sender, sender, ssl=self._tls)
        except OSError as error:
            if isinstance(error, ssl.SSLError):
                log.warning("A client's TLS handshake with the gateway failed: %s", error.reason)
            connection.reset()
        if not self._is_accepting(connection.route):
            connection.reset()


def tune(tcp: socket.socket) -> None:
    tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    tcp.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    tcp.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _BUFFER_BYTES)
