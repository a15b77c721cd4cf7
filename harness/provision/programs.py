"""Run external programs with a time limit."""

import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType
from typing import Any, TypeVar

from harness.core.errors import EnvironmentBroken
from harness.core.support.progress import Say
from harness.core.wait import SIGNAL_CHECK_S, waiting_for

_ESCAPE_SEQUENCE = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]")
"""Builders colour their output, even in a file."""

T = TypeVar("T")

# Each program has its own session, so Ctrl-C does not reach it.
_running: set[subprocess.Popen[Any]] = set()
_interrupted = threading.Event()


def run(
    command: Sequence[str],
    *,
    timeout_s: float,
    folder: Path | None = None,
    variables: Mapping[str, str] | None = None,
) -> subprocess.CompletedProcess[str]:
    """Run a short command, with `variables` added to the environment. The exit code is not checked.

    Raises EnvironmentBroken if the program is missing, or is killed after `timeout_s`.
    """
    process = _start(
        command,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        errors="replace",
        cwd=folder,
        env={**os.environ, **variables} if variables else None,
    )
    with process:
        try:
            out, err = process.communicate(timeout=timeout_s)
        except subprocess.TimeoutExpired as error:
            raise EnvironmentBroken(
                f"`{' '.join(command)}` did not finish within {timeout_s:g} s and was killed."
            ) from error
        finally:
            _kill(process)
    return subprocess.CompletedProcess(command, process.returncode, out, err)


def _start(command: Sequence[str], **settings: Any) -> subprocess.Popen[Any]:  # noqa: ANN401 (of Popen)
    try:
        process = subprocess.Popen(  # noqa: S603  # fixed command lines, no shell
            command, stdin=subprocess.DEVNULL, start_new_session=True, **settings
        )
    except FileNotFoundError as error:
        raise EnvironmentBroken(
            f"The program {command[0]} is not installed: `kafka-chaos doctor --fix` installs it."
        ) from error
    _running.add(process)
    return process


def _kill(process: subprocess.Popen[Any]) -> None:
    """Kill the whole process group, because `docker` runs Compose as a child process."""
    if process.poll() is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    _running.discard(process)
    if _interrupted.is_set():
        raise KeyboardInterrupt


def run_checked(command: Sequence[str], *, timeout_s: float, purpose: str) -> str:
    """Return a command's stripped stdout, or raise EnvironmentBroken("Could not <purpose>")."""
    result = run(command, timeout_s=timeout_s)
    if result.returncode != 0:
        raise EnvironmentBroken(f"Could not {purpose}: {last_error_line(result)}")
    return result.stdout.strip()


def try_lookup(published: Callable[[], Sequence[str]], say: Say) -> Sequence[str]:
    """Return a registry's list of versions, or none if that fails, since a build may still work."""
    try:
        return published()
    except EnvironmentBroken as error:
        reason = str(error).rstrip(".")
        say(f"The versions could not be listed, so the build will show if it exists: {reason}.")
        return ()


def last_error_line(result: subprocess.CompletedProcess[str]) -> str:
    """Return the last line of stderr, or the exit code if stderr is empty."""
    lines = result.stderr.strip().splitlines()
    return lines[-1].strip() if lines else f"exit code {result.returncode} with no error output"


def run_logged(
    command: Sequence[str],
    *,
    log: Path,
    timeout_s: float,
    what: str,
    say: Say,
    environment: Mapping[str, str] | None = None,
) -> None:
    """Run a long command with its output in `log`.

    `what` is a noun phrase that follows "Preparing". Raises EnvironmentBroken, with the end of the
    log, if the command fails or is killed after `timeout_s`.
    """
    say(f"Preparing {what}; log: {log}")
    started = time.monotonic()
    with log.open("wb") as output:
        variables = os.environ | dict(environment or {})
        process = _start(command, stdout=output, stderr=subprocess.STDOUT, env=variables)
        try:
            with waiting_for(what):
                process.wait(timeout_s)
        except subprocess.TimeoutExpired as error:
            raise EnvironmentBroken(
                f"Preparing {what} took longer than {timeout_s:g} s and was killed; log: {log}\n"
                + tail(log)
            ) from error
        finally:
            _kill(process)
    if process.returncode != 0:
        raise EnvironmentBroken(
            f"Preparing {what} failed with exit code {process.returncode}; log: {log}\n{tail(log)}"
        )
    say(f"Prepared {what} in {time.monotonic() - started:.0f} s.")


def in_parallel(tasks: Sequence[Callable[[], T]]) -> list[T]:
    """Run each task in a thread, and return the results. Ctrl-C kills the tasks' programs."""
    with _deferring_interrupt(), ThreadPoolExecutor(max(1, len(tasks)), "set-up") as executor:
        futures = [executor.submit(task) for task in tasks]
        while wait(futures, timeout=SIGNAL_CHECK_S).not_done:
            if _interrupted.is_set():
                _kill_running()
    return [future.result() for future in futures]


def _kill_running() -> None:
    for process in _running.copy():
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def _deferring_interrupt() -> Iterator[None]:
    """Set `_interrupted` instead of raising the first KeyboardInterrupt, and raise it at the end.

    An exception inside the executor's own code can lose a running task, or leave a lock held.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    handlers: dict[int, Callable[[int, FrameType | None], object]] = {
        number: handler
        for number in (signal.SIGINT, signal.SIGTERM)
        if callable(handler := signal.getsignal(number))
    }

    def handle(number: int, frame: FrameType | None) -> None:
        try:
            handlers[number](number, frame)
        except KeyboardInterrupt:
            if _interrupted.is_set():
                _kill_running()
                raise
            _interrupted.set()

    try:
        for number in handlers:
            signal.signal(number, handle)
        yield
    finally:
        for number, before in handlers.items():
            signal.signal(number, before)
        if _interrupted.is_set():
            _interrupted.clear()
            raise KeyboardInterrupt


def tail(log: Path, lines: int = 15) -> str:
    """Return the last lines of a log, indented and without colours."""
    with log.open("rb") as file:
        file.seek(0, os.SEEK_END)
        file.seek(max(0, file.tell() - 8000))
        text = _ESCAPE_SEQUENCE.sub("", file.read().decode("utf-8", errors="replace"))
    return "\n".join(f"    {line}" for line in text.strip().splitlines()[-lines:])
