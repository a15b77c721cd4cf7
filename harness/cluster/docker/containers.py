"""Start, find and remove a cluster's containers with Docker Compose."""

import contextlib
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from subprocess import CompletedProcess

import docker.errors
from docker.models.containers import Container
from tenacity import retry, retry_if_exception_type, stop_after_attempt, wait_fixed
from testcontainers.compose import DockerCompose

from harness.cluster.docker.compose_files.adapt import PORT_COLLISION, explain_collision, in_use
from harness.cluster.docker.compose_files.app_service import DEPENDENCY_LABEL
from harness.cluster.docker.compose_files.egress import filter_script
from harness.cluster.docker.compose_files.mount_copies import MountCopies
from harness.cluster.docker.compose_files.redaction import without_variables
from harness.cluster.docker.compose_files.services import host_ports
from harness.cluster.docker.compose_files.stages import PROFILE
from harness.cluster.docker.loop_disks import release_disks
from harness.cluster.docker.mount_check import RunStorage
from harness.cluster.docker.topology import Topology
from harness.core.errors import ClusterBroken, EnvironmentBroken
from harness.core.secrets.masking import MASKS
from harness.core.wait import waiting_for
from harness.provision.engine import ENGINE_ERRORS, connect, exec_command, is_podman
from harness.provision.execution import READABLE_LOG, run_to_end
from harness.provision.images import agent_image
from harness.provision.programs import last_error_line, run
from harness.provision.routes import Routes, is_in_use, published_ports
from harness.provision.templates import read_yaml

PROJECT_LABEL = "com.docker.compose.project"


class PortInUse(ClusterBroken):
    """A port to publish is in use, on this machine or on the engine's."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeContainer:
    """A node's container, which lives as long as the cluster.

    `pid` is its first process in the engine's root pid namespace. `addresses` are IPs by network.
    """

    container: Container
    pid: int
    addresses: Mapping[str, str]

    @classmethod
    def of(cls, container: Container) -> "NodeContainer":
        networks = container.attrs["NetworkSettings"].get("Networks") or {}
        return cls(
            container=container,
            pid=int(container.attrs["State"]["Pid"]),
            addresses={name: network["IPAddress"] for name, network in networks.items()},
        )

    def address_from(self, other: "NodeContainer") -> str:
        """Return this container's IP address, on a network shared with `other` if possible."""
        shared = [ip for network, ip in self.addresses.items() if network in other.addresses]
        return (shared or list(self.addresses.values()))[0]


@dataclass
class Compose(DockerCompose):
    """`docker compose` with a time limit per command and `secrets` as environment variables."""

    limit_s: float = 120.0
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)

    def execute(self, *arguments: str) -> None:
        """Run another subcommand of Compose."""
        self._run_command([*self.compose_command_property, *arguments])

    def _run_command(
        self, cmd: str | list[str], context: str | None = None
    ) -> CompletedProcess[bytes]:
        command = [cmd] if isinstance(cmd, str) else cmd
        try:
            result = run(
                command,
                timeout_s=self.limit_s,
                folder=Path(context or self.context),
                variables=self.secrets,
            )
        except EnvironmentBroken as error:
            raise ClusterBroken(str(error)) from error
        if result.returncode != 0:
            raise (PortInUse if PORT_COLLISION.search(result.stderr) else ClusterBroken)(
                explain_collision(result.stderr)
                or f"`{' '.join(command)}` failed: {MASKS.apply(result.stderr).strip()[-800:]}"
            )
        return CompletedProcess(command, 0, result.stdout.encode(), result.stderr.encode())


