"""Starts, monitors and stops client processes."""

import contextlib
import json
import logging
import os
import signal
import threading
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO, Any

from harness.core.clients.library import ClientLibrary, ClientRuntime
from harness.core.errors import ClusterBroken, EnvironmentBroken, WaitTimeout
from harness.core.secrets.masking import MASKS
from harness.core.wait import wait_until
from harness.core.workload import ClientSpec
from harness.journals.clients import ClientExit
from harness.journals.run_dir import RunDir, write_atomically
from harness.processes.stacks import save_stacks
from harness.run.client_host import Started, start
from harness.run.forks import Forks

log = logging.getLogger(__name__)

_LOADED_S = 120.0
"""Timeout for a client to report its library."""


class ClientProcess:
    """One workload client in a separate process, which it may share with others.

    The client writes its own history and reports counters once a second. The line `stop` on its
    stdin asks it to finish. End of input means that the harness is gone, so a client never
    outlives the harness.

    Attributes:
        history: the raw history file that it writes.
        library: the library versions that the client reported; empty until then, or if it has none.
    """

    def __init__(
        self,
        spec: ClientSpec,
        settings: dict[str, Any],
        run_dir: RunDir,
        *,
        runtime: ClientRuntime | None = None,
        started: Started | None = None,
    ) -> None:
        self.spec = spec
        self.history = Path(settings.get("history", ""))
        self.library: dict[str, str] = {}
        self.counts: dict[str, Any] = {}
        self._orders = 0
        self._replies: dict[int, dict[str, Any]] = {}
        name = f"process-{spec.process}"
        self.log_file = run_dir.path / "clients" / f"{name}.log"
        self.stacks_file = self.log_file.with_suffix(".stacks")
        self._runtime = runtime or ClientRuntime()
        if started is None:
            (started,) = start(
                [(spec.module, _write_settings(settings, spec, run_dir))], self._runtime
            )
        self._process, self._drain_log = started.handle, started.drain
        self._is_shared = started.is_shared
        self.was_asked_to_stop = False
        self.was_killed = False
        self.ended_ns: int | None = None
        assert self._process.stdout  # noqa: S101 (follows from PIPE above)
        self._listener = threading.Thread(
            target=self._listen, args=(self._process.stdout,), daemon=True, name=name
        )
        self._listener.start()

    def _listen(self, lines: IO[bytes]) -> None:
        for line in lines:
            try:
                counts = json.loads(line)
            except json.JSONDecodeError:
                log.warning("%s printed an unexpected line: %r", self.log_file.stem, line)
                continue
            if isinstance(counts.get("problem"), str):
                counts["problem"] = MASKS.apply(counts["problem"])
            if "library" in counts:
                self.library = counts["library"]
            elif "reply" in counts:
                self._replies[counts.pop("reply")] = counts
            else:
                self.counts = {**self.counts, **counts}
        # A process closes its output when it ends.
        self.ended_ns = self.ended_ns or time.monotonic_ns()
        lines.close()

    @property
    def pid(self) -> int:
        """The leader of its process group."""
        return self._process.pid

    @property
    def is_running(self) -> bool:
        return self._process.poll() is None

    @property
    def exit_code(self) -> int | None:
        """The exit code, -n after signal n, or None while the process is alive."""
        return self._process.poll()

    def ending(self) -> ClientExit:
        return ClientExit(
            time_ns=self.ended_ns,
            process=self.spec.process,
            role=self.spec.role,
            exit_code=self.exit_code,
            asked_to_stop=self.was_asked_to_stop,
            killed=self.was_killed,
            library=self.library,
        )

    def require_library(self, wanted: ClientLibrary) -> None:
        """Check that the client loaded the requested library, which the verdict will name.

        Raises:
            EnvironmentBroken: it loaded another library, or exited before reporting one.
            WaitTimeout: it did not report one in time.
        """
        wait_until(
            lambda: self.library or self.ended_ns is not None,
            timeout_s=_LOADED_S,
            what=f"client {self.spec.process} to report its library",
            interval_s=0.02,
        )
        label = f"Client {self.spec.process} ({self.spec.role})"
        if not self.library:
            raise EnvironmentBroken(
                f"{label} exited before reporting its library ({wanted} was requested): "
                f"see clients/{self.log_file.name}."
            )
        if self._runtime.command:
            # A command and a checkout have no version to compare.
            if wanted.version and self.library.get(wanted.kind, wanted.version) != wanted.version:
                raise EnvironmentBroken(f"{label} runs {self.library}, but {wanted} was requested.")
            return
        loaded = self.library["confluent-kafka"]
        if wanted.kind == "librdkafka" and loaded != wanted.version:
            raise EnvironmentBroken(
                f"{label} runs confluent-kafka {loaded}, but {wanted} was requested: check what "
                "changes Python's path, such as a sitecustomize.py."
            )

    def failure(self) -> str | None:
        """Return a message if the client exited unexpectedly."""
        code = self._process.poll()
        if (
            code is None
            or self.was_killed
            or (code == 0 and (self.was_asked_to_stop or self.spec.role == "reader"))
        ):
            return None
        return (
            f"Client {self.spec.process} ({self.spec.role}) exited unexpectedly with exit code "
            f"{code}: see clients/{self.log_file.name}."
        )

    def order(self, what: Mapping[str, Any]) -> int:
        """Send a command without waiting, and return its number for `reply`.

        Raises ClusterBroken if the client has exited.
        """
        self._orders += 1
        if not self._write_line(json.dumps({**what, "order": self._orders})):
            raise ClusterBroken(
                f"Client {self.spec.process} has ended, see clients/{self.log_file.name}: "
                f"it cannot {what.get('do')}."
            )
        return self._orders

    def _write_line(self, line: str) -> bool:
        """Return False if the client has exited."""
        assert self._process.stdin  # noqa: S101 (follows from PIPE)
        try:
            self._process.stdin.write(f"{line}\n".encode())
            self._process.stdin.flush()
        except (BrokenPipeError, ValueError):
            # ValueError: `_release` has closed the pipe.
            return False
        return True

    def reply(self, order: int) -> dict[str, Any] | None:
        """Return the client's reply to a command, or None if there is none yet."""
        return self._replies.get(order)

    def ask_to_stop(self) -> None:
        """Ask the client to finish its in-flight operations and exit. Does not wait."""
        self.was_asked_to_stop = True
        self._write_line("stop")

    def resume(self) -> None:
        """Send SIGCONT to a client that has frozen itself, and to the processes that it started."""
        if self.is_running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, signal.SIGCONT)

    def hurry(self) -> None:
        """Close stdin, so that the client exits without waiting for in-flight operations."""
        assert self._process.stdin  # noqa: S101 (follows from PIPE)
        with contextlib.suppress(BrokenPipeError):
            self._process.stdin.close()

    def await_end(self, *, timeout_s: float) -> bool:
        """Wait for the client to exit; return False on timeout."""
        try:
            wait_until(
                lambda: not self.is_running,
                timeout_s=timeout_s,
                what=f"client {self.spec.process} ({self.spec.role}) to finish",
            )
        except WaitTimeout:
            return False
        self._release()
        return True

    def kill(self) -> None:
        """Send SIGKILL. The history stays readable, and in-flight operations become INFO."""
        self.was_killed = True
        self._process.kill()
        self._process.wait(timeout=10)
        self._release()

    def kill_stuck(self) -> None:
        """Save the stacks of the client's threads in `stacks_file`, and then `kill` it."""
        try:
            if self.is_running:
                save_stacks(
                    self.pid, log=self.log_file, stacks=self.stacks_file, is_shared=self._is_shared
                )
        finally:
            self.kill()

    def _release(self) -> None:
        """Read the remaining output and close the pipes."""
        self._listener.join(timeout=5)
        self._drain_log()
        # A killed client whose process has other clients may not have closed its output yet.
        self.ended_ns = self.ended_ns or time.monotonic_ns()
        self.hurry()


