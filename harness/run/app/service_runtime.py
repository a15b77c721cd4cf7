"""Runs the instances of `--app-service` as containers in the cluster's Compose project."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import docker.errors
from docker.models.containers import Container

from harness.cluster.compose_files.app_service import (
    INSTANCE_LABEL,
    container_name,
    instance_service,
    state_volume,
)
from harness.cluster.containers import PROJECT_LABEL, ComposeProject, NodeContainer
from harness.core.app import Signal
from harness.core.errors import ClusterBroken
from harness.core.input_limits import MAX_RUN_S
from harness.core.masking import MASKS
from harness.machine.engine import ENGINE_ERRORS
from harness.operations.heal_guard import HealGuard
from harness.run.app.command_runtime import log_file

_EMPTY_STATE = "find /state -mindepth 1 -delete -print | wc -l && chmod 777 /state"
"""The image may run as any user, so every user must be able to write to the directory."""


class ServiceRuntime:
    """Implements `harness.run.app.instances.Runtime`, with one spare instance for `app_scale`."""

    def __init__(self, project: ComposeProject, service: str, count: int, folder: Path) -> None:
        self._project, self._folder = project, folder
        self._services = [instance_service(service, number) for number in range(count + 1)]
        selected = f"--filter label={PROJECT_LABEL}={project.name} --filter label={INSTANCE_LABEL}"
        # The engine keeps a container running when the harness dies.
        remove = f"docker ps --all --quiet {selected} | xargs -r docker rm --force"
        self._guard = HealGuard(["sh", "-c", remove], {}, limit_s=2 * MAX_RUN_S)
        project.create_services(self._services)
        self._containers = [project.find(container_name(project.name, s)) for s in self._services]
        self._started: set[int] = set()
        for number in range(len(self._services)):
            self.wipe(number)

    def start(self, number: int) -> None:
        if not self._started:
            # Compose awaits its conditions on the services that started with the cluster.
            self._project.start_service(self._services[number])
        self._started.add(number)
        with self._container(number, "start") as container:
            container.start()

    def exit_code(self, number: int) -> int | None:
        with self._container(number, "inspect") as container:
            container.reload()
            state = container.attrs["State"]
        return None if state["Running"] else int(state["ExitCode"])

    def addresses(self) -> list[str]:
        """Return those of the instances' gates. Without a gate, an address changes at a restart."""
        is_gated = ":" in self._containers[0].attrs["HostConfig"]["NetworkMode"]
        return [a for each in self.networks() for a in each.addresses.values() if is_gated and a]

    def networks(self) -> list[NodeContainer]:
        """Return the gate of each instance or, without gates, the running instances."""
        return [each for each in map(self._project.network_of, self._containers) if each.pid]

    def is_paused(self, number: int) -> bool:
        with self._container(number, "inspect") as container:
            container.reload()
            return bool(container.attrs["State"]["Paused"])

    def signal(self, number: int, signal: Signal) -> None:
        # The engine refuses a container that has just exited, which the fault's evidence shows.
        with self._container(number, "signal") as container, suppress(docker.errors.APIError):
            if signal == "SIGSTOP":
                container.pause()
            elif signal == "SIGCONT":
                container.unpause()
            else:
                container.kill(signal)

    def wipe(self, number: int) -> int:
        volume = f"{self._project.name}_{state_volume(self._services[number])}"
        return int(self._project.run_on_volume(volume, "/state", _EMPTY_STATE))

    def close(self) -> None:
        for number in self._started:
            self.signal(number, "SIGKILL")
            with self._container(number, "read the log of") as container:
                log_file(self._folder, number).write_bytes(MASKS.apply_to_bytes(container.logs()))
        self._guard.dismiss()

    @contextmanager
    def _container(self, number: int, action: str) -> Iterator[Container]:
        try:
            yield self._containers[number]
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"Cannot {action} {self._services[number]}: {error}") from error
