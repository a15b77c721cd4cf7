"""Commands that limit a container's CPU time with its cgroup's quota, and set its weight."""

import os
import time
from pathlib import Path

from fault_agent import AgentError, actions, processes
from fault_agent.cgroups import Cgroup, cgroup_of
from fault_agent.leases import Action, Leases
from fault_agent.registry import Response, command, doctor_check, query, reversible, undoes

_KIND = "cpu_limit"
_V1_PERIOD = "cpu.cfs_period_us"
_MIN_QUOTA_US = 1000


@reversible
def cpu_limit(container_pid: int, percent: float, lease: object) -> Response:
    """Limit a container to `percent` of one core."""
    if Leases().actions_on(container_pid, _KIND):
        raise AgentError("Another fault already limits this node's CPU: heal it first.")
    with cgroup_of(container_pid, "cpu") as group:
        file = _quota_file(group)
        before = file.read_text().strip()
        period_us = int(before.split()[1] if group.is_v2 else (group.path / _V1_PERIOD).read_text())
        actions.record(lease, _KIND, container_pid, data={"quota": before})
        file.write_text(str(max(_MIN_QUOTA_US, round(period_us * percent / 100))))
    return {}


@command
def cpu_unlimit(lease: object) -> Response:
    """Restore the quotas that the lease has changed."""
    return actions.undo_now(lease, _KIND)


@query
def cpu_usage(container_pid: int) -> Response:
    """Return the JVM's CPU time from the process table, and the scheduler's throttle count."""
    with cgroup_of(container_pid, "cpu") as group:
        counts = dict(line.split() for line in (group.path / "cpu.stat").read_text().splitlines())
    jvm = processes.jvm_of(container_pid)
    return {
        "pid": jvm and jvm.pid,
        "cpu_s": _cpu_s(jvm.pid) if jvm else 0.0,
        "throttled_periods": int(counts.get("nr_throttled", 0)),
        "at_ns": time.monotonic_ns(),
    }


@query
def cpu_weight(container_pid: int) -> Response:
    """Return a container's CPU weight, in the unit of its cgroup version."""
    with cgroup_of(container_pid, "cpu") as group:
        return {"weight": int(_weight_file(group).read_text())}


@command
def set_cpu_weight(container_pid: int, weight: int) -> Response:
    with cgroup_of(container_pid, "cpu") as group:
        _weight_file(group).write_text(str(weight))
    return {}


def _weight_file(group: Cgroup) -> Path:
    return group.path / ("cpu.weight" if group.is_v2 else "cpu.shares")


def _cpu_s(pid: int) -> float:
    fields = (processes.PROC / str(pid) / "stat").read_text().rpartition(")")[2].split()
    user_ticks, system_ticks = fields[11:13]
    return (int(user_ticks) + int(system_ticks)) / os.sysconf("SC_CLK_TCK")


def _quota_file(group: Cgroup) -> Path:
    file = group.path / ("cpu.max" if group.is_v2 else "cpu.cfs_quota_us")
    if not file.exists():
        raise AgentError("The container's cgroup has no CPU quota (CONFIG_CFS_BANDWIDTH).")
    return file


@undoes(_KIND)
def _restore_quota(action: Action) -> str | None:
    with cgroup_of(action.container_pid, "cpu") as group:
        file = _quota_file(group)
        if file.read_text().strip() == action.data["quota"]:
            return "the quota is unchanged"
        file.write_text(action.data["quota"])
    return None


@doctor_check("CPU limit", required=False)
def _check_quota(container_pid: int) -> None:
    lease = {"id": "doctor-cpu", "limit_s": 30}
    try:
        cpu_limit(container_pid, 50, lease)
        cpu_usage(container_pid)
    finally:
        cpu_unlimit(lease)
