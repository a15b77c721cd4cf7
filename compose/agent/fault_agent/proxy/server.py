"""The gateway's proxy without a view, and the socket through which the agent controls it."""

import asyncio
import json
import socket
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any, cast

from fault_agent import AgentError
from fault_agent.arguments import call
from harness.gateway.codec import Codec
from harness.gateway.connection import Connection, Shared
from harness.gateway.proxy import Proxy, Reply, tune
from harness.gateway.rules import Route


class Redirected(Proxy):
    """`enter_network` moves the thread into a container's network, for its next sockets."""

    def __init__(self, codec: Codec, enter_network: Callable[[int], None], host: str) -> None:
        super().__init__(Shared(codec))
        self._enter_network, self._host = enter_network, host
        # A listener stays open while any lease needs it.
        self._listeners: dict[Route, tuple[int, set[str]]] = {}

    def listen(self, container_pid: int, port: int, lease: str) -> Reply:
        """Forward the connections of a free port to a broker's port."""
        route = container_pid, port
        if route not in self._listeners:
            self._enter_network(container_pid)
            self._listeners[route] = self._listen(route, (self._host, 0)), set()
        proxy_port, leases = self._listeners[route]
        leases.add(lease)
        return {"proxy_port": proxy_port}

    def leases(self, container_pid: int, port: int) -> Reply:
        _, leases = self._listeners.get((container_pid, port), (0, set()))
        return {"leases": sorted(leases)}

    def unlisten(self, container_pid: int, port: int, lease: str) -> Reply:
        """Release a listener. After its last lease, it closes and its connections are reset."""
        route = container_pid, port
        if route in self._listeners:
            _, leases = self._listeners[route]
            leases.discard(lease)
            if not leases:
                del self._listeners[route]
                self._unlisten(route)
        return {}

    def arm(self, rule: str, settings: object, container_pid: int, port: int, node: int) -> Reply:
        """Apply a rule to one more listener; the first call creates the rule."""
        armed, route = self._rule(rule, cast("dict[str, Any]", settings)), (container_pid, port)
        armed.routes[route] = node
        self._disconnect(armed, route.__eq__)
        return {}

    async def _connect(self, connection: Connection, sender: socket.socket) -> None:
        loop, (container_pid, port) = asyncio.get_running_loop(), connection.route
        try:
            self._enter_network(container_pid)
        except AgentError as error:
            raise ConnectionRefusedError(str(error)) from error
        broker = socket.socket()
        try:
            broker.settimeout(0)
            tune(broker)
            # REDIRECT keeps the address that the sender used, and the broker may be bound to it.
            await loop.sock_connect(broker, (sender.getsockname()[0], port))
        except BaseException:
            broker.close()
            raise
        await loop.create_connection(lambda: connection.broker, sock=broker)


async def serve(proxy: Redirected, path: Path) -> None:
    """Answer one line `COMMAND JSON` per connection with one JSON object, forever."""
    commands: dict[str, Callable[..., Reply]] = {
        method.__name__: method
        for method in (
            proxy.listen,
            proxy.leases,
            proxy.unlisten,
            proxy.arm,
            proxy.disarm,
            proxy.journal,
        )
    }

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            name, _, argument = (await reader.readline()).decode().partition(" ")
            try:
                reply = call(commands[name], json.loads(argument))
            except (AgentError, OSError, TypeError, ValueError) as error:
                reply = {"error": str(error)}
            writer.write(json.dumps(reply).encode())

    async with await asyncio.start_unix_server(answer, path) as server:
        await server.serve_forever()
