"""Lets clients on this machine reach brokers whose addresses work only inside Kubernetes.

A separate process listens on one port of the loopback for each broker. Each connection gets its own
port forward, so that it ends only when the broker or the client ends it. The gateway does the TLS
handshake, because it must replace the addresses in responses. It lives until its stdin is closed.
"""

import asyncio
import json
import socket
import ssl
import struct
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from functools import partial
from typing import Any

from harness.cluster.kubernetes.advertised import Readdresser
from harness.cluster.kubernetes.api import Api, path_of, refusal
from harness.core.cluster import Address
from harness.core.errors import ClusterBroken
from harness.processes.child import ChildFailed, ChildProcess
from harness.security.tls import verifying_context

LOOPBACK = "127.0.0.1"
_SIZE, _REQUEST = struct.Struct(">i"), struct.Struct(">hhi")
_DATA = b"\0"
_CHUNK_BYTES = 256 * 1024
_START_S = 120.0
_FLUSH_S = 2.0
_BROKEN, _CUT = "broken: ", "cut: "
_EXIT_NS = 10 * 10**9
"""If a broker exits while a client sends, a reset may overtake the tunnel's close frame."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BrokerPort:
    """A broker's listener: the port in its pod, and the host name that its certificate has."""

    node_id: int
    pod: str
    port: int
    host: str


class Gateway:
    """Starts the process. `security` has librdkafka's settings, of which it uses those of TLS."""

    def __init__(
        self, context: str, namespace: str, brokers: list[BrokerPort], security: Mapping[str, str]
    ) -> None:
        self._child = ChildProcess([sys.executable, "-m", __name__])
        request = [context, namespace, list(map(asdict, brokers)), dict(security)]
        try:
            ports = self._child.ask(request, timeout_s=_START_S, what="the gateway to the brokers")
        except ChildFailed as error:
            self.close()
            raise ClusterBroken(f"The gateway to the brokers did not start: {error}") from error
        self.addresses: Mapping[int, Address] = {node: (LOOPBACK, port) for node, port in ports}

    def require_intact(self, exits_ns: Mapping[int, Sequence[int]]) -> None:
        """Raise ClusterBroken if clients lost connections that no exit of a broker explains."""
        lines = self._child.error_lines()
        broken = [line for line in lines if line.startswith(_BROKEN)]
        for node_id, at_ns in (json.loads(e[len(_CUT) :]) for e in lines if e.startswith(_CUT)):
            if all(abs(at_ns - each) > _EXIT_NS for each in exits_ns.get(node_id, ())):
                broken.append(f"a tunnel to broker {node_id} was cut")
        if broken or not self._child.is_running:
            reason = broken[0].removeprefix(_BROKEN) if broken else self.last_error()
            raise ClusterBroken(
                f"The port forward to the brokers failed, which disconnected the clients ({reason})"
                ". Repeat the run, or run it inside the cluster."
            )

    def last_error(self) -> str:
        return self._child.last_error()

    def close(self) -> None:
        self._child.close()


