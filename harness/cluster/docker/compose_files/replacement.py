"""Replace the Kafka of a user's Compose file by a built-in cluster with the old names and ports.

While the document is read and isolated, each old broker is a stub that has only its names. So the
other services are treated as they are beside the user's own brokers.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

import yaml

from harness.cluster.docker.compose_files.broker_addresses import named_brokers
from harness.cluster.docker.compose_files.client_listener import client_protocols
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.nodes import ServiceNode, choose_cluster
from harness.cluster.docker.compose_files.other_brokers import other_brokers, redpanda_ports
from harness.cluster.docker.compose_files.roles import kafka_services, zookeepers_of
from harness.cluster.docker.compose_files.selection import remove_services
from harness.cluster.docker.compose_files.service_settings import Setting, settings_of
from harness.cluster.docker.compose_files.services import (
    AGENT_SERVICE,
    host_names,
    host_ports,
    image_name,
    services_at,
)
from harness.core.errors import UsageError

if TYPE_CHECKING:
    from harness.cluster.docker.topology import Topology

_DEFAULT_NAME = "kafka"
_NAMES = ("hostname", "domainname", "container_name", "networks")
_KAFKA_PORT = re.compile(r"\d?909\d")
_SECURITY = re.compile(r"(?i)security[._-]?protocol\W+(SASL_?\w+|SSL)\b")
_FOR_KAFKA = re.compile(r"(?i)kafka|cmak|zookeeper[._-]connect\b|--zookeeper|zk-ready")
_PLAIN = "PLAINTEXT"
_USE_PLAINTEXT = "use a PLAINTEXT listener, or leave out --brokers."
_PRODUCTS = {
    "8081": "schema registry",
    "8082": "HTTP proxy",
    "8083": "Kafka Connect",
    "9644": "admin API",
}
"""By the end of a port of Redpanda or fast-data-dev."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Replaced:
    """The old brokers, their `ports` for services, and those that they `published` on the host.

    Attributes:
        secured: the protocol of each old listener with TLS or SASL, by port.
        removed: the host names of the old controllers and ZooKeeper servers.
        is_found: the file has a broker. If not, the only stub has the usual name.
    """

    stubs: tuple[ServiceNode, ...]
    ports: tuple[int, ...]
    published: tuple[int, ...]
    secured: Mapping[int, str]
    removed: frozenset[str]
    is_found: bool = True

    def __str__(self) -> str:
        addresses = [f"{each.service}:{port}" for each in self.stubs for port in self.ports]
        addresses += [f"localhost:{port}" for port in self.published]
        if not self.is_found:
            return (
                f"No Kafka was found in the file. Built-in brokers are added at {addresses[0]}: "
                "your program must connect there, or to $KAFKA_BOOTSTRAP_SERVERS."
            )
        return (
            f"The built-in brokers replace the file's Kafka and its settings, at "
            f"{', '.join(addresses)}."
        )


def stub_brokers(document: Document, cluster: str | None, program: str | None) -> Replaced:
    """Remove the cluster from a document, in place, and leave a stub for each broker."""
    services = document["services"] = document.get("services") or {}
    # The program, or a service of it, may be called broker or controller.
    everything = {name: each for name, each in kafka_services(document).items() if name != program}
    if not any(each.kind == "broker" or each.properties for each in everything.values()):
        everything = {}
    kafka = choose_cluster(everything, services, cluster) if everything else {}
    others = other_brokers(document, everything, program)
    brokers = [n for n in kafka if kafka[n].kind == "broker"] + others or [_DEFAULT_NAME]
    is_found = brokers[0] in services
    protocols = dict.fromkeys(_called_ports(brokers, {*everything, *brokers}, document), _PLAIN)
    for name in brokers:
        own = dict.fromkeys(redpanda_ports(services.get(name, {})), _PLAIN)
        protocols |= own or client_protocols(kafka[name].properties if name in kafka else {})
    if not (ports := tuple(port for port in protocols if protocols[port] == _PLAIN)):
        raise UsageError(
            "its services use TLS or SASL, which the brokers of --brokers do not offer them; let "
            f"them {_USE_PLAINTEXT}"
        )
    published = [
        outer
        for name in brokers
        for inner, outer in host_ports(services.get(name, {}))
        if inner in ports
    ]
    stubs = {n: {k: v for k, v in services.get(n, {}).items() if k in _NAMES} for n in brokers}
    if _DEFAULT_NAME in stubs and _DEFAULT_NAME not in services:
        stubs[_DEFAULT_NAME]["networks"] = dict.fromkeys(document.get("networks") or {})
    zookeepers = zookeepers_of(kafka, services) if kafka else set()
    is_shared = _has_other_users(zookeepers, kafka, document)
    removed = {*kafka, *(() if is_shared else zookeepers)} - set(brokers)
    hosts = frozenset(host for name in removed for host in host_names(name, services[name]))
    remove_services(document, removed)
    services |= stubs
    properties = {"listeners": f"PLAINTEXT://:{ports[0]}"}
    nodes = (
        ServiceNode(node_id=number, service=name, kind="broker", port=None, properties=properties)
        for number, name in enumerate(brokers, 1)
    )
    return Replaced(
        stubs=tuple(nodes),
        ports=ports,
        published=tuple(published),
        removed=hosts,
        is_found=is_found,
        secured={port: protocol for port, protocol in protocols.items() if protocol != _PLAIN},
    )


