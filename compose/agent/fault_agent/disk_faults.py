"""Commands that freeze, fill, fail, crash and wipe a node's file systems, and repair them."""

import errno
import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path

from fault_agent import AgentError, actions, loop_devices
from fault_agent.batches import batches
from fault_agent.disks import Disk, disk_probe, disks_of, scratch_disk
from fault_agent.ends import segment_end
from fault_agent.leases import Action
from fault_agent.loop_devices import Shutdown, file_system
from fault_agent.parallel import in_parallel
from fault_agent.processes import jvm_of, path_inside, require_no_jvm, send, start_jvm
from fault_agent.registry import Response, command, doctor_check, reversible, undoes
from fault_agent.tails import logs_in

_BLOCK_BYTES = 4096
_FILLER = "filler"
_MARKER = b"kafka-chaos" * 1000

_Segments = Mapping[str, tuple[int, int]]
"""A log's segments, oldest first: the end offset and the size in bytes, by file name."""


@reversible
def disk_freeze(container_pid: int, lease: object) -> Response:
    for disk in disks_of(container_pid):
        actions.record(lease, "disk_thaw", container_pid, resource=disk.name)
        with file_system(disk.name) as root:
            loop_devices.freeze(root)
    return {}


@command
def disk_thaw(container_pid: int, lease: object) -> Response:
    return actions.undo_now(lease, "disk_thaw", container_pid)


@undoes("disk_thaw", outlives_container=True)
def _thaw(action: Action) -> str | None:
    if action.resource not in loop_devices.attached_images().values():
        return "the device is detached"
    with file_system(action.resource) as root:
        return None if loop_devices.thaw(root) else "it was not frozen"


@command
def disk_fill(container_pid: int, folder: str, lease: object) -> Response:
    """Allocate every free block of one disk. Its image does not grow."""
    (disk,) = _record_repair(lease, disks_of(container_pid, [folder]))
    with file_system(disk.name) as root:
        filler = os.open(_FILLER, os.O_WRONLY | os.O_CREAT, 0o600, dir_fd=root)
        try:
            return {"filled_bytes": _allocate_all(filler, disk.size_mib * 1024**2)}
        finally:
            os.close(filler)


def _allocate_all(descriptor: int, step_bytes: int) -> int:
    size_bytes = 0
    while step_bytes >= _BLOCK_BYTES:
        try:
            os.posix_fallocate(descriptor, size_bytes, step_bytes)
            size_bytes += step_bytes
        except OSError as error:
            if error.errno != errno.ENOSPC:
                raise
            step_bytes //= 2
    return size_bytes


@command
def disk_fail(container_pid: int, folder: str, lease: object) -> Response:
    """Flush one disk and make it return EIO."""
    (disk,) = _record_repair(lease, disks_of(container_pid, [folder]))
    with file_system(disk.name) as root:
        loop_devices.shut_down(root, Shutdown.FLUSHED)
    return {}


@command
def disk_repair(container_pid: int, lease: object) -> Response:
    return actions.undo_now(lease, "disk_repair", container_pid)


def _record_repair(lease: object, disks: Sequence[Disk]) -> Sequence[Disk]:
    # One action for all disks, because the actions of a lease are undone in parallel.
    data = {"disks": [asdict(disk) for disk in disks]}
    actions.record(lease, "disk_repair", disks[0].container_pid, data=data)
    return disks


@undoes("disk_repair", on_shutdown=False)
def _repair(action: Action) -> None:
    """Remount and restart: Kafka brings a failed log directory online only at startup."""
    if (target := jvm_of(action.container_pid)) is not None:
        # It may be exiting by itself.
        with suppress(AgentError):
            send(target, "SIGKILL")
    for disk in (Disk(**fields) for fields in action.data["disks"]):
        disk.unmount()
        disk.mount()
        with file_system(disk.name) as root, suppress(FileNotFoundError):
            os.unlink(_FILLER, dir_fd=root)
            # ext4 reuses freed blocks only after a journal commit.
            os.fsync(root)
    start_jvm(action.container_pid)


@command
def disk_crash(container_pid: int, lease: object) -> Response:
    """Drop whatever a dead node's file systems have not yet written to their devices."""
    disks = disks_of(container_pid)
    response = _remount(lease, disks, _crash)
    return response | {
        "synced_kept": all(_has_marker(disk, "synced") for disk in disks),
        "unsynced_lost": not any(_has_marker(disk, "unsynced") for disk in disks),
    }


