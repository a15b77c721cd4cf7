"""Turn the service of `--app-service` into one service per instance, which start later."""

import copy
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Self

from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.services import Services, with_dependencies
from harness.core.app.dependencies import AUTO_ENDPOINT, ENDPOINT_SERVICE
from harness.core.errors import UsageError

INSTANCE_LABEL = "kafka-chaos.app-instance"
DEPENDENCY_LABEL = "kafka-chaos.dependency"

_STATE_DIR = "/var/lib/kafka-chaos-app"


@dataclass(frozen=True, slots=True)
class AppService:
    """The program's service. `later` has it, and the services that only it depends on.

    `endpoint` is the host name of the recording endpoint.
    """

    name: str
    instances: int
    later: frozenset[str] = frozenset()
    endpoint: str | None = None

    def with_later(self, services: Services, *, needed: set[str], started: set[str]) -> Self:
        """Find `later`, given the services that the cluster needs and all that start with it."""
        if self.name not in services or self.name in needed:
            problem = "is part of the Kafka cluster" if self.name in needed else "is not a service"
            others = ", ".join(sorted(set(services) - needed)) or "the file has no other"
            raise UsageError(
                f"--app-service {self.name} {problem}; choose your program ({others})."
            )
        own = with_dependencies([self.name], services) - started
        return replace(self, later=frozenset({self.name, *own}))


def instance_service(service: str, number: int) -> str:
    return f"{service}-instance-{number}"


def container_name(project: str, instance: str) -> str:
    return f"{project}-{instance}"


def state_volume(instance: str) -> str:
    return f"{instance}-state"


def add_instances(document: Document, app: AppService, *, bootstrap: Sequence[str]) -> list[str]:
    """Replace the program's service by its instances and a spare one, in place; return them.

    The document must have its final name, labels and networks.
    """
    services, name = document["services"], app.name
    service = services.pop(name)
    for other in services.values():
        (other.get("depends_on") or {}).pop(name, None)
    service.pop("scale", None)
    for key in ("replicas", "restart_policy"):
        (service.get("deploy") or {}).pop(key, None)
    for number in range(app.instances + 1):
        own, instance = instance_service(name, number), copy.deepcopy(service)
        instance["container_name"] = container_name(document["name"], own)
        instance["restart"] = "no"
        document["volumes"][state_volume(own)] = {"labels": dict(service["labels"])}
        instance["labels"][INSTANCE_LABEL] = str(number)
        given = instance.get("environment") or {}
        instance["environment"] = {
            **given,
            "KAFKA_BOOTSTRAP_SERVERS": given.get("KAFKA_BOOTSTRAP_SERVERS") or ",".join(bootstrap),
            "APP_INSTANCE": str(number),
            "APP_STATE_DIR": _STATE_DIR,
        }
        state = {"type": "volume", "source": state_volume(own), "target": _STATE_DIR}
        instance["volumes"] = [*(instance.get("volumes") or []), state]
        _connect(instance, name, is_first=number == 0)
        if number == app.instances and instance.get("networks"):
            # The spare's gate always runs, so the service's names would lead to a closed port.
            instance["networks"] = dict.fromkeys(instance["networks"])
        services[own] = instance
    return [instance_service(name, number) for number in range(app.instances + 1)]


def add_endpoint(document: Document, app: AppService, *, image: str) -> None:
    """Add an idle container on the program's networks, in which the run starts the endpoint."""
    service = document["services"][app.name]
    networks = service.get("networks") or ["default"]
    document["services"][ENDPOINT_SERVICE] = {
        "image": image, "entrypoint": ["sleep", "infinity"], "stop_signal": "SIGKILL",
        "container_name": container_name(document["name"], ENDPOINT_SERVICE),
        "labels": dict(service["labels"]),
        "networks": {name: {"aliases": [app.endpoint]} for name in networks},
    }  # fmt: skip
    if app.endpoint == ENDPOINT_SERVICE:
        url = f"http://{AUTO_ENDPOINT}"
        service["environment"] = {"APP_ENDPOINT_URL": url, **(service.get("environment") or {})}


def _connect(instance: Document, name: str, *, is_first: bool) -> None:
    """Let the service's name resolve to every instance. The first keeps what must be unique."""
    if not is_first:
        for key in ("ports", "hostname", "mac_address"):
            instance.pop(key, None)
    if instance.get("network_mode"):
        return
    networks = instance["networks"] = instance.get("networks") or {"default": None}
    for network, given in networks.items():
        kept = (given or {}) if is_first else {}
        networks[network] = {**kept, "aliases": [*(given or {}).get("aliases", []), name]}
