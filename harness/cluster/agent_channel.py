"""One connection to the fault agent, shared by concurrent requests."""

import itertools
import json
import logging
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import Any, Protocol

log = logging.getLogger(__name__)

_STDOUT = 1
SERVE = ("agent.py", "serve")


class Server(Protocol):
    """A running `SERVE`. One thread reads while others send. Methods raise OSError."""

    def frames(self) -> Iterator[tuple[int, bytes]]:
        """Yield each part of the output with the number of its stream, until the program ends."""

    def send(self, data: bytes) -> None: ...

    def interrupt(self) -> None:
        """End `frames` in another thread."""

    def close(self) -> None: ...


class AgentChannel:
    """A thread-safe connection to `agent.py serve`, started on first use and after it exits.

    A request takes milliseconds. A `docker exec` per request takes 0.2 to 1 s on a busy machine.
    """

    def __init__(self, serve: Callable[[], Server]) -> None:
        self._serve = serve
        self._lock = threading.Lock()
        self._connection: _Connection | None = None

    def ask(self, verb: str, argument: str, *, timeout_s: float) -> dict[str, Any]:
        """Send a command with its argument, one line of JSON, and return the response.

        Raises:
            ConnectionError: the connection closed; the command may or may not have run.
            TimeoutError: no response arrived in time.
            OSError: the server did not start.
        """
        with self._lock:
            if self._connection is None or self._connection.has_ended:
                self._connection = _Connection(self._serve())
            connection = self._connection
        return connection.ask(f"{verb} {argument}").result(timeout=timeout_s)

    def close(self) -> None:
        """Stop the server; pending requests fail with ConnectionError."""
        with self._lock:
            if self._connection is not None:
                self._connection.close()


class _Connection:
    """One server process, and a thread that matches its responses to pending requests."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._numbers = itertools.count(1)
        self._lock = threading.Lock()
        self._waiting: dict[int, Future[dict[str, Any]]] = {}
        self.has_ended = False
        threading.Thread(target=self._read, name="agent-responses", daemon=True).start()

    def ask(self, request: str) -> Future[dict[str, Any]]:
        response: Future[dict[str, Any]] = Future()
        with self._lock:
            number = next(self._numbers)
            self._waiting[number] = response
            try:
                if self.has_ended:
                    raise ConnectionError("The connection to the agent is closed.")
                self._server.send(f"{number} {request}\n".encode())
            except OSError as error:
                self._waiting.pop(number).set_exception(ConnectionError(str(error)))
        return response

    def close(self) -> None:
        self.has_ended = True
        self._server.interrupt()

    def _read(self) -> None:
        line = b""
        try:
            for source, part in self._server.frames():
                if source != _STDOUT:
                    log.warning("agent stderr: %s", part.decode(errors="replace").strip())
                    continue
                *lines, line = (line + part).split(b"\n")
                for complete in lines:
                    self._deliver(complete)
        except (OSError, ValueError) as error:
            log.warning("the connection to the agent failed: %s", error)
        finally:
            self._end()

    def _end(self) -> None:
        with self._lock:
            self.has_ended = True
            waiting = list(self._waiting.values())
            self._waiting.clear()
        for response in waiting:
            response.set_exception(ConnectionError("The connection to the agent is closed."))
        self._server.close()

    def _deliver(self, line: bytes) -> None:
        number, _, text = line.partition(b" ")
        response: dict[str, Any] = json.loads(text)
        with self._lock:
            waiting = self._waiting.pop(int(number), None)
        if waiting is not None:
            waiting.set_result(response)
