"""Render the Compose file of a built-in cluster from a `ClusterSpec`."""

import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

from harness.cluster.docker.loop_disks import disk_labels
from harness.cluster.docker.security import Security
from harness.cluster.node import (
    CONTROLLER_PORT,
    COVERAGE_FOLDER,
    REMOTE_STORAGE,
    REPLICA_STATES_PATH,
    REPLICATION_PORT,
    Node,
    port_beside,
)
from harness.cluster.node_storage import node_storage
from harness.core.cluster import Listener, NodeKind
from harness.core.deployment.spec import (
    FIRST_CONTROLLER,
    FIRST_ZOOKEEPER,
    KRAFT_VERSION,
    ZOOKEEPER_PORT,
    ClusterSpec,
)
from harness.core.errors import ClusterBroken
from harness.core.kafka.uuids import random_uuid
from harness.core.version import (
    FIRST_FOLLOWER_FETCH,
    FIRST_IDEMPOTENCE,
    FIRST_SAMPLED_REPLICAS,
    numbers,
)
from harness.provision.routes import free_ports
from harness.provision.templates import read_yaml, rendered
from harness.security.access import Access

OFFSETS_PARTITIONS = 6
TRANSACTIONS_PARTITIONS = 6

_ZOOKEEPER_HEAP_MIB = 128


@dataclass(frozen=True, slots=True, kw_only=True)
class Topology:
    """A cluster's Compose file and nodes.

    Attributes:
        agent: the name of the fault agent's container.
        properties: the path of the clients' security settings; None if none are needed.
        admin_properties: the same for the admin client; None to use `properties`.
        secrets: the brokers' secrets, by the environment variable that Compose reads.
        shown: `compose` with secrets redacted; None if it contains none.
        chroot: the cluster's path in ZooKeeper; empty for the root.
        gates: by service, the containers that need packet filters before the others start.
        stages: the services that each start a group of others, after the cluster.
        covered_images: with `coverage`, the image of each Kafka version.
    """

    project: str
    compose: str
    nodes: tuple[Node, ...]
    agent: str
    properties: str | None = None
    admin_properties: str | None = None
    secrets: Mapping[str, str] = field(default_factory=dict, repr=False)
    shown: str | None = None
    chroot: str = ""
    gates: Mapping[str, str] = field(default_factory=dict)
    stages: tuple[str, ...] = ()
    covered_images: Mapping[str, str] = field(default_factory=dict)

    @property
    def bootstrap(self) -> str:
        """Bootstrap servers for clients on this machine."""
        brokers = [node for node in self.nodes if node.kind == "broker" and not node.is_spare]
        return ",".join(f"127.0.0.1:{node.port}" for node in brokers)

    @property
    def access(self) -> Access:
        return Access(self.bootstrap, self.properties)

    @property
    def admin_access(self) -> Access:
        return Access(self.bootstrap, self.admin_properties or self.properties)

    @property
    def zookeeper(self) -> str | None:
        """The published ZooKeeper connection string; None in KRaft mode."""
        addresses = [f"127.0.0.1:{node.port}" for node in self.nodes if node.kind == "zookeeper"]
        return ",".join(addresses) + self.chroot if addresses else None

    def ports_between(
        self, node_a: Node, node_b: Node, listener: Listener
    ) -> tuple[int, ...] | None:
        """Return the ports of one kind of traffic between two nodes; None means all ports.

        In ZooKeeper mode, replication and controller requests use the same port, so the kind of
        traffic depends on the two nodes.
        """
        if listener == "all":
            return None
        nodes = self.nodes
        if self.zookeeper and listener == "controller":
            nodes = (node_a, node_b)
        elif self.zookeeper and not node_a.kind == node_b.kind == "broker":
            return ()
        known = {
            node.replication_port if listener == "replication" else node.controller_port
            for node in nodes
        }
        ports = tuple(sorted(port for port in known if port is not None))
        if not ports and not self.zookeeper:
            raise ClusterBroken(
                f"No node's {listener} port is known: label the services "
                f"kafka-chaos.{listener}-port."
            )
        return ports


