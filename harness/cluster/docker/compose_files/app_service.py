"""Turn the service of `--app-service` into one service per instance, which start later."""

import copy
import re
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import permutations
from typing import Self

from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.services import (
    Services,
    copies_of,
    services_at,
    with_dependencies,
)
from harness.core.app.dependencies import AUTO_ENDPOINT, ENDPOINT_SERVICE
from harness.core.errors import UsageError
from harness.core.support.progress import Say

INSTANCE_LABEL = "kafka-chaos.app-instance"
DEPENDENCY_LABEL = "kafka-chaos.dependency"

_LOG_LIMITS = {"max-size": "16m", "max-file": "2"}
_STATE_DIR = "/var/lib/kafka-chaos-app"


@dataclass(frozen=True, slots=True)
class AppService:
    """The program's service.

    Attributes:
        later: it, its `followers`, and the services that only those depend on.
        endpoint: the host name of the recording endpoint.
        followers: the services that depend on it, and so start after it.
        is_entered: a command of the run executes in an instance, and may read its volumes.
        others: the further stages of a pipeline, each with its number of instances.
    """

    name: str
    instances: int
    later: frozenset[str] = frozenset()
    endpoint: str | None = None
    followers: frozenset[str] = frozenset()
    is_entered: bool = False
    others: tuple[tuple[str, int], ...] = ()

    @property
    def programs(self) -> dict[str, int]:
        """The number of instances of each service under test."""
        return {self.name: self.instances, **dict(self.others)}

    def with_later(
        self, services: Services, *, needed: set[str], started: set[str], hosts: Sequence[str]
    ) -> Self:
        """Find the order of the `started` services. The cluster has `needed` some of them.

        The run calls `hosts`, possibly before the program starts, so none of them can follow it.
        """
        names = set(self.programs)
        for name in (each for each in self.programs if each not in services or each in needed):
            problem = "is part of the Kafka cluster" if name in needed else "is not a service"
            others = ", ".join(sorted(set(services) - needed)) or "the file has no other"
            what = "The stage's service" if self.others else "--app-service"
            raise UsageError(f"{what} {name} {problem}; choose your program ({others}).")
        called = with_dependencies((n for h in hosts for n in services_at(h, services)), services)
        dependents = {n for n in started if names & with_dependencies([n], services)}
        followers = dependents - called - names
        own = with_dependencies([*names, *followers], services)
        early = needed | with_dependencies(started - own, services)
        prefixes = tuple(f"{name}-instance-" for name in names)
        return replace(
            self,
            later=frozenset({*names, *(own - early)}),
            followers=frozenset(followers),
            is_entered=any(host.startswith(prefixes) for host in hosts),
        )


def instance_service(service: str, number: int) -> str:
    return f"{service}-instance-{number}"


def container_name(project: str, instance: str) -> str:
    return f"{project}-{instance}"


def state_volume(instance: str) -> str:
    return f"{instance}-state"


def add_instances(
    document: Document, app: AppService, *, bootstrap: Sequence[str], say: Say
) -> list[str]:
    """Replace each program's service by its instances and a spare one, in place; return them.

    The document must have its final name, labels and networks.
    """
    # The run starts and stops each stage itself.
    for name, other in permutations(app.programs, 2):
        (document["services"][name].get("depends_on") or {}).pop(other, None)
    programs = (replace(app, name=name, instances=count) for name, count in app.programs.items())
    return [name for each in programs for name in _add_instances(document, each, bootstrap, say)]


