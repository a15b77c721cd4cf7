"""Choose a run's cluster: a built-in one, a Compose file, running brokers or Kubernetes."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness.cluster.docker.compose_files.read import ComposeFile, read_compose_cluster
from harness.core.builds.distribution import read_distribution
from harness.core.builds.patch import read_patch
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.settings.declaration import settings_in
from harness.core.version import numbers
from harness.security.access import Access
from harness.security.client_properties import read_client_properties

_FIXED_BY_USER_CLUSTER = (
    "image",
    "brokers",
    "controllers",
    "metadata",
    "features",
    "heap_mib",
    "config",
    "security",
    "sasl",
    "racks",
    "log_dirs",
    "disk_mib",
)
_UNKNOWN = "unknown"


def choose_cluster(
    spec: ClusterSpec, changes: Mapping[str, Any]
) -> tuple[ClusterSpec, ComposeFile | None]:
    compose, bootstrap = changes.get("compose"), changes.get("bootstrap")
    label = changes.get("kafka", _UNKNOWN)
    if changes.get("kubernetes"):
        return _kubernetes_cluster(changes), None
    # Nothing else checks the version of an image or of running brokers, and the verdict uses it.
    if (bootstrap or changes.get("image")) and label != _UNKNOWN and not numbers(label):
        raise UsageError(f"{label!r} is not a Kafka version: write that of the brokers.")
    if (compose is None or changes.get("replaces_kafka")) and bootstrap is None:
        requested = changes.get("kafka")
        if "kafka_patch" in changes:
            # The label of a stored run has the checksum that the file must still have.
            read_patch(changes["kafka_patch"]).require(requested)
            changes = {"kafka": spec.unpatched_kafka, **changes, "kafka_patch_sha512": None}
        if "kafka_dist" in changes:
            # The build replaces the scenario's version, and must match one that the user gave.
            build = read_distribution(changes["kafka_dist"])
            build.require(requested)
            changes = {**changes, "kafka": build.label, "kafka_dist_sha512": None}
        return replace(spec, **changes), None
    if compose is not None and bootstrap is not None:
        raise UsageError("--compose and --bootstrap both choose the cluster: leave one out.")
    # The Kafka version can be detected only in a container, so --bootstrap accepts --kafka.
    fixed = (*(() if compose is None else ("kafka", "port")), *_FIXED_BY_USER_CLUSTER)
    if conflicts := _given_flags(fixed, changes):
        flag = "--bootstrap" if compose is None else "--compose"
        hint = " For a program, --brokers 3 replaces the file's Kafka." if compose else ""
        raise UsageError(
            f"{flag} uses a cluster with its own settings: leave out {conflicts} or {flag}.{hint}"
        )
    properties = changes.get("client_config")
    if properties is not None:
        # Reject unusable client settings before anything starts.
        read_client_properties(Path(properties))
    custom = ClusterSpec(**{"kafka": _UNKNOWN, **changes})
    if bootstrap is not None:
        return custom, None
    file = read_compose_cluster(custom)
    described = replace(
        custom,
        brokers=file.brokers,
        controllers=file.controllers,
        internal_tls=file.internal_tls,
        native=file.is_native,
        metadata="zookeeper" if file.has_zookeeper else None,
    )
    return described, file


def with_broker_count(spec: ClusterSpec) -> ClusterSpec:
    """Return the spec with the number of its running brokers, if they respond."""
    # Imported late, because few runs need it.
    from harness.cluster.outside_cluster import count_brokers

    count = count_brokers(Access(str(spec.bootstrap), spec.client_config))
    return replace(spec, brokers=count or spec.brokers)


def _given_flags(fields: Sequence[str], changes: Mapping[str, Any]) -> str:
    """Return the flags of those fields that the user has set, as text for an error message."""
    return ", ".join(settings_in(ClusterSpec)[name].flag for name in fields if name in changes)


def _kubernetes_cluster(changes: Mapping[str, Any]) -> ClusterSpec:
    if conflicts := _given_flags(("kafka", *_FIXED_BY_USER_CLUSTER), changes):
        raise UsageError(
            f"--kubernetes uses a cluster with its own settings: leave out {conflicts}."
        )
    if properties := changes.get("client_config"):
        read_client_properties(Path(properties))
    return ClusterSpec(kafka=_UNKNOWN, **changes)
