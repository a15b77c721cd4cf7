"""Give nodes file systems of their own, probe them, and release them."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from fault_agent import AgentError, leases, loop_devices
from fault_agent.arguments import call
from fault_agent.parallel import in_parallel
from fault_agent.processes import path_inside, require_container, wait_for
from fault_agent.registry import Response, command, query

MIB = 1024**2
HOST_RESERVE_BYTES = 2048 * MIB
"""What must stay free on the host after the images have been allocated."""

_PROJECT = re.compile(r"kc-[0-9a-f]{8}")
_WRITE = 'dd if=/dev/zero of="$0" bs=64k count=1 status=none; ended=$?; rm -f "$0"; exit $ended'
_WRITE_ERRORS = {"No space left on device": "no space", "Input/output error": "I/O error"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Disk:
    """One file system of a node. Paths are those in the node's container.

    `folder` is the directory that Kafka uses. Its parent is the mount point, because Kafka refuses
    a log directory that contains `lost+found`.
    """

    container_pid: int
    image: str
    folder: str
    size_mib: int

    @property
    def name(self) -> str:
        """The image's file name, which is unique on the host."""
        return Path(self.image).name

    @property
    def mount_point(self) -> str:
        return str(Path(self.folder).parent)

    def beside_folder(self, name: str) -> Path:
        """Return the agent's path for a file that Kafka does not see, through the node's mount."""
        return path_inside(self.container_pid, f"{self.mount_point}/{name}")

    def format(self) -> None:
        image = path_inside(self.container_pid, self.image)
        image.unlink(missing_ok=True)
        loop_devices.create_image(image, self.size_mib * MIB)

    def mount(self) -> None:
        """Mount it and create `folder`, for which the node's start command waits."""
        image = path_inside(self.container_pid, self.image)
        loop_devices.mount(image, self.container_pid, self.mount_point)
        with loop_devices.file_system(self.name) as root:
            with suppress(FileExistsError):
                os.mkdir(Path(self.folder).name, dir_fd=root)
            os.fsync(root)

    def unmount(self) -> None:
        loop_devices.unmount(self.name, self.container_pid, self.mount_point)


@command
def disks_create(disks: tuple[object, ...]) -> Response:
    """Create and mount the disks of all nodes, or none if the host lacks the space."""
    wanted = [call(Disk, disk) for disk in disks]
    require_space(wanted)
    in_parallel([disk.format for disk in wanted])
    for container_pid in {disk.container_pid for disk in wanted}:
        own = [asdict(disk) for disk in wanted if disk.container_pid == container_pid]
        _record_path(container_pid).write_text(json.dumps(own))
    in_parallel([disk.mount for disk in wanted])
    return {}


def require_space(disks: Sequence[Disk]) -> None:
    # The images are in Docker volumes, which share one file system.
    folder = path_inside(disks[0].container_pid, disks[0].image).parent
    free_bytes = shutil.disk_usage(folder).free
    needed_mib = sum(disk.size_mib for disk in disks)
    if needed_mib * MIB + HOST_RESERVE_BYTES > free_bytes:
        raise AgentError(
            f"they need {needed_mib:,} MiB and {HOST_RESERVE_BYTES // MIB:,} MiB must stay free, "
            f"but Docker's storage has {free_bytes // MIB:,} MiB: lower --disk-mib or free space."
        )


def disks_of(container_pid: int, folders: Sequence[str] = ()) -> list[Disk]:
    """Return the disks that this agent gave a node: those of `folders`, or all."""
    require_container(container_pid)
    try:
        recorded = json.loads(_record_path(container_pid).read_text())
    except FileNotFoundError:
        raise AgentError("The node has no file systems of its own.") from None
    by_folder = {disk["folder"]: Disk(**disk) for disk in recorded}
    for folder in folders:
        if folder not in by_folder:
            raise AgentError(f"{folder} is not on a file system of its own.")
    return [by_folder[folder] for folder in folders or by_folder]


def _record_path(container_pid: int) -> Path:
    folder = leases.FOLDER / "disks"
    folder.mkdir(parents=True, exist_ok=True)
    return folder / f"{container_pid}.json"


@query
def disk_probe(container_pid: int, timeout_ms: int, folders: tuple[str, ...] = ()) -> Response:
    """Write a small file to each disk, through the node's own mounts."""
    disks = disks_of(container_pid, folders)
    results = in_parallel([partial(_try_write, disk, timeout_ms / 1000) for disk in disks])
    return {"writes": {disk.folder: result for disk, result in zip(disks, results, strict=True)}}


def _try_write(disk: Disk, timeout_s: float) -> str:
    # A separate process, because a write to a frozen file system cannot be interrupted.
    writer = subprocess.Popen(
        ["/bin/sh", "-c", _WRITE, str(disk.beside_folder(f"probe-{os.getpid()}"))],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
    )
    try:
        _, message = writer.communicate(timeout=timeout_s)
    except subprocess.TimeoutExpired:
        return "blocked"
    if writer.returncode == 0:
        return "written"
    return next((word for text, word in _WRITE_ERRORS.items() if text in message), message.strip())


@command
def disks_release(project: str, await_detached: bool = False) -> Response:  # noqa: FBT001, FBT002 (JSON)
    """Thaw a cluster's file systems, whether or not its containers and its agent still exist.

    A frozen file system keeps its writers from exiting, and its device from being detached.
    """
    if not _PROJECT.fullmatch(project):
        raise AgentError(f"{project!r} is not the name of a built-in cluster.")

    def images() -> list[str]:
        return [name for name in loop_devices.attached_images().values() if _is_of(project, name)]

    thawed = []
    for name in images():
        # It may be detached at any moment, or have been shut down.
        with suppress(AgentError, OSError), loop_devices.file_system(name) as root:
            if loop_devices.thaw(root):
                thawed.append(name)
    if await_detached:
        what = f"the loop devices of {project} to be detached"
        wait_for(lambda: not images(), limit_s=loop_devices.DETACH_S, what=what, interval_s=0.05)
    return {"thawed": thawed}


def _is_of(project: str, image_name: str) -> bool:
    return image_name.startswith(f"{project}-") and image_name.endswith(".img")


@contextmanager
def scratch_disk(container_pid: int) -> Iterator[Disk]:
    """Give the scratch container of a `doctor_check` a small disk."""
    disk = Disk(
        container_pid=container_pid,
        image=f"/kafka-chaos-doctor-{container_pid}.img",
        folder="/mnt/disk/data",
        size_mib=16,
    )
    try:
        disks_create((asdict(disk),))
        yield disk
    finally:
        disk.unmount()
        path_inside(container_pid, disk.image).unlink(missing_ok=True)
