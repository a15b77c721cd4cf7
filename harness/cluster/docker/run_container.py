"""One container of a run, for the code that does not call Docker itself."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import datetime

import docker.errors
from docker.models.containers import Container

from harness.core.errors import ClusterBroken
from harness.provision.engine import ENGINE_ERRORS, exec_command


class RunContainer:
    """Methods raise ClusterBroken if the engine fails."""

    def __init__(self, container: Container) -> None:
        self._container = container
        self.id = str(container.id)

    def command(self, words: Sequence[str], *, stdin: bool = False) -> list[str]:
        """Return a command for this machine that runs a program in the container."""
        return [*exec_command(self.id, stdin=stdin), *words]

    def run_detached(self, words: Sequence[str]) -> None:
        with self._doing("run a command in"):
            self._container.exec_run(list(words), detach=True)

    def command_lines(self) -> list[str]:
        """Return those of its processes."""
        with self._doing("list the processes of"):
            return [process[-1] for process in self._container.top().get("Processes") or []]

    def start(self) -> None:
        with self._doing("start"):
            self._container.start()

    @property
    def has_init(self) -> bool:
        """Whether the engine's init process has pid 1 in it."""
        return bool(self._container.attrs["HostConfig"].get("Init"))

    def exit_code(self) -> int | None:
        """Return None while it runs or is paused."""
        with self._doing("inspect"):
            self._container.reload()
        state = self._container.attrs["State"]
        return None if state["Running"] or state["Paused"] else int(state["ExitCode"])

    def is_paused(self) -> bool:
        with self._doing("inspect"):
            self._container.reload()
        return bool(self._container.attrs["State"]["Paused"])

    def signal(self, signal: str) -> None:
        """Signal its first process; SIGSTOP and SIGCONT apply to all. It may have exited."""
        with self._doing("signal"), suppress(docker.errors.APIError):
            if signal == "SIGSTOP":
                self._container.pause()
            elif signal == "SIGCONT":
                self._container.unpause()
            else:
                self._container.kill(signal)

    def log(self, *, lines: int | None = None) -> bytes:
        with self._doing("read the log of"):
            return self._container.logs(tail=lines or "all")

    def log_since_start(self, *, lines: int) -> bytes:
        """Return the last lines that it has printed since it was last started."""
        with self._doing("read the log of"):
            self._container.reload()
            started = datetime.fromisoformat(self._container.attrs["State"]["StartedAt"])
            return self._container.logs(tail=lines, since=started.timestamp())

    @contextmanager
    def _doing(self, action: str) -> Iterator[None]:
        try:
            yield
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"Cannot {action} {self._container.name}: {error}") from error
