"""A shell that stays open in a node's container. A new `exec` takes a hundred times as long."""

import shlex
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from harness.cluster.kubernetes.execution import STDOUT, Execution, PodContainer, Refused
from harness.core.errors import ClusterBroken

_FUNCTIONS = Path(__file__).with_suffix(".sh")
_SILENCE_S = 15.0


class ContainerDown(ClusterBroken):
    """The container does not run."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Output:
    """What a function printed at some time between `asked_ns` and `answered_ns`."""

    text: str
    is_ok: bool
    asked_ns: int
    answered_ns: int


class NodeShell:
    """Calls the functions of node_shell.sh. It follows the node into its later containers."""

    def __init__(self, container: PodContainer) -> None:
        self.container = container
        self._lock = threading.Lock()
        self._shell: Execution | None = None
        self._end = uuid4().hex

    def call(self, *words: object) -> Output:
        """Call a function. Raises ContainerDown, or ClusterBroken if the state is unknown."""
        line = shlex.join(map(str, words))
        with self._lock:
            try:
                # The open shell may be that of a container that has ended.
                output = self._shell and self._exchange(self._shell, line)
                return output or self._call_in_new_shell(line)
            except OSError as error:
                self._drop()
                is_down = isinstance(error, Refused) and error.is_pod_down
                raise (ContainerDown if is_down else ClusterBroken)(
                    f"Cannot run bash in pod {self.container.pod}: {error}"
                ) from error

    def close(self) -> None:
        with self._lock:
            self._drop()

    def _call_in_new_shell(self, line: str) -> Output:
        self._drop()
        shell = self._shell = Execution(self.container, ["bash"], stdin=True)
        functions = _FUNCTIONS.read_text(encoding="utf-8")
        if output := self._exchange(shell, f"{functions}:") and self._exchange(shell, line):
            return output
        self._drop()
        raise (ContainerDown if shell.has_ended else ClusterBroken)(
            f"Cannot run bash in pod {self.container.pod}: {shell.failure}"
        )

    def _exchange(self, shell: Execution, line: str) -> Output | None:
        """Return None if the shell has ended."""
        asked_ns, printed = time.monotonic_ns(), b""
        # The frames that have arrived show why the connection is closed.
        with suppress(ConnectionError):
            shell.send(f'{line} </dev/null\necho "{self._end}$?."\n'.encode())
        for source, part in shell.frames(silence_s=_SILENCE_S):
            printed += part if source == STDOUT else b""
            text, end, status = printed.decode(errors="replace").rpartition(self._end)
            if end and status.endswith(".\n"):
                return Output(
                    text=text,
                    is_ok=status == "0.\n",
                    asked_ns=asked_ns,
                    answered_ns=time.monotonic_ns(),
                )
        return None

    def _drop(self) -> None:
        shell, self._shell = self._shell, None
        if shell:
            shell.close()
