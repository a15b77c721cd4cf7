"""Runs the instances of `--app-service` as containers in the cluster's Compose project."""

from collections.abc import Sequence
from pathlib import Path

from harness.cluster.docker.app_services import AppServices
from harness.cluster.docker.compose_files.app_service import instance_service, state_volume
from harness.cluster.docker.containers import NodeContainer
from harness.core.app.model import Signal
from harness.core.secrets.masking import MASKS
from harness.core.support.input_limits import MAX_RUN_S
from harness.operations.heal_guard import HealGuard
from harness.processes.crashes import OUTPUT_BYTES
from harness.run.app.command_runtime import log_file

_OUTPUT_LINES = 2_000
_EMPTY_STATE = "find /state -mindepth 1 -delete -print | wc -l && chmod 777 /state"
"""The image may run as any user, so every user must be able to write to the directory."""


class ServiceRuntime:
    """Implements `harness.run.app.instances.Runtime`, with one spare instance for `app_scale`."""

    def __init__(self, services: AppServices, service: str, count: int, folder: Path) -> None:
        self._services, self._project, self._folder = services, services.project, folder
        self._names = [instance_service(service, number) for number in range(count + 1)]
        # The engine keeps a container running when the harness dies.
        self._guard = HealGuard(services.removal_command(self._names), {}, limit_s=2 * MAX_RUN_S)
        self._project.create_services(self._names)
        self._containers = [services.container(name) for name in self._names]
        self._started: set[int] = set()
        for number in range(len(self._names)):
            self.wipe(number)

    def start(self, number: int) -> None:
        if not self._started:
            # Compose awaits its conditions on the services that started with the cluster.
            self._project.start_service(self._names[number])
        self._started.add(number)
        self._containers[number].start()

    def exit_code(self, number: int) -> int | None:
        return self._containers[number].exit_code()

    def last_output(self, number: int) -> bytes:
        output = self._containers[number].log_since_start(lines=_OUTPUT_LINES)
        return MASKS.apply_to_bytes(output[-OUTPUT_BYTES:])

    def is_first_process(self, number: int) -> bool:
        return not self._containers[number].has_init

    def addresses(self) -> list[str]:
        """Return those of the instances' gates. Without a gate, an address changes at a restart."""
        own = {container.id for container in self._containers}
        gates = (each for each in self.networks() if each.container.id not in own)
        return [address for gate in gates for address in gate.addresses.values() if address]

    def networks(self) -> list[NodeContainer]:
        """Return the gate of each instance or, without gates, the running instances."""
        return [each for each in map(self._services.network_of, self._containers) if each.pid]

    def is_paused(self, number: int) -> bool:
        return self._containers[number].is_paused()

    def signal(self, number: int, signal: Signal) -> None:
        # The engine refuses a container that has just exited, which the fault's evidence shows.
        self._containers[number].signal(signal)

    def save_stacks(self, numbers: Sequence[int], name: str) -> None:
        """Save none: the engine can only signal a container's first process, which may react."""
        del numbers, name

    def wipe(self, number: int) -> int:
        volume = f"{self._project.name}_{state_volume(self._names[number])}"
        return int(self._project.run_on_volume(volume, "/state", _EMPTY_STATE))

    def close(self) -> None:
        for number in self._started:
            self.signal(number, "SIGKILL")
            log = MASKS.apply_to_bytes(self._containers[number].log())
            log_file(self._folder, number).write_bytes(log)
        self._guard.dismiss()
