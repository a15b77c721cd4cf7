"""Programs that run in a pod's container, as with `kubectl exec`."""

import asyncio
import json
import shlex
import threading
from collections.abc import Collection, Coroutine, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import cache
from typing import Any, TypeVar

from harness.cluster.kubernetes.api import Api, ApiError, path_of, refusal
from harness.core.errors import ClusterBroken

T = TypeVar("T")

STDOUT = 1
_LOOP_LOCK = threading.Lock()
_STDIN, _STATUS = 0, 3
_SILENCE_S = 120.0
_MAX_URL_CHARS = 2000
"""A longer command is sent on stdin, because a load balancer may limit the length of a URL."""


@dataclass(frozen=True, slots=True)
class PodContainer:
    """Whichever container has this name in the pod of this name now."""

    api: Api
    namespace: str
    pod: str
    name: str

    def stream(
        self, command: Sequence[str], *, may_end_in: Collection[int] = (0,)
    ) -> Iterator[bytes]:
        """Run a program and yield its stdout, or raise ClusterBroken."""
        line, errors = shlex.join(command), b""
        is_long = len(line) > _MAX_URL_CHARS
        try:
            with closing(Execution(self, ["sh"] if is_long else command, stdin=is_long)) as program:
                if is_long:
                    program.send(f"exec {line} </dev/null\n".encode())
                for source, part in program.frames(silence_s=_SILENCE_S):
                    if source == STDOUT:
                        yield part
                    else:
                        errors += part
        except OSError as error:
            raise ClusterBroken(f"Cannot run {command[0]} in pod {self.pod}: {error}") from error
        if program.exit_code not in may_end_in:
            reason = errors.decode(errors="replace").strip()[-500:] or program.failure
            raise ClusterBroken(f"{command[0]} failed in pod {self.pod}: {reason}")


class Execution:
    """A started program. One thread may read while another sends. Methods raise OSError.

    `exit_code` is None until `frames` has ended, and if the program did not start. `has_ended`
    stays False if only the connection ended.
    """

    def __init__(
        self, container: PodContainer, command: Sequence[str], *, stdin: bool = False
    ) -> None:
        from websockets import InvalidStatus, WebSocketException
        from websockets.asyncio.client import connect

        async def open_socket() -> Any:  # noqa: ANN401 (the package is optional)
            return await connect(**arguments)

        self.exit_code: int | None = None
        self.failure = "the connection ended"
        self.has_ended = False
        streams = ("stdout", "stderr", *["stdin"] * stdin)
        query = [("container", container.name), *(("command", word) for word in command)]
        query += [(name, "true") for name in streams]
        path = path_of("pods", container.namespace, container.pod, "exec")
        arguments = container.api.websocket(path, query)
        try:
            self._socket = _await(open_socket())
        except InvalidStatus as error:
            response = error.response
            raise Refused(refusal(response.status_code, bytes(response.body))) from error
        except WebSocketException as error:
            raise ConnectionError(str(error)) from error

    def frames(self, *, silence_s: float | None = None) -> Iterator[tuple[int, bytes]]:
        """Yield each part of the output with its stream, until the program or connection ends."""
        from websockets import ConnectionClosed

        while True:
            try:
                frame = _await(asyncio.wait_for(self._socket.recv(decode=False), silence_s))
            except ConnectionClosed:
                return
            if frame[1:] and frame[0] == _STATUS:
                self._note_status(frame[1:])
                return
            if frame[1:]:
                yield frame[0], frame[1:]

    def _note_status(self, content: bytes) -> None:
        status = json.loads(content)
        causes = status.get("details", {}).get("causes", ())
        codes = (int(each["message"]) for each in causes if each.get("reason") == "ExitCode")
        self.exit_code = 0 if status.get("status") == "Success" else next(codes, None)
        self.failure, self.has_ended = status.get("message", ""), True

    def send(self, data: bytes) -> None:
        from websockets import ConnectionClosed

        try:
            _await(self._socket.send(bytes([_STDIN]) + data))
        except ConnectionClosed as error:
            raise ConnectionError(str(error)) from error

    def interrupt(self) -> None:
        """End `frames` in another thread."""
        self.close()

    def close(self) -> None:
        _await(self._socket.close())


class Refused(ConnectionError):
    """The API server did not start the program, for example because the container is down."""

    def __init__(self, error: ApiError) -> None:
        super().__init__(str(error))
        self.is_pod_down = error.is_pod_down


def _await(work: Coroutine[Any, Any, T]) -> T:
    """All connections are served by one thread. Two threads must not use one TLS socket."""
    with _LOOP_LOCK:
        loop = _loop()
    return asyncio.run_coroutine_threadsafe(work, loop).result()


@cache
def _loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, name="pod programs", daemon=True).start()
    return loop
