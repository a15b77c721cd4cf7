"""A program that runs in a container, with its streams."""

import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Any

from docker.api.client import APIClient
from docker.models.containers import Container
from docker.types import LogConfig

STDOUT = 1
READABLE_LOG = LogConfig(type="json-file")
"""For `run_to_end`, since the engine's default log driver may send the output elsewhere."""

_HEADER = struct.Struct(">BxxxL")
"""The stream and the size of a frame of output."""


def run_to_end(container: Container, *, timeout_s: float) -> tuple[int, str]:
    """Start a container, and return its exit code and its stdout; after a failure, also stderr.

    The log is read after the exit, because following it on Podman can miss a short output.
    """
    container.start()
    exit_code = container.wait(timeout=timeout_s)["StatusCode"]
    return exit_code, container.logs(stderr=exit_code != 0).decode(errors="replace").strip()


class Execution:
    """Starts a program, or raises one of ENGINE_ERRORS. One thread may read while another sends."""

    def __init__(
        self, engine: APIClient, container: str, command: Sequence[str], *, stdin: bool = False
    ) -> None:
        self.id: str = engine.exec_create(container, list(command), stdin=stdin)["Id"]
        self._stream: Any = engine.exec_start(self.id, socket=True)
        # The stream's type depends on how the engine is reached.
        self._socket: Any = getattr(self._stream, "_sock", self._stream)
        self._socket.settimeout(None)

    def frames(self) -> Iterator[tuple[int, bytes]]:
        """Yield each part of the output with its stream, until the connection ends.

        docker-py's own reader polls the socket, so it misses what has already been read into the
        buffer of TLS or of the HTTP response.
        """
        buffered = self._stream._response.raw._fp.fp
        while len(header := buffered.read(_HEADER.size)) == _HEADER.size:
            source, size = _HEADER.unpack(header)
            yield source, buffered.read(size)

    def send(self, data: bytes) -> None:
        self._socket.sendall(data)

    def interrupt(self) -> None:
        """End `frames` in another thread, which `close` would leave blocked."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        # All wrap the same descriptor. An HTTP response that outlives its stream fails when it is
        # collected, which Python prints since 3.13.
        self._stream._response.close()
        self._stream.close()
        self._socket.close()
