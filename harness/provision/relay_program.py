"""Carries TCP connections from this machine's loopback to the network of the engine's host.

This file is both ends, and needs only the standard library. The near end is started with the
command that runs the far end in a container, and all connections share that command's streams. For
each line `[PORT, "HOST PORT GREETING"]` on its stdin, it listens on the first port (0 for any), and
prints that port or an error. It lives as long as the far end, also after its stdin is closed.

A connection behaves much as through Docker's proxy for a published port. It is accepted at once
and reset if the target refuses it. A half-close or a reset is passed on. A stalled connection
blocks its sender, but no other connection. GREETING, unless it is `-`, is sent to the client when
the target has accepted, so that a client can tell a refusal from a later failure.
"""

import asyncio
import itertools
import json
import socket
import struct
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from enum import IntEnum
from functools import partial
from typing import Any

_HEADER = struct.Struct(">IBI")
"""The connection, the kind and the size of a frame."""
_WINDOW_BYTES = 1024 * 1024
"""The most that one direction of a connection has in the relay."""
_CHUNK_BYTES = 256 * 1024
_RESET_S = 0.05
"""A reset waits at most this long for the data before it to be written."""
_ACCEPT_RETRY_S = 0.05


class _Kind(IntEnum):
    READY = 0
    OPEN = 1
    DATA = 2
    CREDIT = 3
    END = 4
    RESET = 5


class _Connection:
    """Copies between one socket and the frames of its connection."""

    def __init__(self, own: socket.socket, send: Callable[[_Kind, bytes], None]) -> None:
        self._own, self._send = own, send
        self._loop = asyncio.get_running_loop()
        self._received = asyncio.Queue[bytes]()
        self._credit, self._has_credit = _WINDOW_BYTES, asyncio.Event()
        self._reset = asyncio.Event()

    def receive(self, kind: int, payload: bytes) -> None:
        if kind == _Kind.CREDIT:
            self._credit += int(payload)
            self._has_credit.set()
        elif kind == _Kind.RESET:
            self._reset.set()
        else:
            self._received.put_nowait(payload)

    async def run(self, target: str | None) -> None:
        """Copy until both sides have closed, or one has failed. The far end has a `target`."""
        with self._own:
            try:
                async with asyncio.TaskGroup() as tasks:
                    watch = tasks.create_task(self._raise_when_reset())
                    self._own.setblocking(False)  # noqa: FBT003 (the standard library's signature)
                    self._own.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    if target:
                        await self._connect(*target.split())
                    await asyncio.wait(map(tasks.create_task, (self._read(), self._write())))
                    watch.cancel()
            except* OSError:
                self._send(_Kind.RESET, b"")
                with suppress(OSError):
                    linger = struct.pack("ii", 1, 0)
                    self._own.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)

    async def _raise_when_reset(self) -> None:
        await self._reset.wait()
        await asyncio.sleep(_RESET_S * (not self._received.empty()))
        raise ConnectionResetError

    async def _connect(self, host: str, port: str, greeting: str) -> None:
        await self._loop.sock_connect(self._own, (host, int(port)))
        if greeting != "-":
            self._send(_Kind.DATA, greeting.encode())

    async def _read(self) -> None:
        while data := await self._loop.sock_recv(self._own, min(self._credit, _CHUNK_BYTES)):
            self._send(_Kind.DATA, data)
            self._credit -= len(data)
            while not self._credit:
                self._has_credit.clear()
                await self._has_credit.wait()
        self._send(_Kind.END, b"")

    async def _write(self) -> None:
        written = 0
        while data := await self._received.get():
            await self._loop.sock_sendall(self._own, data)
            written += len(data)
            if written >= _CHUNK_BYTES:
                self._send(_Kind.CREDIT, b"%d" % written)
                written = 0
        self._own.shutdown(socket.SHUT_WR)


class _End:
    """One end of the relay. `write` sends bytes to the other end."""

    def __init__(self, write: Callable[[bytes], None]) -> None:
        self._write = write
        self._connections: dict[int, _Connection] = {}
        self._numbers = itertools.count(1)
        self._tasks: set[asyncio.Task[None]] = set()

    def send(self, number: int, kind: _Kind, payload: bytes) -> None:
        self._write(_HEADER.pack(number, kind, len(payload)) + payload)

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        self._tasks.add(task := asyncio.create_task(work))
        task.add_done_callback(self._tasks.discard)
        return task

    async def receive(self, frames: asyncio.StreamReader) -> None:
        """Handle the other end's frames until it exits."""
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                number, kind, size = _HEADER.unpack(await frames.readexactly(_HEADER.size))
                payload = await frames.readexactly(size)
                if kind == _Kind.OPEN:
                    self._carry(number, socket.socket(), payload.decode())
                elif connection := self._connections.get(number):
                    connection.receive(kind, payload)

    async def listen(self, requests: asyncio.StreamReader) -> None:
        async for line in requests:
            port, target = json.loads(line)
            try:
                listener = socket.create_server(("127.0.0.1", port), backlog=socket.SOMAXCONN)
            except OSError as error:
                _print(str(error))
            else:
                self.start(self._accept(listener, target.encode()))
                _print(str(listener.getsockname()[1]))

    async def _accept(self, listener: socket.socket, target: bytes) -> None:
        listener.setblocking(False)  # noqa: FBT003 (the standard library's signature)
        while True:
            try:
                own, _ = await asyncio.get_running_loop().sock_accept(listener)
            except OSError:
                await asyncio.sleep(_ACCEPT_RETRY_S)
                continue
            self.send(number := next(self._numbers), _Kind.OPEN, target)
            self._carry(number, own, None)

    def _carry(self, number: int, own: socket.socket, target: str | None) -> None:
        connection = self._connections[number] = _Connection(own, partial(self.send, number))
        task = self.start(connection.run(target))
        task.add_done_callback(lambda _: self._connections.pop(number))


def _print(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


async def _stdin() -> asyncio.StreamReader:
    reader = asyncio.StreamReader(limit=_WINDOW_BYTES)
    protocol = asyncio.StreamReaderProtocol(reader)
    await asyncio.get_running_loop().connect_read_pipe(lambda: protocol, sys.stdin)
    return reader


async def _far_end() -> None:
    stdout, _ = await asyncio.get_running_loop().connect_write_pipe(asyncio.Protocol, sys.stdout)
    end = _End(stdout.write)
    end.send(0, _Kind.READY, b"")
    await end.receive(await _stdin())


async def _near_end(command: list[str]) -> None:
    pipe = asyncio.subprocess.PIPE
    far = await asyncio.create_subprocess_exec(
        *command, stdin=pipe, stdout=pipe, limit=_WINDOW_BYTES
    )
    assert far.stdin and far.stdout  # noqa: S101, PT018 (follows from PIPE)
    first = b""
    with suppress(asyncio.IncompleteReadError):
        first = await far.stdout.readexactly(_HEADER.size)
    if first == _HEADER.pack(0, _Kind.READY, 0):
        end = _End(far.stdin.write)
        end.start(end.listen(await _stdin()))
        await end.receive(far.stdout)
    else:
        # Docker prints some of its errors here.
        _print((first + await far.stdout.readline()).decode(errors="replace"))
    far.stdin.close()
    await far.wait()


if __name__ == "__main__":
    asyncio.run(_near_end(sys.argv[1:]) if sys.argv[1:] else _far_end())
