"""Upgrade the cluster to another Kafka version, one node at a time."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any, ClassVar, Literal

from faults.operations.node_upgrade import PROTOCOL, NodeUpgrade
from faults.operations.rolling_restart import ROLL_LABELS, kafka_nodes, nodes_to_roll, roll
from faults.scheduling.targets import AllBrokers
from faults.support.node_version import version_of
from harness.core.builds.distribution import read_distribution
from harness.core.builds.patch import read_patch
from harness.core.builds.upgrade_paths import (
    PROTOCOL_VERSION,
    is_release,
    unsupported_upgrade,
    version_of_target,
)
from harness.core.changes import Change, FeatureLevels
from harness.core.deployment.spec import KRAFT_VERSION, ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import FaultTraits, Target, fault
from harness.core.version import DEFAULT_KAFKA, FIRST_IDEMPOTENCE, numbers
from harness.operations.operation import Operation, OperationRun

_MIXED_SHARE = 1 / 3
_DESCRIBE_S = 180.0
_METADATA = "metadata.version"
_FORMAT = "log.message.format.version"
_FIRST_FORMAT_BY_MAGIC = (2,)
"""Older brokers may refuse a message format whose version number is above the protocol's."""
_FIRST_IGNORING_FORMAT = (3,)
"""With this protocol, brokers write format v2 whatever is configured (KIP-724)."""


