"""Replace the Kafka of a user's Compose file by a built-in cluster with the old names and ports.

While the document is read and isolated, each old broker is a stub that has only its names. So the
other services are treated as they are beside the user's own brokers.
"""

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING

import yaml

from harness.cluster.compose_files.client_listener import client_protocols
from harness.cluster.compose_files.mounts import Document
from harness.cluster.compose_files.nodes import ServiceNode, choose_cluster
from harness.cluster.compose_files.roles import kafka_services, looks_like_zookeeper
from harness.cluster.compose_files.selection import remove_services
from harness.cluster.compose_files.services import (
    AGENT_SERVICE,
    Services,
    command_of,
    host_names,
    host_ports,
    image_name,
    services_at,
)
from harness.core.errors import UsageError

if TYPE_CHECKING:
    from harness.cluster.topology import Topology

_DEFAULT_NAME = "kafka"
_NAMES = ("hostname", "domainname", "container_name", "networks")
_OTHER_BROKERS = ("/redpanda", "/fast-data-dev")
_KAFKA_ADDRESS = re.compile(r"([\w.-]+):(\d?909\d)\b")


@dataclass(frozen=True, slots=True, kw_only=True)
class Replaced:
    """The old brokers, their `ports` for services, and those that they `published` on the host."""

    stubs: tuple[ServiceNode, ...]
    ports: tuple[int, ...]
    published: tuple[int, ...]

    def __str__(self) -> str:
        addresses = [f"{each.service}:{port}" for each in self.stubs for port in self.ports]
        addresses += [f"localhost:{port}" for port in self.published]
        return (
            f"The built-in brokers replace the file's Kafka and its settings, at "
            f"{', '.join(addresses)}."
        )


def stub_brokers(document: Document, cluster: str | None) -> Replaced:
    """Remove the cluster from a document, in place, and leave a stub for each broker."""
    services = document["services"] = document.get("services") or {}
    kafka = kafka_services(document)
    kafka = choose_cluster(kafka, services, cluster) if kafka else {}
    others = [name for name in services if image_name(services[name]).endswith(_OTHER_BROKERS)]
    brokers = [n for n in kafka if kafka[n].kind == "broker"] or others or [_DEFAULT_NAME]
    called = _called_ports(brokers, services)
    protocols = dict.fromkeys(called, "PLAINTEXT")
    for name in brokers:
        protocols |= client_protocols(kafka[name].properties if name in kafka else {})
    ports = tuple(port for port in protocols if protocols[port] == "PLAINTEXT")
    if not ports or not set(called) <= set(ports):
        raise UsageError(
            "its services use TLS or SASL, which the brokers of --brokers do not offer them; let "
            "them use a PLAINTEXT listener, or leave out --brokers."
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
    zookeepers = [name for name in services if looks_like_zookeeper(name, services[name])]
    remove_services(document, {*kafka, *(zookeepers if kafka else ())} - set(brokers))
    services |= stubs
    properties = {"listeners": f"PLAINTEXT://:{ports[0]}"}
    nodes = (
        ServiceNode(node_id=number, service=name, kind="broker", port=None, properties=properties)
        for number, name in enumerate(brokers, 1)
    )
    return Replaced(stubs=tuple(nodes), ports=ports, published=tuple(published))


def _called_ports(brokers: list[str], services: Services) -> list[int]:
    """Return the ports at which other services name the brokers, whose image may hide them."""
    clients = set(services) - set(brokers) - set(kafka_services({"services": services}))
    texts = (
        str(text)
        for name in sorted(clients)
        for text in (
            *command_of(services[name]),
            *(services[name].get("environment") or {}).values(),
        )
    )
    addresses = (match for text in texts for match in _KAFKA_ADDRESS.findall(text))
    return [
        int(port) for host, port in addresses if set(services_at(host, services)) & set(brokers)
    ]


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