def render(  # noqa: PLR0913 (keywords)
    spec: ClusterSpec,
    *,
    run: str,
    owner: str,
    image: str,
    agent_image: str,
    security: Security | None = None,
    service_ports: tuple[int, ...] = (),
) -> Topology:
    """Render a cluster's Compose file, with free host ports and the labels of `run` and `owner`."""
    project = f"kc-{uuid.uuid4().hex[:8]}"
    nodes = [_with_storage(spec, node) for node in _nodes(spec, project, service_ports)]
    nodes = [replace(node, properties=_properties(spec, node, nodes)) for node in nodes]
    agent = f"{project}-agent"
    text = rendered(
        "cluster.yaml.j2",
        project=project,
        image=image,
        agent=agent,
        agent_image=agent_image,
        nodes=nodes,
        has_zookeeper=spec.mode == "zookeeper",
        has_disks=bool(spec.disk_mib),
        labels=labels(run, owner) | disk_labels(spec, agent_image),
        shared_folders=_shared_folders(spec),
        java_agents=_java_agents(spec),
        remote_storage=REMOTE_STORAGE if spec.tiered else None,
        tuned=spec.tuned,
        cluster_id=random_uuid(),
        format_flags=_format_flags(spec, nodes),
        secrets={name: _variable(name) for name in security.broker} if security else {},
    )
    read_yaml(text)  # invalid YAML is a bug in the template: fail here, not in Compose
    topology = Topology(project=project, compose=text, nodes=tuple(nodes), agent=agent)
    if security is None:
        return topology
    return replace(
        topology,
        properties=str(security.client_properties),
        admin_properties=str(security.admin_properties),
        secrets={_variable(name): secret for name, secret in security.broker.items()},
    )


def _shared_folders(spec: ClusterSpec) -> list[str]:
    """Return the folders of the agent's image that the nodes mount."""
    can_sample = not spec.image and numbers(spec.kafka) >= FIRST_SAMPLED_REPLICAS
    return ["faketime"] * spec.fake_clock + ["replicas"] * (spec.samples_replicas and can_sample)


def _java_agents(spec: ClusterSpec) -> list[str]:
    sampler = f"/opt/kafka-chaos/replicas/replicas.jar={REPLICA_STATES_PATH}"
    snapshots = f"/opt/kafka/libs/jacoco-snapshots.jar={COVERAGE_FOLDER}"
    return [sampler] * ("replicas" in _shared_folders(spec)) + [snapshots] * spec.coverage


def _variable(secret: str) -> str:
    return f"KC_SECRET_{secret.upper()}"


def labels(run: str, owner: str) -> dict[str, str]:
    """Return the labels of a run's Docker objects, which `harness.cluster.docker.cleanup` reads."""
    return {"kafka-chaos": "1", "kafka-chaos.run": run, "kafka-chaos.owner": owner}


