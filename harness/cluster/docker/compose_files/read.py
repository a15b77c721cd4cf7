"""Read and merge a user's Compose files without starting anything."""

import copy
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Any

from harness.cluster.docker.compose_files.app_service import AppService
from harness.cluster.docker.compose_files.broker_addresses import redirect_to_brokers
from harness.cluster.docker.compose_files.broker_config import write_properties
from harness.cluster.docker.compose_files.client_listener import ClientSecurity, internal_tls
from harness.cluster.docker.compose_files.data_wipes import check_data_wipes
from harness.cluster.docker.compose_files.egress import confined_services
from harness.cluster.docker.compose_files.metadata_addresses import (
    OutsideAddress,
    reject_outside_addresses,
)
from harness.cluster.docker.compose_files.mounts import Document
from harness.cluster.docker.compose_files.networks import (
    drop_outside_addresses,
    reject_shared_namespace,
)
from harness.cluster.docker.compose_files.nodes import ServiceNode, find_nodes
from harness.cluster.docker.compose_files.other_brokers import other_brokers
from harness.cluster.docker.compose_files.replacement import (
    Replaced,
    check_lost_addresses,
    stub_brokers,
)
from harness.cluster.docker.compose_files.roles import kafka_services
from harness.cluster.docker.compose_files.selection import (
    expand_replicas,
    keep_services,
    needed_services,
    remove_services,
    undeclared_dependencies,
)
from harness.cluster.docker.compose_files.services import (
    Services,
    image_name,
    services_at,
    with_dependencies,
)
from harness.core.cluster import NodeKind
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.secrets.passwords import is_secret_name, without_passwords
from harness.core.support.input_limits import MAX_SETTINGS_FILE_BYTES
from harness.parsers.user_yaml import read_yaml_text
from harness.provision.programs import last_error_line, run
from harness.security.client_properties import summarize_client_properties

_CONFIG_S = 60.0
_UNSET_VARIABLE = re.compile(r'The \\?"?(\w+)\\?"? variable is not set')
_QUOTED_VALUE = re.compile(r"(unterminated quoted value|in variable name) .*")
"""Compose quotes the rest of a malformed env_file."""
_VARIABLE = re.compile(r"(?am)(?:\$\{?|^(?:export )?)([A-Za-z_]\w*)(?::?-([^${}\n]*)\})?")
"""A variable that a Compose file uses, with its default, or that a .env file defines."""
_IMAGE_WITH_GAP = re.compile(r"^[/:]|[/:@-]$|/[/:]|:[-.]")


@dataclass(frozen=True, slots=True, kw_only=True)
class ComposeFile:
    """One cluster of the merged Compose files.

    Attributes:
        document: the output of `docker compose config`, with only the services to start. Variables
            are substituted and paths are absolute, but dollar signs in values are still doubled.
        skipped_services: those that are not started.
        origins: the scaled service behind each service that stands for one of its replicas.
        unset_variables: those that the files use without a value or a default.
        egress: the services that may connect to addresses outside the run.
        replaced: the old cluster, if built-in brokers take its place. `nodes` are then its stubs.
        undeclared: for each service that is not started, the started ones that name it.
    """

    paths: tuple[Path, ...]
    document: Document
    nodes: tuple[ServiceNode, ...]
    skipped_services: Services = field(default_factory=dict)
    origins: Mapping[str, str] = field(default_factory=dict)
    unset_variables: tuple[str, ...] = ()
    app: AppService | None = None
    egress: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    replaced: Replaced | None = None
    undeclared: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def skipped(self) -> tuple[str, ...]:
        return tuple(self.skipped_services)

    @property
    def other_services(self) -> Services:
        """The services to start besides the nodes."""
        nodes = {node.service for node in self.nodes}
        return {name: each for name, each in self.document["services"].items() if name not in nodes}

    @property
    def brokers(self) -> int:
        return self._count("broker")

    @property
    def controllers(self) -> int:
        return self._count("controller")

    @property
    def has_zookeeper(self) -> bool:
        return self._count("zookeeper") > 0

    @property
    def internal_tls(self) -> tuple[str, ...]:
        return tuple(sorted({role for n in self.nodes for role in internal_tls(n.properties)}))

    @property
    def is_native(self) -> bool:
        """Whether a node runs Kafka's GraalVM native image, which has no JVM."""
        services = self.document["services"]
        return any(image_name(services[n.service]).endswith("kafka-native") for n in self.nodes)

    def secret_variables(self) -> dict[str, str]:
        """Return the values that Compose substitutes for the variables with secret names."""
        folder = self.paths[0].parent
        files = [path for path in (*self.paths, folder / ".env") if path.is_file()]
        used = _VARIABLE.findall("\n".join(path.read_text(errors="replace") for path in files))
        wanted = {n: f"${{{n}:-{default}}}" for n, default in sorted(used) if is_secret_name(n)}
        if not wanted:
            return {}
        # Only Compose knows all the rules of .env files.
        with NamedTemporaryFile("w", suffix=".json") as file:
            json.dump({"name": "x", "services": {"x": {"image": "x", "environment": wanted}}}, file)
            file.flush()
            command = [*compose_command([Path(file.name)]), "--project-directory", str(folder)]
            values = _config(command, str(folder / ".env"))[0]["services"]["x"]["environment"]
        return {name: value.replace("$$", "$") for name, value in values.items() if value}

    def _count(self, kind: NodeKind) -> int:
        return sum(node.kind == kind for node in self.nodes)


