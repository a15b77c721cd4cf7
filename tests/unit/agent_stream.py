"""The connection to a fault agent, as the engine's client hands it out."""

import socket
import struct
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

_STDOUT = 1


def agent_stream(answer: Callable[[str], str | None]) -> socket.SocketIO:
    """Return the harness's end of a connection; the other end answers until its input ends.

    Args:
        answer: given `VERB JSON`, returns the answer, JSON; None ends the connection instead.
    """
    ours, theirs = socket.socketpair()
    turn = threading.Lock()

    def carry_out(number: str, request: str) -> None:
        said = answer(request)
        with turn:
            if said is None:
                theirs.shutdown(socket.SHUT_RDWR)
                return
            text = f"{number} {said}\n".encode()
            # The engine cuts where it likes.
            for part in (text[:3], text[3:]):
                theirs.sendall(frame(part))

    def serve() -> None:
        with theirs, theirs.makefile("rb") as requests, ThreadPoolExecutor() as executor:
            for line in requests:
                number, _, request = line.decode().rstrip("\n").partition(" ")
                executor.submit(carry_out, number, request)

    threading.Thread(target=serve, daemon=True).start()
    return hijacked(ours)


def frame(part, source=_STDOUT):
    return struct.pack(">BxxxL", source, len(part)) + part


def hijacked(connection):
    """Return a connection as docker-py does: the raw stream below a buffered HTTP response."""
    buffered = connection.makefile("rb")
    connection.close()
    raw = SimpleNamespace(_fp=SimpleNamespace(fp=buffered))
    buffered.raw._response = SimpleNamespace(raw=raw, close=buffered.close)
    return buffered.raw
