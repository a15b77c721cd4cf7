"""Find the nodes of one cluster in a Compose document, with their ids and client ports."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count

from harness.cluster.docker.compose_files.client_listener import (
    CLIENT_PORT_LABEL,
    ClientListener,
    ClientSecurity,
    choose_listeners,
)
from harness.cluster.docker.compose_files.metadata_addresses import OutsideAddress
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.networks import reject_shared_namespace
from harness.cluster.docker.compose_files.roles import (
    BROKER_LABEL,
    CONTROLLER_LABEL,
    KafkaService,
    chroot_of,
    clusters_of,
    kafka_services,
    named_zookeepers,
    quorum_hosts,
    zookeeper_addresses,
    zookeepers_of,
)
from harness.cluster.docker.compose_files.services import (
    Service,
    Services,
    copies_of,
    host_ports,
    label_of,
    services_at,
)
from harness.core.cluster import NodeKind
from harness.core.deployment.spec import FIRST_ZOOKEEPER, MAX_BROKERS, ZOOKEEPER_PORT
from harness.core.errors import UsageError

_ZOOKEEPER_PORTS = ("ZOOKEEPER_CLIENT_PORT", "ZOO_PORT_NUMBER")
"""The variables with which common images change ZooKeeper's client port."""
_ID_VARIABLES = ("KAFKA_NODE_ID", "KAFKA_BROKER_ID", "NODE_ID", "BROKER_ID")
"""Variables from which a custom start script is likely to take the node id."""
_DOCKER_HOST = re.compile(r"[\d.]*|localhost|(host|gateway)\.docker\.internal|docker\.for\.\S+")
"""The ways in which files name the machine that runs the containers."""
_ORDER: Sequence[NodeKind] = ("broker", "controller", "zookeeper")


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceNode:
    """A service that runs Kafka or ZooKeeper.

    Attributes:
        port: the client port on the host; None for an isolated controller, or if the run adds it.
        inner_port: ZooKeeper's client port inside its container.
        properties: the broker properties that the file shows.
        changes: the properties that the run sets, besides those of `listener`.
    """

    node_id: int
    service: str
    kind: NodeKind
    port: int | None
    inner_port: int | None = None
    listener: ClientListener | None = None
    properties: Mapping[str, str] = field(default_factory=dict, repr=False)
    changes: Mapping[str, str] = field(default_factory=dict)


def find_nodes(
    document: Document,
    *,
    cluster: str | None = None,
    client: ClientSecurity | None = None,
    has_app: bool = False,
) -> tuple[ServiceNode, ...]:
    """Return the brokers, isolated controllers and ZooKeeper servers, each sorted by node id.

    `cluster` is any Kafka service of the cluster to use. `has_app` means that another container
    must reach the brokers. Raises UsageError with a message that continues the file's name and
    a colon.
    """
    services: Services = document.get("services") or {}
    everything = kafka_services(document)
    # Nodes in one namespace all name localhost, so they would be mistaken for several clusters.
    for name in (name for name in everything if cluster in (None, name)):
        reject_shared_namespace(name, services[name], is_node=True)
    kafka = choose_cluster(everything, services, cluster)
    brokers = [name for name in kafka if kafka[name].kind == "broker"]
    if len(brokers) > MAX_BROKERS:
        raise UsageError(f"it has {len(brokers)} brokers, but the limit is {MAX_BROKERS}.")
    zookeepers = _zookeepers(kafka, services)
    for name in (*kafka, *(node.service for node in zookeepers)):
        _reject_unsupported_service(name, services[name])
    nodes = list(zookeepers)
    node_ids = _node_ids(kafka, services)
    listeners = choose_listeners(
        {name: kafka[name].properties for name in brokers},
        services,
        client or ClientSecurity(),
        is_alone=len(brokers) == 1 and not has_app,
    )
    for name, (node_id, is_assigned) in node_ids.items():
        properties, listener = kafka[name].properties, listeners.get(name)
        id_key = "node.id" if "process.roles" in properties else "broker.id"
        changes = {id_key: str(node_id)} if is_assigned else {}
        hosts = zookeeper_addresses(properties)
        if hosts and not named_zookeepers(properties, services):
            servers = ",".join(f"{node.service}:{node.inner_port}" for node in zookeepers)
            changes["zookeeper.connect"] = servers + chroot_of(properties)
        nodes.append(
            ServiceNode(
                node_id=node_id,
                service=name,
                kind=kafka[name].kind,
                listener=listener,
                port=listener.host_port if listener else None,
                properties=properties,
                changes=changes,
            )
        )
    _reject_duplicate_ids(nodes)
    return tuple(sorted(nodes, key=lambda node: (_ORDER.index(node.kind), node.node_id)))


