"""Read and merge a user's Compose files without starting anything."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.cluster.compose_files.client_listener import ClientSecurity, internal_tls
from harness.cluster.compose_files.mounts import Document
from harness.cluster.compose_files.nodes import ServiceNode, find_nodes
from harness.cluster.compose_files.roles import kafka_services
from harness.cluster.compose_files.selection import expand_replicas, keep_services, needed_services
from harness.cluster.compose_files.services import with_dependencies
from harness.core.client_properties import summarize_client_properties
from harness.core.cluster import ClusterSpec, NodeKind
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.input_limits import MAX_SETTINGS_FILE_BYTES
from harness.machine.programs import last_error_line, run
from harness.machine.user_yaml import read_yaml_text

_CONFIG_S = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ComposeFile:
    """One cluster of the merged Compose files.

    Attributes:
        document: the output of `docker compose config`, with only the services to start. Variables
            are substituted and paths are absolute, but dollar signs in values are still doubled.
        skipped: the services that are not started.
        origins: the scaled service behind each service that stands for one of its replicas.
    """

    paths: tuple[Path, ...]
    document: Document
    nodes: tuple[ServiceNode, ...]
    skipped: tuple[str, ...] = ()
    origins: Mapping[str, str] = field(default_factory=dict)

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
    )


def read_compose_file(
    *paths: Path,
    cluster: str | None = None,
    extra_services: Sequence[str] = (),
    client: ClientSecurity | None = None,
) -> ComposeFile:
    """Merge files as `docker compose -f a -f b` does. Raises UsageError if they are unusable."""
    where = " + ".join(map(str, paths))
    document = _load(paths, where, [*extra_services, *([cluster] if cluster else [])])
    try:
        origins = expand_replicas(document)
        services = document.get("services") or {}
        replica = next((name for name in origins if origins[name] == cluster), None)
        nodes = find_nodes(document, cluster=replica or cluster, client=client)
    except UsageError as error:
        raise UsageError(f"{where}: {error}") from error
    started = needed_services(services, nodes) | with_dependencies(extra_services, services)
    skipped = tuple(sorted(set(services) - started))
    if unknown := [name for name in extra_services if name not in {*services, *origins.values()}]:
        raise UsageError(
            f"{where} has no service {unknown[0]}; --compose-service can start: "
            f"{', '.join(skipped) or 'nothing else'}."
        )
    keep_services(document, started)
    _reject_unknown_storage(document, where)
    return ComposeFile(
        paths=paths, document=document, nodes=nodes, skipped=skipped, origins=origins
    )


def compose_command(paths: Sequence[Path]) -> list[str]:
    return ["docker", "compose", *(word for path in paths for word in ("-f", str(path)))]


def _load(paths: Sequence[Path], where: str, requested: Sequence[str]) -> Document:
    """Return the services of the active profiles and of the profiles of `requested` services.

    If the active profiles have no Kafka service, all profiles count.
    """
    for path in paths:
        if not path.is_file():
            raise UsageError(
                f"The Compose file {path} does not exist: check the path after --compose."
            )
        # Only checks the limits. One value may be long: an inline script or certificate chain.
        read_yaml_text(path, what="Compose file", max_value_chars=MAX_SETTINGS_FILE_BYTES)
    active = _config(compose_command(paths), where)
    if set(requested) <= set(active.get("services") or {}) and kafka_services(active):
        return active
    document = _config([*compose_command(paths), "--profile", "*"], where)
    services = document.get("services") or {}
    profiles = {p for name in requested for p in services.get(name, {}).get("profiles") or []}
    enabled = [name for name in services if profiles & set(services[name].get("profiles") or [])]
    names = with_dependencies([*(active.get("services") or {}), *enabled], services)
    narrowed = {**document, "services": {n: s for n, s in services.items() if n in names}}
    return narrowed if kafka_services(narrowed) else document


def _config(command: Sequence[str], where: str) -> Document:
    result = run([*command, "config", "--format", "json"], timeout_s=_CONFIG_S)
    if result.returncode != 0:
        if run(["docker", "compose", "version"], timeout_s=_CONFIG_S).returncode != 0:
            raise EnvironmentBroken(
                "`docker compose` is not installed: `kafka-chaos doctor --fix` installs it."
            )
        raise UsageError(f"{where} is not a valid Compose file: {last_error_line(result)}")
    document: Document = json.loads(result.stdout)
    return document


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
