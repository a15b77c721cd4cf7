"""Services as `docker compose config` prints them: host names, ports and dependencies."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

Service = dict[str, Any]
Services = Mapping[str, Service]

AGENT_SERVICE = "kafka-chaos-agent"
LOOPBACK = ("localhost", "127.0.0.1")


def label_of(service: Service, label: str) -> str | None:
    value = (service.get("labels") or {}).get(label)
    return None if value is None else str(value)


def image_name(service: Service) -> str:
    """Return the image's repository in lower case, without tag and digest."""
    registry, slash, name = str(service.get("image") or "").partition("@")[0].rpartition("/")
    return f"{registry}{slash}{name.partition(':')[0]}".lower()


def command_of(service: Service) -> list[str]:
    """Return the entry point and command that the file sets, without the image's defaults."""
    return [*(service.get("entrypoint") or []), *(service.get("command") or [])]


def services_at(host: str, services: Services, *, seen_from: str | None = None) -> list[str]:
    """Return the services that a host name or address refers to inside the Compose networks.

    The alias of a link counts only for the service that has the link, if `seen_from` names one.
    """
    linking = [services[seen_from]] if seen_from else services.values()
    links = [link.partition(":") for service in linking for link in service.get("links") or []]
    linked = {target for target, _, alias in links if alias and alias.lower() == host.lower()}
    return [n for n in services if n in linked or host.lower() in host_names(n, services[n])]


def host_names(name: str, service: Service) -> set[str]:
    names = [name, service.get("hostname"), service.get("container_name")]
    if service.get("hostname") and service.get("domainname"):
        names.append(f"{service['hostname']}.{service['domainname']}")
    for network in filter(None, (service.get("networks") or {}).values()):
        names += network.get("aliases") or []
        names += [network.get("ipv4_address"), network.get("ipv6_address")]
    return {each.lower() for each in names if each}


def is_own_address(host: str) -> bool:
    """Whether a host is the container itself."""
    return host.lower() in (*LOOPBACK, "::1", "0.0.0.0")  # noqa: S104 (nothing is bound)


def shares_network(first: str, second: str, services: Services) -> bool:
    def networks(name: str) -> set[str]:
        kind, _, owner = str(services[name].get("network_mode")).partition(":")
        service = services.get(owner, {}) if kind == "service" else services[name]
        return set(service.get("networks") or ["default"])

    return bool(networks(first) & networks(second))


def host_ports(service: Service) -> list[tuple[int, int]]:
    """Return (container port, host port) for each fixed TCP port that 127.0.0.1 reaches."""
    return [
        (int(port["target"]), int(port["published"]))
        for port in map(_in_long_notation, service.get("ports") or [])
        if str(port.get("published") or "").isdecimal()
        and int(port["published"]) > 0
        and port.get("protocol", "tcp") == "tcp"
        and port.get("host_ip", "") in ("", "0.0.0.0", "127.0.0.1")  # noqa: S104 (nothing is bound)
    ]


def _in_long_notation(port: str | dict[str, Any]) -> dict[str, Any]:
    """Only the built-in nodes have the short one."""
    if isinstance(port, dict):
        return port
    return dict(zip(("host_ip", "published", "target"), port.split(":"), strict=True))


def dependencies(service: Service) -> list[str]:
    """Return the services without which Compose does not start this one."""
    shared = (str(service.get(key)).partition(":") for key in ("network_mode", "pid", "ipc"))
    references = (*(service.get("links") or []), *(service.get("volumes_from") or []))
    return [
        *(service.get("depends_on") or {}),
        *(reference.removeprefix("service:").partition(":")[0] for reference in references),
        *(name for kind, _, name in shared if kind == "service"),
    ]


def reachable(start: Iterable[str], neighbours: Callable[[str], Iterable[str]]) -> set[str]:
    """Return `start` and every name that following `neighbours` leads to."""
    seen, pending = set[str](), list(start)
    while pending:
        if (name := pending.pop()) not in seen:
            seen.add(name)
            pending += neighbours(name)
    return seen


def with_dependencies(names: Iterable[str], services: Services) -> set[str]:
    return reachable(names, lambda name: dependencies(services.get(name, {}))) & set(services)


def copies_of(service: Service) -> int:
    counts = (service.get("scale"), (service.get("deploy") or {}).get("replicas"), 1)
    return next(int(count) for count in counts if count is not None)