@fault("upgrade")
@dataclass(frozen=True, slots=True)
class Upgrade(Operation):
    """Upgrade the nodes one at a time on the same disks, then finalize (an operation).

    It is a `rolling_restart` in which each node returns with the new version. Once all nodes run
    it, KRaft raises `metadata.version`. ZooKeeper mode keeps `inter.broker.protocol.version` at
    the old version until then, and raises it in a second rolling restart. With `--faults`, it runs
    once, beside the other faults. A step that targets only some nodes leaves the cluster mixed.

    Evidence: each node shuts down cleanly, and its new JVM has the new version's jars open. Kafka
    reports the new feature levels, or each broker logs the new protocol version.

    Limits: built-in clusters only, one new version per run, and no `broker_replace`. Rejected are a
    downgrade, ZooKeeper mode to 4.0 or later, and a version before 2.4 to 3.6 or later (KIP-902).
    ZooKeeper and the clients keep their versions, and so does the message format before 3.0.

    Attributes:
        to: a version, or the path of a build as in `--kafka-dist`.
        mixed_s: the total pause between the nodes, in seconds. Default: a third of the hold.
        finalize: `features` also raises every other KRaft feature but `kraft.version`, such as
            `transaction.version`; `never` leaves the old metadata or protocol version.
        build: the label of the build in `to`, or of the patched version. It is filled in, so that
            a repeated run notices a changed file.
        patch: a jar that patches the new version, as `--kafka-patch` does the old one.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        once_per_run=True,
        proof="every node must restart with the new jars, and the new protocol must be in effect",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        **ROLL_LABELS,
        "versions": EvidenceLabel("installed version", per_broker("node {} has Kafka {}")),
        "features_before": EvidenceLabel("DescribeFeatures", "levels before: {}"),
        "features_after": EvidenceLabel("DescribeFeatures", "levels after: {}"),
        "protocol": EvidenceLabel("server log", "all brokers use protocol {}"),
        PROTOCOL_VERSION: EvidenceLabel("", "the protocol and features are those of Kafka {}"),
    }
    own_target: ClassVar[Target] = AllBrokers()

    to: str = DEFAULT_KAFKA
    mixed_s: float | None = None
    finalize: Literal["metadata", "features", "never"] = "metadata"
    build: str | None = None
    patch: str | None = None

    def __post_init__(self) -> None:
        if self.mixed_s is not None and self.mixed_s < 0:
            raise UsageError(f"mixed_s={self.mixed_s:g} is invalid: it must be 0 or more seconds.")
        if self.build is not None or (is_release(self.to) and self.patch is None):
            return
        object.__setattr__(self, "build", version_of_target(self.to, self.patch))
        if not is_release(self.to):
            object.__setattr__(self, "to", str(read_distribution(self.to).path))
        if self.patch is not None:
            object.__setattr__(self, "patch", str(read_patch(self.patch).path))

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if not cluster.has_built_in_image:
            return "upgrade needs the built-in image: leave out --image, --compose and --bootstrap."
        if not is_release(self.to):
            read_distribution(self.to).require(self.build)
        if self.patch is not None:
            read_patch(self.patch).require(self.build)
        if cluster.upgrade_to:
            installed = version_of_target(cluster.upgrade_to, cluster.upgrade_patch)
            if installed != self._version:
                return (
                    f"A run can upgrade to one version only, not {installed} and {self._version}."
                )
        return unsupported_upgrade(
            cluster.kafka,
            self._version,
            has_zookeeper=cluster.mode == "zookeeper",
            features=dict(cluster.features),
        )

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        if reason := self.unmet_requirement(cluster):
            raise UsageError(reason)
        return replace(cluster, upgrade_to=self.to, upgrade_patch=self.patch)

    @property
    def _version(self) -> str:
        return self.to if is_release(self.to) and self.patch is None else str(self.build)

    def perform(self, run: OperationRun) -> None:
        cluster, spec = run.cluster, run.cluster.spec
        if reason := self.unmet_requirement(spec):
            raise UsageError(reason)
        if spec.upgrade_to is None:
            patch = f", upgrade_patch={self.patch!r}" if self.patch else ""
            raise UsageError(
                f"To upgrade this cluster, start it with upgrade_to={self.to!r}{patch}."
            )
        candidates = nodes_to_roll(cluster, run.victims)
        nodes = [node for node in candidates if version_of(cluster, node) != self._version]
        run.begun(nodes=[node.node_id for node in nodes])
        restart = NodeUpgrade(self._version, tuple(_old_protocol(spec).items()))
        mixed_s = _MIXED_SHARE * run.hold_s if self.mixed_s is None else self.mixed_s
        restarted = roll(run, nodes, restart, pause_s=mixed_s / max(1, len(nodes) - 1))
        versions = {node.node_id: version_of(cluster, node) for node in kafka_nodes(cluster)}
        finalized: Mapping[str, Any] = {}
        if self.finalize != "never" and set(versions.values()) == {self._version}:
            finalize = self._raise_protocol if spec.mode == "zookeeper" else self._raise_features
            finalized = finalize(run)
        run.finished(restarted=restarted, versions=versions, **finalized)

    def _raise_protocol(self, run: OperationRun) -> dict[str, Any]:
        spec, protocol = run.cluster.spec, _protocol_of(self._version)
        if _old_protocol(spec)[PROTOCOL] != protocol:
            run.report(f"raising {PROTOCOL} to {protocol}")
            restart = NodeUpgrade(self._version, ((PROTOCOL, protocol),))
            roll(run, kafka_nodes(run.cluster), restart)
        # Leader epochs need message format v2.
        lacks_epochs = (
            numbers(spec.kafka) < FIRST_IDEMPOTENCE
            and numbers(self._version) < _FIRST_IGNORING_FORMAT
        )
        return {"protocol": protocol, **({} if lacks_epochs else {PROTOCOL_VERSION: self._version})}

    def _raise_features(self, run: OperationRun) -> dict[str, Any]:
        before = _features(run)
        # Raising kraft.version needs other quorum settings (KIP-853).
        others = sorted(before.keys() - {_METADATA, KRAFT_VERSION})
        levels = {name: feature.finalized for name, feature in sorted(before.items())}
        raised = dict(levels)
        # One request each: the other features depend on the metadata version.
        for name in (_METADATA, *(others if self.finalize == "features" else ())):
            if (level := before[name].max_supported) > levels[name]:
                run.report(f"raising {name} from {levels[name]} to {level}")
                run.require([Change(kind="feature", name=name, value=(level,))])
                raised[name] = level
        details: dict[str, Any] = {"features_before": levels, "features_after": raised}
        if all(raised[name] == before[name].max_supported for name in others):
            details[PROTOCOL_VERSION] = self._version
        return details


def _features(run: OperationRun) -> Mapping[str, FeatureLevels]:
    def described() -> Mapping[str, FeatureLevels] | None:
        with suppress(ClusterBroken):
            features = run.cluster.operations.features()
            # A broker that is still starting reports no finalized levels.
            if _METADATA in features and features[_METADATA].finalized:
                return features
        return None

    return run.wait_until(described, timeout_s=_DESCRIBE_S, what="the cluster's feature levels")


def _old_protocol(spec: ClusterSpec) -> dict[str, str]:
    """Return the properties that make a new broker work with old ones; none under KRaft."""
    if spec.mode != "zookeeper":
        return {}
    keys = (PROTOCOL, _FORMAT) if numbers(spec.kafka) < _FIRST_FORMAT_BY_MAGIC else (PROTOCOL,)
    return {key: dict(spec.config).get(key, _protocol_of(spec.kafka)) for key in keys}


def _protocol_of(kafka: str) -> str:
    """Return a release's protocol version: "2.8" for 2.8.2, and "0.10.2" for 0.10.2.2."""
    version = numbers(kafka)
    return ".".join(map(str, version[: 2 if version[0] else 3]))
