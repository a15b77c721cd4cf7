"""The socket at which the supervisors of a run's commands ask about each new peer."""

import errno
import json
import os
import secrets
import socket
import socketserver
import struct
import threading
from collections.abc import Callable
from contextlib import suppress

from harness.core.errors import ClusterBroken, UsageError
from harness.processes.connect_filter import Peer
from harness.processes.guarded import GUARD, socket_address, why_no_guard
from harness.run.guard.addresses import is_served_by_commands
from harness.run.guard.rules import ConnectionRules

_POLL_S = 0.05
_CREDENTIALS = struct.Struct("iII")


class Guard:
    """Applies the `rules`, and calls `give_up` at a refusal.

    Attributes:
        variables: those that put a command under this guard; none if this machine has no filter.
    """

    def __init__(self, rules: ConnectionRules, give_up: Callable[[UsageError], None]) -> None:
        self.rules, self._give_up = rules, give_up
        self.variables: dict[str, str] = {}
        self._server: _Server | None = None
        if why_no_guard():
            return
        name = self.variables[GUARD] = f"kafka-chaos-guard-{secrets.token_hex(8)}"
        rules.is_own_server = lambda address: is_served_by_commands(address, name)
        self._server = _Server(name, self._decide)
        threading.Thread(
            target=self._server.serve_forever, args=(_POLL_S,), name="guard", daemon=True
        ).start()

    def _decide(self, name: str, peer: Peer) -> int:
        try:
            return self.rules.decide(name, peer)
        except UsageError as error:
            self._give_up(error)
        except ClusterBroken:
            # The gateway has failed, which the run reports itself.
            pass
        return errno.ECONNREFUSED

    def close(self) -> None:
        """From now on, the commands can connect to no new peer."""
        if self._server:
            self._server.shutdown()
            self._server.server_close()


class _Server(socketserver.ThreadingUnixStreamServer):
    daemon_threads, request_queue_size = True, 128

    def __init__(self, name: str, decide: Callable[[str, Peer], int]) -> None:
        self.decide = decide
        super().__init__(socket_address(name), _Question)


class _Question(socketserver.StreamRequestHandler):
    server: _Server

    def handle(self) -> None:
        # An abstract socket has no file, and so no permissions.
        peer = self.request.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        if _CREDENTIALS.unpack(peer)[1] != os.geteuid():
            return
        # The command may be killed at any moment.
        with suppress(ConnectionError, json.JSONDecodeError):
            question = json.loads(self.rfile.readline())
            self.wfile.write(b"%d" % self.server.decide(question.pop("name"), Peer(**question)))
