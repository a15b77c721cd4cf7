"""Where a built-in node keeps its data."""

from dataclasses import dataclass

from harness.core.cluster import NodeKind
from harness.core.deployment.spec import ClusterSpec

VOLUME = "/var/lib/kafka/data"
"""The node's Docker volume. With `disk_mib` it holds only the images."""
_MOUNTS = "/var/lib/kafka/disks"
_METADATA_MIB = 256


@dataclass(frozen=True, slots=True, kw_only=True)
class LoopDisk:
    """A file system on a loop device, for the directory `folder`. Paths are in the container."""

    image: str
    folder: str
    size_mib: int


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeStorage:
    """`metadata` is the directory of the KRaft metadata log, or else the first of `log_dirs`."""

    metadata: str
    log_dirs: tuple[str, ...]
    disks: tuple[LoopDisk, ...] = ()


def node_storage(spec: ClusterSpec, kind: NodeKind, container: str) -> NodeStorage:
    """Return a node's directories. Only brokers have several.

    A KRaft broker with several log directories or with loop devices keeps its metadata log apart,
    so that any log directory can fail or be wiped without a voter forgetting what it has accepted.
    """
    count = spec.log_dirs if kind == "broker" else 1
    if count == 1 and not spec.disk_mib:
        return NodeStorage(metadata=VOLUME, log_dirs=(VOLUME,))
    sizes_mib = {f"disk-{number}": spec.disk_mib for number in range(1, count + 1)}
    if kind != "broker":
        sizes_mib["disk-1"] = _METADATA_MIB
    elif spec.mode == "kraft":
        sizes_mib["metadata"] = _METADATA_MIB
    folders = {
        name: f"{_MOUNTS}/{name}/data" if spec.disk_mib else f"{VOLUME}/{name}"
        for name in sizes_mib
    }
    disks = tuple(
        LoopDisk(image=f"{VOLUME}/{container}-{name}.img", folder=folders[name], size_mib=size_mib)
        for name, size_mib in sizes_mib.items()
    )
    return NodeStorage(
        metadata=folders.get("metadata", folders["disk-1"]),
        log_dirs=tuple(folders.values())[:count],
        disks=disks if spec.disk_mib else (),
    )
