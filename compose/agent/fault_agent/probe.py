"""Probe Kafka and ZooKeeper listeners from inside a container's network."""

import ctypes
import os
import socket
import struct
import time
from dataclasses import dataclass
from functools import partial

from fault_agent import AgentError
from fault_agent.arguments import call
from fault_agent.parallel import in_parallel
from fault_agent.registry import Response, query

_CLONE_NEWNET = 0x40000000
_CORRELATION = 0x6B63
_API_VERSIONS = 18


@dataclass(frozen=True, slots=True, kw_only=True)
class ListenerProbe:
    """A probe from the network of `container_pid` to an IP address.

    `protocol` is "kafka", "zookeeper", "tcp", or "tls" for a Kafka listener that may need a client
    certificate. That one shows that it runs by rejecting the request.
    """

    container_pid: int
    host: str
    port: int
    protocol: str = "kafka"


@query
def probe(probes: tuple[object, ...], timeout_ms: int) -> Response:
    """Probe all listeners in parallel.

    Each result is "answered", "silent" (connected, no response), "refused" (reset or closed) or
    "unreachable" (the connection attempt failed otherwise).
    """
    targets = [call(ListenerProbe, fields) for fields in probes]
    deadline = time.monotonic() + timeout_ms / 1000
    return {"answers": in_parallel([partial(_probe_inside, each, deadline) for each in targets])}


def request() -> bytes:
    """Return a size-prefixed ApiVersions v0 request."""
    client = b"kafka-chaos"
    body = struct.pack(">hhih", _API_VERSIONS, 0, _CORRELATION, len(client)) + client
    return struct.pack(">i", len(body)) + body


def _probe_inside(target: ListenerProbe, deadline: float) -> str:
    enter_network(target.container_pid)
    return probe_listener(target.host, target.port, deadline, protocol=target.protocol)


def probe_listener(host: str, port: int, deadline: float, *, protocol: str = "kafka") -> str:
    """Probe from the current thread's network; `deadline` is a `time.monotonic()` value."""
    message = b"srvr" if protocol == "zookeeper" else request()
    try:
        connection = socket.create_connection((host, port), timeout=_remaining_s(deadline))
    except (ConnectionRefusedError, ConnectionResetError):
        return "refused"
    except OSError:
        return "unreachable"
    with connection:
        if protocol == "tcp":
            return "answered"
        try:
            connection.settimeout(_remaining_s(deadline))
            connection.sendall(message)
            response = b""
            while len(response) < 8:
                connection.settimeout(_remaining_s(deadline))
                part = connection.recv(4096)
                if protocol == "tls":
                    return "answered"
                if not part:
                    return "refused"
                response += part
        except TimeoutError:
            return "silent"
        except OSError:
            return "answered" if protocol == "tls" else "refused"
    if protocol == "zookeeper":
        return "answered" if response.startswith(b"Zookeeper"[:8]) else "refused"
    return "answered" if struct.unpack(">i", response[4:8])[0] == _CORRELATION else "refused"


def _remaining_s(deadline: float) -> float:
    return max(0.001, deadline - time.monotonic())


def enter_network(container_pid: int) -> None:
    """Move the calling thread into a container's network namespace."""
    # os.setns needs Python 3.12.
    libc = ctypes.CDLL(None, use_errno=True)
    try:
        descriptor = os.open(f"/proc/{container_pid}/ns/net", os.O_RDONLY)
    except OSError:
        raise AgentError(f"The container of process {container_pid} is gone.") from None
    try:
        if libc.setns(descriptor, _CLONE_NEWNET) != 0:
            reason = os.strerror(ctypes.get_errno())
            raise AgentError(f"Cannot enter the network of process {container_pid}: {reason}.")
    finally:
        os.close(descriptor)
