"""One way into a cluster through the gateway, with its own ports, view and rules."""

import socket
import ssl
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence, Set
from typing import Any
from uuid import uuid4

from harness.gateway.aliases import ALIASES, Aliases
from harness.gateway.chain import Chain
from harness.gateway.codec import Codec
from harness.gateway.connection import Connection, Shared
from harness.gateway.ends import End
from harness.gateway.failovers import Failover
from harness.gateway.names import Names
from harness.gateway.node_ids import NodeIds
from harness.gateway.proxy import Proxy, Reply
from harness.gateway.rules import Route, Rule
from harness.gateway.view import Address, View

LOOPBACK = "127.0.0.1"

Dial = Callable[[End, int, Address], Awaitable[None]]
"""Connects an end to the broker with a node id and an address, or raises OSError."""


class Entrance(Proxy):
    """Listens on one port of the loopback for each alias of each broker."""

    def __init__(
        self,
        codec: Codec,
        brokers: Mapping[int, Address],
        dial: Dial,
        tls: ssl.SSLContext | None = None,
        *,
        names: Names | None = None,
        has_aliases: bool = False,
    ) -> None:
        aliases = Aliases(ids=NodeIds(brokers), brokers=len(brokers))
        self._aliases = aliases if has_aliases else None
        self._view = View(
            codec=codec,
            brokers=dict(brokers),
            listener=self._listener,
            names=names,
            aliases=self._aliases,
        )
        super().__init__(Shared(codec, self._view), tls)
        self._dial = dial
        self._ports: dict[Route, int] = {}

    def listen(self, first_port: int = 0) -> Reply:
        """Open the ports of the known brokers. With `first_port`, they are consecutive."""
        for number, node in enumerate(sorted(self._view.brokers)):
            self._listener((node, 0), first_port and first_port + number)
            for alias in ALIASES[1:] if self._aliases else ():
                self._listener((node, alias))
        return self.listeners()

    def listeners(self) -> Reply:
        return {"listeners": [(*route, port) for route, port in self._ports.items()]}

    def connections(self) -> Reply:
        """List the node, the alias, the client's port and its seconds of silence for each."""
        now_s, open_ = time.monotonic(), filter(Connection.is_open, self.shared.connections)
        return {"connections": [(*c.route, c.address[1], now_s - c.heard_s) for c in open_]}

    def close(self) -> Reply:
        for name in self.shared.rules:
            self.disarm(name)
        for route in list(self._accepting):
            self._unlisten(route)
        self.shared.rules.clear()
        return {}

    def arm(self, rule: str, settings: Mapping[str, Any], nodes: Sequence[int] = ()) -> Reply:
        """Apply a rule to some brokers; by default to all, including those that join later."""
        if self._aliases is None and settings["effect"] in ("failover", "chain"):
            raise ValueError("The clients of this entrance see no aliases.")
        self._arm(rule, settings, nodes, {each.route[1] for each in self.shared.connections})
        return {}

    def _arm(
        self, name: str, settings: Mapping[str, Any], nodes: Sequence[int], aliases: Set[int]
    ) -> Rule:
        """A failover chooses among the `aliases`."""
        armed = self._rule(name, settings)
        armed.nodes = nodes
        self._disconnect(armed, armed.covers)
        if self._aliases and armed.settings.effect == "failover":
            Failover(armed, self._aliases, sorted(aliases), self._disconnect_alias)
        elif armed.settings.effect == "chain":
            Chain(armed, lambda link, route: self._arm(uuid4().hex, link, (), {route[1]}))
        return armed

    def _disconnect_alias(self, alias: int) -> None:
        for connection in list(self.shared.connections):
            if self._aliases and connection.route[1] == alias and connection.sender.is_writable:
                self._aliases.note(connection.route, connection.sender_id or "", None)
                connection.reset()

    def _listener(self, route: Route, port: int = 0) -> Address:
        if route not in self._ports:
            self._ports[route] = self._listen(route, (LOOPBACK, port))
        return LOOPBACK, self._ports[route]

    def _is_accepting(self, route: Route) -> bool:
        return super()._is_accepting(route) and not (
            self._aliases and route[1] in self._aliases.down
        )

    async def _connect(self, connection: Connection, sender: socket.socket) -> None:
        del sender
        node, _ = route = connection.route
        if not self._is_accepting(route):
            raise ConnectionRefusedError
        await self._dial(connection.broker, node, self._view.brokers[node])
