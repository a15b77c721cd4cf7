"""What runs around the program: the other services of its Compose file, and the endpoint."""

import re
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from urllib.parse import urlsplit

from harness.app_records.finder import IdFinder
from harness.cluster.docker.app_services import AppServices
from harness.cluster.docker.compose_files.read import read_compose_cluster
from harness.cluster.docker.compose_files.service_urls import is_registry, registry_url
from harness.cluster.docker.compose_files.services import services_at
from harness.cluster.docker.containers import NodeContainer
from harness.cluster.docker.service_dependency import ServiceDependency
from harness.core.app.dependencies import ENDPOINT_SERVICE, RELAY_GREETING
from harness.core.app.formats import AppSetup
from harness.core.app.model import DUMP, FEED, AppSpec
from harness.core.app.queries import Queries
from harness.core.cluster import Address
from harness.core.errors import ClusterBroken, NotInjected, UsageError
from harness.core.secrets.masking import MASKS
from harness.processes.launchers import privileged_in
from harness.provision.routes import LOOPBACK
from harness.run.app.command_runtime import CommandRuntime
from harness.run.app.endpoint import RecordingEndpoint
from harness.run.app.guarding import name_of, start_guard
from harness.run.app.registry_proxy import RegistryProxy
from harness.run.app.service_runtime import ServiceRuntime
from harness.run.context import RunContext
from harness.run.guard.addresses import LOCALHOST, address_in
from harness.run.guard.rules import ConnectionRules
from harness.run.parts import Closing
from harness.security.client_files import PROPERTIES, with_credentials

_LOG_LINES = 20_000
_LANE_NICENESS = 10
"""A client may spin while it waits for slow brokers. Many of them would then starve the brokers."""


