"""Commands that limit the throughput of a node's disks through its cgroup, and measure it."""

import os
import subprocess

from fault_agent import AgentError, actions, loop_devices
from fault_agent.cgroups import cgroup_of
from fault_agent.disks import disks_of, scratch_disk
from fault_agent.leases import Action
from fault_agent.processes import PROC
from fault_agent.registry import Response, command, doctor_check, query, reversible, undoes

_TIMED_WRITES = """
echo $$ >"$0/cgroup.procs" || exit
begin=$(date +%s%N)
dd if=/dev/zero of="$1" bs="$2" count="$3" oflag=direct status=none
ended=$?
end=$(date +%s%N)
rm -f "$1"
echo $((end - begin))
exit $ended
"""


@reversible
def disk_limit(container_pid: int, bytes_per_s: int, iops: int, lease: object) -> Response:
    """Limit each disk; 0 is no limit.

    Writes become synchronous. Otherwise the page cache would absorb them, and cgroup v1 would not
    limit their writeback.
    """
    disks = disks_of(container_pid)
    _require_limits(container_pid)
    for disk in disks:
        actions.record(lease, "disk_unlimit", container_pid, resource=disk.name)
        # First, because it flushes.
        _set_synchronous(disk.name, is_on=True)
        _set_limits(container_pid, disk.name, bytes_per_s=bytes_per_s, iops=iops)
    return {}


@command
def disk_unlimit(container_pid: int, lease: object) -> Response:
    return actions.undo_now(lease, "disk_unlimit", container_pid)


@undoes("disk_unlimit")
def _unlimit(action: Action) -> None:
    _set_limits(action.container_pid, action.resource, bytes_per_s=0, iops=0)
    _set_synchronous(action.resource, is_on=False)


def _set_limits(container_pid: int, image_name: str, *, bytes_per_s: int, iops: int) -> None:
    device = loop_devices.device_number(image_name)
    with cgroup_of(container_pid, "blkio") as group:
        for name, line in limit_lines(device, bytes_per_s, iops, is_v2=group.is_v2).items():
            (group.path / name).write_text(line)


def _set_synchronous(image_name: str, *, is_on: bool) -> None:
    with loop_devices.file_system(image_name) as root:
        loop_devices.set_synchronous(root, is_on=is_on)


def limit_lines(device: str, bytes_per_s: int, iops: int, *, is_v2: bool) -> dict[str, str]:
    """Return what to write to each cgroup file."""
    limits = {
        (direction, unit): value
        for direction in ("read", "write")
        for unit, value in (("bps", bytes_per_s), ("iops", iops))
    }
    if is_v2:
        words = (f"{way[0]}{unit}={value or 'max'}" for (way, unit), value in limits.items())
        return {"io.max": f"{device} {' '.join(words)}"}
    return {
        f"blkio.throttle.{way}_{unit}_device": f"{device} {value}"
        for (way, unit), value in limits.items()
    }


@query
def disk_speed(container_pid: int, writes: int, write_bytes: int, timeout_ms: int) -> Response:
    """Time direct writes to the node's first disk, by a process in the node's cgroup.

    They queue behind the broker's writes, so they are left to finish after the timeout.
    """
    target = disks_of(container_pid)[0].beside_folder(f"speed-{os.getpid()}")
    with cgroup_of(container_pid, "blkio") as group:
        arguments = [str(group.path), str(target), str(write_bytes), str(writes)]
        # With the mount option nsdelegate, which systemd sets, a process can move only within its
        # own cgroup namespace. The host's contains both the agent's cgroup and the node's.
        enter = ["nsenter", f"--cgroup={PROC}/1/ns/cgroup"] if group.is_v2 else []
        writer = subprocess.Popen(
            [*enter, "/bin/sh", "-c", _TIMED_WRITES, *arguments],
            pass_fds=[int(group.path.name)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
    try:
        elapsed_ns, message = writer.communicate(timeout=timeout_ms / 1000)
    except subprocess.TimeoutExpired:
        return {"seconds": timeout_ms / 1000}
    if writer.returncode != 0:
        raise AgentError(f"The disk's speed cannot be measured: {message.strip()}")
    return {"seconds": int(elapsed_ns) / 1e9}


def _require_limits(container_pid: int) -> None:
    with cgroup_of(container_pid, "blkio") as group:
        if not all(
            (group.path / name).exists() for name in limit_lines("", 0, 0, is_v2=group.is_v2)
        ):
            raise AgentError("The containers' cgroups have no I/O limits.")


@doctor_check("disk_slow", required=False, scratch="disks")
def _check_limits(container_pid: int) -> None:
    lease = {"id": "doctor-disk", "limit_s": 60}
    with scratch_disk(container_pid):
        try:
            disk_limit(container_pid, 1024**2, 0, lease)
            disk_speed(container_pid, 1, 4096, 20_000)
        finally:
            disk_unlimit(container_pid, lease)
