"""A process that delays the packets of one NFQUEUE, for kernels without netem.

The packets stay in the kernel. The process receives their ids, and accepts each when it is due.

Source: linux/netfilter/nfnetlink_queue.h.
"""

import errno
import select
import socket
import struct
import subprocess
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from random import Random

from fault_agent import AgentError
from fault_agent.leases import Leases
from fault_agent.parallel import in_parallel
from fault_agent.probe import enter_network

KIND = "nfqueue"
"""The kind of action that keeps the process running."""
MAX_PACKETS = 100_000

_NETLINK_NETFILTER = 12
_SO_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES = 33, 64 * 1024 * 1024
_PACKET, _CONFIG, _VERDICT_BATCH = 0x300, 0x302, 0x303
_REQUEST, _ACK = 1, 4
_PACKET_HEADER, _VERDICT_HEADER = 1, 2
_COMMAND, _PARAMETERS, _MAX_LENGTH, _MASK, _FLAGS = 1, 2, 3, 4, 5
_BIND = _COPY_METADATA = _ACCEPT = 1
_KEEP_SEGMENTS_MERGED = 4
_MESSAGE, _ATTRIBUTE = struct.Struct("=IHHII"), struct.Struct("=HH")
_QUEUE = struct.Struct(">BBH")
_QUEUE_NUMBERS = range(1, 33)
_LEASE_POLL_S = 0.2


class DelayLine:
    """Packet ids in order of arrival. A packet is never due before the one ahead of it."""

    def __init__(self, ms: int, jitter_ms: int, random: Random) -> None:
        self._range_s = ((ms - jitter_ms) / 1000, (ms + jitter_ms) / 1000)
        self._random = random
        self._waiting: deque[tuple[float, int]] = deque()

    @property
    def next_due_s(self) -> float:
        return self._waiting[0][0] if self._waiting else float("inf")

    def add(self, packet_id: int, now_s: float) -> None:
        self._waiting.append((now_s + self._random.uniform(*self._range_s), packet_id))

    def pop_due(self, now_s: float) -> int | None:
        """Remove the packets that are due, and return the id of the last one."""
        packet_id = None
        while self._waiting and self.next_due_s <= now_s:
            _, packet_id = self._waiting.popleft()
        return packet_id


def start(container_pid: int, chain: str, *, ms: int, jitter_ms: int) -> int:
    """Start a process that runs while a lease has an action for `chain`; return its queue."""
    ((netlink, number),) = in_parallel([lambda: _bind_queue(container_pid)])
    arguments = map(str, (netlink.fileno(), number, container_pid, chain, ms, jitter_ms))
    with netlink:
        process = subprocess.Popen(
            [sys.executable, "-SE", "-m", __name__, *arguments],
            cwd=Path(__file__).parents[1],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            pass_fds=[netlink.fileno()],
            start_new_session=True,
        )
    if (line := process.stdout and process.stdout.readline()) != b"ready\n":
        raise AgentError(f"The process that delays packets did not start: {line!r}.")
    return number


def _bind_queue(container_pid: int) -> tuple[socket.socket, int]:
    enter_network(container_pid)
    netlink = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_NETFILTER)
    netlink.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _RECEIVE_BUFFER_BYTES)
    settings = {
        _COMMAND: struct.pack(">BxH", _BIND, 0),
        _PARAMETERS: struct.pack(">IB", 0, _COPY_METADATA),
        _MAX_LENGTH: struct.pack(">I", MAX_PACKETS),
        _MASK: struct.pack(">I", _KEEP_SEGMENTS_MERGED),
        _FLAGS: struct.pack(">I", _KEEP_SEGMENTS_MERGED),
    }
    for number in _QUEUE_NUMBERS:
        netlink.send(_message(_CONFIG, number, settings, flags=_REQUEST | _ACK))
        (error,) = struct.unpack_from("=i", netlink.recv(4096), _MESSAGE.size)
        if error == 0:
            return netlink, number
        # The process of a healed fault keeps its queue for a moment.
        if -error not in (errno.EPERM, errno.EBUSY):
            break
    raise AgentError("The kernel has neither netem nor NFQUEUE, so it cannot delay packets.")


def _message(kind: int, queue: int, attributes: dict[int, bytes], *, flags: int) -> bytes:
    body = _QUEUE.pack(socket.AF_UNSPEC, 0, queue)
    for name, value in attributes.items():
        body += _ATTRIBUTE.pack(_ATTRIBUTE.size + len(value), name) + value + bytes(-len(value) % 4)
    return _MESSAGE.pack(_MESSAGE.size + len(body), kind, flags, 0, 0) + body


def _packet_id(message: bytes) -> int | None:
    if _MESSAGE.unpack_from(message)[1] != _PACKET:
        return None
    offset = _MESSAGE.size + _QUEUE.size
    while offset < len(message):
        length, name = _ATTRIBUTE.unpack_from(message, offset)
        if name == _PACKET_HEADER:
            return int(struct.unpack_from(">I", message, offset + _ATTRIBUTE.size)[0])
        offset += length + -length % 4
    return None


def _arrivals(netlink: socket.socket) -> Iterator[int]:
    # Either nothing is left, or the socket's buffer overflowed and the kernel dropped packets.
    with suppress(OSError):
        while True:
            if (packet_id := _packet_id(netlink.recv(4096, socket.MSG_DONTWAIT))) is not None:
                yield packet_id


def _serve(
    netlink: socket.socket, queue: int, line: DelayLine, is_leased: Callable[[], bool]
) -> None:
    def accept_due(now_s: float) -> None:
        if (last_id := line.pop_due(now_s)) is not None:
            verdict = {_VERDICT_HEADER: struct.pack(">II", _ACCEPT, last_id)}
            netlink.send(_message(_VERDICT_BATCH, queue, verdict, flags=_REQUEST))

    while is_leased():
        poll_at_s = time.monotonic() + _LEASE_POLL_S
        while (now_s := time.monotonic()) < poll_at_s:
            select.select([netlink], [], [], max(0, min(poll_at_s, line.next_due_s) - now_s))
            for packet_id in _arrivals(netlink):
                line.add(packet_id, time.monotonic())
                accept_due(time.monotonic())
            accept_due(time.monotonic())
    # The kernel drops what is still queued when the socket closes.
    for packet_id in _arrivals(netlink):
        line.add(packet_id, 0)
    accept_due(float("inf"))


def _main(descriptor: str, queue: str, container_pid: str, chain: str, *delay_ms: str) -> None:
    def is_leased() -> bool:
        return any(a.resource == chain for a in Leases().actions_on(int(container_pid), KIND))

    ms, jitter_ms = map(int, delay_ms)
    line = DelayLine(ms, jitter_ms, Random())  # noqa: S311 (jitter, not a secret)
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    _serve(socket.socket(fileno=int(descriptor)), int(queue), line, is_leased)


if __name__ == "__main__":
    _main(*sys.argv[1:])
