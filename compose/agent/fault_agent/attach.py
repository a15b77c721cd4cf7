"""Load Java agents into a running HotSpot JVM in another container, and read its MBeans.

This uses HotSpot's attach protocol directly, because `jcmd` needs half a second to start.
"""

import math
import os
import socket
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from fault_agent import AgentError
from fault_agent.processes import (
    PROC,
    Process,
    jvm_of,
    open_files,
    path_inside,
    pid_inside,
    require_jvm,
    send,
    wait_for,
)
from fault_agent.registry import Response, query

MBEANS_JAR = Path("/opt/kafka-chaos/mbeans.jar")
TMP_INSIDE = "/tmp"  # noqa: S108  # readable by any JVM user
LISTENER_S = 10.0
# A JVM accepts commands only between collections, which take seconds each on a busy machine.
COMMAND_S = 25.0
_LAST_THREADS = frozenset({"Signal Dispatch", "VM Periodic Tas"})
"""HotSpot starts these late in its initialisation. The kernel keeps 15 characters of a name."""


def load(target: Process, jar: Path, argument: str) -> str:
    """Load a Java agent into a JVM and return the JVM's output.

    Raises:
        AgentError: the JVM is frozen, is not HotSpot, or rejected the agent.
    """
    inside = copy_jar(target.pid, jar)
    output = command(target, "load", "instrument", "false", f"{inside}={argument}")
    code = output.rpartition(":")[2].strip()
    if code != "0":
        raise AgentError(f"The JVM {target.pid} did not load the agent: {output or code}.")
    return output


def prepare(target: Process, jar: Path) -> None:
    """Do the steps of `load` that change nothing in the JVM, and raise if one fails."""
    copy_jar(target.pid, jar)
    _listening_socket(target)


def is_initialised(target: Process) -> bool:
    """Return whether a new JVM can load agents. Before that, the attach signal would kill it."""
    return _LAST_THREADS.issubset(_thread_names(target.pid)) and any(
        path.endswith(".jar") for path in open_files(target.pid)
    )


def await_initialised(target: Process) -> None:
    wait_for(
        lambda: is_initialised(target),
        limit_s=COMMAND_S,
        what=f"the JVM {target.pid} to initialise",
    )


def await_jvm(container_pid: int) -> Process:
    """Return the JVM of a container that has just started, once it can load agents."""
    wait_for(lambda: jvm_of(container_pid), limit_s=COMMAND_S, what="a JVM", interval_s=0.05)
    target = require_jvm(container_pid)
    await_initialised(target)
    return target


@query
def mbeans(container_pid: int, names: tuple[str, ...]) -> Response:
    if not names or any("\n" in name for name in names):
        raise AgentError("Name one MBean or more, each on one line.")
    return {
        "values": [
            {"name": name, "attribute": attribute, "value": value}
            for name, attribute, value in _read_mbeans(require_jvm(container_pid), names)
            if math.isfinite(value)  # JSON has no infinity or NaN
        ]
    }


def _read_mbeans(target: Process, names: Sequence[str]) -> list[tuple[str, str, float]]:
    """Return object name, attribute and value of each numeric attribute; names may be patterns."""
    # The agent's pid keeps concurrent requests apart.
    inside = f"{TMP_INSIDE}/kafka-chaos-mbeans-{os.getpid()}"
    request = path_inside(target.pid, inside)
    response = request.with_name(f"{request.name}.out")
    request.write_text("".join(f"{name}\n" for name in names))
    request.chmod(0o644)
    # A non-root JVM may be unable to create the file, but can write to an existing one.
    response.touch()
    response.chmod(0o666)
    try:
        load(target, MBEANS_JAR, inside)
        rows = [line.split("\t") for line in response.read_text().splitlines()]
        for name, error, _ in rows:
            if name == "!":
                raise AgentError(f"The JVM {target.pid} rejected the object names: {error}.")
        return [(name, attribute, float(number)) for name, attribute, number in rows]
    finally:
        request.unlink(missing_ok=True)
        response.unlink(missing_ok=True)


def command(target: Process, *arguments: str) -> str:
    """Send one command of the attach protocol and return its output."""
    path = _listening_socket(target)
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(COMMAND_S)
        try:
            connection.connect(path)
            # Protocol version, then the command and always three arguments.
            padded = [*arguments, "", "", ""][:4]
            connection.sendall(b"".join(argument.encode() + b"\0" for argument in ["1", *padded]))
            response = b""
            while part := connection.recv(65536):
                response += part
        except TimeoutError as error:
            raise AgentError(
                f"The JVM {target.pid} did not respond within {COMMAND_S:g} s. "
                "It is paused, or the machine is overloaded."
            ) from error
        except OSError as error:
            raise AgentError(
                f"The JVM {target.pid} closed the attach connection: {error}."
            ) from error
    status, _, output = response.decode(errors="replace").partition("\n")
    if status != "0":
        raise AgentError(
            f"The JVM {target.pid} refused {arguments[0]}: {output.strip() or status}."
        )
    return output.strip()


def _thread_names(pid: int) -> set[str]:
    names = set()
    with suppress(FileNotFoundError, ProcessLookupError):
        for task in (PROC / str(pid) / "task").iterdir():
            names.add((task / "comm").read_text(errors="replace").strip())
    return names


def _listening_socket(target: Process) -> str:
    inside = pid_inside(target.pid)
    folder = path_inside(target.pid, TMP_INSIDE)
    path = folder / f".java_pid{inside}"
    if not path.exists():
        # With this file in place SIGQUIT means "listen" and not "dump your threads".
        trigger = folder / f".attach_pid{inside}"
        trigger.touch()
        try:
            send(target, "SIGQUIT")
            wait_for(path.exists, limit_s=LISTENER_S, what=f"the JVM {target.pid} to listen")
        finally:
            trigger.unlink(missing_ok=True)
    return str(path)


def copy_jar(pid: int, jar: Path) -> str:
    """Copy a jar into the container of a process, and return its path there."""
    content = jar.read_bytes()
    inside = f"{TMP_INSIDE}/kafka-chaos-{jar.name}"
    path = path_inside(pid, inside)
    if path.exists() and path.read_bytes() == content:
        return inside
    # Replace by rename, because a JVM may have the old file mapped.
    temporary = path.with_suffix(f".{os.getpid()}")
    temporary.write_bytes(content)
    temporary.chmod(0o644)
    temporary.rename(path)
    return inside
