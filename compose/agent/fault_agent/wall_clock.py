"""Commands that shift and read the wall clock of a JVM that was started through faketime/java."""

import time
from datetime import datetime

from fault_agent import AgentError, actions, attach
from fault_agent.leases import Action, Leases
from fault_agent.processes import path_inside, require_jvm, wait_for
from fault_agent.registry import Response, command, doctor_check, query, reversible, undoes

_KIND = "clock_shift"
_OFFSET_FILE = "/run/kafka-chaos/clock-offset"
_DOCTOR_SHIFT_S = 3600


@reversible
def shift_clock(container_pid: int, by_s: int, lease: object) -> Response:
    """Set the offset of a container's JVMs from the real time. It takes effect within 2 s."""
    if not path_inside(container_pid, _OFFSET_FILE).exists():
        raise AgentError("The node was not started with libfaketime.")
    if Leases().actions_on(container_pid, _KIND):
        raise AgentError("Another fault already shifts this node's clock: heal it first.")
    actions.record(lease, _KIND, container_pid)
    _write_offset(container_pid, by_s)
    return {}


@command
def restore_clock(lease: object) -> Response:
    return actions.undo_now(lease, _KIND)


@query
def clock_offset(container_pid: int) -> Response:
    """Return bounds on how far the JVM's own clock is ahead of the real time."""
    jvm = require_jvm(container_pid)
    before_s = time.clock_gettime(time.CLOCK_REALTIME)
    output = attach.command(jvm, "jcmd", "VM.uptime -date")
    after_s = time.clock_gettime(time.CLOCK_REALTIME)
    shown_s = datetime.strptime(output.partition(": ")[0], "%Y-%m-%dT%H:%M:%S.%f%z").timestamp()
    return {"min_s": shown_s - after_s, "max_s": shown_s - before_s}


@undoes(_KIND)
def _restore(action: Action) -> str | None:
    _write_offset(action.container_pid, 0)
    return None


def _write_offset(container_pid: int, by_s: int) -> None:
    # Replace by rename, because the JVM reads the file every second.
    path = path_inside(container_pid, _OFFSET_FILE)
    temporary = path.with_suffix(".tmp")
    temporary.write_text(f"{by_s:+d}\n")
    temporary.rename(path)


@doctor_check("clock shift", required=False, scratch="jvm")
def _check_shift(container_pid: int) -> None:
    lease = {"id": "doctor-clock", "limit_s": 60}
    attach.await_jvm(container_pid)
    try:
        shift_clock(container_pid, _DOCTOR_SHIFT_S, lease)
        wait_for(
            lambda: clock_offset(container_pid)["max_s"] > _DOCTOR_SHIFT_S / 2,
            limit_s=attach.COMMAND_S,
            what="the clock of a JVM to move",
            interval_s=0.1,
        )
    finally:
        restore_clock(lease)
