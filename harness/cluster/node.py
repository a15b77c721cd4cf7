"""A node of a cluster: its ports, and the paths of its files."""

import itertools
from collections.abc import Sequence
from dataclasses import dataclass, field

from harness.cluster.agent import Protocol
from harness.cluster.node_storage import VOLUME, LoopDisk
from harness.core.cluster import NodeKind
from harness.core.deployment.spec import ZOOKEEPER_PORT
from harness.journals.replica_states import REPLICA_STATES

REPLICATION_PORT = 9092
CONTROLLER_PORT = 9093
CLIENT_PORT = 9094
"""The port inside the container. It is published on a fixed port of 127.0.0.1."""

REMOTE_STORAGE = "/var/lib/kafka/remote"
"""With tiered storage, the volume that all brokers share."""

REPLICA_STATES_PATH = f"/var/log/kafka/{REPLICA_STATES}"
COVERAGE_FOLDER = "/var/log/kafka/coverage"


@dataclass(frozen=True, slots=True, kw_only=True)
class Node:
    """A container that runs Kafka or ZooKeeper. A port or path is None if absent or unknown.

    Attributes:
        service: the Compose service, and the host name inside the network.
        port: the client port published on 127.0.0.1; None for an isolated KRaft controller.
        properties: the complete server.properties; empty for a user's Compose file.
        data: the directory of the metadata log.
        log_dirs: as configured for a built-in node; empty for a user's Compose file.
        disks: the file systems to mount before the JVM starts.
        gc_log: the GC log's path, in which `%p` stands for the JVM's pid.
        server_log: None if the node logs only to the container's output.
        is_spare: its JVM does not start with the cluster.
        wait_for: the `host:port` listeners that must be open before the node's first start.
        service_ports: further plaintext listeners, for the services of a user's Compose file.
        private_variables: names and values of its variables and properties that must not be stored.
    """

    node_id: int
    service: str
    container: str
    port: int | None
    kind: NodeKind = "broker"
    properties: str = ""
    replication_port: int | None = REPLICATION_PORT
    controller_port: int | None = CONTROLLER_PORT
    data: str | None = VOLUME
    log_dirs: tuple[str, ...] = ()
    disks: tuple[LoopDisk, ...] = ()
    gc_log: str | None = "/var/log/kafka/gc.log"
    server_log: str | None = "/var/log/kafka/server.log"
    heap_mib: int = 256
    wait_for: tuple[str, ...] = ()
    is_spare: bool = False
    private_variables: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    service_ports: tuple[int, ...] = ()

    @property
    def client_port(self) -> int:
        return (
            ZOOKEEPER_PORT
            if self.kind == "zookeeper"
            else port_beside(CLIENT_PORT, self.service_ports)
        )

    @property
    def protocol(self) -> Protocol:
        return "zookeeper" if self.kind == "zookeeper" else "kafka"

    @property
    def health_port(self) -> int:
        """A container port that is open when a built-in node is up."""
        return self.client_port if self.port else port_beside(CONTROLLER_PORT, self.service_ports)

    @property
    def probe_port(self) -> int | None:
        """The port that peers connect to in a reachability probe; None if unknown."""
        return self.replication_port if self.kind == "broker" else self.controller_port


def port_beside(port: int, taken: Sequence[int]) -> int:
    """Return a built-in port, moved if a user's services expect another listener there."""
    return next(each for each in itertools.count(port, 100) if each not in taken)