def _add_instances(
    document: Document, app: AppService, bootstrap: Sequence[str], say: Say
) -> list[str]:
    services, name = document["services"], app.name
    service = services.pop(name)
    for other in services:
        _refer_to_instances(other, services[other], app, say)
    private = _private_volumes(service, document, app, say)
    service.pop("scale", None)
    for key in ("replicas", "restart_policy"):
        (service.get("deploy") or {}).pop(key, None)
    for number in range(app.instances + 1):
        own, instance = instance_service(name, number), copy.deepcopy(service)
        instance["container_name"] = container_name(document["name"], own)
        instance["restart"] = "no"
        instance["logging"] = {"driver": "json-file", "options": dict(_LOG_LIMITS)}
        document["volumes"][state_volume(own)] = {"labels": dict(service["labels"])}
        instance["labels"][INSTANCE_LABEL] = str(number)
        given = instance.get("environment") or {}
        instance["environment"] = {
            **given,
            "KAFKA_BOOTSTRAP_SERVERS": given.get("KAFKA_BOOTSTRAP_SERVERS") or ",".join(bootstrap),
            "APP_INSTANCE": str(number),
            "APP_STATE_DIR": _STATE_DIR,
        }
        for mount in (
            each for each in instance.get("volumes") or [] if each.get("source") in private
        ):
            mount["source"] = f"{own}-volume-{mount['source']}"
            document["volumes"][mount["source"]] = {"labels": dict(service["labels"])}
        state = {"type": "volume", "source": state_volume(own), "target": _STATE_DIR}
        instance["volumes"] = [*(instance.get("volumes") or []), state]
        _connect(instance, [name, service.get("container_name")], is_first=number == 0)
        if number == app.instances and instance.get("networks"):
            # The spare's gate always runs, so the service's names would lead to a closed port.
            instance["networks"] = dict.fromkeys(instance["networks"])
        services[own] = instance
    return [instance_service(name, number) for number in range(app.instances + 1)]


def _refer_to_instances(name: str, service: Document, app: AppService, say: Say) -> None:
    """Let a follower wait for every instance. Any other reference leads to the first."""
    instances = [instance_service(app.name, number) for number in range(app.instances)]
    if condition := (service.get("depends_on") or {}).pop(app.name, None):
        if name not in app.followers:
            say(f"{name} starts before {app.name}, on which it depends, because the run calls it.")
            return
        say(f"{name} starts after the instances of {app.name} ({condition['condition']}).")
        service["depends_on"] |= {each: dict(condition) for each in instances}
    for key in ("network_mode", "pid", "ipc"):
        if service.get(key) == f"service:{app.name}":
            service[key] = f"service:{instances[0]}"
    own = re.compile(rf"^(service:)?{re.escape(app.name)}(?=:|$)")
    for key in service.keys() & {"links", "volumes_from"}:
        service[key] = [own.sub(instances[0], each) for each in service[key]]


def _private_volumes(service: Document, document: Document, app: AppService, say: Say) -> set[str]:
    """Return the volumes of which each instance gets its own, and report the writable others."""
    private, others = set(), document["services"]
    for mount in service.get("volumes") or []:
        source = mount.get("source")
        if mount["type"] != "volume" or not source or mount.get("read_only"):
            continue
        users = [
            n for n in others for m in others[n].get("volumes") or [] if m.get("source") == source
        ]
        reasons = {
            "it is a copy of your files": document["volumes"][source].get("external"),
            f"it is also mounted in {', '.join(users)}": users,
            "the file's replicas do": copies_of(service) > 1,
            "a command of the run may read it": app.is_entered,
        }
        if reason := next(filter(reasons.get, reasons), None):
            say(
                f"The instances of {app.name} share the volume at {mount['target']}, because "
                f"{reason}. Keep the state of one instance in $APP_STATE_DIR."
            )
        else:
            say(f"Each instance of {app.name} gets a volume of its own in place of {source}.")
            private.add(source)
    return private


def add_endpoint(document: Document, app: AppService, *, image: str) -> None:
    """Add an idle container on the program's networks, in which the run starts the endpoint."""
    service = document["services"][app.name]
    networks = service.get("networks") or ["default"]
    document["services"][ENDPOINT_SERVICE] = {
        "image": image,
        "entrypoint": ["sleep", "infinity"],
        "stop_signal": "SIGKILL",
        "container_name": container_name(document["name"], ENDPOINT_SERVICE),
        "labels": dict(service["labels"]),
        "networks": {name: {"aliases": [app.endpoint]} for name in networks},
    }
    if app.endpoint == ENDPOINT_SERVICE:
        url = f"http://{AUTO_ENDPOINT}"
        service["environment"] = {"APP_ENDPOINT_URL": url, **(service.get("environment") or {})}


def _connect(instance: Document, names: Sequence[str | None], *, is_first: bool) -> None:
    """Let the service's names resolve to every instance. The first keeps what must be unique."""
    if not is_first:
        for key in ("ports", "hostname", "mac_address"):
            instance.pop(key, None)
    if instance.get("network_mode"):
        return
    networks = instance["networks"] = instance.get("networks") or {"default": None}
    for network, given in networks.items():
        kept = (given or {}) if is_first else {}
        aliases = [*(given or {}).get("aliases", []), *filter(None, names)]
        networks[network] = {**kept, "aliases": list(dict.fromkeys(aliases))}
