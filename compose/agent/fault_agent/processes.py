"""Find and signal a container's JVM through /proc, and talk to its supervisor."""

import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from fault_agent import AgentError

PROC = Path("/proc")
"""The host's: the agent runs in the host's pid namespace."""

_TOOL_PACKAGES = ("kafka.tools.", "kafka.admin.", "org.apache.kafka.tools.", "kafka.docker.")
_TOOL_ENDINGS = ("KafkaDockerWrapper", "KafkaReadyCommand", "ZookeeperReadyCommand")
_POLL_S = 0.005
KILL_S = 45.0
"""A killed process can stay in uninterruptible I/O this long on a busy disk."""
STOP_S = 10.0
START_S = 5.0

T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class Process:
    """A process in the host's pid namespace, from /proc/PID/stat.

    `start_ticks` (clock ticks since boot) distinguishes it from a later process with the same pid.
    The states Z and X are dead.
    """

    pid: int
    start_ticks: int
    state: str
    parent: int
    command: str


def parse_stat(text: str) -> Process:
    """Parse /proc/PID/stat. The command name is in parentheses and may contain more."""
    head, _, tail = text.rpartition(")")
    pid, _, command = head.partition(" (")
    fields = tail.split()
    return Process(
        pid=int(pid),
        state=fields[0],
        parent=int(fields[1]),
        start_ticks=int(fields[19]),
        command=command,
    )


def process(pid: int) -> Process | None:
    try:
        return parse_stat((PROC / str(pid) / "stat").read_text(errors="replace"))
    except (FileNotFoundError, ProcessLookupError):
        return None


def is_living(pid: int, start_ticks: int) -> bool:
    """Return whether this exact process exists, even as a zombie."""
    return exact_process(pid, start_ticks) is not None


def exact_process(pid: int, start_ticks: int) -> Process | None:
    """Return the process with this pid and start time, or None if it is gone."""
    current = process(pid)
    return current if current and current.start_ticks == start_ticks else None


def process_fields(target: Process | None) -> dict[str, object] | None:
    """Return a process as it appears in responses."""
    if target is None:
        return None
    return {"pid": target.pid, "start_ticks": target.start_ticks, "state": target.state}


def require_container(container_pid: int) -> Process:
    first = process(container_pid)
    if first is None:
        raise AgentError(f"The container of process {container_pid} is gone.")
    return first


def require_jvm(container_pid: int) -> Process:
    running = jvm_of(container_pid)
    if running is None:
        raise AgentError(f"The container of process {container_pid} has no JVM.")
    return running


def require_no_jvm(container_pid: int, consequence: str) -> None:
    if (running := jvm_of(container_pid)) is not None:
        raise AgentError(f"The JVM {running.pid} still runs, so {consequence}.")


def path_inside(pid: int, path: str) -> Path:
    """Return the agent's path for an absolute path in the container of a process."""
    if not path.startswith("/"):
        raise AgentError(f"Expected an absolute path, not {path!r}.")
    return PROC / str(pid) / f"root{path}"


def jvm_of(container_pid: int) -> Process | None:
    """Return the broker's JVM: the one nearest to the container's first process.

    Kafka's tools are skipped. One formats the disk before the broker starts, and a slow health
    check can leave others behind.
    """
    children: dict[int, list[Process]] = {}
    for entry in os.listdir(PROC):
        if entry.isdecimal() and (seen := process(int(entry))) is not None:
            children.setdefault(seen.parent, []).append(seen)
    # In a pod, the first process may be the JVM itself.
    level = [*filter(None, [process(container_pid)]), *children.get(container_pid, [])]
    while level:
        for candidate in level:
            if candidate.command == "java" and _is_broker(candidate):
                return candidate
        level = [
            c for each in level if each.pid != container_pid for c in children.get(each.pid, [])
        ]
    return None


def _is_broker(candidate: Process) -> bool:
    # A zombie has no command line.
    arguments = command_line(candidate.pid)
    return bool(arguments) and not any(
        word.startswith(_TOOL_PACKAGES) or word.endswith(_TOOL_ENDINGS) for word in arguments
    )


def command_line(pid: int) -> list[str]:
    """Return a process's arguments; empty if it is gone."""
    try:
        line = (PROC / str(pid) / "cmdline").read_bytes()
    except (FileNotFoundError, ProcessLookupError):
        return []
    return [word.decode(errors="replace") for word in line.rstrip(b"\0").split(b"\0") if word]


