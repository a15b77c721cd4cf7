"""Starts a user's command so that the run's guard decides its connections.

The guard listens on a Unix socket. Each question is a line of JSON, and the response an errno.
"""

import errno
import json
import socket
import subprocess
import sys
from collections.abc import Callable
from dataclasses import asdict
from functools import cache
from typing import TypeVar

from harness.processes.connect_filter import Peer, start_filtered

GUARD = "KC_GUARD"
"""The variable with the name of the guard's socket. Without it, a command is not guarded."""

_TRIAL = "import socket; socket.socket(socket.AF_UNIX).connect_ex('/')"
_TRIAL_S = 60.0
_Started = TypeVar("_Started")


def socket_address(guard: str) -> str:
    """Return an abstract address, which leaves no file behind if the harness is killed."""
    return f"\0{guard}"


def start_guarded(start: Callable[[], _Started], guard: str | None, name: str) -> _Started:
    """Call `start`, which starts the command that messages call `name`."""
    if not guard:
        return start()

    def ask(peer: Peer) -> int:
        try:
            with socket.socket(socket.AF_UNIX) as channel:
                channel.connect(socket_address(guard))
                channel.sendall(json.dumps({"name": name, **asdict(peer)}).encode() + b"\n")
                return int(channel.recv(16))
        except (OSError, ValueError):
            # The run has ended.
            return errno.ECONNREFUSED

    return start_filtered(start, ask)


@cache
def why_no_guard() -> str:
    """Return why this machine cannot decide a command's connections; "" if it can."""
    peers: list[Peer] = []

    def note(peer: Peer) -> int:
        peers.append(peer)
        return 0

    command = [sys.executable, "-I", "-S", "-c", _TRIAL]
    try:
        start_filtered(lambda: subprocess.Popen(command), note).wait(_TRIAL_S)  # noqa: S603 (our own)
    except OSError as error:
        return str(error.strerror)
    return "" if Peer("unix", "/") in peers else "a process may not read its child's memory"