def read_compose_cluster(spec: ClusterSpec) -> ComposeFile:
    """Read the Compose files of a specification, for the protocol that its clients use."""
    client = ClientSecurity()
    if spec.client_config is not None:
        summary = summarize_client_properties(Path(spec.client_config))
        client = ClientSecurity(protocol=summary.protocol.upper(), mechanism=summary.mechanism)
    return read_compose_file(
        *map(Path, spec.compose_files),
        cluster=spec.compose_cluster,
        extra_services=spec.compose_services,
        client=client,
        egress=spec.compose_egress,
        app=AppService(
            spec.app_service,
            spec.app_instances,
            endpoint=spec.app_endpoint,
            others=spec.other_stages,
        )
        if spec.app_service
        else None,
        hosts=spec.app_hosts,
        replaces_kafka=spec.replaces_kafka,
    )


def read_compose_file(  # noqa: PLR0913 (keywords)
    *paths: Path,
    cluster: str | None = None,
    extra_services: Sequence[str] = (),
    client: ClientSecurity | None = None,
    app: AppService | None = None,
    egress: Sequence[str] = (),
    hosts: Sequence[str] = (),
    replaces_kafka: bool = False,
) -> ComposeFile:
    """Merge files as `docker compose -f a -f b` does. Raises UsageError if they are unusable.

    The services that have one of the names in `hosts` are started too.
    """
    where = " + ".join(map(str, paths))
    named = [*([cluster] if cluster else []), *(app.programs if app else [])]
    document, unset = _load(paths, where, [*extra_services, *named])
    drop_outside_addresses(document)
    services = document["services"] = document.get("services") or {}
    listed, program = set(services), app.name if app else None
    try:
        origins = expand_replicas(document)
        replica = next((name for name in origins if origins[name] == cluster), None)
        replaced = stub_brokers(document, replica or cluster, program) if replaces_kafka else None
        nodes = (
            replaced.stubs
            if replaced
            else find_nodes(document, cluster=replica or cluster, client=client, has_app=bool(app))
        )
        needed = needed_services(services, nodes)
        warnings = _replace_by_endpoint(document, app, needed)
        called = {name for host in hosts for name in services_at(host, services)}
        of_app = with_dependencies(app.programs if app else [], services)
        started = needed | with_dependencies([*extra_services, *(called - of_app)], services)
        if app is not None:
            app = app.with_later(services, needed=needed, started=started, hosts=hosts)
            started |= app.later
        keep_services(document, started)
        _reject_incomplete_images(document)
        _reject_outside_access(document, nodes, egress)
        warnings += check_data_wipes(document, nodes)
        warnings += _lost_connections(document, replaced, program)
    except UsageError as error:
        reason = _behind_profiles(error, paths, where, services) or error
        raise UsageError(f"{where}: {reason}{_unset_hint(unset)}") from error
    skipped = {name: services[name] for name in sorted(set(services) - started)}
    if unknown := [name for name in extra_services if name not in {*services, *listed}]:
        raise UsageError(
            f"{where} has no service {unknown[0]}; --compose-service can start: "
            f"{', '.join(skipped) or 'nothing else'}."
        )
    _reject_unknown_storage(document, where)
    undeclared: dict[str, list[str]] = {}
    if app or egress or extra_services:
        inactive = {n: s for n, s in _in_any_profile(paths, where).items() if s.get("profiles")}
        known = inactive | services
        others = set(known) - {node.service for node in nodes} - set(origins.values())
        if unknown := sorted(set(egress) - others):
            raise UsageError(
                f"--compose-egress {unknown[0]}: choose a service of {where} that is not a node "
                f"({', '.join(sorted(others)) or 'it has none'})."
            )
        provided = {*started, *services_at((app and app.endpoint) or "", known)}
        absent = {name: known[name] for name in sorted(others - provided)}
        for name, other, place in undeclared_dependencies(
            document, sorted(started & others), absent
        ):
            undeclared.setdefault(other, []).append(name)
            warnings.append(
                f"{name} names {other} in {place}, but does not depend on it, so {other} is not "
                f"started: add it to depends_on, or pass --compose-service {other}."
            )
    return ComposeFile(
        paths=paths,
        document=document,
        nodes=nodes,
        skipped_services=skipped,
        origins=origins,
        unset_variables=unset,
        app=app,
        egress=tuple(egress),
        replaced=replaced,
        warnings=tuple(warnings),
        undeclared=undeclared,
    )


