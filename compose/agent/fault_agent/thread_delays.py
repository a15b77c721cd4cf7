"""Commands that delay a JVM's threads. failpoints/Delays.java describes the files.

As a program, this module attaches to each JVM of a container while the delays are armed.
"""

import subprocess
import sys
import threading
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path

from fault_agent import AgentError, actions, attach
from fault_agent.failpoints import BYTEMAN_JAR, JAR, folder_inside, read_error, write_armed
from fault_agent.processes import Process, is_living, jvm_of, path_inside, pid_inside
from fault_agent.registry import Response, query, reversible

_POLL_S = 0.2


@reversible
def delay_threads(  # noqa: PLR0913 (the fields of the command)
    container_pid: int,
    lease: object,
    *,
    name: str,
    classes: str,
    class_count: int,
    longest_ms: int,
    seed: int,
    only: tuple[str, ...] = (),
) -> Response:
    """Arm the delays, even if the JVM is frozen or down. `failpoint_disarm` ends them."""
    settings = {
        "action": "delay",
        "classes": classes,
        "class_count": class_count,
        "seed": seed,
        "longest_ms": longest_ms,
        "only": " ".join(only),
        "origin_ns": time.monotonic_ns(),
    }
    lines = [f"{key}={value}" for key, value in settings.items()]
    if min(class_count, longest_ms) < 1 or not all(line.isprintable() for line in lines):
        raise AgentError("Delays need class_count and longest_ms above 0, and no line breaks.")
    folder = path_inside(container_pid, folder_inside(name))
    attach.copy_jar(container_pid, BYTEMAN_JAR)
    actions.record(lease, "failpoint", container_pid, resource=name)
    write_armed(folder, "\n".join(lines))
    subprocess.Popen(
        [sys.executable, "-SE", "-m", __name__, str(container_pid), name],
        cwd=Path(__file__).parents[1],
        start_new_session=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    return {}


@query
def thread_delays(container_pid: int, name: str) -> Response:
    """Add up the reports of the container's JVMs. A killed one's last 250 ms are missing."""
    folder = path_inside(container_pid, folder_inside(name))
    jvm, reports = jvm_of(container_pid), sorted(folder.glob("delays-*"))
    running = ""
    # It may exit at any moment. A frozen one ends its delays as soon as it continues.
    with suppress(AgentError):
        running = f"delays-{pid_inside(jvm.pid)}" if jvm and jvm.state != "T" else ""
    hits, delayed_ns, states = Counter[str](), 0, dict[str, str]()
    for report in reports:
        (states[report.name], total_ns), *points = map(
            str.split, report.read_text("utf-8").splitlines()
        )
        delayed_ns += int(total_ns)
        for point, count in points:
            hits[point] += int(count)
    return {
        "hits": +hits,
        "delayed_s": delayed_ns / 1e9,
        "rule_error": read_error(folder),
        "jvms": len(reports),
        "state": states.get(running, "unattached") if running else None,
    }


def attach_while_armed(container_pid: int, name: str) -> None:
    """Load the agent into the running JVM and into each later one."""
    folder = path_inside(container_pid, folder_inside(name))
    attached: Process | None = None
    while (folder / "armed").exists():
        if attached is None or not is_living(attached.pid, attached.start_ticks):
            attached = _attach(container_pid, name)
        threading.Event().wait(_POLL_S)


def _attach(container_pid: int, name: str) -> Process | None:
    jvm = jvm_of(container_pid)
    if jvm is None or jvm.state == "T":
        return None
    try:
        attach.await_initialised(jvm)
        attach.load(jvm, JAR, folder_inside(name))
    except (AgentError, OSError):
        # Another fault has killed or frozen it.
        return None
    return jvm


if __name__ == "__main__":
    attach_while_armed(int(sys.argv[1]), sys.argv[2])