class Surroundings:
    """Starts them, and creates the runtime of each program.

    Attributes:
        variables: the environment of the program and of the setup, feed and dump commands.
    """

    def __init__(
        self, spec: AppSpec, setup: AppSetup, context: RunContext, folder: Path, lane: int = 0
    ) -> None:
        self._spec, self._folder, cluster = spec, folder, context.cluster
        self._compose: AppServices | None = getattr(cluster, "services", None)
        self._services = read_compose_cluster(cluster.spec).other_services if self._compose else {}
        self._dependencies: dict[str, ServiceDependency] = {}
        self._seen_by: dict[tuple[str, str], ServiceDependency] = {}
        self._runtimes: dict[str | None, ServiceRuntime] = {}
        self._niceness = _LANE_NICENESS * bool(lane)
        self._guard, self._has_gateway = start_guard(spec, setup, context), bool(cluster.entrance)
        self._guard.rules.permitted = lambda: [*setup.may_reach, *self._own_servers()]
        # A dump reads the state of its own stage.
        dumped = max(spec.programs, key=lambda each: DUMP in each.outputs)
        (state := folder / "state" / dumped.name).mkdir(exist_ok=True)
        self.variables = {
            "KAFKA_BOOTSTRAP_SERVERS": cluster.bootstrap,
            "APP_STATE_ROOT": str(state),
            "APP_LANE": str(lane),
            **self._guard.variables,
        }
        if cluster.entrance:
            self.variables |= cluster.entrance.gateway.variables
        elif cluster.access.properties:
            self.variables[PROPERTIES] = cluster.access.properties
        self.endpoint = (
            self._start_endpoint(spec.endpoint, setup, context) if spec.endpoint else None
        )
        if self._compose:
            context.parts.add(Closing(self._save_logs))
            self._start_services(self._compose)
        self.registry_url = spec.registry and self._registry_url(spec.registry)
        if self.registry_url and not (self.registries or setup.formats.may_register):
            proxy = RegistryProxy(self.registry_url)
            context.parts.add(Closing(proxy.close))
            self.variables["SCHEMA_REGISTRY_URL"] = proxy.url
            self._guard.rules.registry = address_in(self.registry_url)
        elif self.registry_url and "@" not in self.registry_url:
            # Variables are stored, so they cannot have a password.
            self.variables["SCHEMA_REGISTRY_URL"] = self.registry_url

    def runtime_of(self, program: AppSpec, bootstrap: str) -> CommandRuntime | ServiceRuntime:
        """A stage has a folder of its own, for its logs and below APP_STATE_ROOT."""
        folder, state = self._folder / program.name, self._folder / "state" / program.name
        folder.mkdir(exist_ok=True)
        if (service := program.service) and self._compose:
            self._runtimes[service] = ServiceRuntime(
                self._compose, service, program.instances, folder
            )
            return self._runtimes[service]
        own = {"KAFKA_BOOTSTRAP_SERVERS": bootstrap, "APP_STATE_ROOT": str(state)}
        command = (program.command or "").replace("{bootstrap}", bootstrap)
        return CommandRuntime(
            command,
            with_credentials(self.variables | own),
            folder,
            self._niceness,
            name_of(program),
        )

    @property
    def registries(self) -> list[str]:
        """The services at the host of --app-registry; none if it is outside the run."""
        return services_at(self._spec.registry_host or "", self._services)

    def rules_of(self, program: AppSpec) -> ConnectionRules | None:
        """Return the rules that see a command's connections; None if it is not guarded."""
        is_guarded = self._guard.variables and not privileged_in(program.command or "")
        return self._guard.rules if is_guarded else None

    def _own_servers(self) -> list[Address]:
        """Return those that a command is told of, and the ports that the run's services publish."""
        urls = [text for name, text in self.variables.items() if name.endswith("_URL")]
        project = self._compose and self._compose.project
        ports = project.published_ports(of_nodes=not self._has_gateway) if project else ()
        return [*map(address_in, urls), *((LOCALHOST, port) for port in ports)]

    def start_followers(self) -> None:
        """Start the services that depend on the program. Call it once its instances have started.

        It waits for their conditions, such as `service_healthy`, and raises ClusterBroken.
        """
        if self._compose:
            self._dependencies = self._compose.start_followers() | self._dependencies

    def feed_settings(self, url: str) -> dict[str, object]:
        """Return the settings with which the feeder reaches a URL."""
        urls = self._urls(url, RELAY_GREETING)
        is_service = bool(services_at(urlsplit(url).hostname or "", self._services))
        return {"urls": urls, "is_relayed": is_service and urlsplit(urls[0]).hostname == LOOPBACK}

    def _urls(self, url: str, greeting: str | None = None) -> list[str]:
        """Return the addresses of a URL for this machine: one per container or `{instance}`."""
        parts, numbers, services = urlsplit(url), range(self._fed.instances), self._compose
        names = services_at(parts.hostname or "", self._services)
        if not names or services is None:
            return list(dict.fromkeys(url.replace("{instance}", str(n)) for n in numbers))
        if names[0] == self._fed.service:
            networks = self._networks(self._fed)[: len(numbers)]
        else:
            networks = [services.network_of(services.dependency_containers()[names[0]])]
        _, port = address_in(url)
        addresses = [services.address_of(each, port, greeting) for each in networks]
        if not addresses or not all(addresses):
            raise UsageError(f"{url} cannot be reached, because {names[0]} is not running.")
        login = "".join(parts.netloc.rpartition("@")[:2])
        hosts = (f"{login}{host}:{port}" for host, port in filter(None, addresses))
        return [parts._replace(netloc=host).geturl() for host in hosts]

    def is_program(self, url: str) -> bool:
        """Return whether a URL leads to the program, and not to another service."""
        return services_at(urlsplit(url).hostname or "", self._services)[:1] in (
            [],
            [self._fed.service],
        )

    @property
    def _fed(self) -> AppSpec:
        """The program that a feed may call."""
        return max(self._spec.programs, key=lambda each: FEED in each.inputs)

    def used_services(self, program: AppSpec) -> list[str]:
        """A registry is left out: clients cache its schemas, and it may not store them."""
        return [
            name
            for name in sorted(self._dependencies)
            if name not in self.registries
            and not is_registry(name, self._services[name])
            and self._used_by(program, name).is_used()
        ]

    def dependency(self, program: AppSpec, service: str) -> ServiceDependency:
        if service not in self._dependencies:
            raise NotInjected(f"The run has not started a service {service}.")
        # This finds the port to probe.
        (dependency := self._used_by(program, service)).is_used()
        return dependency

    def _used_by(self, program: AppSpec, service: str) -> ServiceDependency:
        new = self._dependencies[service].of_program(partial(self._networks, program))
        return self._seen_by.setdefault((program.name, service), new)

    def _networks(self, program: AppSpec) -> Sequence[NodeContainer]:
        runtime = self._runtimes.get(program.service)
        return runtime.networks() if runtime else []

    def _start_endpoint(
        self, address: str, setup: AppSetup, context: RunContext
    ) -> RecordingEndpoint:
        container = None
        if any(each.service and each.endpoint for each in self._spec.programs) and self._compose:
            container = self._compose.container(ENDPOINT_SERVICE)
        log = self._folder.resolve() / "endpoint.log"
        finder = IdFinder(setup.formats, context.run_id)
        queries = self._spec.queries or Queries()
        records = (each.record for each in setup.formats.inputs.values())
        words = re.findall(r"\w+", " ".join([queries.actual or "", *records]).lower())
        endpoint = RecordingEndpoint(
            address,
            setup.endpoint_response,
            log,
            container,
            finder,
            compares_bodies=queries.actual is not None,
            data_names=frozenset(words),
        )
        context.parts.add(Closing(endpoint.close))
        self.variables |= {"APP_ENDPOINT_URL": endpoint.url, "APP_ENDPOINT_LOG": str(log)}
        return endpoint

    def _start_services(self, services: AppServices) -> None:
        self.variables["COMPOSE_PROJECT_NAME"] = services.project.name
        self._dependencies = services.start_dependencies()

    def _registry_url(self, given: str) -> str:
        return self._urls(given if "://" in given else registry_url(given, self._services))[0]

    def _save_logs(self) -> None:
        with suppress(ClusterBroken):
            containers = self._compose.dependency_containers() if self._compose else {}
            for name, container in containers.items():
                log = MASKS.apply_to_bytes(container.log(lines=_LOG_LINES))
                (self._folder / f"service-{name}.log").write_bytes(log)
