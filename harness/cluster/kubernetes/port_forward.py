"""Lets the gateway reach brokers whose addresses work only inside Kubernetes.

As a program, it is the gateway's process. Each connection gets its own port forward, so that it
ends only when the broker or the client ends it.
"""

import asyncio
import json
import logging
import socket
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from harness.cluster import gateway_server
from harness.cluster.gateway import Gateway
from harness.cluster.kubernetes.api import Api, path_of, refusal
from harness.core.cluster import Address
from harness.core.errors import ClusterBroken
from harness.security.access import Access

log = logging.getLogger(__name__)

Pods = Mapping[int, tuple[str, int]]
"""The pod of each broker and the port of a listener in it, by node id."""

_DATA = b"\0"
_CHUNK_BYTES = 256 * 1024
_CUT = "INFO cut "
_FAILED = (
    "The port forward to the brokers failed, which disconnected the clients ({}). Repeat the run, "
    "or run it inside the cluster."
)
_EXIT_NS = 10 * 10**9
"""If a broker exits while a client sends, a reset may overtake the tunnel's close frame."""


def forwarding_gateway(
    context: str, namespace: str, pods: Pods, advertised: Mapping[int, Address], access: Access
) -> Gateway:
    return Gateway(advertised, access, __name__, [context, namespace, list(pods.items())])


def require_uncut(gateway: Gateway, exits_ns: Mapping[int, Sequence[int]]) -> None:
    """Raise ClusterBroken if clients lost connections that no exit of a broker explains."""
    cuts = (json.loads(line[len(_CUT) :]) for line in gateway.log_lines() if line.startswith(_CUT))
    for node_id, at_ns in cuts:
        if all(abs(at_ns - each) > _EXIT_NS for each in exits_ns.get(node_id, ())):
            raise ClusterBroken(_FAILED.format(f"a tunnel to broker {node_id} was cut"))


class _Tunnels:
    def __init__(self, settings: Sequence[Any]) -> None:
        context, self._namespace, pods = settings
        self._api, self._pods = Api(context), dict(pods)
        self._relays: set[asyncio.Task[None]] = set()

    async def __call__(self, node_id: int) -> socket.socket:
        from websockets import InvalidStatus, WebSocketException
        from websockets.asyncio.client import connect

        if node_id not in self._pods:
            raise ConnectionRefusedError
        pod, port = self._pods[node_id]
        path = path_of("pods", self._namespace, pod, "portforward")
        try:
            tunnel = await connect(**self._api.websocket(path, [("ports", str(port))]))
        except InvalidStatus as error:
            refused = refusal(error.response.status_code, bytes(error.response.body))
            if not refused.is_pod_down:
                log.error(_FAILED.format(refused))  # noqa: TRY400 (one line)
            raise ConnectionRefusedError from error
        except (OSError, WebSocketException) as error:
            log.error(_FAILED.format(repr(error)))  # noqa: TRY400 (one line)
            raise ConnectionRefusedError from error
        # asyncio speaks TLS only over a socket.
        near, far = socket.socketpair()
        self._relays.add(relay := asyncio.create_task(_relay(node_id, tunnel, far)))
        relay.add_done_callback(self._relays.discard)
        return near


async def _relay(node_id: int, tunnel: Any, far: socket.socket) -> None:  # noqa: ANN401 (the package is optional)
    sent, received = await asyncio.open_connection(sock=far)
    incoming = asyncio.create_task(_pump_in(node_id, tunnel, received))
    async with tunnel:
        await _pump_out(sent, tunnel)
        incoming.cancel()
    received.close()


async def _pump_in(node_id: int, tunnel: Any, writer: asyncio.StreamWriter) -> None:  # noqa: ANN401 (as above)
    """The first frame of each channel has only the port. Channel 1 reports a refusal."""
    from websockets import CloseCode, ConnectionClosed

    with suppress(ConnectionClosed, OSError):
        has_begun = False
        async for frame in tunnel:
            if frame.startswith(_DATA):
                writer.write(frame[1:] if has_begun else frame[3:])
                has_begun = True
                await writer.drain()
    if tunnel.close_code == CloseCode.ABNORMAL_CLOSURE:
        log.info("cut %s", [node_id, time.monotonic_ns()])
    writer.close()


async def _pump_out(reader: asyncio.StreamReader, tunnel: Any) -> None:  # noqa: ANN401 (as above)
    from websockets import ConnectionClosed

    with suppress(ConnectionClosed, OSError):
        while data := await reader.read(_CHUNK_BYTES):
            await tunnel.send(_DATA + data)


if __name__ == "__main__":
    log.setLevel(logging.INFO)
    gateway_server.main(_Tunnels)
