"""How this machine reaches containers: directly where it can, and otherwise through a relay.

The relay's far end runs in a container on the network of the engine's host. So a relayed
connection arrives just as one from that host would, and packet filters treat it alike.
"""

import errno
import os
import random
import socket
import sys
import threading
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import filterfalse, islice
from pathlib import Path
from typing import Any

import docker
import docker.errors
import psutil
from docker.models.containers import Container

from harness.core.cluster import Address
from harness.core.errors import ClusterBroken
from harness.processes.child import ChildFailed, ChildProcess
from harness.provision import relay_program
from harness.provision.engine import ENGINE_ERRORS, exec_command

LOOPBACK = "127.0.0.1"
_START_S = 120.0
# The kernel gives higher ports to any socket that has none. One of those could be taken before
# its server starts, or while a broker is down. Kubernetes uses the ports from 30000 for its nodes.
_PORTS = range(20000, 30000)


def free_ports(count: int) -> list[int]:
    """Return distinct ports that are free on this machine, and that no new connection will take."""
    shuffled = random.SystemRandom().sample(_PORTS, len(_PORTS))
    ports = list(islice(filterfalse(is_in_use, shuffled), count))
    if len(ports) < count:
        raise ClusterBroken(f"Fewer than {count} ports from {_PORTS[0]} to {_PORTS[-1]} are free.")
    return ports


def is_in_use(port: int) -> bool:
    """Return whether something on this machine listens on a port, without connecting to it."""
    # BSD systems let a socket with SO_REUSEADDR bind beside a listener on all addresses. Without
    # that option, a closed connection in TIME_WAIT would count as a listener.
    wildcards = () if sys.platform == "linux" else ("0.0.0.0", "::")  # noqa: S104 (nothing listens)
    # A client may resolve `localhost` to either loopback address.
    for host in (LOOPBACK, "::1", *wildcards):
        try:
            with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind((host, port))
        except OSError as error:
            if error.errno == errno.EADDRINUSE:
                return True
    return False


def published_ports(container: Container) -> set[int]:
    """Return the TCP ports of the engine's loopback that lead to a running container."""
    ports = container.attrs["NetworkSettings"]["Ports"] or {}
    return {
        int(binding["HostPort"])
        for inner, bindings in ports.items()
        for binding in bindings or ()
        if inner.endswith("/tcp") and binding["HostIp"] in ("", "0.0.0.0", LOOPBACK)  # noqa: S104 (nothing is bound)
    }


class Relay:
    """The near end of `relay_program`, whose far end `command` starts.

    It outlives this process, because a guard may have to undo an operation after that.
    """

    def __init__(self, command: Sequence[str]) -> None:
        source = Path(relay_program.__file__).read_text(encoding="utf-8")
        self._child = ChildProcess(
            [sys.executable, "-I", "-S", relay_program.__file__, *command, "-I", "-c", source]
        )

    def forward(self, port: int, target: Address, greeting: str | None = None) -> int:
        """Listen on a port of the loopback, or on any for 0, and return it."""
        request = [port, f"{target[0]} {target[1]} {greeting or '-'}"]
        try:
            return int(self._child.ask(request, timeout_s=_START_S, what="the relay"))
        except ChildFailed as error:
            raise ClusterBroken(
                f"Cannot relay port {target[1]} from this machine to the Docker engine: {error}"
            ) from error

    def require_running(self) -> None:
        if not self._child.is_running:
            reason = self._child.last_error() or "the engine closed its connection"
            raise ClusterBroken(
                f"The relay to the Docker engine ended, which disconnected the clients ({reason}). "
                "Repeat the run."
            )

    def close(self) -> None:
        self._child.close()


class Routes:
    """The routes to one group of containers. Methods raise ClusterBroken.

    The relay and its container, which has the agent's `image` and no capabilities, start on demand.
    """

    def __init__(
        self, engine: docker.DockerClient, *, image: str, labels: Mapping[str, str]
    ) -> None:
        self._engine, self._image, self._labels = engine, image, dict(labels)
        self._lock = threading.RLock()
        self._on_host: Container | None = None
        self._relay: Relay | None = None
        self._published: set[int] = set()
        self._forwarded: dict[tuple[Address, str | None], int] = {}
        self.relayed_ports: set[int] = set()

    def publish(self, ports: Iterable[int]) -> None:
        """Make ports that the engine has published work on this machine's loopback.

        They must have been free before the containers started. One that is in use now is then
        held by the engine, or by whatever forwards the ports of its virtual machine.
        """
        with self._lock:
            new = set(ports) - self._published
            free = [port for port in sorted(new) if not is_in_use(port)]
            # The first ports decide. One is also free if its container has just exited, and the
            # engine could not start that again if the relay had taken it.
            if self.relayed_ports or (not self._published and 2 * len(free) > len(new)):
                # Only root may listen on a low port.
                for port in (p for p in free if p >= socket.IPPORT_RESERVED or not os.geteuid()):
                    self.relayed_ports.add(self._started().forward(port, (LOOPBACK, port)))
            self._published |= new

    def is_direct(self, network: Mapping[str, Any]) -> bool:
        """Return whether a network, as `docker inspect` shows a container's, is on this machine.

        Otherwise its addresses may belong to other hosts here, so they must not be tried.
        """
        bridges = (f"br-{network['NetworkID'][:12]}", "podman", "cni-podman")
        return not self.relayed_ports and any(
            name.startswith(bridges) and address.address == network["Gateway"]
            for name, addresses in psutil.net_if_addrs().items()
            for address in addresses
        )

    def relayed(self, target: Address, greeting: str | None = None) -> Address:
        """Return an address on this machine that leads to a container's."""
        with self._lock:
            if (target, greeting) not in self._forwarded:
                self._forwarded[target, greeting] = self._started().forward(0, target, greeting)
            return LOOPBACK, self._forwarded[target, greeting]

    def on_host(self) -> Container:
        """Return a container in the network from which this machine's connections come."""
        with self._lock:
            try:
                if self._on_host is None:
                    self._on_host = self._engine.containers.create(
                        self._image,
                        entrypoint=["sleep", "infinity"],
                        network_mode="host",
                        cap_drop=["ALL"],
                        labels=self._labels,
                    )
                if self._on_host.status != "running":
                    self._on_host.start()
                    self._on_host.reload()
            except ENGINE_ERRORS as error:
                raise ClusterBroken(f"Cannot start the relay's container: {error}") from error
            return self._on_host

    def require_intact(self) -> None:
        """Raise ClusterBroken if the relay has ended, which is a fault that no plan explains."""
        if self._relay:
            self._relay.require_running()

    def close(self) -> None:
        relay, container, self._relay, self._on_host = self._relay, self._on_host, None, None
        if relay:
            relay.close()
        try:
            if container:
                with suppress(docker.errors.NotFound):
                    container.remove(force=True)
        except ENGINE_ERRORS as error:
            raise ClusterBroken(f"Cannot remove the relay's container: {error}") from error

    def _started(self) -> Relay:
        if self._relay is None:
            self._relay = Relay([*exec_command(str(self.on_host().id), stdin=True), "python3"])
        return self._relay