def _nodes(spec: ClusterSpec, project: str, service_ports: tuple[int, ...]) -> list[Node]:
    """Return brokers, extra controllers and ZooKeeper, without their properties."""
    has_zookeeper = spec.mode == "zookeeper"
    replication_port = port_beside(REPLICATION_PORT, service_ports)
    extra = range(FIRST_CONTROLLER, FIRST_CONTROLLER + spec.controllers)
    kinds: dict[int, NodeKind] = dict.fromkeys(
        range(1, spec.brokers + spec.spare_brokers + 1), "broker"
    )
    kinds |= dict.fromkeys(extra, "controller")
    if has_zookeeper:
        kinds[FIRST_ZOOKEEPER] = "zookeeper"
        # An extra controller has no replicas, so all of its traffic is controller traffic.
        controller_ports = dict.fromkeys(extra, replication_port) | {
            FIRST_ZOOKEEPER: ZOOKEEPER_PORT
        }
        start_after = tuple(f"{_service(node_id)}:{replication_port}" for node_id in extra)
    else:
        controller_ports = dict.fromkeys(
            spec.voter_ids, port_beside(CONTROLLER_PORT, service_ports)
        )
        start_after = ()
    ports = dict(zip(kinds, free_ports(len(kinds)), strict=True))
    if spec.port:
        ports |= {n: spec.port + n - 1 for n, kind in kinds.items() if kind == "broker"}
    return [
        Node(
            node_id=node_id,
            service=_service(node_id),
            container=f"{project}-{_service(node_id)}",
            port=ports[node_id] if has_zookeeper or kind == "broker" else None,
            kind=kind,
            replication_port=replication_port if kind == "broker" else None,
            controller_port=controller_ports.get(node_id),
            heap_mib=_ZOOKEEPER_HEAP_MIB if kind == "zookeeper" else spec.heap_mib,
            wait_for=start_after if kind == "broker" else (),
            is_spare=kind == "broker" and node_id > spec.brokers,
            service_ports=service_ports,
        )
        for node_id, kind in kinds.items()
    ]


def _with_storage(spec: ClusterSpec, node: Node) -> Node:
    storage = node_storage(spec, node.kind, node.container)
    return replace(node, data=storage.metadata, log_dirs=storage.log_dirs, disks=storage.disks)


def _properties(spec: ClusterSpec, node: Node, nodes: Sequence[Node]) -> str:
    if node.kind == "zookeeper":
        return rendered("zookeeper.properties.j2", node=node)
    controllers = [
        f"{peer.node_id}@" * (not spec.has_dynamic_quorum)
        + f"{peer.service}:{peer.controller_port}"
        for peer in nodes
        if peer.controller_port
    ]
    version = numbers(spec.kafka)
    text = rendered(
        "server.properties.j2",
        node=node,
        copies=min(3, spec.brokers),
        quorum=",".join(controllers) if spec.mode == "kraft" else "",
        is_dynamic=spec.has_dynamic_quorum,
        zookeeper=f"{_service(FIRST_ZOOKEEPER)}:{ZOOKEEPER_PORT}",
        remote_storage=REMOTE_STORAGE if spec.tiered else None,
        replication_port=port_beside(REPLICATION_PORT, node.service_ports),
        offsets_partitions=OFFSETS_PARTITIONS,
        has_transactions=not version or version >= FIRST_IDEMPOTENCE,
        transactions_partitions=TRANSACTIONS_PARTITIONS,
        client_protocol=spec.security.upper(),
        rack=spec.rack_of(node.node_id),
        has_follower_fetch=not version or version >= FIRST_FOLLOWER_FETCH,
    )
    settings = dict(line.split("=", 1) for line in text.splitlines()) | dict(spec.config)
    return "".join(f"{key}={value}\n" for key, value in settings.items())


def _format_flags(spec: ClusterSpec, nodes: Sequence[Node]) -> dict[int, str]:
    """Return the storage formatter's flags by node id."""
    # The formatter derives kraft.version from the flags about the initial controllers.
    features = [f"--feature {n}={level}" for n, level in spec.features if n != KRAFT_VERSION]
    initial = ",".join(
        f"{node.node_id}@{node.service}:{node.controller_port}:{random_uuid()}"
        for node in nodes
        if node.controller_port
    )

    def quorum(node: Node) -> list[str]:
        if not spec.has_dynamic_quorum:
            return []
        is_voter = node.controller_port is not None
        return [f"--initial-controllers {initial}" if is_voter else "--no-initial-controllers"]

    return {node.node_id: " ".join([*features, *quorum(node)]) for node in nodes}


def _service(node_id: int) -> str:
    if node_id == FIRST_ZOOKEEPER:
        return "zookeeper"
    kind = "broker" if node_id < FIRST_CONTROLLER else "controller"
    return f"{kind}-{node_id}"
