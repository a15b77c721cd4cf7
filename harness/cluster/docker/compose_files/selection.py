"""Decide which services of a Compose document a run starts."""

import copy
import re
from collections.abc import Collection, Iterator, Sequence

from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.nodes import ServiceNode
from harness.cluster.docker.compose_files.roles import kafka_services
from harness.cluster.docker.compose_files.service_settings import settings_of
from harness.cluster.docker.compose_files.services import (
    Service,
    Services,
    command_of,
    copies_of,
    services_at,
    with_dependencies,
)
from harness.core.deployment.spec import MAX_BROKERS

_NEEDS_SERVER = re.compile(r"quorum|zookeeper\.connect|sasl|ldap|oauth|authorizer|rsm\.|remote\.")
"""Properties that name a server without which a broker does not work."""


def expand_replicas(document: Document) -> dict[str, str]:
    """Turn each scaled ZooKeeper-mode broker without an id into numbered services, in place.

    Returns the original service of each new one.
    """
    services, origins = document.get("services") or {}, dict[str, str]()
    for name, kafka in kafka_services(document).items():
        names = [f"{name}-{n + 1}" for n in range(min(copies_of(services[name]), MAX_BROKERS + 1))]
        has_id = any(kafka.properties.get(key, "-1") != "-1" for key in ("node.id", "broker.id"))
        uses_zookeeper = "zookeeper.connect" in kafka.properties
        if len(names) == 1 or has_id or not uses_zookeeper or set(names) & set(services):
            continue
        scaled = services.pop(name)
        scaled.setdefault("image", f"{document['name']}-{name}")
        for key in ("scale", "ports", "hostname"):
            scaled.pop(key, None)
        (scaled.get("deploy") or {}).pop("replicas", None)
        scaled["networks"] = {
            network: {**(given or {}), "aliases": [*((given or {}).get("aliases") or []), name]}
            for network, given in (scaled.get("networks") or {}).items()
        }
        for service in services.values():
            if condition := (service.get("depends_on") or {}).pop(name, None):
                service["depends_on"] |= dict.fromkeys(names, condition)
        services |= {each: copy.deepcopy(scaled) for each in names}
        origins |= dict.fromkeys(names, name)
    return origins


def needed_services(services: Services, nodes: Sequence[ServiceNode]) -> set[str]:
    """Return the nodes and the services that they depend on, explicitly or not."""
    names = {node.service for node in nodes}
    values = (v for n in nodes for key, v in n.properties.items() if _NEEDS_SERVER.search(key))
    servers = {name for value in values for name in _servers_in(value, services)}
    storage = {source for name in names for source in _mounted(services[name])}
    preparers = {name for name in services if _prepares(name, storage, names, services)}
    return with_dependencies(names | servers | preparers, services)


def _servers_in(text: str, services: Services) -> set[str]:
    hosts = re.findall(r"(?<=//)[\w.-]+|(?<![\w.-])[\w.-]+(?=:\d)", text)
    return {name for host in set(hosts) for name in services_at(host, services)}


def undeclared_dependencies(
    document: Document, names: Sequence[str], absent: Services
) -> Iterator[tuple[str, str, str]]:
    """Yield each of `names` with an `absent` service that it refers to, and the place."""
    started = document["services"]
    for name in names:
        places = {
            other: setting.place
            for setting in reversed(settings_of(started[name], document))
            for host in setting.hosts()
            if not services_at(host, started)
            for other in services_at(host, absent)
        }
        yield from ((name, other, place) for other, place in sorted(places.items()))


def _mounted(service: Service, *, only_writable: bool = False) -> set[str]:
    return {
        mount["source"]
        for mount in service.get("volumes") or []
        if mount.get("source")
        and not (only_writable and mount.get("read_only"))
        and not mount["source"].endswith(".sock")
    }


def _prepares(name: str, storage: set[str], nodes: set[str], services: Services) -> bool:
    """Whether a service writes files that the nodes mount, such as certificates or a cluster id."""
    service = services[name]
    written = _mounted(service, only_writable=True)
    if service.get("ports") or not any(
        f"{source}/".startswith(f"{folder}/") for source in storage for folder in written
    ):
        return False
    text = " ".join([*command_of(service), *map(str, (service.get("environment") or {}).values())])
    return not nodes & (with_dependencies([name], services) | _servers_in(text, services))


def keep_services(document: Document, names: Collection[str]) -> None:
    """Remove the other services in place, with the configs and secrets that only they use."""
    document["services"] = {n: s for n, s in document["services"].items() if n in names}
    for kind in ("configs", "secrets"):
        users = [part for s in document["services"].values() for part in (s, s.get("build") or {})]
        used = {entry["source"] for part in users for entry in part.get(kind) or []}
        if kind in document:
            document[kind] = {name: each for name, each in document[kind].items() if name in used}


def remove_services(document: Document, names: Collection[str]) -> None:
    """Remove services in place, together with the references to them."""
    services = document["services"]
    for name in names:
        del services[name]
    for service in services.values():
        for name in names:
            (service.get("depends_on") or {}).pop(name, None)
        if links := service.get("links"):
            service["links"] = [link for link in links if link.partition(":")[0] not in names]