def choose_cluster(
    kafka: Mapping[str, KafkaService], services: Services, chosen: str | None
) -> dict[str, KafkaService]:
    clusters = clusters_of(kafka, services)
    if not clusters:
        raise UsageError(
            "it has no brokers: no service has a Kafka image, broker properties or the label "
            f'{BROKER_LABEL}: "<node id>". Its services: {", ".join(services) or "none"}.'
        )
    matching = [names for names in clusters if chosen is None or chosen in names]
    if len(matching) == 1:
        return {name: kafka[name] for name in matching[0]}
    choices = " or ".join(f"--compose-cluster {each[0]} ({', '.join(each)})" for each in clusters)
    problem = f"{chosen} is not a Kafka node" if chosen else f"it has {len(clusters)} clusters"
    raise UsageError(f"{problem}; choose {choices}.")


def _zookeepers(kafka: Mapping[str, KafkaService], services: Services) -> list[ServiceNode]:
    settings = [each.properties for each in kafka.values()]
    addresses = {
        host: port for each in settings for host, port in zookeeper_addresses(each).items()
    }
    names = zookeepers_of(kafka, services)
    published = {str(port) for name in names for _, port in host_ports(services[name])}
    for name, each in kafka.items():
        hosts = zookeeper_addresses(each.properties)
        outside = [host for host in hosts if not set(services_at(host, services)) - set(kafka)]
        if outside and not _is_docker_host(hosts, published):
            raise OutsideAddress.not_in_file(name, "zookeeper.connect", outside)
    names -= set(kafka)
    ports = {name: port for host, port in addresses.items() for name in services_at(host, services)}
    nodes = []
    for node_id, name in enumerate(sorted(names), start=FIRST_ZOOKEEPER):
        environment = services[name].get("environment") or {}
        candidates = [
            label_of(services[name], CLIENT_PORT_LABEL),
            *(environment.get(key) for key in _ZOOKEEPER_PORTS),
            ports.get(name),
            str(ZOOKEEPER_PORT),
        ]
        inner_port = next(int(port) for port in candidates if port and port.isdecimal())
        port = dict(host_ports(services[name])).get(inner_port)
        nodes.append(
            ServiceNode(
                node_id=node_id, service=name, kind="zookeeper", port=port, inner_port=inner_port
            )
        )
    return nodes


def _is_docker_host(ports_by_host: Mapping[str, str], published: set[str]) -> bool:
    """Whether `zookeeper.connect` names only this machine, at a port that a service publishes.

    The run replaces such an address by the names of the services.
    """
    return len(ports_by_host) == 1 and all(
        _DOCKER_HOST.fullmatch(host) and (port or str(ZOOKEEPER_PORT)) in published
        for host, port in ports_by_host.items()
    )


def _reject_unsupported_service(name: str, service: Service) -> None:
    reject_shared_namespace(name, service, is_node=True)
    if (copies := copies_of(service)) != 1:
        raise UsageError(
            f"{name} is scaled to {copies}, but each node needs its own id; "
            "write each node as one service."
        )


def _node_ids(kafka: Mapping[str, KafkaService], services: Services) -> dict[str, tuple[int, bool]]:
    """Return each node's id, and whether the run sets it because the file does not."""
    stated = {name: _stated_id(name, kafka, services) for name in kafka}
    ids = {name: (node_id, False) for name, node_id in stated.items() if node_id is not None}
    for name in (name for name in kafka if stated[name] is None):
        number = re.search(r"\d{1,9}$", name)
        if "zookeeper.connect" in kafka[name].properties:
            taken = {node_id for node_id, _ in ids.values()}
            ids[name] = (
                next(n for n in count(int(number[0]) if number else 1) if n not in taken),
                True,
            )
        elif number:
            ids[name] = int(number[0]), False
        elif len(kafka) == 1:
            voters = filter(str.isdecimal, quorum_hosts(kafka[name].properties).values())
            ids[name] = int(next(voters, 1)), True
        else:
            raise UsageError(
                f"the node id of {name} is not known; set KAFKA_NODE_ID, or label it "
                f'{BROKER_LABEL}: "<node id>".'
            )
    return ids


def _stated_id(name: str, kafka: Mapping[str, KafkaService], services: Services) -> int | None:
    properties = kafka[name].properties
    voters, environment = quorum_hosts(properties), services[name].get("environment") or {}
    candidates = [
        *(label_of(services[name], label) for label in (BROKER_LABEL, CONTROLLER_LABEL)),
        *(properties.get(key) for key in ("node.id", "broker.id")),
        *(voters[host] for host in voters if services_at(host, services) == [name]),
        *(environment.get(variable) for variable in _ID_VARIABLES),
    ]
    # -1 is Kafka's value for a generated id.
    text = next((each.strip() for each in candidates if each and each.strip() != "-1"), None)
    if text is not None and not re.fullmatch(r"[0-9]{1,10}", text):
        raise UsageError(f"the node id of {name} is {text!r}, which is not a number.")
    return None if text is None else int(text)


def _reject_duplicate_ids(nodes: Sequence[ServiceNode]) -> None:
    services_by_id: dict[int, str] = {}
    for node in nodes:
        if (other := services_by_id.setdefault(node.node_id, node.service)) != node.service:
            raise UsageError(
                f"the services {other} and {node.service} both have the node id {node.node_id}; "
                "set distinct ids with KAFKA_NODE_ID or a label."
            )
