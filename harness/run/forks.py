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

    def __init__(self, server: socket.socket, module: str, settings: Path, log: IO[bytes]) -> None:
        (commands, stdin), (stdout, replies), (status, ended) = (os.pipe() for _ in range(3))
        self.stdin, self.stdout = os.fdopen(stdin, "wb"), os.fdopen(stdout, "rb")
        self._status = os.fdopen(status, "rb")
        self._code: int | None = None
        request = json.dumps([module, str(settings)]).encode()
        with suppress(OSError):
            socket.send_fds(server, [request], [commands, replies, log.fileno(), ended])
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
    """One server for each client library."""

    def __init__(self) -> None:
        self._servers: dict[Hashable, tuple[socket.socket, subprocess.Popen[bytes]]] = {}
        self._lock = threading.Lock()

    def start(
        self, library: Hashable, start_server: StartServer, client: tuple[str, Path], log: IO[bytes]
    ) -> Forked:
        with self._lock:
            if library not in self._servers:
                ours, theirs = socket.socketpair()
                with theirs:
                    self._servers[library] = ours, start_server(theirs.fileno())
            if not (forked := Forked(self._servers[library][0], *client, log)).pid:
                self._end(library)
                raise EnvironmentBroken(
                    f"The client did not start: see the logs in {client[1].parent}."
                )
            return forked

    def _end(self, library: Hashable) -> None:
        requests, process = self._servers.pop(library)
        requests.close()
        process.wait()

    def close(self) -> None:
        for library in list(self._servers):
            self._end(library)
