"""Commands that inspect, signal and restart a broker's JVM."""

import os
import time

from fault_agent import AgentError, actions, attach
from fault_agent.leases import Action
from fault_agent.pods import IN_POD
from fault_agent.processes import (
    command_line,
    exact_process,
    jvm_of,
    open_files,
    pid_inside,
    process,
    process_fields,
    require_jvm,
    send,
    start_jvm,
    tell_supervisor,
    wish_of,
)
from fault_agent.registry import Response, command, doctor_check, query, undoes

_SIGNALS = ("SIGKILL", "SIGTERM", "SIGSTOP", "SIGCONT", "SIGQUIT")
_UNDO_KINDS = {"SIGSTOP": "continue", "SIGKILL": "start", "SIGTERM": "start"}


@query
def state(container_pid: int) -> Response:
    target = jvm_of(container_pid)
    return {
        "process": process_fields(target),
        "started_ns": target and _monotonic_ns(target.start_ticks),
        "container": process(container_pid) is not None,
        "wish": wish_of(container_pid),
    }


def _monotonic_ns(ticks_since_boot: int) -> int:
    slept_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME) - time.monotonic_ns()
    return ticks_since_boot * 10**9 // os.sysconf("SC_CLK_TCK") - slept_ns


@query
def jvm(container_pid: int) -> Response:
    target = jvm_of(container_pid)
    if target is None:
        return {"pid_inside": None, "words": [], "jars": []}
    return {
        "pid_inside": pid_inside(target.pid),
        "words": command_line(target.pid),
        "jars": [path for path in open_files(target.pid) if path.endswith(".jar")],
    }


@command
def signal(container_pid: int, signal: str, lease: object = None) -> Response:
    """Signal the JVM and wait for the effect."""
    if signal not in _SIGNALS:
        raise AgentError(f"The signal {signal!r} is not one of {', '.join(_SIGNALS)}.")
    if signal == "SIGCONT" and jvm_of(container_pid) is None:
        actions.discard(lease, "continue", container_pid)
        return {"process": None, "gone": True}
    target = require_jvm(container_pid)
    # Without a supervisor, the kubelet starts the next JVM.
    if signal == "SIGSTOP" or (signal in _UNDO_KINDS and not os.environ.get(IN_POD)):
        actions.record(lease, _UNDO_KINDS[signal], container_pid, jvm=target)
    at_ns = send(target, signal)
    if signal == "SIGCONT":
        actions.discard(lease, "continue", container_pid)
    return {"at_ns": at_ns, "process": process_fields(target), "gone": signal == "SIGKILL"}


@command
def start_process(container_pid: int, lease: object = None) -> Response:
    """Have the supervisor start the JVM."""
    for action in actions.recorded(lease, "start") if lease is not None else ():
        if action.container_pid == container_pid:
            _require_exited(action)
    started = start_jvm(container_pid)
    actions.discard(lease, "start", container_pid)
    return {"process": process_fields(started)}


@command
def hold_down(container_pid: int, lease: object = None) -> Response:
    """Keep the supervisor from starting the JVM."""
    actions.record(lease, "start", container_pid)
    tell_supervisor(container_pid, "down")
    return {"process": process_fields(jvm_of(container_pid))}


@undoes("continue")
def _continue(action: Action) -> str | None:
    target = exact_process(action.pid, action.start_ticks)
    if target is None:
        return "the process is gone"
    send(target, "SIGCONT")
    return None


@undoes("start", on_shutdown=False)
def _start(action: Action) -> str | None:
    _require_exited(action)
    was_running = jvm_of(action.container_pid) is not None
    if start_jvm(action.container_pid) is None:
        raise AgentError(f"No JVM started in the container of process {action.container_pid}.")
    return "it was already running" if was_running else None


def _require_exited(action: Action) -> None:
    """Refuse while the signalled JVM still runs, because the supervisor would ignore a start."""
    running = jvm_of(action.container_pid)
    if running and (running.pid, running.start_ticks) == (action.pid, action.start_ticks):
        raise AgentError(f"The JVM {running.pid} has not exited yet.")


@doctor_check("process access")
def _check_pid_namespace(container_pid: int) -> None:
    if process(container_pid) is None:
        raise AgentError(
            "The agent cannot see the processes of other containers: they are in another pid "
            "namespace (is Docker rootless?)."
        )


@doctor_check("signals", scratch="jvm")
def _check_signals(container_pid: int) -> None:
    attach.await_jvm(container_pid)
    signal(container_pid, "SIGSTOP")
    signal(container_pid, "SIGCONT")