class ComposeProject:
    """The containers of a topology. Methods raise ClusterBroken if Compose or the engine fails.

    `copies` are volumes that Compose did not create, and `is_private` means that the Compose file
    is in a temporary directory. Both are removed with the cluster.
    """

    def __init__(
        self,
        topology: Topology,
        compose_file: Path,
        *,
        labels: Mapping[str, str],
        copies: MountCopies,
        limit_s: float,
        is_private: bool = False,
    ) -> None:
        self._topology = topology
        self._labels = labels
        self._copies = copies
        self._private = compose_file.parent if is_private else None
        self._compose = Compose(
            compose_file.parent,
            compose_file_name=compose_file.name,
            pull=False,
            wait=False,
            limit_s=limit_s,
            secrets=topology.secrets,
        )
        # Override any project name in the environment.
        self._compose.compose_command_property.extend(["--project-name", topology.project])
        self._engine = connect()
        self.routes = Routes(self._engine, image=agent_image(), labels=labels)

    def start(self) -> None:
        """Start the containers and check their mounts. Does not wait for Kafka."""
        services, gates = read_yaml(self._topology.compose)["services"], self._topology.gates
        # A remote engine would not notice such a port, and the clients would reach another server.
        for _, port in (ports for each in services.values() for ports in host_ports(each)):
            if is_in_use(port):
                raise PortInUse(in_use(f"host port {port}"))
        first = list(gates)
        if is_podman(self._engine.version()):
            # It fills the volumes from the agent's image only when the agent starts.
            agent = self._topology.agent
            first += [
                name for name, each in services.items() if each.get("container_name") == agent
            ]
        if first:
            self._compose.execute("up", "--detach", *first)
            for name in gates.values():
                self._close_gate(self.find(name))
            # A gate that was created again would have no filters.
            self._compose.execute("up", "--detach", "--no-recreate")
        else:
            self._compose.start()
        containers = self._containers()
        self.storage(containers).check_mounts()
        self._publish(containers)

    def _publish(self, containers: Sequence[Container]) -> None:
        running = (each for each in containers if each.status == "running")
        self.routes.publish(port for each in running for port in published_ports(each))

    def published_ports(self, *, of_nodes: bool) -> set[int]:
        """Return those of the running services; the nodes' only if `of_nodes`."""
        nodes = () if of_nodes else [node.container for node in self._topology.nodes]
        services = (each for each in self._containers() if each.name not in nodes)
        return {port for each in services for port in published_ports(each)}

    def require_running(self) -> None:
        """Raise ClusterBroken if the container of a node or of the agent has exited."""
        for name in (*(node.container for node in self._topology.nodes), self._topology.agent):
            self.running(name)

    def running(self, name: str) -> Container:
        """Return a container that must not exit before the cluster is removed."""
        container = self.find(name)
        if container.status == "running":
            return container
        state, log = container.attrs["State"], b""
        with contextlib.suppress(*ENGINE_ERRORS):
            log = container.logs(tail=15)
        private = {pair for node in self._topology.nodes for pair in node.private_variables}
        lines = without_variables(log, private).decode(errors="replace").rstrip()
        why = "ran out of memory" if state.get("OOMKilled") else f"exited with {state['ExitCode']}"
        raise ClusterBroken(
            MASKS.apply(f"The container {name} {why}; its last lines:\n{lines or '(none)'}")
        )

    def _close_gate(self, gate: Container) -> None:
        script = filter_script(gate.attrs["NetworkSettings"]["Networks"])
        result = run(
            [*exec_command(str(gate.id)), "sh", "-c", script], timeout_s=self._compose.limit_s
        )
        if result.returncode != 0:
            raise ClusterBroken(
                f"Cannot block outside connections in {gate.name}: {last_error_line(result)}"
            )

    @property
    def name(self) -> str:
        return self._topology.project

    def create_services(self, names: Sequence[str]) -> None:
        """Create the containers of the application's services, and check their mounts."""
        # Later commands need the profile too, or they would not remove these containers.
        if PROFILE not in self._compose.compose_command_property:
            self._compose.compose_command_property.extend(["--profile", PROFILE])
        self._compose.execute("create", "--no-recreate", *names)
        self.storage().check_mounts()

    def start_service(self, name: str) -> None:
        """Start a service once its dependencies meet their conditions."""
        self._compose.execute("up", "--detach", "--no-recreate", name)
        self._publish(self._containers())

    def start_stage(self, stage: str) -> None:
        """Start the services of a stage, and wait for the conditions that others have on them."""
        if stage in self._topology.stages:
            self.create_services([stage])
            try:
                with waiting_for("the other services of the Compose file"):
                    self.start_service(stage)
            except ClusterBroken as error:
                logs = (
                    f"\nThe log of {name} ends:\n{each.logs(tail=10).decode(errors='replace')}"
                    for name, each in self.dependencies().items()
                    if each.attrs["State"]["ExitCode"] or each.health == "unhealthy"
                )
                raise ClusterBroken(MASKS.apply(f"{error}{''.join(logs)}")) from error

    def dependencies(self) -> dict[str, Container]:
        """Return a container of each service that is neither a node nor the program."""
        return {each.labels[DEPENDENCY_LABEL]: each for each in self._containers(DEPENDENCY_LABEL)}

    def _containers(self, *more_labels: str) -> list[Container]:
        labels = [f"{PROJECT_LABEL}={self.name}", *more_labels]
        try:
            return self._engine.containers.list(all=True, filters={"label": labels})
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"Cannot list the services: {error}") from error

    def network_of(self, container: Container) -> NodeContainer:
        """Return the container that has a service's addresses: its gate, if it has one."""
        gate = container.attrs["HostConfig"]["NetworkMode"].partition("container:")[2]
        return NodeContainer.of(self.find(gate or str(container.id)))

    def run_on_volume(self, volume: str, target: str, script: str) -> str:
        """Run a shell script in a new container that mounts a volume, and return its output."""
        image = self.find(self._topology.agent).attrs["Image"]
        try:
            container = self._engine.containers.create(
                image,
                ["-c", script],
                entrypoint="sh",
                volumes=[f"{volume}:{target}"],
                network_mode="none",
                labels=dict(self._labels),
                log_config=READABLE_LOG,
            )
            try:
                exit_code, output = run_to_end(container, timeout_s=self._compose.limit_s)
            finally:
                container.remove(force=True)
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"Cannot change the volume {volume}: {error}") from error
        if exit_code:
            raise ClusterBroken(f"Cannot change the volume {volume}: {output}")
        return output

    def storage(self, containers: Sequence[Container] = ()) -> RunStorage:
        """Inspect the project's containers, unless they are given, and the volumes."""
        try:
            volumes = self._engine.volumes.list()
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"Cannot inspect the cluster's mounts: {error}") from error
        return RunStorage(
            labels=self._labels,
            containers=[container.attrs for container in containers or self._containers()],
            volumes=[volume.attrs for volume in volumes],
        )

    @retry(
        retry=retry_if_exception_type(ClusterBroken),
        stop=stop_after_attempt(3),
        wait=wait_fixed(0.5),
        reraise=True,
    )
    def find(self, name: str) -> Container:
        try:
            return self._engine.containers.get(name)
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"The engine has no container {name}: {error}") from error

    def remove(self) -> None:
        """Remove the containers, networks, volumes and loop devices."""
        # A failure that matters recurs below.
        with contextlib.suppress(ClusterBroken):
            release_disks(self._engine, self._topology.project, self._labels)
        # Select by label: a fixed name could belong to a container that this run did not create.
        label: dict[str, str | list[str] | bool] = {
            "label": f"{PROJECT_LABEL}={self._topology.project}"
        }
        with contextlib.suppress(*ENGINE_ERRORS):
            for container in self._engine.containers.list(filters=label, ignore_removed=True):
                # A controlled shutdown is pointless, because the volumes are removed next.
                with contextlib.suppress(docker.errors.APIError):
                    container.kill()
        # Before the volumes are removed, because `clean` finds the devices by their labels.
        release_disks(self._engine, self._topology.project, self._labels, await_detached=True)
        self.routes.close()
        self._compose.stop()
        self._copies.remove()
        if self._private:
            shutil.rmtree(self._private, ignore_errors=True)
        self._engine.close()
