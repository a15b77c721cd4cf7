"""Inspects and resets a TCP connection of another process on this machine."""

import ctypes
import os
import socket
import struct
import sys
from contextlib import suppress
from dataclasses import dataclass

_PIDFD_GETFD = 438
"""The number of this system call on x86-64 and ARM."""
_TCP_CLOSE = 7
_LAST_DATA_SENT = struct.Struct("44xI")
"""`tcpi_last_data_sent` of `struct tcp_info`, in milliseconds."""


@dataclass(frozen=True, slots=True)
class Connection:
    """A TCP connection that a process has open as `fd`."""

    pid: int
    fd: int
    peer: tuple[str, int]

    def is_accessible(self) -> bool:
        """It needs Linux 5.6 or later, and the permission to trace the process."""
        with suppress(OSError), self._duplicate():
            return True
        return False

    def idle_s(self) -> float | None:
        """Return for how long the process has sent nothing on it, if it is accessible."""
        with suppress(OSError), self._duplicate() as shared:
            info = shared.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _LAST_DATA_SENT.size)
            return float(_LAST_DATA_SENT.unpack(info)[0] / 1000)
        return None

    def reset(self) -> bool:
        """Give the process and its peer ECONNRESET. Return whether the kernel closed it."""
        with suppress(OSError), self._duplicate() as shared:
            # The process may have reused the descriptor.
            if shared.getpeername()[:2] != self.peer:
                return False
            # Connecting to AF_UNSPEC aborts a connection: see connect(2).
            nowhere = struct.pack("H14x", socket.AF_UNSPEC)
            ctypes.CDLL(None).connect(shared.fileno(), nowhere, len(nowhere))
            return shared.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] == _TCP_CLOSE
        return False

    def _duplicate(self) -> socket.socket:
        if sys.platform != "linux" or not hasattr(os, "pidfd_open"):
            raise OSError("This system cannot share the sockets of another process.")
        process = os.pidfd_open(self.pid)
        try:
            fd = ctypes.CDLL(None).syscall(_PIDFD_GETFD, process, self.fd, 0)
        finally:
            os.close(process)
        if fd < 0:
            raise OSError(f"Descriptor {self.fd} of process {self.pid} is not accessible.")
        try:
            # With this type, Python leaves the blocking mode alone, which both processes share.
            return socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, fileno=fd)
        except OSError:
            os.close(fd)
            raise
