"""Recognise the Kafka and ZooKeeper services of a Compose document, and group them in clusters."""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from harness.cluster.broker_properties import host_of, split_list
from harness.cluster.docker.compose_files.broker_config import has_kafka_image, read_properties
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.services import (
    Service,
    Services,
    command_of,
    copies_of,
    image_name,
    is_own_address,
    label_of,
    reachable,
    services_at,
)
from harness.core.cluster import NodeKind

BROKER_LABEL = "kafka-chaos.broker"
CONTROLLER_LABEL = "kafka-chaos.controller"
ZOOKEEPER_LABEL = "kafka-chaos.zookeeper"

_BROKER_NAME = re.compile(r"(?:kafka[-_])?(?:kafka|broker)[-_]?\d*")
_CONTROLLER_NAME = re.compile(r"(?:kafka[-_])?controller[-_]?\d*")
_ZOOKEEPER_NAME = re.compile(r"(?:kafka[-_])?(?:zookeeper|zoo|zk)[-_]?\d*")
_STARTS_KAFKA = re.compile(r"kafka-server-start|kafka\.Kafka\b")
_STARTS_IMAGE = re.compile(r"/docker/(run|launch)\b|\brun\.sh|start-kafka|entrypoint\.sh start")
_RUNS_TOOL = re.compile(
    r"kafka-(topics|configs|acls|console|storage|mirror|producer|consumer|verifiable)"
    r"|connect-(distributed|standalone|mirror)|zookeeper-(server|shell)"
    r"|\b(cub|keytool|openssl|kcat|kafkacat|sleep infinity|tail -f)\b|^\S*\b(sh|bash|true|cat)$"
)
_OTHER_PRODUCT = re.compile(
    r"connect|schema-registry|rest\b|ksql|control-center|\bui\b|kafdrop|akhq|console|exporter"
    r"|manager|kcat|kafkacat|zookeeper|rabbitmq|mosquitto|activemq|redis|redpanda"
    r"|emqx|hivemq|artemis|valkey|\bnats\b|pulsar|rocketmq"
)
_KRAFT_ONLY = ("process.roles", "controller.listener.names", "node.id")
_KRAFT_IMAGE = re.compile(r"(apache/kafka(-native)?|confluent-local)$")
"""Images that run in KRaft mode without any setting."""
_BROKER_ONLY = ("process.roles", "listeners", "advertised.listeners", "advertised.host.name")


@dataclass(frozen=True, slots=True, kw_only=True)
class KafkaService:
    """A broker or isolated controller, with the properties that the file shows."""

    kind: NodeKind
    properties: Mapping[str, str]


def kafka_services(document: Document) -> dict[str, KafkaService]:
    """Return the services that run Kafka. If any has the label of a kind, only those count."""
    services = {n: s for n, s in (document.get("services") or {}).items() if copies_of(s) > 0}
    properties = {name: read_properties(service, document) for name, service in services.items()}
    running = [name for name in services if _runs_kafka(services[name], properties[name])]
    # An image may hold the whole configuration. Then only the service's name is left.
    images = {services[name].get("image") for name in running}
    running += [
        name
        for name, service in services.items()
        if (_BROKER_NAME.fullmatch(name) or _CONTROLLER_NAME.fullmatch(name))
        and (not images or service.get("image") in images)
        and not _is_something_else(service)
    ]
    kinds = {name: _kind(name, properties[name]) for name in running}
    labels: dict[NodeKind, str] = {"controller": CONTROLLER_LABEL, "broker": BROKER_LABEL}
    for kind, label in labels.items():
        if labelled := [name for name in services if label_of(services[name], label) is not None]:
            kinds = {name: other for name, other in kinds.items() if other != kind}
            for name in labelled:
                is_controller = properties[name].get("process.roles", "").strip() == "controller"
                kinds[name] = "controller" if is_controller else kind
    return {n: KafkaService(kind=kinds[n], properties=properties[n]) for n in sorted(kinds)}


def _runs_kafka(service: Service, properties: Mapping[str, str]) -> bool:
    command = " ".join(command_of(service))
    if _STARTS_KAFKA.search(command):
        return True
    if _is_something_else(service):
        return False
    has_id = any(properties.get(key, "").isdecimal() for key in ("node.id", "broker.id"))
    if any(key in properties for key in _BROKER_ONLY):
        return True
    if has_id and "zookeeper.connect" in properties:
        return True
    return has_kafka_image(service) and (not command or bool(_STARTS_IMAGE.search(command)))


