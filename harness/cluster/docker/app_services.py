"""The services of a user's Compose file that are not nodes, for the run of an application."""

from collections.abc import Sequence

from harness.cluster.agent import Agent
from harness.cluster.docker.compose_files.app_service import container_name
from harness.cluster.docker.compose_files.stages import DEPENDENCIES, FOLLOWERS
from harness.cluster.docker.containers import ComposeProject, NodeContainer
from harness.cluster.docker.run_container import RunContainer
from harness.cluster.docker.service_dependency import ServiceDependency
from harness.core.cluster import Address


class AppServices:
    """Methods raise ClusterBroken."""

    def __init__(self, project: ComposeProject, agent: Agent) -> None:
        self.project, self.agent = project, agent

    def start_dependencies(self) -> dict[str, ServiceDependency]:
        """Start the services that the program depends on, and return them by name."""
        return self._start(DEPENDENCIES)

    def start_followers(self) -> dict[str, ServiceDependency]:
        """Start the services that depend on the running program, and return all by name."""
        return self._start(FOLLOWERS)

    def _start(self, stage: str) -> dict[str, ServiceDependency]:
        self.project.start_stage(stage)
        return {
            name: ServiceDependency(name, container, self.project, self.agent)
            for name, container in self.project.dependencies().items()
        }

    def container(self, service: str) -> RunContainer:
        """Return the container of a service that the run has added."""
        return RunContainer(self.project.find(container_name(self.project.name, service)))

    def dependency_containers(self) -> dict[str, RunContainer]:
        return {name: RunContainer(each) for name, each in self.project.dependencies().items()}

    def network_of(self, container: RunContainer) -> NodeContainer:
        return self.project.network_of(self.project.find(container.id))

    def removal_command(self, services: Sequence[str]) -> list[str]:
        """Return a command that removes the containers of added services without the harness."""
        names = (container_name(self.project.name, service) for service in services)
        return ["docker", "rm", "--force", *names]

    def address_of(
        self, network: NodeContainer, port: int, greeting: str | None = None
    ) -> Address | None:
        """Return where this machine reaches a port; None if the container has no address.

        An address on the loopback belongs to the relay, which sends `greeting` first.
        """
        routes = self.project.routes
        for attached in network.container.attrs["NetworkSettings"]["Networks"].values():
            if host := attached["IPAddress"]:
                is_direct = routes.is_direct(attached)
                return (host, port) if is_direct else routes.relayed((host, port), greeting)
        return None
