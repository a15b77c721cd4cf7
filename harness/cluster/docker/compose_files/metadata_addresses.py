"""Check that every controller and ZooKeeper address in a Compose document is one of its nodes.

The copy has the cluster id and the node ids of the user's cluster, and empty disks. With one real
address, it would register there. Images differ in which source of a setting wins, so every source
is checked.
"""

import re
from collections.abc import Collection, Iterator, Mapping

from harness.cluster.broker_properties import host_of
from harness.cluster.docker.compose_files.broker_config import (
    mounted_files,
    parse_properties,
    start_overrides,
    with_variables,
)
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.networks import extra_hosts
from harness.cluster.docker.compose_files.services import (
    Service,
    Services,
    command_of,
    copies_of,
    is_own_address,
    services_at,
    shares_network,
)
from harness.core.errors import UsageError

_ZOOKEEPER, _ENSEMBLE = "zookeeper.connect", "ZooKeeper's server list"
_PROPERTIES = (_ZOOKEEPER, "controller.quorum.voters", "controller.quorum.bootstrap.servers")
_VARIABLES = {
    _ZOOKEEPER: r"(ZOOKEEPER|ZK)_(CONNECT(ION)?(_STRING)?|HOSTS?)",
    "controller.quorum.voters": r"QUORUM_VOTERS",
    "controller.quorum.bootstrap.servers": r"QUORUM_BOOTSTRAP_SERVERS",
    "--initial-controllers": r"INITIAL_CONTROLLERS",
    _ENSEMBLE: r"(ZOO|ZOOKEEPER)_SERVERS",
}
"""How the name of a variable ends, by the setting that images make of it."""
_ADDRESS = r"(?:\d+@)?(?:[\w.-]+|\[[\da-fA-F:]+\]):\d+(?::[\w-]+)?"
_IN_TEXT = re.compile(
    rf"""({"|".join(map(re.escape, _PROPERTIES))}|--initial-controllers|\bserver\.\d+)"""
    rf"""(?:\s*=\s*|\s+)["']?({_ADDRESS}(?:\s*,\s*{_ADDRESS})*)"""
)
_ENSEMBLE_MEMBER = re.compile(r"([\w.-]+|\[[\da-fA-F:]+\]):\d+:\d+")


class OutsideAddress(UsageError):
    """A service names controllers or ZooKeeper servers, `hosts`, that the run does not start."""

    def __init__(self, service: str, setting: str, hosts: Collection[str], reason: str) -> None:
        self.subject = f"{setting} of {service} names {', '.join(hosts)}"
        self.hosts = hosts
        super().__init__(f"{self.subject}, {reason}")

    @classmethod
    def not_in_file(cls, service: str, setting: str, hosts: Collection[str]) -> "OutsideAddress":
        kind = "ZooKeeper" if setting in (_ZOOKEEPER, _ENSEMBLE) else "controller"
        verb = f"is not a {kind} service" if len(hosts) == 1 else f"are not {kind} services"
        return cls(
            service,
            setting,
            hosts,
            f"which {verb} of the file, so the run's copy could join a real cluster. Use the "
            "names of services, or pass the file that has them with another --compose.",
        )


def reject_outside_addresses(
    document: Document,
    nodes: Collection[str],
    image_environments: Mapping[str, Mapping[str, str]] | None = None,
) -> list[str]:
    """Raise OutsideAddress unless each address leads to a node or to the service's own container.

    Returns the services that name an address.
    """
    services: Services = {n: s for n, s in document["services"].items() if copies_of(s) > 0}
    with_addresses = []
    for name, service in services.items():
        defaults = (image_environments or {}).get(name, {})
        for setting, value in _settings(service, document, defaults):
            hosts = [host for host in _hosts(setting, value) if not is_own_address(host)]
            _check_hosts(name, setting, hosts, services, nodes if name in nodes else services)
            with_addresses.append(name)
    return list(dict.fromkeys(with_addresses))


def _check_hosts(
    name: str, setting: str, hosts: list[str], services: Services, allowed: Collection[str]
) -> None:
    targets = {host: services_at(host, services, seen_from=name) for host in hosts}
    if outside := [h for h in targets if not targets[h] or not set(targets[h]) <= set(allowed)]:
        raise OutsideAddress.not_in_file(name, setting, outside)
    for host, names in targets.items():
        addresses = extra_hosts(services[name]).get(host.lower(), [])
        if mapped := [a for a in addresses if not (is_own_address(a) or services_at(a, services))]:
            raise OutsideAddress(
                name,
                setting,
                [host],
                f"which extra_hosts maps to {mapped[0]}, so the run's copy could join a real "
                "cluster. Remove that entry.",
            )
        if not any(shares_network(name, target, services) for target in names):
            raise OutsideAddress(
                name,
                setting,
                [host],
                f"which is on none of the networks of {name}, so the name would not lead to that "
                "service. Put both on one network.",
            )


def _settings(
    service: Service, document: Document, image_environment: Mapping[str, str]
) -> Iterator[tuple[str, str]]:
    """Yield each setting that holds addresses with its value, once for each source."""
    overrides = {
        key: value for key, value in start_overrides(service).items() if key in _PROPERTIES
    }
    yield from overrides.items()
    environment = {**image_environment, **(service.get("environment") or {})}
    others = [
        (setting, value)
        for variable, value in environment.items()
        for setting, ending in _VARIABLES.items()
        if value and re.search(rf"(^|_){ending}$", variable.upper().replace(".", "_"))
    ]
    texts = [" ".join(command_of(service)).replace("$$", "$")]
    for path, text in mounted_files(service, document).items():
        if path.endswith(".properties"):
            others += [pair for pair in parse_properties(text).items() if pair[0] in _PROPERTIES]
        texts.append(re.sub(r"(?m)^\s*[#!].*", "", text))
    for text in texts:
        for setting, value in _IN_TEXT.findall(with_variables(text, service)):
            is_member = setting.startswith("server.")
            others.append((_ENSEMBLE, f"{value}:0") if is_member else (setting, value))
    # An `--override` wins in every image.
    yield from ((setting, value) for setting, value in others if value and setting not in overrides)


def _hosts(setting: str, value: str) -> list[str]:
    if setting == _ENSEMBLE:
        return [host.strip("[]") for host in _ENSEMBLE_MEMBER.findall(value)]
    servers = value.partition("/")[0] if setting == _ZOOKEEPER else value
    return list(dict.fromkeys(host_of(each) for each in servers.split(",") if each.strip()))
