"""The protocols of a running cluster, and the records that they take and return."""

import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING, Any, Literal, Protocol

from harness.core.deployment.spec import ClusterSpec
from harness.core.keys import KeySpace

if TYPE_CHECKING:
    from harness.operations.client import OperationsClient

Address = tuple[str, int]
"""A host and a port."""

Listener = Literal["all", "replication", "controller"]
"""Which traffic of a node: all, between brokers, or to the controllers.

In ZooKeeper mode, "controller" means the ZooKeeper sessions and all traffic of an extra controller.
A controller that is an ordinary broker sends its requests to the replication listener.
"""

Direction = Literal["both", "forth", "back"]
"""The direction of packets on a link; "forth" is from its first node to its second."""
ClientDirection = Literal["both", "to_client", "to_broker"]

NodeKind = Literal["broker", "controller", "zookeeper"]
"""An isolated or extra controller does not count as a broker."""


@dataclass(frozen=True, slots=True)
class Broker:
    """One node of a running cluster. Outside Docker, `container` is its `host:port`."""

    node_id: int
    container: str


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcessState:
    """A broker's JVM as the kernel reports it.

    Attributes:
        pid: in the Docker host's pid namespace.
        start_ticks: start time in clock ticks since boot; distinguishes reused pids.
        state: R, S and D are running, T is stopped, Z is dead.
        started_ns: the earliest time on the harness's clock at which it can have started.
    """

    pid: int
    start_ticks: int
    state: str
    started_ns: int | None = field(default=None, compare=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeLayout:
    """Paths and ports inside a node's container, for the arguments of agent commands.

    Attributes:
        log_dirs: empty if unknown.
        gc_log: the GC log of the running JVM; None if unknown.
        addresses: its IP addresses in the cluster's networks.
        ports: of its "client", "replication" and "controller" listeners; empty if unknown.
        container_pid: identifies the container in an agent command on another node.
        metadata_dir: the directory of the KRaft metadata log; None if unknown.
        server_log: None if the node logs only to the container's output.
    """

    log_dirs: tuple[str, ...] = ()
    gc_log: str | None = None
    addresses: tuple[str, ...] = ()
    ports: Mapping[str, tuple[int, ...]] = field(default_factory=dict)
    container_pid: int = 0
    metadata_dir: str | None = None
    server_log: str | None = None


class Answer(StrEnum):
    """The result of probing a listener."""

    ANSWERED = "answered"
    """It responded to an ApiVersions request."""
    SILENT = "silent"
    """The connection was accepted but no response came, as from a frozen process."""
    REFUSED = "refused"
    """The connection was reset: the host is up and the process is not."""
    UNREACHABLE = "unreachable"
    """The connection attempt timed out: packets are dropped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CutLog:
    """The truncation of one replica's log.

    Attributes:
        recovery_point: the broker's checkpointed offset below which everything was flushed.
        end_before: the log end offset before the truncation.
        end_after: the log end offset after it.
        bytes_cut: 0 if the log had nothing above the recovery point.
    """

    topic: str
    partition: int
    recovery_point: int
    end_before: int
    end_after: int
    bytes_cut: int


LEASE_MARGIN_S = 30.0
"""By default a lease expires this long after its fault should have been healed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Lease:
    """Permission to keep one fault active for a limited time.

    Attributes:
        fault_id: the fault's id in `faults.jsonl`.
        hold_s: the planned duration of the fault.
        limit_s: the time after which the agent heals the fault itself.
        wait_limit_s: see `Scenario`.
    """

    fault_id: str
    hold_s: float
    limit_s: float
    wait_limit_s: float = math.inf


@dataclass(frozen=True, slots=True, kw_only=True)
class TopicSpec:
    """A topic to create.

    Attributes:
        config: topic configuration; it is read back after creation.
        assignment: the replicas of each partition, preferred leader first; empty lets Kafka choose.
        record_bytes: the most bytes that one offset takes in the log. If it is set, the run watches
            the topic's cleanup, and stops it before the final read.
        keys: the keys of its records, if it is compacted.
        delete_records_s: average time between DeleteRecords requests; 0 for none.
    """

    name: str
    partitions: int
    replication_factor: int
    config: tuple[tuple[str, str], ...] = ()
    assignment: tuple[tuple[int, ...], ...] = field(default=())
    record_bytes: int | None = None
    keys: KeySpace | None = None
    delete_records_s: float = 0.0


class Entrance(Protocol):
    """The ports of the gateway at which the clients under test connect."""

    def ask(self, command: str, **arguments: Any) -> Mapping[str, Any]:  # noqa: ANN401 (JSON)
        """Run a command of `harness.gateway.entrance.Entrance`, or raise ClusterBroken."""


class Nodes(Protocol):
    """The nodes of a running cluster, and the operations that any fault is built from.

    Every change needs a lease; see `Cluster.leased`.
    """

    @property
    def brokers(self) -> tuple[Broker, ...]:
        """All brokers in node id order, running or not."""

    @property
    def nodes(self) -> tuple[Broker, ...]:
        """All brokers, isolated controllers and ZooKeeper."""

    def running(self) -> tuple[Broker, ...]:
        """Return the brokers with a process, even frozen; outside Docker, those that respond."""

    def shutting_down(self, running: Sequence[Broker]) -> tuple[Broker, ...]:
        """Return the running brokers that have logged a shutdown and refuse connections.

        Before Kafka 0.11, a follower that hits a fatal error deadlocks in shutdown (KAFKA-4039).
        """

    @property
    def lease(self) -> Lease:
        """The current lease; raises ClusterBroken if there is none."""

    @property
    def fault_state(self) -> dict[str, Any]:
        """Storage for the leased fault, to carry values from `inject` to `heal`."""

    @property
    def entrance(self) -> Entrance | None:
        """None while the clients connect directly."""

    def open_entrance(self, *, has_aliases: bool = False) -> Entrance:
        """Start the gateway, unless it runs. From then on, `bootstrap` leads through it."""

    def layout_of(self, broker: Broker) -> NodeLayout:
        """Return the paths and ports inside a node's container."""

    def writable_log_dirs(self, broker: Broker) -> tuple[str, ...]:
        """Return the log directories that a fault may modify.

        Raises:
            ClusterBroken: they are unknown, or on storage that the run did not create.
        """

    def probe(
        self, pairs: Sequence[tuple[Broker, Broker]], *, timeout_s: float
    ) -> dict[tuple[int, int], Answer]:
        """Probe each second node's replication listener from the first node's network."""

    def ask_agent(self, broker: Broker, verb: str, **arguments: Any) -> Mapping[str, Any]:  # noqa: ANN401
        """Run a fault agent command (compose/agent/README.md) on a node and return its response.

        The node's `container_pid` and the lease are added to the arguments.

        Raises:
            ClusterBroken: the command failed.
        """


class Processes(Nodes, Protocol):
    """The nodes' JVMs."""

    def process_of(self, broker: Broker) -> ProcessState | None:
        """Return the node's JVM, or None if it has none."""

    def signal(self, broker: Broker, signal: str) -> None:
        """Send the JVM a signal, such as "SIGKILL". An expired lease continues or restarts it."""

    def start(self, broker: Broker) -> None:
        """Start the JVM if it is not running. Returns before the broker is ready."""

    def hold_down(self, broker: Broker) -> None:
        """Prevent a restart of the JVM until `start` is called or the lease expires."""

    def exit_statuses(self, broker: Broker) -> tuple[int, ...]:
        """Return the exit status of each past JVM, oldest first; 128 + n means signal n."""


class Links(Nodes, Protocol):
    """Packet filtering between nodes, and between brokers and clients."""

    def cut(
        self,
        pairs: Sequence[tuple[Broker, Broker]],
        *,
        listener: Listener,
        direction: Direction = "both",
        longer_than: int = 0,
    ) -> None:
        """Drop the IP packets of more than `longer_than` bytes between the nodes of each pair."""

    def drop_requests(self, pairs: Sequence[tuple[Broker, Broker]], *, api_key: int) -> None:
        """Drop one API's requests between each pair's replication listeners, unless in TLS."""

    def cut_clients(self, brokers: Sequence[Broker], *, direction: ClientDirection) -> None:
        """Drop packets between each broker's client listener and hosts outside the cluster."""

    def remove_filters(self) -> None:
        """Remove this lease's packet filter rules, if any."""

    def dropped_packets(self) -> int:
        """Return the number of packets that this lease's rules have dropped."""

    def probe_from_outside(
        self, brokers: Sequence[Broker], *, timeout_s: float
    ) -> dict[int, Answer]:
        """Probe each broker's client listener from this machine; results are by node id."""


class ClusterMetadata(Protocol):
    """Kafka's metadata about topics and the controller."""

    def partition_count(self, topic: str) -> int:
        """Return a topic's partition count; 0 if it does not exist or no broker responds."""

    def topic_id(self, topic: str) -> str | None:
        """Return a topic's id as Kafka prints it; None if no broker describes the topic."""

    def leader_of(self, topic: str, partition: int) -> Broker | None:
        """Return the leader, or None while there is none.

        Raises:
            UsageError: the cluster has no such topic or partition.
        """

    def isr_of(self, topic: str, partition: int) -> tuple[Broker, ...]:
        """Return the in-sync replicas, including the leader."""

    def replicas_of(self, topic: str, partition: int) -> tuple[Broker, ...]:
        """Return the assigned replicas, the preferred leader first."""

    def controller(self) -> Broker | None:
        """Return the active controller, or None if no node knows of one."""


class Cluster(Processes, Links, ClusterMetadata, Protocol):
    """A running cluster, as used by scenarios, faults and targets.

    Metadata comes from Kafka. Processes, links and files are inspected through the fault agent.
    A fault with its own agent module calls it with `ask_agent` and adds no method here.
    """

    @property
    def spec(self) -> ClusterSpec:
        """The specification that the cluster was started from."""

    @property
    def bootstrap(self) -> str:
        """Bootstrap servers for clients on this machine."""

    def leader_known_by(self, broker: Broker, topic: str, partition: int) -> Broker | None:
        """Return the leader according to one broker's own metadata."""

    def record_address(self, broker: Broker, address: str) -> None:
        """Use a node's new IP address in all later rules and probes."""

    @property
    def spares(self) -> tuple[Broker, ...]:
        """The spare brokers that have not joined. They are not among `nodes`."""

    def admit(self, spare: Broker) -> None:
        """Count a spare that has registered among the brokers."""

    def retire(self, broker: Broker) -> None:
        """Stop counting a broker among the nodes, and send it SIGTERM. No lease restarts it."""

    @property
    def operations(self) -> "OperationsClient":
        """The admin client of operations."""

    def leased(self, lease: Lease) -> "Cluster":
        """Return a view of this cluster that may inject faults under the lease."""