def read_document(paths: Sequence[Path], requested: Sequence[str] = ()) -> Document:
    """Return the merged files with all their clusters, whether or not a run can use them."""
    document, _ = _load(paths, " + ".join(map(str, paths)), requested)
    return {**document, "services": document.get("services") or {}}


def _lost_connections(
    document: Document, replaced: Replaced | None, program: str | None
) -> list[str]:
    """Return warnings for services that will not get from the tested brokers what they expect."""
    if replaced:
        return check_lost_addresses(document, replaced)
    return [
        f"A service uses {name} as its broker, which is not tested: point it at the file's Kafka, "
        f"or replace {name} with --brokers 3."
        for name in (other_brokers(document, kafka_services(document), program) if program else ())
    ]


def _replace_by_endpoint(document: Document, app: AppService | None, needed: set[str]) -> list[str]:
    """Remove the service whose host name the recording endpoint takes, and return a message."""
    if app is None or app.endpoint is None:
        return []
    names = services_at(app.endpoint, document["services"])
    if {*app.programs, *needed} & set(names):
        raise UsageError(f"--app-endpoint cannot replace {names[0]}: name a host that it calls.")
    remove_services(document, names)
    return [f"The recording endpoint replaces {name}." for name in names]


def _in_any_profile(paths: Sequence[Path], where: str) -> dict[str, Any]:
    """Return all services; none if an inactive one is invalid, such as by a missing env_file."""
    try:
        return dict(_config([*compose_command(paths), "--profile", "*"], where)[0]["services"])
    except UsageError:
        return {}


def _reject_incomplete_images(document: Document) -> None:
    for name, service in document["services"].items():
        if service.get("image") and _IMAGE_WITH_GAP.search(service["image"]):
            raise UsageError(f"the image of {name}, {service['image']!r}, is incomplete.")


def _reject_outside_access(
    document: Document, nodes: Sequence[ServiceNode], egress: Sequence[str]
) -> None:
    """Reject a file whose copy, with the run's changes to the nodes, could reach a real cluster."""
    for name, service in document["services"].items():
        reject_shared_namespace(name, service, is_node=False)
    changed = copy.deepcopy(document)
    for node in nodes:
        write_properties(node.service, changed, node.changes)
    services, names = changed["services"], [node.service for node in nodes]
    reject_outside_addresses(changed, names)
    confined_services(services, nodes=names, allowed=egress)
    redirect_to_brokers(services, nodes=names, bootstrap=names[:1], say=lambda _: None)


