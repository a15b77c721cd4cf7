"""Keep the services that are not nodes from connecting to anything outside the run's networks.

An internal network cannot publish ports, and one without masquerading still leads to the Docker
host. So each service joins the network namespace of a gate: an idle container that takes over its
names and ports, and has packet filters before the service starts.
"""

import copy
import re
from collections.abc import Collection, Mapping
from typing import Any

from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.networks import extra_hosts, resolve_only_services
from harness.cluster.docker.compose_files.service_settings import settings_of
from harness.cluster.docker.compose_files.services import (
    Service,
    Services,
    copies_of,
    is_own_address,
    reachable,
    services_at,
)
from harness.core.errors import UsageError
from harness.core.support.progress import Say

_OF_NAMESPACE = (
    "networks",
    "ports",
    "expose",
    "hostname",
    "domainname",
    "mac_address",
    "extra_hosts",
    "dns",
    "dns_search",
    "dns_opt",
)
_DOCKER_HOST = re.compile(r"(host|gateway)\.(docker|containers|lima)\.internal|172\.17\.0\.1")
_HOST_VARIABLE = re.compile(r"(?i)(host(name)?|server|addr(ess)?|ur[il]|dsn|endpoint)e?s?$")
_FIRST_HOST = re.compile(r"(?:[\w:+]+://)?(?:[^@/\s]*@)?([\w-]+(?:\.[\w-]+)+)(?=[:/,]|$)")


def confined_services(
    services: Services, *, nodes: Collection[str], allowed: Collection[str]
) -> list[str]:
    """Return the services that need a gate. Raises UsageError for one that cannot have any."""
    others = [name for name in services if name not in nodes]
    for name in others:
        owner = _namespace_owner(name, services)
        if (name in allowed) != (owner in allowed or owner in nodes):
            raise UsageError(
                f"{name} shares the network namespace of {owner}, so both or neither can connect "
                f"outside the run; remove its network_mode, or add --compose-egress "
                f"{owner if name in allowed else name}."
            )
    return [
        name
        for name in others
        if name not in allowed
        and _namespace_owner(name, services) == name
        and services[name].get("network_mode") != "none"
    ]


def _namespace_owner(name: str, services: Services) -> str:
    def joined(each: str) -> list[str]:
        kind, _, other = str(services[each].get("network_mode")).partition(":")
        return [other] if kind == "service" and other in services else []

    return next((each for each in reachable([name], joined) if not joined(each)), name)


def report_outside_hosts(
    document: Document, names: Collection[str], endpoint: str | None, say: Say
) -> None:
    """Name the settings that a gate will cut off. Their values may be secret."""
    services = document["services"]

    def is_outside(host: str) -> bool:
        return not (services_at(host, services) or is_own_address(host) or host == endpoint)

    for name in names:
        places = []
        for setting in settings_of(services[name], document):
            own = extra_hosts(services[name])
            hosts = [h for h in sorted(setting.hosts()) if _DOCKER_HOST.fullmatch(h) or h in own]
            match = _HOST_VARIABLE.search(setting.place) and _FIRST_HOST.match(setting.text)
            if hosts := list(filter(is_outside, hosts)):
                places.append(f"{setting.place} ({hosts[0]})")
            elif setting.kind == "variable" and match and is_outside(match[1].lower()):
                places.append(setting.place)
        if places:
            say(
                f"{name} cannot reach the host in {', '.join(places)}: name a service of the file "
                f"there, or pass --compose-egress {name}."
            )


def restrict_lookups(services: Services, names: Collection[str], say: Say) -> None:
    """Let the services that will get a gate resolve only each other, and report the gates."""
    for name in names:
        resolve_only_services(name, services, say, keeps_extra_hosts=True)
    if names:
        say(
            f"No route out of the run's networks, not even to this machine: {', '.join(names)}. "
            "--compose-egress NAME gives a service one."
        )