def _is_something_else(service: Service) -> bool:
    """Whether a service is a tool or another product, which may share the brokers' variables."""
    command = " ".join(command_of(service))
    return bool(
        _OTHER_PRODUCT.search(image_name(service).rpartition("/")[2])
        or "ZOOKEEPER_CLIENT_PORT" in (service.get("environment") or {})
        or (_RUNS_TOOL.search(command) and not _STARTS_IMAGE.search(command))
    )


def _kind(name: str, properties: Mapping[str, str]) -> NodeKind:
    if roles := split_list(properties.get("process.roles", "")):
        return "broker" if "broker" in roles else "controller"
    return "controller" if _CONTROLLER_NAME.fullmatch(name) else "broker"


def quorum_hosts(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the controllers' hosts with their node ids; an id is empty in a dynamic quorum."""
    text = properties.get("controller.quorum.voters") or properties.get(
        "controller.quorum.bootstrap.servers", ""
    )
    return {host_of(voter): voter.rpartition("@")[0] for voter in split_list(text)}


def zookeeper_addresses(properties: Mapping[str, str]) -> dict[str, str]:
    """Return the port, which may be empty, of each host in `zookeeper.connect`."""
    servers = properties.get("zookeeper.connect", "").partition("/")[0]
    return dict(server.partition(":")[::2] for server in split_list(servers))


def chroot_of(properties: Mapping[str, str]) -> str:
    _, slash, path = properties.get("zookeeper.connect", "").partition("/")
    return f"{slash}{path}".rstrip("/")


def named_zookeepers(properties: Mapping[str, str], services: Services) -> set[str]:
    """Return the services in `zookeeper.connect`, and the other members of their ensemble."""

    def peers(name: str) -> list[str]:
        environment = services[name].get("environment") or {}
        servers = environment.get("ZOO_SERVERS") or environment.get("ZOOKEEPER_SERVERS") or ""
        hosts = re.findall(r"([\w.-]+):\d+:\d+", servers)
        return [peer for host in hosts for peer in services_at(host, services)]

    hosts = zookeeper_addresses(properties)
    return reachable((name for host in hosts for name in services_at(host, services)), peers)


def looks_like_zookeeper(name: str, service: Service) -> bool:
    return bool(
        _ZOOKEEPER_NAME.fullmatch(name)
        or image_name(service).endswith("zookeeper")
        or "zookeeper-server-start" in " ".join(command_of(service))
    )


def zookeepers_of(kafka: Mapping[str, KafkaService], services: Services) -> set[str]:
    """Return the ZooKeeper servers of a Kafka cluster. Any others belong to other services."""
    settings = [each.properties for each in kafka.values()]
    names = {name for name in services if label_of(services[name], ZOOKEEPER_LABEL) is not None}
    names = names or {name for each in settings for name in named_zookeepers(each, services)}
    is_kraft = any(quorum_hosts(each) or set(each) & set(_KRAFT_ONLY) for each in settings) or any(
        _KRAFT_IMAGE.search(image_name(services[name])) and not command_of(services[name])
        for name in kafka
    )
    if not names and (any(map(zookeeper_addresses, settings)) or not is_kraft):
        # The brokers go through a host address, or their image holds the address.
        names = {name for name in services if looks_like_zookeeper(name, services[name])}
    return names


def clusters_of(kafka: Mapping[str, KafkaService], services: Services) -> list[list[str]]:
    """Group services that share a controller, or a ZooKeeper server and chroot."""

    def metadata_stores(name: str) -> set[str]:
        properties = kafka[name].properties
        voters = quorum_hosts(properties)
        stores = {voter for host in voters for voter in services_at(host, services)}
        # Brokers belong together even if their controller is missing, or in an inactive profile.
        stores |= {h for h in voters if not (services_at(h, services) or is_own_address(h))}
        if voters or kafka[name].kind == "controller":
            stores.add(name)
        servers = named_zookeepers(properties, services) or zookeeper_addresses(properties)
        return stores | {f"{server}:{chroot_of(properties)}" for server in servers}

    stores = {name: metadata_stores(name) for name in kafka}
    unknown = [name for name in kafka if not stores[name]]

    def peers(name: str) -> list[str]:
        return [other for other in kafka if stores[name] & stores[other]]

    groups = sorted({tuple(sorted(reachable([n], peers))) for n in kafka if stores[n]})
    clusters = [list(g) for g in groups if any(kafka[name].kind == "broker" for name in g)]
    if len(clusters) <= 1:
        # Services that do not show their quorum can only belong to the one cluster.
        return [list(kafka)] if any(each.kind == "broker" for each in kafka.values()) else []
    return [*clusters, unknown] if unknown else clusters