def _has_other_users(zookeepers: set[str], kafka: Collection[str], document: Document) -> bool:
    """Whether a service names these servers for something other than Kafka's metadata."""
    services = document["services"]
    return any(
        zookeepers.intersection(services_at(host, services))
        for name in set(services) - {*zookeepers, *kafka}
        for setting in settings_of(services[name], document)
        if not _FOR_KAFKA.search(f"{image_name(services[name])} {setting.place} {setting.text}")
        for host in setting.hosts()
    )


def _called_ports(brokers: list[str], nodes: Collection[str], document: Document) -> Iterator[int]:
    """Yield the ports at which other services name the brokers, whose image may hide them."""
    services = {name: {} for name in brokers} | document["services"]
    for name in sorted(set(services) - set(nodes)):
        for setting in settings_of(services[name], document):
            usual = [each for each in setting.addresses() if _KAFKA_PORT.fullmatch(str(each[1]))]
            for host, port in (*named_brokers(setting), *usual):
                if set(services_at(host, services)) & set(brokers):
                    yield port


def check_lost_addresses(document: Document, replaced: Replaced) -> list[str]:
    """Return a warning for each thing that a service needs of the old cluster and the new lacks.

    Raises UsageError for a secured listener, unless it is in a file, which may not be in use.
    """
    services, stubs = document["services"], {stub.service for stub in replaced.stubs}
    warnings: list[str] = []
    for name in sorted(set(services) - stubs):
        secured: dict[str, list[str]] = {}
        for setting in settings_of(services[name], document):
            for host, port in setting.addresses():
                is_broker = bool(stubs & set(services_at(host, services)))
                if (is_broker and port not in replaced.ports) or host.lower() in replaced.removed:
                    protocol = replaced.secured.get(port) if is_broker else None
                    text = _lost(name, setting, f"{host}:{port}", protocol)
                    warnings.append(text)
            if match := _SECURITY.search(f"{setting.place}={setting.text}"):
                secured.setdefault(match[1], []).append(setting.place)
        warnings += [
            f"{name} asks for {protocol} in {', '.join(places)}, which the built-in brokers do not "
            f"offer it: let it {_USE_PLAINTEXT}"
            for protocol, places in secured.items()
        ]
    return list(dict.fromkeys(warnings))


def _lost(name: str, setting: Setting, address: str, protocol: str | None) -> str:
    subject = f"{name} names {address} in {setting.place}"
    if protocol is None:
        product = _PRODUCTS.get(address[-4:])
        return (
            f"{subject}, but that {product or 'port'} disappears with the file's Kafka: if {name} "
            f"needs it, {'give it a service of its own' if product else 'use a Kafka listener'}."
        )
    text = (
        f"{subject}, a listener with {protocol}. Services cannot use TLS or SASL with the brokers "
        f"of --brokers: let it {_USE_PLAINTEXT}"
    )
    if setting.kind != "file":
        raise UsageError(text)
    return text


def insert_brokers(document: Document, replaced: Replaced, built_in: "Topology") -> None:
    """Put the built-in nodes in place of the stubs, in an isolated document."""
    own = yaml.safe_load(built_in.compose)
    networks: dict[str, set[str]] = {}
    for name in (stub.service for stub in replaced.stubs):
        stub = document["services"][name]
        for network in stub.get("networks") or ["default"]:
            networks.setdefault(network, set()).update(
                host_names(name, stub) - set(own["services"])
            )
    remove_services(document, {stub.service for stub in replaced.stubs})
    if all(document["networks"][name].get("internal") for name in networks):
        # An internal network publishes no ports.
        networks["kafka-chaos"], document["networks"]["kafka-chaos"] = (
            set(),
            own["networks"]["cluster"],
        )
    for node in built_in.nodes:
        is_named = node.kind == "broker" and not node.is_spare
        own["services"][node.service]["networks"] = {
            name: {"aliases": sorted(aliases) if is_named else []}
            for name, aliases in networks.items()
        }
    first = built_in.nodes[0]
    own["services"][first.service]["ports"] += [
        f"127.0.0.1:{port}:{first.client_port}" for port in replaced.published
    ]
    own["services"][AGENT_SERVICE] = own["services"].pop("agent")
    if clashes := sorted(set(own["services"]) & set(document["services"])):
        raise UsageError(f"The service {clashes[0]} has the name of a built-in node: rename it.")
    for kind in ("services", "volumes", "configs", "secrets"):
        document[kind] = {**(document.get(kind) or {}), **(own.get(kind) or {})}
