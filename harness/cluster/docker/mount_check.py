"""Check a container's actual mounts, as `docker inspect` reports them, against the run's labels.

This is independent of how the Compose file was rewritten, and applies to built-in clusters too.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import PurePosixPath
from typing import Any

from harness.core.errors import ClusterBroken

Inspection = Mapping[str, Any]
"""A container, a volume or a mount, as the engine describes it."""

_GENERATED_NAME = re.compile(r"[0-9a-f]{64}")


@dataclass(frozen=True, slots=True, kw_only=True)
class RunStorage:
    """The storage that one run created, among all `volumes` of the engine.

    It consists of the labelled local volumes, and the writable layers, tmpfs mounts and anonymous
    volumes of the labelled containers.
    """

    labels: Mapping[str, str]
    containers: Sequence[Inspection]
    volumes: Sequence[Inspection]

    def check_mounts(self) -> None:
        """Raise ClusterBroken unless each mount is the run's storage.

        Privileged containers and host devices are refused too.
        """
        for container in self.containers:
            name, host = container["Name"].lstrip("/"), container["HostConfig"]
            if host.get("Privileged") or host.get("Devices"):
                raise ClusterBroken(f"Refusing to use {name}: it can access the host's devices.")
            for mount in self._foreign_mounts(container):
                raise ClusterBroken(
                    f"Refusing to use {name}: it mounts {_name_of(mount)}, which this run "
                    f"did not create, at {mount['Destination']}."
                )

    def check_log_dirs(self, container_id: str, log_dirs: Sequence[str]) -> None:
        """Raise ClusterBroken unless the log directories are entirely on the run's storage."""
        container = next((each for each in self.containers if each["Id"] == container_id), None)
        if container is None or not self._is_labelled(container["Config"]):
            raise ClusterBroken("Refusing to truncate logs: their container is not this run's.")
        for mount in self._foreign_mounts(container):
            target = PurePosixPath(mount["Destination"])
            for folder in map(PurePosixPath, log_dirs):
                if folder.is_relative_to(target) or target.is_relative_to(folder):
                    raise ClusterBroken(
                        f"Refusing to truncate the logs in {folder}: {_name_of(mount)} is mounted "
                        f"at {target}, and this run did not create it."
                    )
        # A symbolic link could lead from a log directory to any other mount.
        self.check_mounts()

    def _is_labelled(self, described: Inspection) -> bool:
        return (described.get("Labels") or {}).items() >= self.labels.items()

    def _came_with(self, container: Inspection, volume: Inspection) -> bool:
        """Podman lists anonymous volumes like requested ones, but creates them with a container."""
        if not _GENERATED_NAME.fullmatch(volume.get("Name", "")):
            return False
        created = datetime.fromisoformat(container["Created"]).replace(microsecond=0)
        is_new = datetime.fromisoformat(volume["CreatedAt"]) >= created
        is_mounted = any(mount.get("Name") == volume["Name"] for mount in container["Mounts"])
        return is_new and is_mounted and self._is_labelled(container["Config"])

    def _foreign_mounts(self, container: Inspection) -> list[Inspection]:
        roots = [
            volume["Mountpoint"]
            for volume in self.volumes
            # With driver options, a labelled volume can still be a view of a host directory.
            if volume["Driver"] == "local"
            and not volume["Options"]
            and (
                self._is_labelled(volume)
                or any(self._came_with(each, volume) for each in self.containers)
            )
        ]
        for each in self.containers:
            if self._is_labelled(each["Config"]):
                roots += _anonymous_volumes(each, self.containers)
        return [
            mount
            for mount in container["Mounts"]
            if mount["Type"] != "tmpfs"
            and not any(map(PurePosixPath(mount["Source"]).is_relative_to, roots))
        ]


def _anonymous_volumes(container: Inspection, project: Sequence[Inspection]) -> list[str]:
    """Return the host paths of the volumes that the engine created for a container."""
    host = container["HostConfig"]
    requested = {bind.partition(":")[0] for bind in host.get("Binds") or []}
    requested |= {mount.get("Source") for mount in host.get("Mounts") or []}
    for reference in host.get("VolumesFrom") or []:
        name = reference.partition(":")[0]
        donors = [each for each in project if name in (each["Id"], each["Name"].lstrip("/"))]
        if not donors:
            return []
        requested |= {mount.get("Name") for mount in donors[0]["Mounts"]}
    return [
        mount["Source"]
        for mount in container["Mounts"]
        if mount["Type"] == "volume" and mount["Name"] not in requested and mount["Source"]
    ]


def _name_of(mount: Inspection) -> str:
    return f"the volume {mount['Name']}" if mount["Type"] == "volume" else str(mount["Source"])
