"""The proxy's listeners and rules, and the control socket through which the agent changes them."""

import asyncio
import json
import socket
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from fault_agent import AgentError
from fault_agent.arguments import call
from fault_agent.proxy.connection import Connection, Shared, reset_on_close
from fault_agent.proxy.rules import ON_NEW_CONNECTIONS, Route, Rule, Settings

_BACKLOG = 1024
_ACCEPT_RETRY_S = 0.1
_RESET_POLL_S = 0.1
"""How often a reset looks for connections while it finds none."""
_MAX_STOPPED_RULES = 16

Reply = dict[str, Any]


@dataclass(slots=True)
class _Listener:
    """It stays open while any lease in `leases` needs it."""

    proxy_port: int
    accepting: "asyncio.Task[None]"
    leases: set[str] = field(default_factory=set)


class Proxy:
    """The public methods are the commands of the control socket.

    `enter_network` moves the thread into a container's network, where it then creates sockets.
    """

    def __init__(self, enter_network: Callable[[int], None], host: str) -> None:
        self.shared = Shared()
        self._enter_network, self._host = enter_network, host
        self._listeners: dict[Route, _Listener] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def listen(self, container_pid: int, port: int, lease: str) -> Reply:
        """Forward the connections of a free port to a broker's port."""
        route = container_pid, port
        if route not in self._listeners:
            self._enter_network(container_pid)
            tcp = socket.create_server((self._host, 0), backlog=_BACKLOG)
            tcp.settimeout(0)
            accepting = asyncio.create_task(self._accept(tcp, route))
            accepting.add_done_callback(lambda _: tcp.close())
            self._listeners[route] = _Listener(tcp.getsockname()[1], accepting)
        self._listeners[route].leases.add(lease)
        return {"proxy_port": self._listeners[route].proxy_port}

    def leases(self, container_pid: int, port: int) -> Reply:
        listener = self._listeners.get((container_pid, port))
        return {"leases": sorted(listener.leases) if listener else []}

    def unlisten(self, container_pid: int, port: int, lease: str) -> Reply:
        """Release a listener. After its last lease, it closes and its connections are reset."""
        route = container_pid, port
        if listener := self._listeners.get(route):
            listener.leases.discard(lease)
            if not listener.leases:
                self._listeners.pop(route).accepting.cancel()
                for connection in list(self.shared.connections):
                    if connection.route == route:
                        connection.reset()
        return {}

    def arm(self, rule: str, settings: object, container_pid: int, port: int, node: int) -> Reply:
        """Apply a rule to one more listener; the first call creates the rule."""
        rules, route = self.shared.rules, (container_pid, port)
        if rule not in rules:
            stopped = [name for name, each in rules.items() if not each.is_active]
            for name in stopped[:-_MAX_STOPPED_RULES]:
                del rules[name]
            rules[rule] = Rule(call(Settings, settings))
        rules[rule].routes[route] = node
        if rules[rule].settings.effect in ("reset", *ON_NEW_CONNECTIONS):
            self._reset(rules[rule], route)
        return {}

    def disarm(self, rule: str) -> Reply:
        if rule in self.shared.rules:
            self.shared.rules[rule].stop()
        return {}

    def journal(self, rule: str) -> Reply:
        state = self.shared.rules.get(rule)
        if state is None:
            return {}
        return {
            "nodes": sorted(set(state.routes.values())) if state.is_active else [],
            "matched": state.matched,
            "hit_count": state.hit_count,
            "pending": len(state.pending),
            "unanswered": state.unanswered,
            "hits": state.hits,
            "blocked": state.blocked,
            **({"census": state.census.summary()} if state.settings.effect == "watch" else {}),
            **({"unreached": state.sweep.unreached()} if state.sweep else {}),
        }

    def _reset(self, rule: Rule, route: Route) -> None:
        if not rule.is_active:
            return
        hits_before = rule.hit_count
        for connection in list(self.shared.connections):
            if connection.route != route or not connection.is_subject_to(rule):
                continue
            if not connection.sender.transport.is_closing():
                rule.matched += 1
                rule.record(route, connection.sender_id or "", None)
                (connection.reset if rule.settings.effect == "reset" else connection.close)()
        delay_s = rule.settings.ms / 1000 if rule.hit_count > hits_before else _RESET_POLL_S
        if delay_s and rule.settings.effect == "reset":
            asyncio.get_running_loop().call_later(delay_s, self._reset, rule, route)

    async def _accept(self, listener: socket.socket, route: Route) -> None:
        loop = asyncio.get_running_loop()
        while True:
            try:
                sender, (address, _) = await loop.sock_accept(listener)
            except OSError:
                await asyncio.sleep(_ACCEPT_RETRY_S)
                continue
            task = asyncio.create_task(self._connect(sender, address, route))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)

    async def _connect(self, sender: socket.socket, address: str, route: Route) -> None:
        loop, sockets = asyncio.get_running_loop(), [sender]
        connection = Connection(self.shared, route, address)
        try:
            self._enter_network(route[0])
            sockets.append(broker := socket.socket())
            broker.settimeout(0)
            # REDIRECT keeps the address that the sender used, and the broker may be bound to it.
            await loop.sock_connect(broker, (sender.getsockname()[0], route[1]))
            for tcp in sockets:
                tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                tcp.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        except (OSError, AgentError):
            for tcp in sockets:
                reset_on_close(tcp)
                tcp.close()
            return
        # Together, so that both ends have their transport before either receives data.
        await asyncio.gather(
            loop.connect_accepted_socket(lambda: connection.sender, sender),
            loop.connect_accepted_socket(lambda: connection.broker, broker),
        )
        if route not in self._listeners:
            connection.reset()


async def serve(proxy: Proxy, path: Path) -> None:
    """Answer one line `COMMAND JSON` per connection with one JSON object, forever."""
    commands: dict[str, Callable[..., Reply]] = {
        method.__name__: method
        for method in (
            proxy.listen, proxy.leases, proxy.unlisten, proxy.arm, proxy.disarm, proxy.journal,
        )
    }  # fmt: skip

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            name, _, argument = (await reader.readline()).decode().partition(" ")
            try:
                reply = call(commands[name], json.loads(argument))
            except (AgentError, OSError) as error:
                reply = {"error": str(error)}
            writer.write(json.dumps(reply).encode())

    async with await asyncio.start_unix_server(answer, path) as server:
        await server.serve_forever()
