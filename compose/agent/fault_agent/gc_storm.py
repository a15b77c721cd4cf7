"""Commands that force garbage collections in a JVM and read the pauses from its GC log."""

import re
from contextlib import suppress
from pathlib import Path

from fault_agent import AgentError, actions, attach
from fault_agent.files import open_regular_file
from fault_agent.leases import Action
from fault_agent.processes import exact_process, process_fields, require_jvm
from fault_agent.registry import Response, command, doctor_check, query, reversible, undoes

_JAR = Path("/opt/kafka-chaos/gcstorm.jar")
_PAUSE = re.compile(rb"\] *GC\(\d+\) Pause .*?(\d+\.\d+)ms")


@reversible
def gc_storm(
    container_pid: int,
    duration_ms: int,
    nodes: int = 0,
    collecting_ms: int = 0,
    long_ms: int = 0,
    lease: object = None,
) -> Response:
    """Start back-to-back collections; GcStorm.java explains the parameters."""
    if duration_ms <= 0 or min(nodes, collecting_ms, long_ms) < 0:
        raise AgentError(
            f"A storm cannot last {duration_ms} ms with {nodes} nodes and {collecting_ms} ms of "
            "collections."
        )
    target = require_jvm(container_pid)
    # First, because the undo could not attach either.
    attach.prepare(target, _JAR)
    actions.record(lease, "gc_stop", container_pid, jvm=target)
    output = attach.load(target, _JAR, f"{duration_ms}:{nodes}:{collecting_ms}:{long_ms}")
    return {"process": process_fields(target), "said": output}


@command
def gc_stop(container_pid: int, lease: object) -> Response:
    """Stop the collections started under the lease; without any, the JVM is not touched."""
    return actions.undo_now(lease, "gc_stop", container_pid)


@query
def gc_pauses(container_pid: int, path: str, offset: int = 0) -> Response:
    """Return the stop-the-world pauses in a GC log from a byte offset on."""
    text = b""
    with suppress(FileNotFoundError), open_regular_file(container_pid, path) as file:
        file.seek(offset)
        text = file.read()
    return {"pauses_s": [float(match[1]) / 1000 for match in _PAUSE.finditer(text)]}


@reversible
def gc_log(container_pid: int, path: str, lease: object) -> Response:
    """Have a JVM log its collections to a file, until `end_gc_log` or the end of the lease."""
    target = require_jvm(container_pid)
    attach.prepare(target, _JAR)
    actions.record(lease, "end_gc_log", container_pid, jvm=target, resource=path)
    attach.command(target, "jcmd", f"VM.log output={path} what=gc decorators=uptimemillis,tags")
    return {}


@command
def end_gc_log(container_pid: int, lease: object) -> Response:
    return actions.undo_now(lease, "end_gc_log", container_pid)


@undoes("end_gc_log")
def _end_log(action: Action) -> str | None:
    target = exact_process(action.pid, action.start_ticks)
    if target is None:
        return "the process is gone"
    attach.command(target, "jcmd", f"VM.log output={action.resource} what=all=off")
    return None


@undoes("gc_stop")
def _stop(action: Action) -> str | None:
    target = exact_process(action.pid, action.start_ticks)
    if target is None:
        return "the process is gone"
    attach.load(target, _JAR, "stop")
    return None


@doctor_check("GC pauses", required=False, scratch="jvm")
def _check_storm(container_pid: int) -> None:
    lease = {"id": "doctor-gc", "limit_s": 60}
    attach.await_jvm(container_pid)
    try:
        gc_storm(container_pid, 10, nodes=1, lease=lease)
    finally:
        gc_stop(container_pid, lease)