class _Server:
    def __init__(self, api: Api, namespace: str, tls: ssl.SSLContext | None) -> None:
        self._api, self._namespace, self._tls = api, namespace, tls
        self._local: dict[int, Address] = {}
        self._readdresser = Readdresser(self._local)

    async def listen(self, target: BrokerPort) -> tuple[int, int]:
        server = await asyncio.start_server(partial(self._carry, target), LOOPBACK, 0)
        self._local[target.node_id] = server.sockets[0].getsockname()
        return target.node_id, self._local[target.node_id][1]

    async def _carry(
        self, target: BrokerPort, requests: asyncio.StreamReader, client: asyncio.StreamWriter
    ) -> None:
        from websockets import InvalidStatus, WebSocketException
        from websockets.asyncio.client import connect

        path = path_of("pods", self._namespace, target.pod, "portforward")
        try:
            tunnel = await connect(**self._api.websocket(path, [("ports", str(target.port))]))
        except InvalidStatus as error:
            refused = refusal(error.response.status_code, bytes(error.response.body))
            if not refused.is_pod_down:
                _report(f"{_BROKEN}{refused}")
        except (OSError, WebSocketException) as error:
            _report(f"{_BROKEN}{error!r}")
        else:
            async with tunnel:
                await self._relay(target, tunnel, requests, client)
        client.close()

    async def _relay(
        self,
        target: BrokerPort,
        tunnel: Any,  # noqa: ANN401 (the package is optional)
        requests: asyncio.StreamReader,
        client: asyncio.StreamWriter,
    ) -> None:
        # asyncio speaks TLS only over a socket.
        near, far = socket.socketpair()
        sent, received = await asyncio.open_connection(sock=far)
        pumps = map(
            asyncio.create_task, (_pump_in(target, tunnel, received), _pump_out(sent, tunnel))
        )
        tasks = list(pumps)
        try:
            responses, broker = await asyncio.open_connection(
                sock=near, ssl=self._tls, server_hostname=self._tls and target.host
            )
            asked: dict[int, tuple[int, int]] = {}
            forward = asyncio.create_task(_forward_requests(requests, broker, asked))
            back = asyncio.create_task(self._forward_responses(responses, client, asked))
            tasks += [forward, back]
            await asyncio.wait((forward, back), return_when=asyncio.FIRST_COMPLETED)
            # With acks=0, a client may close its connection right after its last request.
            broker.close()
            await asyncio.wait(tasks[1:2], timeout=_FLUSH_S)
        except ssl.SSLError as error:
            _report(f"TLS to {target.host} failed: {error}")
        except OSError:
            # The broker is down.
            pass
        finally:
            for task in tasks:
                task.cancel()
            received.close()

    async def _forward_responses(
        self,
        responses: asyncio.StreamReader,
        client: asyncio.StreamWriter,
        asked: dict[int, tuple[int, int]],
    ) -> None:
        while response := await _read_frame(responses):
            # The tokens of SASL's first version have no header.
            if request := asked.pop(int.from_bytes(response[:4], signed=True), None):
                response = self._readdresser.apply(*request, response)
            if not await _write_frame(client, response):
                return


async def _forward_requests(
    requests: asyncio.StreamReader, broker: asyncio.StreamWriter, asked: dict[int, tuple[int, int]]
) -> None:
    while request := await _read_frame(requests):
        with suppress(struct.error):
            api, version, correlation = _REQUEST.unpack_from(request)
            asked[correlation] = api, version
        if not await _write_frame(broker, request):
            return


async def _read_frame(reader: asyncio.StreamReader) -> bytes | None:
    with suppress(asyncio.IncompleteReadError, OSError, ValueError):
        return await reader.readexactly(*_SIZE.unpack(await reader.readexactly(_SIZE.size)))
    return None


async def _write_frame(writer: asyncio.StreamWriter, content: bytes) -> bool:
    with suppress(OSError):
        writer.write(_SIZE.pack(len(content)) + content)
        await writer.drain()
        return True
    return False


async def _pump_in(target: BrokerPort, tunnel: Any, writer: asyncio.StreamWriter) -> None:  # noqa: ANN401 (as above)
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
        _report(f"{_CUT}{[target.node_id, time.monotonic_ns()]}")
    writer.close()


async def _pump_out(reader: asyncio.StreamReader, tunnel: Any) -> None:  # noqa: ANN401 (as above)
    from websockets import ConnectionClosed

    with suppress(ConnectionClosed, OSError):
        while data := await reader.read(_CHUNK_BYTES):
            await tunnel.send(_DATA + data)


def _report(line: str) -> None:
    sys.stderr.write(f"{line}\n")
    sys.stderr.flush()


async def _serve() -> None:
    context, namespace, brokers, security = json.loads(sys.stdin.readline())
    has_tls = security.get("security.protocol", "").endswith("SSL")
    server = _Server(Api(context), namespace, verifying_context(security) if has_tls else None)
    ports = [await server.listen(BrokerPort(**each)) for each in brokers]
    sys.stdout.write(json.dumps(ports) + "\n")
    sys.stdout.flush()
    await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(_serve())
