"""One of the two sockets of a proxied connection."""

import asyncio
import socket
import struct
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import cast

from harness.gateway.codec import Buffer
from harness.gateway.framing import SIZE_BYTES

_LAST_DATA_SENT = struct.Struct("44xI")
"""`tcpi_last_data_sent` in Linux's `struct tcp_info`, in milliseconds."""
_COPIED_BYTES = 1 << 16
"""A smaller frame is sent together with its size."""


class End(asyncio.Protocol):
    """The socket to the sender or to the broker. It is read only while its peer can be written."""

    transport: asyncio.Transport
    peer: "End"

    def __init__(
        self,
        on_connected: Callable[[], None],
        on_data: Callable[[bytes], None],
        on_end: Callable[["End"], None],
    ) -> None:
        self.has_connected = self.has_eof = self.is_closed = self.has_failed = False
        self._on_connected, self._on_data, self._on_end = on_connected, on_data, on_end
        self._pauses: set[str] = set()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)
        self._socket = transport.get_extra_info("socket")
        self.has_connected = True
        self._on_connected()

    def data_received(self, data: bytes) -> None:
        self._on_data(data)

    def eof_received(self) -> bool:
        self.has_eof = True
        self._on_end(self)
        # TLS cannot close one direction alone.
        return self.transport.can_write_eof()

    def connection_lost(self, exc: Exception | None) -> None:
        self.is_closed, self.has_failed = True, exc is not None
        # With TLS it has a buffer of 256 KiB, and the closed connection may be kept for long.
        del self.transport
        self._on_end(self)

    def pause_writing(self) -> None:
        self.peer.pause("full")

    def resume_writing(self) -> None:
        self.peer.resume("full")

    @property
    def is_writable(self) -> bool:
        return self.has_connected and not (self.is_closed or self.transport.is_closing())

    def pause(self, reason: str) -> None:
        self._pauses.add(reason)
        if self.is_writable:
            self.transport.pause_reading()

    def resume(self, reason: str) -> None:
        self._pauses.discard(reason)
        if self.is_writable and not (self._pauses or self.has_eof):
            self.transport.resume_reading()

    def write(self, data: Buffer) -> None:
        if self.is_writable:
            self.transport.write(data)

    def write_frame(self, frame: Buffer) -> None:
        size = len(frame).to_bytes(SIZE_BYTES)
        for part in (size + frame,) if len(frame) < _COPIED_BYTES else (size, frame):
            self.write(part)

    def write_eof(self) -> None:
        if not (self.is_writable and self.transport.can_write_eof()):
            self.close()
            return
        try:
            self.transport.write_eof()
        except OSError:
            self.reset()

    def close(self) -> None:
        if self.is_writable:
            self.transport.close()

    def reset(self) -> None:
        """Close with a TCP reset."""
        if self.has_connected and not self.is_closed:
            reset_on_close(self._socket)
            self.transport.abort()

    def silent_ms(self) -> int | None:
        """Return the time since data was last sent, as Linux reports it."""
        if sys.platform == "linux":
            with suppress(OSError):
                info = self._socket.getsockopt(
                    socket.IPPROTO_TCP, socket.TCP_INFO, _LAST_DATA_SENT.size
                )
                return int(_LAST_DATA_SENT.unpack(info)[0])
        return None


def reset_on_close(tcp: socket.socket) -> None:
    with suppress(OSError):
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
