"""Measure round trips, loss and throughput between two containers, with UDP datagrams.

One process holds both ends, so the measurement needs no running broker and works under TLS. The
first container's end uses a listener's port number, so that the listener's rules apply to it.
"""

import fcntl
import select
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from fault_agent import leases
from fault_agent.arguments import call
from fault_agent.parallel import in_parallel
from fault_agent.probe import enter_network
from fault_agent.registry import Response, query

_HEADER_BYTES = 42
"""Ethernet, IP and UDP, which a rate limit counts too."""
_MAX_PAYLOAD_BYTES = 1200
_MIN_DATAGRAMS_PER_S = 200
_SO_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES = 33, 16 * 1024 * 1024
_DISCARD = 9
_TICK_S = 0.002
_LATE_S = 0.3


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """The two ends of a measurement. With 0, the kernel chooses `port`, or the peer is remote."""

    address: str
    port: int
    peer_pid: int
    peer_address: str


@query
def measure_echoes(
    container_pid: int, route: object, count: int, send_s: float, wait_s: float
) -> Response:
    """Send `count` datagrams from the peer over `send_s`, and echo them.

    It then waits `wait_s` for a first echo, and about twice the slowest round trip for the others.
    """
    if not (ends := call(Route, route)).peer_pid:
        connects = in_parallel([partial(_connect_ms, container_pid, ends, wait_s)] * count)
        return {"arrived": count, "round_trips_ms": sorted(filter(None, connects))}
    sent_s: list[float] = []
    round_trips_ms: list[float] = []
    arrived, slowest_s = 0, 0.0
    with _connected(container_pid, call(Route, route)) as (local, peer):
        begin_s = time.monotonic()
        while len(round_trips_ms) < count:
            now_s = time.monotonic()
            if len(sent_s) == count and now_s > sent_s[-1] + wait_s:
                break
            while len(sent_s) < min(count, (now_s - begin_s) / send_s * count):
                sent_s.append(time.monotonic())
                _send(peer, str(len(sent_s) - 1).encode())
            select.select([local, peer], [], [], _TICK_S)
            for datagram in _received(local):
                arrived += 1
                _send(local, datagram)
            for datagram in _received(peer):
                round_trip_s = time.monotonic() - sent_s[int(datagram)]
                round_trips_ms.append(round_trip_s * 1000)
                slowest_s = max(slowest_s, round_trip_s)
                wait_s = 2 * slowest_s + _LATE_S
    # The fastest ones suffice, and keep the response short.
    return {"arrived": arrived, "round_trips_ms": sorted(round_trips_ms)[:100]}


def _connect_ms(container_pid: int, route: Route, wait_s: float) -> float | None:
    """Return how long a peer on another machine takes to accept or refuse a TCP connection."""
    enter_network(container_pid)
    begin_s = time.monotonic()
    try:
        with suppress(ConnectionRefusedError):
            socket.create_connection((route.peer_address, route.port or _DISCARD), wait_s).close()
    except OSError:
        return None
    return (time.monotonic() - begin_s) * 1000


@query
def measure_rates(container_pid: int, route: object, kbit: int, send_s: float) -> Response:
    """Offer `kbit` kilobits per second in each direction, and return the rates that arrive."""
    bytes_per_s = kbit * 1000 / 8
    payload = bytes(min(_MAX_PAYLOAD_BYTES, round(bytes_per_s / _MIN_DATAGRAMS_PER_S)))
    size_bytes = len(payload) + _HEADER_BYTES
    sent, arrived = 0, {"in_kbit": 0, "out_kbit": 0}
    with _connected(container_pid, call(Route, route)) as (local, peer):
        begin_s, elapsed_s = time.monotonic(), 0.0
        while elapsed_s < send_s:
            due = min(send_s, time.monotonic() - begin_s) * bytes_per_s / size_bytes
            while sent < due:
                _send(peer, payload)
                _send(local, payload)
                sent += 1
            select.select([], [], [], _TICK_S)
            for name, end in zip(arrived, (local, peer), strict=True):
                arrived[name] += sum(1 for _ in _received(end))
            elapsed_s = time.monotonic() - begin_s
    counts = {"offered_kbit": sent, **arrived}
    return {name: round(n * size_bytes * 8 / 1000 / elapsed_s) for name, n in counts.items()}


@contextmanager
def _connected(container_pid: int, route: Route) -> Iterator[list[socket.socket]]:
    with ExitStack() as stack:
        # Two faults on one node would need the same port.
        lock = stack.enter_context((leases.FOLDER / f"probe-{container_pid}.lock").open("w"))
        fcntl.flock(lock, fcntl.LOCK_EX)
        ends = [(container_pid, route.address, route.port), (route.peer_pid, route.peer_address, 0)]
        local, peer = map(stack.enter_context, in_parallel([partial(_bound, *end) for end in ends]))
        local.connect(peer.getsockname())
        peer.connect(local.getsockname())
        yield [local, peer]


def _bound(container_pid: int, address: str, port: int) -> socket.socket:
    enter_network(container_pid)
    end = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
    end.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
    end.bind((address, port))
    return end


def _send(end: socket.socket, datagram: bytes) -> None:
    # A full queue or a packet filter rejects it, which counts as a loss.
    with suppress(OSError):
        end.send(datagram)


def _received(end: socket.socket) -> Iterator[bytes]:
    with suppress(OSError):
        while True:
            yield end.recv(_MAX_PAYLOAD_BYTES)
