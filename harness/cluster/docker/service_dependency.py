"""A service that the program depends on: its container, and the program's connections to it."""

import socket
import sys
from collections.abc import Callable, Iterator, Sequence

from docker.models.containers import Container

from harness.cluster.agent import Agent
from harness.cluster.docker.containers import ComposeProject, NodeContainer
from harness.core.app.dependencies import ServiceAction
from harness.core.cluster import Address, Answer, Lease
from harness.core.errors import ClusterBroken
from harness.provision.programs import last_error_line, run

_PROBE_S = 2.0
_DOCKER_S = 60.0
_TABLES = ("tcp", "tcp6")


class ServiceDependency:
    """Implements `harness.core.app.dependencies.Dependency`.

    `program` returns the networks of the program's instances, and none for a command.
    """

    def __init__(
        self,
        name: str,
        container: Container,
        project: ComposeProject,
        agent: Agent,
        program: Callable[[], Sequence[NodeContainer]] = tuple,
    ) -> None:
        self.name, self._container, self._program = name, container, program
        self._project, self._agent = project, agent
        self._used_port: int | None = None
        self._open_port: int | None = None

    def of_program(self, program: Callable[[], Sequence[NodeContainer]]) -> "ServiceDependency":
        return ServiceDependency(self.name, self._container, self._project, self._agent, program)

    def is_used(self) -> bool:
        """Return whether the program has been seen to have a connection to it."""
        if self._used_port is None and self.state() not in ("exited", "created"):
            own = self._network()
            sockets = list(self._sockets(own))
            ports = {
                port for (host, port), peer in sockets if not (peer[1] or host.startswith("127."))
            }
            # Only the side that closes first remembers a short connection.
            sides = self._callers()
            sockets += [(peer, local) for side in sides for local, peer in self._sockets(side)]
            addresses, peers = set(own.addresses.values()), self._peers(own)
            used = {
                port for (host, port), peer in sockets if host in addresses and peer[0] in peers
            }
            self._used_port, self._open_port = (
                min(used & ports, default=None),
                min(ports, default=None),
            )
        return self._used_port is not None

    def state(self) -> str:
        container = self._project.find(str(self._container.id))
        is_unwell = container.status == "running" and container.health in ("starting", "unhealthy")
        return str(container.health if is_unwell else container.status)

    def probe(self) -> Answer:
        own, port = self._network(), self._used_port or self._open_port
        if not port or not own.pid:
            return Answer.UNREACHABLE
        caller = self._callers()[0]
        probe = {
            "container_pid": caller.pid,
            "host": own.address_from(caller),
            "port": port,
            "protocol": "tcp",
        }
        response = self._agent.ask("probe", probes=[probe], timeout_ms=round(_PROBE_S * 1000))
        return Answer(response["answers"][0])

    def cut(self, lease: Lease, *, resets: bool) -> None:
        # Outgoing packets pass, so that the program learns when a connection is closed.
        own = self._network()
        rule = {
            "container_pid": own.pid,
            "peers": self._peers(own),
            "direction": "in",
            "reset": resets,
        }
        self._agent.ask("cut", lease=lease, rules=[rule])

    def command(self, action: ServiceAction) -> Sequence[str]:
        return ["docker", action, str(self._container.id)]

    def apply(self, action: ServiceAction) -> None:
        if (result := run(self.command(action), timeout_s=_DOCKER_S)).returncode:
            raise ClusterBroken(f"Cannot {action} {self.name}: {last_error_line(result)}")

    def _network(self) -> NodeContainer:
        return self._project.network_of(self._container)

    def _callers(self) -> Sequence[NodeContainer]:
        """The connections of a command come from the network of the engine's host."""
        return self._program() or [NodeContainer.of(self._project.routes.on_host())]

    def _peers(self, own: NodeContainer) -> list[str]:
        """The packets of a command come from the gateway."""
        networks = own.container.attrs["NetworkSettings"]["Networks"].values()
        of_instances = [address for each in self._program() for address in each.addresses.values()]
        return of_instances or [each["Gateway"] for each in networks if each["Gateway"]]

    def _sockets(self, network: NodeContainer) -> Iterator[tuple[Address, Address]]:
        for table in _TABLES:
            yield from sockets_in(self._agent.read(network.pid, f"/proc/1/net/{table}"))


def sockets_in(table: bytes) -> Iterator[tuple[Address, Address]]:
    """Yield the local and remote IPv4 address of each socket in /proc/net/tcp or tcp6."""

    def address(text: bytes) -> Address:
        host, _, port = text.partition(b":")
        return socket.inet_ntoa(int(host[-8:], 16).to_bytes(4, sys.byteorder)), int(port, 16)

    for line in table.splitlines()[1:]:
        _, local, remote, *_ = line.split()
        yield address(local), address(remote)
