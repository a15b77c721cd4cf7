"""Starts clients through `workloads.clients.fork_server`, which saves each its imports."""

import json
import os
import signal
import socket
import subprocess
import threading
from collections.abc import Callable, Hashable
from contextlib import suppress
from pathlib import Path
from typing import IO

from harness.core.errors import EnvironmentBroken

StartServer = Callable[[int], subprocess.Popen[bytes]]
"""Starts a server that has a descriptor."""


class Forked:
    """The `Handle` of a client. `pid` is 0 if the server has not started it."""

    def __init__(
        self, server: socket.socket, request: tuple[str, str, bool], log: IO[bytes]
    ) -> None:
        (commands, stdin), (stdout, replies), (status, ended) = (os.pipe() for _ in range(3))
        self.stdin, self.stdout = os.fdopen(stdin, "wb"), os.fdopen(stdout, "rb")
        self._status = os.fdopen(status, "rb")
        self._code: int | None = None
        with suppress(OSError):
            descriptors = [commands, replies, log.fileno(), ended]
            socket.send_fds(server, [json.dumps(request).encode()], descriptors)
        for descriptor in (commands, replies, ended):
            os.close(descriptor)
        self.pid = int(self._status.readline() or 0)
        self._waiter = threading.Thread(target=self._await_exit, name="status", daemon=True)
        self._waiter.start()

    def _await_exit(self) -> None:
        with self._status:
            self._code = int(self._status.readline() or -signal.SIGKILL)

    def poll(self) -> int | None:
        return self._code

    def wait(self, timeout: float) -> int | None:
        self._waiter.join(timeout)
        return self._code

    def kill(self) -> None:
        if self._code is None:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self.pid, signal.SIGKILL)


class Forks:
    """One server for each client library.

    The clients of a server together get the CPU share of one process. With `producers_apart`, each
    producer gets a small share of its own instead: while it spins, the others would starve.
    """

    def __init__(self, *, producers_apart: bool = False) -> None:
        self._producers_apart = producers_apart
        self._servers: dict[Hashable, tuple[socket.socket, subprocess.Popen[bytes]]] = {}
        self._lock = threading.Lock()

    def start(
        self, library: Hashable, start_server: StartServer, client: tuple[str, Path], log: IO[bytes]
    ) -> Forked:
        module, settings = client
        request = module, str(settings), self._producers_apart and module.endswith(".producer")
        with self._lock:
            if library not in self._servers:
                ours, theirs = socket.socketpair()
                with theirs:
                    self._servers[library] = ours, start_server(theirs.fileno())
            if not (forked := Forked(self._servers[library][0], request, log)).pid:
                self._end(library)
                raise EnvironmentBroken(
                    f"The client did not start: see the logs in {settings.parent}."
                )
            return forked

    def _end(self, library: Hashable) -> None:
        requests, process = self._servers.pop(library)
        requests.close()
        process.wait()

    def close(self) -> None:
        for library in list(self._servers):
            self._end(library)
