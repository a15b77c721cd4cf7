"""Starts the process of a client, or one that runs several clients as threads."""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Protocol

from harness.core.clients.library import CLIENT_COMMAND, ClientRuntime
from harness.core.secrets.commands import password_variables
from harness.core.workload import ClientSpec
from harness.host.environment import users_environment
from harness.processes.masked_log import MaskedLog
from harness.run.forks import Forks

_CAN_SHARE = frozenset(
    f"workloads.clients.{name}" for name in ("producer", "consumer", "transactor")
)
"""The modules that can be threads. Group members cannot, because a run kills and freezes them."""
_HOST, _FORK_SERVER = "workloads.clients.host", "workloads.clients.fork_server"
_ROOT = Path(__file__).resolve().parents[2]


class Handle(Protocol):
    """The part of `subprocess.Popen` that a client needs."""

    @property
    def pid(self) -> int: ...

    @property
    def stdin(self) -> IO[bytes] | None: ...

    @property
    def stdout(self) -> IO[bytes] | None: ...

    def poll(self) -> int | None: ...

    def wait(self, timeout: float) -> int | None: ...

    def kill(self) -> None: ...


@dataclass(frozen=True, slots=True)
class Started:
    """`drain` waits, after the client has exited, until its log is complete."""

    handle: Handle
    drain: Callable[[], None] = lambda: None
    is_shared: bool = False


def by_process(specs: Sequence[ClientSpec], per_process: int) -> list[list[ClientSpec]]:
    """Group neighbours of one role, because the clients of a role are stopped together."""
    groups: list[list[ClientSpec]] = []
    for spec in specs:
        last = groups[-1] if groups else []
        is_alike = all(
            each.module in _CAN_SHARE and each.role == spec.role for each in (spec, *last)
        )
        if last and is_alike and len(last) < per_process:
            last.append(spec)
        else:
            groups.append([spec])
    return groups


def start(
    clients: Sequence[tuple[str, Path]], runtime: ClientRuntime, forks: Forks | None = None
) -> list[Started]:
    """Start one process for the clients, each of which is a module and its settings file.

    A client's log is beside its settings. Those of one process are links to the same file.
    """
    first, *others = (settings.with_suffix(".log") for _, settings in clients)
    for path in (first, *others):
        path.unlink(missing_ok=True)
    log = MaskedLog(first)
    with log.stream:
        if forks and not others:

            def start_server(descriptor: int) -> _Process:
                command = [_FORK_SERVER, str(descriptor)]
                own_log = MaskedLog(first.with_name("fork-server.log"))
                with own_log.stream:
                    return _popen(command, runtime, own_log, subprocess.DEVNULL, descriptor)

            return [Started(forks.start(runtime, start_server, clients[0], log.stream), log.drain)]
        if not others:
            ((module, settings),) = clients
            command = [module, str(settings)]
            return [Started(_popen(command, runtime, log, subprocess.PIPE), log.drain)]
        for path in others:
            path.hardlink_to(first)
        return [Started(thread, is_shared=True) for thread in _Host(clients, runtime, log).threads]


class _Process(subprocess.Popen[bytes]):
    def kill(self) -> None:
        """Kill its adapters too, because one that spins never sees the end of its input."""
        if self.poll() is None:
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self.pid, signal.SIGKILL)


def _popen(
    command: Sequence[str], runtime: ClientRuntime, log: MaskedLog, stdio: int, *passed: int
) -> "_Process":
    adapter = (
        ["workloads.clients.foreign_client"]
        if runtime.command and command[0] != _FORK_SERVER
        else []
    )
    # A crash in a client library otherwise leaves nothing in the log.
    python = [sys.executable, "-X", "faulthandler"]
    return _Process(
        [*python, "-m", *adapter, *command],
        cwd=_ROOT,
        env=_environment(runtime),
        stdin=stdio,
        stdout=stdio,
        stderr=log.stream,
        pass_fds=passed,
        # A new session, so that Ctrl-C on the terminal reaches only the harness.
        start_new_session=True,
    )


def _environment(runtime: ClientRuntime) -> dict[str, str]:
    # By default, a Go program that panics prints only one goroutine.
    variables = {"GOTRACEBACK": "all", **users_environment(), **password_variables()}
    if runtime.packages is not None:
        others = [variables["PYTHONPATH"]] if variables.get("PYTHONPATH") else []
        variables["PYTHONPATH"] = os.pathsep.join([str(runtime.packages), *others])
    if runtime.command:
        variables[CLIENT_COMMAND] = json.dumps(runtime.command)
    return variables


class _Host:
    """A process of `workloads.clients.host`."""

    def __init__(
        self, clients: Sequence[tuple[str, Path]], runtime: ClientRuntime, log: MaskedLog
    ) -> None:
        self._log = log
        self.threads = [_Thread(self) for _ in clients]
        described = [
            {"module": module, "settings": str(settings), **thread.passed}
            for (module, settings), thread in zip(clients, self.threads, strict=True)
        ]
        passed = [fd for thread in self.threads for fd in thread.passed.values()]
        self.process = _popen(
            [_HOST, json.dumps(described)], runtime, log, subprocess.DEVNULL, *passed
        )
        for fd in passed:
            os.close(fd)
        for thread in self.threads:
            threading.Thread(target=thread.await_status, name="status", daemon=True).start()

    def end_if_unused(self) -> None:
        """Kill the process once its only clients are those that were to be killed."""
        if all(thread.is_over for thread in self.threads):
            self.process.kill()
            self.process.wait()
            self._log.drain()


class _Thread:
    """The `Handle` of one client of a host. A crash of the process is that of each client."""

    def __init__(self, host: _Host) -> None:
        self._host = host
        (commands, stdin), (stdout, replies), (status, ended) = (os.pipe() for _ in range(3))
        self.passed = {"commands": commands, "replies": replies, "status": ended}
        self.stdin, self.stdout = os.fdopen(stdin, "wb"), os.fdopen(stdout, "rb")
        self._status = os.fdopen(status, "rb", buffering=0)
        self._code: int | None = None
        self.is_over = False

    @property
    def pid(self) -> int:
        return self._host.process.pid

    def poll(self) -> int | None:
        return self._code

    def wait(self, timeout: float) -> int | None:  # noqa: ARG002 (`kill` has already waited)
        return self._code

    def await_status(self) -> None:
        with self._status:
            written = self._status.read(1)
        self._end(written[0] if written else self._host.process.wait())

    def kill(self) -> None:
        """Ask the thread to exit at once. One that cannot is killed after the last other client."""
        with suppress(BrokenPipeError):
            self.stdin.close()
        self._end(-signal.SIGKILL)

    def _end(self, code: int) -> None:
        self.is_over = True
        # First, so that no history is still written when all clients are seen to have ended.
        self._host.end_if_unused()
        if self._code is None:
            self._code = code