def _behind_profiles(
    error: UsageError, paths: Sequence[Path], where: str, active: Mapping[str, Any]
) -> str | None:
    """Return a better message if the missing controllers or ZooKeeper are in inactive profiles."""
    if not isinstance(error, OutsideAddress):
        return None
    services = _in_any_profile(paths, where)
    inactive = {n: s for n, s in services.items() if s.get("profiles") and n not in active}
    targets = [services_at(host, inactive) for host in error.hosts]
    if not all(targets):
        return None
    first_of_profile = {inactive[names[0]]["profiles"][0]: names[0] for names in reversed(targets)}
    flags = " ".join(f"--compose-service {name}" for name in sorted(first_of_profile.values()))
    return (
        f"{error.subject}, which Compose starts only with the profile "
        f"{' and '.join(sorted(first_of_profile))}. The cluster needs every one of its controllers "
        f"and ZooKeeper servers: add {flags}, or set COMPOSE_PROFILES."
    )


def _unset_hint(variables: Sequence[str]) -> str:
    return f" These variables are not set: {', '.join(variables)}." if variables else ""


def compose_command(paths: Sequence[Path]) -> list[str]:
    return ["docker", "compose", *(word for path in paths for word in ("-f", str(path)))]


def _load(
    paths: Sequence[Path], where: str, requested: Sequence[str]
) -> tuple[Document, tuple[str, ...]]:
    """Return the services of the active profiles and of the profiles of `requested` services.

    If the active profiles have no Kafka service, all profiles count. The second value is as
    for `_config`.
    """
    for path in paths:
        if not path.is_file():
            raise UsageError(
                f"The Compose file {path} does not exist: check the path after --compose."
            )
        # Only checks the limits. One value may be long: an inline script or certificate chain.
        read_yaml_text(path, what="Compose file", max_value_chars=MAX_SETTINGS_FILE_BYTES)
    active, unset = _config(compose_command(paths), where)
    if set(requested) <= set(active.get("services") or {}) and kafka_services(active):
        return active, unset
    document, unset = _config([*compose_command(paths), "--profile", "*"], where)
    services = document.get("services") or {}
    profiles = {p for name in requested for p in services.get(name, {}).get("profiles") or []}
    enabled = [name for name in services if profiles & set(services[name].get("profiles") or [])]
    names = with_dependencies([*(active.get("services") or {}), *enabled], services)
    narrowed = {**document, "services": {n: s for n, s in services.items() if n in names}}
    return narrowed if kafka_services(narrowed) else document, unset


def _config(command: Sequence[str], where: str) -> tuple[Document, tuple[str, ...]]:
    """Return the merged document, and the variables that it uses but that are not set."""
    result = run([*command, "config", "--format", "json"], timeout_s=_CONFIG_S)
    unset = tuple(sorted(set(_UNSET_VARIABLE.findall(result.stderr))))
    if result.returncode != 0:
        if run(["docker", "compose", "version"], timeout_s=_CONFIG_S).returncode != 0:
            raise EnvironmentBroken(
                "`docker compose` is not installed: `kafka-chaos doctor --fix` installs it."
            )
        reason = without_passwords(_QUOTED_VALUE.sub(r"\1", last_error_line(result)))
        raise UsageError(f"{where} is not a valid Compose file: {reason}{_unset_hint(unset)}")
    document: Document = json.loads(result.stdout)
    return document, unset


def _reject_unknown_storage(document: Mapping[str, Any], where: str) -> None:
    """Reject storage that `isolate_storage` can neither copy nor replace."""
    for name, service in (document.get("services") or {}).items():
        for donor in service.get("volumes_from") or []:
            if donor.startswith("container:"):
                raise UsageError(
                    f"{where}: {name} has volumes_from {donor}, which is outside the run; "
                    "list the volumes that it needs under volumes."
                )
        for mount in service.get("volumes") or []:
            if mount["type"] not in ("bind", "volume", "tmpfs"):
                raise UsageError(
                    f"{where}: {name} has a mount of type {mount['type']}, which cannot be "
                    "isolated; use bind, volume or tmpfs."
                )
        if service.get("provider"):
            raise UsageError(
                f"{where}: {name} has a provider, which runs outside the run's containers; "
                "remove the service."
            )