def _write_settings(settings: Mapping[str, Any], spec: ClientSpec, run_dir: RunDir) -> Path:
    path = run_dir.path / "clients" / f"process-{spec.process}.json"
    write_atomically(path, json.dumps(settings, indent=2) + "\n")
    return path


def start_together(
    clients: Sequence[tuple[ClientSpec, dict[str, Any]]],
    run_dir: RunDir,
    runtime: ClientRuntime,
    forks: Forks | None = None,
) -> list[ClientProcess]:
    """Start clients of one role, given with their settings, in a single process."""
    files = [(spec.module, _write_settings(settings, spec, run_dir)) for spec, settings in clients]
    return [
        ClientProcess(spec, settings, run_dir, runtime=runtime, started=started)
        for (spec, settings), started in zip(clients, start(files, runtime, forks), strict=True)
    ]


def stop_all(
    clients: Sequence[ClientProcess], *, timeout_s: float, patience_s: float | None = None
) -> list[str]:
    """Stop the clients; return a message for each one that failed or had to be killed.

    After `patience_s`, clients abandon their in-flight operations, whose outcomes stay unknown. A
    client that has not exited after `timeout_s` is killed.
    """
    failures = [failure for client in clients if (failure := client.failure())]
    for client in clients:
        client.ask_to_stop()
    if patience_s is not None:
        last_s = time.monotonic() + patience_s
        for client in clients:
            if not client.await_end(timeout_s=max(0.0, last_s - time.monotonic())):
                client.hurry()
    last_s = time.monotonic() + timeout_s
    for client in clients:
        if not client.await_end(timeout_s=max(0.0, last_s - time.monotonic())):
            client.kill_stuck()
            failures.append(
                f"Client {client.spec.process} ({client.spec.role}) did not end within "
                f"{timeout_s:g} s and was killed: its in-flight operations are indeterminate."
            )
        elif (failure := client.failure()) and failure not in failures:
            failures.append(failure)
    return failures