def add_gates(
    document: Document, names: Collection[str], *, image: str, labels: Mapping[str, str]
) -> dict[str, str]:
    """Put services behind gates, in place. Returns the container name of each gate's service."""
    services, containers = document["services"], {}
    _replace_links(services, names)
    for name in [replica for each in names for replica in _split_replicas(each, services)]:
        service, gate = services[name], f"{name}-network"
        while gate in services:
            gate += "-gate"
        containers[gate] = f"{document['name']}-{gate}"
        for alias in filter(None, (name, service.get("container_name"))):
            _add_alias(service, alias)
        sysctls = service.get("sysctls") or {}
        services[gate] = {
            "image": image,
            "container_name": containers[gate],
            "labels": dict(labels),
            "entrypoint": ["sleep", "infinity"],
            "stop_signal": "SIGKILL",
            "cap_add": ["NET_ADMIN"],
            "sysctls": {key: sysctls.pop(key) for key in list(sysctls) if key.startswith("net.")},
            **{key: service.pop(key) for key in _OF_NAMESPACE if key in service},
        }
        for each in [each for each in services if _namespace_owner(each, services) == name]:
            services[each]["network_mode"] = f"service:{gate}"
            _add_dependency(services[each], gate)
    return containers


def _replace_links(services: Services, gated: Collection[str]) -> None:
    """Docker allows no links from or to a container without a namespace of its own."""
    for name, service in services.items():
        for link in list(service.get("links") or []):
            target, _, alias = link.partition(":")
            if name in gated or target in gated:
                service["links"].remove(link)
                if target in services:
                    _add_alias(services[_namespace_owner(target, services)], alias or target)
                    _add_dependency(service, target)


def _split_replicas(name: str, services: dict[str, Service]) -> list[str]:
    """Replicas behind one gate would compete for its ports, so each becomes a service."""
    service = services[name]
    replicas = [f"{name}-replica-{number + 1}" for number in range(1, copies_of(service))]
    if not replicas:
        return [name]
    service.pop("scale", None)
    (service.get("deploy") or {}).pop("replicas", None)
    for replica in replicas:
        services[replica] = copy.deepcopy(service)
        _add_alias(services[replica], name)
        for other in services.values():
            if condition := (other.get("depends_on") or {}).get(name):
                other["depends_on"][replica] = dict(condition)
    return [name, *replicas]


def _add_alias(service: Service, alias: str) -> None:
    service["networks"] = {
        network: {**(given or {}), "aliases": sorted({*(given or {}).get("aliases", []), alias})}
        for network, given in (service.get("networks") or {"default": None}).items()
    }


def _add_dependency(service: Service, name: str) -> None:
    given = service.get("depends_on") or {}
    service["depends_on"] = {name: {"condition": "service_started"}, **given}


def filter_script(networks: Mapping[str, Mapping[str, Any]]) -> str:
    """Return the shell script that closes a gate, given its `NetworkSettings.Networks`."""
    # Podman resolves the services' names at the gateway, and Docker in the container.
    commands = [
        f"if grep -qx 'nameserver {gateway}' /etc/resolv.conf; then "
        f"iptables -w -A OUTPUT -d {gateway} -p udp --dport 53 -j ACCEPT; fi"
        for gateway in filter(None, (each.get("Gateway") for each in networks.values()))
    ]
    for program, address, prefix, gateway in (
        ("iptables", "IPAddress", "IPPrefixLen", "Gateway"),
        ("ip6tables", "GlobalIPv6Address", "GlobalIPv6PrefixLen", "IPv6Gateway"),
    ):
        attached = [each for each in networks.values() if each.get(address)]
        rules = [
            "-o lo -j ACCEPT",
            # Responses to connections from the host to a published port.
            "-m conntrack --ctstate ESTABLISHED -j ACCEPT",
            # Neighbour discovery.
            *(["-p ipv6-icmp -j ACCEPT"] if program == "ip6tables" else []),
            *(f"-d {each[gateway]} -j REJECT" for each in attached if each.get(gateway)),
            *(f"-d {each[address]}/{each[prefix]} -j ACCEPT" for each in attached),
            "-j REJECT",
        ]
        commands += [f"{program} -w -A OUTPUT {rule}" for rule in rules if attached]
    return " && ".join(commands)
