"""Copy the files that a user's Compose file mounts into volumes of the run."""

import json
import uuid
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import docker.errors
from docker.models.volumes import Volume
from docker.types import Mount

from harness.cluster.docker.compose_files import copy_program
from harness.cluster.docker.compose_files.copy_program import Listing
from harness.cluster.docker.compose_files.mount_upload import readable_listing, upload
from harness.cluster.docker.compose_files.mounts import Copy, UserStorage
from harness.core.errors import ClusterBroken
from harness.provision.engine import ENGINE_ERRORS, connect
from harness.provision.execution import READABLE_LOG, run_to_end

_COPY_S = 900


class MountCopies:
    """Creates and removes the copies for one cluster.

    A short-lived container of the fault agent's `image` does the copying. Local paths are
    uploaded to it, and volumes are mounted read-only. So is a path that this user may not read,
    which only an engine on this machine can copy.
    """

    def __init__(self, *, image: str, labels: Mapping[str, str]) -> None:
        self._image = image
        self._labels = dict(labels)
        self._prefix = f"kc-copy-{uuid.uuid4().hex[:8]}"
        self._volumes: list[str] = []

    def make(self, sources: Sequence[UserStorage]) -> dict[UserStorage, Copy]:
        """Copy each source into a new volume. A missing source is not created on the host."""
        try:
            with closing(connect()) as engine:
                volumes = {source: self._create_volume(engine) for source in sources}
                return self._copy(engine, volumes)
        except (*ENGINE_ERRORS, OSError) as error:
            raise ClusterBroken(f"Cannot copy what the Compose file mounts: {error}") from error

    def remove(self) -> None:
        """Remove the volumes, after the containers that use them have been removed."""
        if not self._volumes:
            return
        try:
            with closing(connect()) as engine:
                for name in self._volumes:
                    with suppress(docker.errors.NotFound):
                        engine.api.remove_volume(name)
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"Cannot remove a volume of the run: {error}") from error
        self._volumes.clear()

    def _create_volume(self, engine: docker.DockerClient) -> Volume:
        self._volumes.append(f"{self._prefix}-{len(self._volumes)}")
        return engine.volumes.create(self._volumes[-1], labels=self._labels)

    def _copy(
        self, engine: docker.DockerClient, volumes: Mapping[UserStorage, Volume]
    ) -> dict[UserStorage, Copy]:
        mounts: list[Mount] = []
        requests, uploads = [], {}
        for source, volume in volumes.items():
            origin, target = f"/from/{volume.name}", f"/to/{volume.name}"
            mounts.append(Mount(target, volume.name))
            if source.kind == "bind" and (listing := readable_listing(Path(source.name))):
                uploads[origin] = Path(source.name), listing
            elif source.kind == "bind" or _exists(engine, source.name):
                mounts.append(_read_only(source, origin))
            host_path = source.name if source.kind == "bind" else None
            requests.append({"source": origin, "volume": target, "host_path": host_path})
        results = self._run_program(engine, mounts, uploads, requests)
        for request, result in zip(requests, results, strict=True):
            if uploaded := uploads.get(str(request["source"])):
                result["content"] = uploaded[1].content
        by_target = {f"/to/{volume.name}": volume for volume in volumes.values()}
        return {
            source: _copy_of(result, by_target[result["volume"]])
            for source, result in zip(volumes, results, strict=True)
        }

    def _run_program(
        self,
        engine: docker.DockerClient,
        mounts: list[Mount],
        uploads: Mapping[str, tuple[Path, Listing]],
        requests: Sequence[Mapping[str, str | None]],
    ) -> list[dict[str, Any]]:
        program = Path(copy_program.__file__).read_text(encoding="utf-8")
        container = engine.containers.create(
            self._image,
            entrypoint=["python3", "-I", "-c", program, json.dumps(requests)],
            mounts=mounts,
            labels=self._labels,
            network_mode="none",
            # Under SELinux the alternative is to relabel the user's files.
            security_opt=["label=disable"],
            log_config=READABLE_LOG,
        )
        try:
            upload(container, uploads)
            exit_code, output = run_to_end(container, timeout_s=_COPY_S)
        finally:
            container.remove(force=True)
        if exit_code != 0:
            raise ClusterBroken(f"Cannot copy what the Compose file mounts: {output[-500:]}")
        return list(json.loads(output))


def _exists(engine: docker.DockerClient, volume: str) -> bool:
    try:
        engine.volumes.get(volume)
    except docker.errors.NotFound:
        return False
    return True


def _read_only(source: UserStorage, target: str) -> Mount:
    if source.kind == "volume":
        return Mount(target, source.name, read_only=True, no_copy=True)
    mount = Mount(target, source.name, type="bind", read_only=True)
    # Before Docker 25, the mounts below a read-only bind mount are writable.
    mount["BindOptions"] = {"NonRecursive": True}
    return mount


def _copy_of(result: Mapping[str, Any], volume: Volume) -> Copy:
    root = volume.attrs["Mountpoint"]
    return Copy(
        volume=volume.name,
        root=root,
        host_path=None if result["path"] == "." else f"{root}/{result['path']}",
        content=result["content"],
    )
