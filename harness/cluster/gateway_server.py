"""The gateway's process. It reads one command per line, and lives until its stdin is closed.

The first line has the brokers' addresses and the clients' security settings. What it logs as an
error has disturbed a client, so that the run can have no verdict.
"""

import asyncio
import json
import logging
import shutil
import socket
import ssl
import sys
from collections.abc import Awaitable, Callable
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from harness.gateway.codec import Codec
from harness.gateway.ends import End
from harness.gateway.entrance import Entrance
from harness.gateway.listing import names_for
from harness.gateway.proxy import Reply, tune
from harness.gateway.view import Address
from harness.security.tls import serving_context, verifying_context

Tunnel = Callable[[int], Awaitable[socket.socket]]
"""Returns a socket that leads to the broker with a node id, or raises OSError."""

_COMMANDS = ("arm", "disarm", "journal", "connections", "listeners", "close")


class _Server:
    def __init__(self, settings: dict[str, Any], tunnel: Tunnel | None) -> None:
        self._codec = Codec(Path(settings["definitions"]))
        self._brokers = {node: (host, port) for node, (host, port) in settings["brokers"]}
        security, self._tunnel = settings["security"], tunnel
        self._to_brokers: ssl.SSLContext | None = None
        self._to_clients: ssl.SSLContext | None = None
        self.authority = ""
        if security.get("security.protocol", "").endswith("SSL"):
            self._to_brokers = verifying_context(security)
            self._to_clients, self.authority = serving_context(security)
        self._entrances: list[Entrance] = []

    def answer(self, command: str, entrance: int | None, arguments: dict[str, Any]) -> Reply:
        try:
            if entrance is None:
                return self._open(**arguments)
            methods = {name: getattr(self._entrances[entrance], name) for name in _COMMANDS}
            return dict(methods[command](**arguments))
        except (OSError, ValueError) as error:
            return {"error": str(error)}

    @cached_property
    def _added_tls(self) -> tuple[ssl.SSLContext, str]:
        return serving_context({})

    def _open(
        self, *, names: dict[str, Any] | None, has_aliases: bool, adds_tls: bool, first_port: int
    ) -> Reply:
        context, authority = self._added_tls if adds_tls else (self._to_clients, self.authority)
        entrance = Entrance(
            self._codec,
            self._brokers,
            self._dial,
            context,
            names=names_for(**names) if names else None,
            has_aliases=has_aliases,
        )
        self._entrances.append(entrance)
        number = len(self._entrances) - 1
        return {"entrance": number, "authority": authority, **entrance.listen(first_port)}

    async def _dial(self, end: End, node: int, address: Address) -> None:
        connect = partial(
            asyncio.get_running_loop().create_connection,
            lambda: end,
            ssl=self._to_brokers,
            server_hostname=address[0] if self._to_brokers else None,
        )
        if self._tunnel:
            await connect(sock=await self._tunnel(node))
        else:
            transport, _ = await connect(*address)
            tune(transport.get_extra_info("socket"))


def main(tunnel_of: Callable[[Any], Tunnel] | None = None) -> None:
    """`tunnel_of` takes the `tunnel` of the settings."""

    async def serve() -> None:
        server = _Server(settings, tunnel_of(settings["tunnel"]) if tunnel_of else None)
        reply: Reply = {"authority": server.authority}
        while True:
            sys.stdout.write(json.dumps(reply) + "\n")
            sys.stdout.flush()
            if not (line := await asyncio.to_thread(sys.stdin.readline)):
                return
            reply = server.answer(*json.loads(line))

    logging.basicConfig(format="%(levelname)s %(message)s")
    settings = json.loads(sys.stdin.readline())
    try:
        asyncio.run(serve())
    finally:
        # It has the clients' credentials, and the harness may have been killed.
        shutil.rmtree(settings["folder"], ignore_errors=True)


if __name__ == "__main__":
    main()