def open_files(pid: int) -> list[str]:
    """Return the sorted paths that a process has open, as seen in its container."""
    folder = PROC / str(pid) / "fd"
    paths = set()
    with suppress(FileNotFoundError, ProcessLookupError):
        for entry in folder.iterdir():
            # The file may have been closed since the listing.
            with suppress(FileNotFoundError, ProcessLookupError):
                paths.add(os.readlink(entry))
    return sorted(path for path in paths if path.startswith("/"))


def pid_inside(pid: int) -> int:
    """Return the pid that a process has in its own container."""
    try:
        lines = (PROC / str(pid) / "status").read_text().splitlines()
    except (FileNotFoundError, ProcessLookupError):
        raise AgentError(f"The process {pid} is gone.") from None
    for line in lines:
        if line.startswith("NSpid:"):
            return int(line.split()[-1])
    raise AgentError(f"The kernel does not report the pid of process {pid} in its container.")


def send(target: Process, name: str) -> int:
    """Send a signal and return `time.monotonic_ns()` of when its effect was observed.

    SIGKILL waits until the process is reaped, SIGSTOP until its state is T, and SIGCONT until it is
    not. Other signals return at once.
    """
    try:
        number = signal.Signals[name]
    except KeyError:
        raise AgentError(f"There is no signal {name!r}.") from None
    try:
        # A pidfd refers to one process, so the pid cannot be reused after the check below.
        descriptor = os.pidfd_open(target.pid)
    except ProcessLookupError:
        raise AgentError(f"The process {target.pid} is gone.") from None
    try:
        if not is_living(target.pid, target.start_ticks):
            raise AgentError(f"The process {target.pid} is gone; its pid belongs to another.")
        with suppress(ProcessLookupError):
            signal.pidfd_send_signal(descriptor, number)
    finally:
        os.close(descriptor)
    if name == "SIGKILL":
        wait_for(
            lambda: not is_living(target.pid, target.start_ticks) or _is_held(target.pid),
            limit_s=KILL_S,
            what=f"the end of process {target.pid}",
        )
    elif name in ("SIGSTOP", "SIGCONT"):
        wait_for(
            lambda: _is_stopped(target) == (name == "SIGSTOP"),
            limit_s=STOP_S,
            what=f"the effect of {name} on process {target.pid}",
        )
    return time.monotonic_ns()


def _is_held(pid: int) -> bool:
    """Return whether a process has ended, and is not reaped only because `holder` traces it."""
    with suppress(OSError):
        status = (PROC / str(pid) / "status").read_text()
        return "State:\tZ" in status and "Threads:\t1\n" in status and "TracerPid:\t0" not in status
    return False


def _is_stopped(target: Process) -> bool:
    seen = process(target.pid)
    return seen is not None and seen.start_ticks == target.start_ticks and seen.state in "Tt"


def tell_supervisor(container_pid: int, wish: str) -> None:
    """Send "up" or "down" to the supervisor of a container."""
    fifo = path_inside(container_pid, "/run/kafka-chaos/wishes")
    try:
        # Without a supervisor reading the FIFO, this fails at once instead of blocking.
        descriptor = os.open(fifo, os.O_WRONLY | os.O_NONBLOCK)
    except OSError as error:
        raise AgentError(
            f"The first process {container_pid} of the container takes no wishes "
            f"({error.strerror}): the container is gone or has no supervisor."
        ) from error
    try:
        os.write(descriptor, f"{wish}\n".encode())
    finally:
        os.close(descriptor)


def wish_of(container_pid: int) -> str | None:
    """Return the supervisor's current wish, or None if there is no supervisor."""
    try:
        return path_inside(container_pid, "/run/kafka-chaos/wish").read_text().strip()
    except OSError:
        return None


def start_jvm(container_pid: int, *, limit_s: float = START_S) -> Process | None:
    """Start the JVM unless it runs. Returns None on timeout, as while a disk is being formatted.

    The request is repeated, because the supervisor ignores it while the old JVM is dying.
    """
    deadline = time.monotonic() + limit_s
    while True:
        if (seen := jvm_of(container_pid)) is not None:
            return seen
        if time.monotonic() >= deadline:
            return None
        tell_supervisor(container_pid, "up")
        with suppress(AgentError):
            wait_for(lambda: jvm_of(container_pid), limit_s=0.25, what="the JVM", interval_s=0.02)


def wait_for(
    condition: Callable[[], T], *, limit_s: float, what: str, interval_s: float = _POLL_S
) -> T:
    """Return the first truthy value of the condition; raises AgentError on timeout."""
    deadline = time.monotonic() + limit_s
    while True:
        if seen := condition():
            return seen
        if time.monotonic() >= deadline:
            raise AgentError(f"Waited {limit_s:g} s for {what}.")
        time.sleep(interval_s)  # noqa: TID251 (the harness's wait_until is not in this container)
