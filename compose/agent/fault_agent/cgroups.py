"""Open the cgroup of a broker's container for writing.

Docker shows the agent only its own cgroups, read-only, so the hierarchy is mounted again. The mount
is detached at once and lasts as long as the folder is open.
"""

import ctypes
import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from fault_agent import AgentError, processes
from fault_agent.parallel import in_parallel

_CLONE_NEWCGROUP = 0x02000000
_MNT_DETACH = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class Cgroup:
    path: Path
    is_v2: bool


@contextmanager
def cgroup_of(container_pid: int, controller: str) -> Iterator[Cgroup]:
    """Yield a container's own cgroup for a controller, by its v1 name such as "cpu" or "blkio"."""
    # In a thread, which enters the container's cgroup namespace.
    ((descriptor, is_v2),) = in_parallel([lambda: _open_cgroup(container_pid, controller)])
    try:
        yield Cgroup(path=Path(f"/proc/self/fd/{descriptor}"), is_v2=is_v2)
    finally:
        os.close(descriptor)


def membership(text: str, controller: str) -> tuple[str, str]:
    """Return a hierarchy's controllers (empty for v2) and the path in it, from /proc/PID/cgroup."""
    paths = dict(line.split(":", 2)[1:] for line in text.splitlines())
    for controllers in (*(names for names in paths if controller in names.split(",")), ""):
        if controllers in paths:
            return controllers, paths[controllers]
    raise AgentError(f"The kernel has no cgroup controller {controller}.")


def v2_options(mountinfo: str) -> str:
    """Return the options of the cgroup v2 hierarchy, from the host's /proc/PID/mountinfo.

    A mount from the host's cgroup namespace sets them for the whole host, so it must repeat them.
    """
    for line in mountinfo.splitlines():
        kind, _, options = line.partition(" - ")[2].split(" ")[:3]
        if kind == "cgroup2":
            # The others belong to every file system or to SELinux.
            general = ("rw", "ro", "seclabel")
            return ",".join(option for option in options.split(",") if option not in general)
    return ""


def _open_cgroup(container_pid: int, controller: str) -> tuple[int, bool]:
    processes.require_container(container_pid)
    libc, proc = ctypes.CDLL(None, use_errno=True), processes.PROC / str(container_pid)
    with (proc / "ns/cgroup").open("rb") as namespace:
        _check(libc.setns(namespace.fileno(), _CLONE_NEWCGROUP), "enter a cgroup namespace")
    controllers, path = membership((proc / "cgroup").read_text(), controller)
    kind = b"cgroup" if controllers else b"cgroup2"
    options = controllers or v2_options((processes.PROC / "1/mountinfo").read_text())
    # Not TemporaryDirectory, whose cleanup is recursive.
    root = Path(tempfile.mkdtemp())
    try:
        _check(libc.mount(kind, bytes(root), kind, 0, options.encode()), "mount the cgroups")
        try:
            descriptor = os.open(f"{root}{path}", os.O_RDONLY | os.O_DIRECTORY)
        finally:
            libc.umount2(bytes(root), _MNT_DETACH)
    finally:
        root.rmdir()
    return descriptor, not controllers


def _check(result: int, action: str) -> None:
    if result != 0:
        raise AgentError(f"The agent cannot {action}: {os.strerror(ctypes.get_errno())}.")