def _crash(disk: Disk) -> None:
    synced, unsynced = disk.beside_folder("synced"), disk.beside_folder("unsynced")
    for marker in (synced, unsynced):
        marker.unlink(missing_ok=True)
    with file_system(disk.name) as root:
        with synced.open("xb", buffering=0) as file:
            file.write(_MARKER)
            os.fsync(file.fileno())
        os.fsync(root)
        with unsynced.open("xb") as file:
            file.write(_MARKER)
        loop_devices.shut_down(root, Shutdown.UNFLUSHED)
    disk.unmount()


def _has_marker(disk: Disk, name: str) -> bool:
    path = disk.beside_folder(name)
    return path.exists() and path.read_bytes() == _MARKER


@command
def disk_wipe(container_pid: int, folders: tuple[str, ...], lease: object) -> Response:
    """Give a dead node new, empty file systems for these log directories."""
    if not folders:
        raise AgentError("Name the log directories to wipe.")
    disks = disks_of(container_pid, folders)
    response = _remount(lease, disks, _wipe)
    return response | {
        "files": sum(len(os.listdir(path_inside(container_pid, f))) for f in folders)
    }


def _wipe(disk: Disk) -> None:
    disk.unmount()
    disk.format()


def _remount(lease: object, disks: Sequence[Disk], destroy: Callable[[Disk], None]) -> Response:
    """Call `destroy`, which unmounts a disk, mount it again, and return what each log lost."""
    container_pid = disks[0].container_pid
    require_no_jvm(container_pid, "its disks cannot be remounted")
    before = _read_logs(disks, {})
    _record_repair(lease, disks)
    in_parallel([partial(destroy, disk) for disk in disks])
    in_parallel([disk.mount for disk in disks])
    actions.discard(lease, "disk_repair", container_pid)
    after = _read_logs(disks, before)
    losses = {name: loss(segments, after.get(name, {})) for name, segments in before.items()}
    return {"logs": {name: lost for name, lost in losses.items() if lost}}


def _read_logs(disks: Sequence[Disk], before: Mapping[str, _Segments]) -> dict[str, _Segments]:
    return {
        log.folder.name: {
            segment.stem: read_segment(segment, before.get(log.folder.name, {}).get(segment.stem))
            for segment in log.segments()
        }
        for disk in disks
        for log in logs_in(path_inside(disk.container_pid, disk.folder))
    }


def read_segment(segment: Path, before: tuple[int, int] | None) -> tuple[int, int]:
    """Return a segment's end offset and size. If they have changed, its index is not trusted."""
    size = segment.stat().st_size
    with suppress(AgentError):
        if before in (None, indexed := (segment_end(segment), size)):
            return indexed
    end = int(segment.stem)
    with segment.open("rb") as file, suppress(AgentError):
        for batch in batches(file, size, segment.name):
            end = batch.last_offset + 1
    return end, size


def loss(before: _Segments, after: _Segments) -> dict[str, int] | None:
    """Return a log's end offsets and lost bytes; None if it lost no record.

    The log counts as ending in the first segment that lost records, even if a later one survived.
    """
    for name, (end, _) in before.items():
        end_after, _ = after.get(name, (int(name), 0))
        if end_after < end:
            sizes = [sum(size for _, size in log.values()) for log in (before, after)]
            end_before = max(end for end, _ in before.values())
            return {"end_before": end_before, "end_after": end_after, "bytes": sizes[0] - sizes[1]}
    return None


@doctor_check("disk faults", required=False, scratch="disks")
def _check_loop_devices(container_pid: int) -> None:
    lease = {"id": "doctor-disk", "limit_s": 60}
    with scratch_disk(container_pid) as disk:
        try:
            disk_freeze(container_pid, lease)
        finally:
            disk_thaw(container_pid, lease)
        disk_crash(container_pid, None)
        # Without a lease, whose repair would start a JVM.
        disk_fill(container_pid, disk.folder, None)
        disk_fail(container_pid, disk.folder, None)
        if disk_probe(container_pid, 20_000)["writes"][disk.folder] != "I/O error":
            raise AgentError("A file system was shut down, but writes to it do not fail.")
