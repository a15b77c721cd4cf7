"""Fail one disk operation of a broker."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from faults.failpoints.armed import EXIT_S, Armed
from faults.failpoints.base import LABELS, FailpointFault
from faults.failpoints.catalog import built_in_failpoints
from faults.failpoints.definition import Failpoint
from faults.support.checks import killed
from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.version import FIRST_OFFLINE_LOG_DIRS, numbers
from harness.core.wait import occurs

_OFFLINE_DIRS = "kafka.log:type=LogManager,name=OfflineLogDirectoryCount"


@fault("io_error_at")
@dataclass(frozen=True, slots=True)
class IoErrorAt(FailpointFault):
    """Throw one IOException at a storage failpoint; heal by restarting the brokers.

    Models a disk that fails one operation. The broker takes the log directory offline, and exits
    if it has no other (KIP-112). The verifier permits that exit, KAFKA_STORAGE_ERROR and the
    failures that the broker logs, and nothing else.

    Evidence: the rule records the hit with its thread and time, and the broker exits with status 1
    or reports an offline log directory. After healing, a new process responds.

    Limits: needs Kafka 1.0 or later. No data is damaged.

    Attributes:
        point: a name from `kafka-chaos list failpoints`. By default the seed chooses.
        topic: fire only for this topic. By default, for any that is not internal.
        partition: fire only for this partition of `topic`.
        skip: let the point pass this many times first.
        file: a YAML file that defines a custom `point`.
        definition: the custom point itself, which plans store in place of reading `file` again.
    """

    action: ClassVar[str] = "io_error"
    noun: ClassVar[str] = "I/O error"
    traits: ClassVar[FaultTraits] = FaultTraits(
        hits_code=True,
        fails_disk=True,
        stops_process=True,
        ends_lead_by="crash",
        proof="the rule must record a hit, and the broker must exit or fail a log directory",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        **LABELS,
        "offline_dirs": EvidenceLabel(
            "MBeans", per_broker("broker {} had {} offline log directories")
        ),
    }

    def _why_unusable(self, point: Failpoint) -> str | None:
        if point.io_error:
            return FailpointFault._why_unusable(self, point)
        names = ", ".join(name for name, each in built_in_failpoints().items() if each.io_error)
        return (
            f"The failpoint {point.name} is not a disk operation: choose one of {names}, or a "
            "custom one with io_error: true."
        )

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if () < numbers(cluster.kafka) < FIRST_OFFLINE_LOG_DIRS:
            return (
                f"Kafka {cluster.kafka} does not define how it handles I/O errors: io_error_at "
                "needs 1.0 or later."
            )
        return FailpointFault.unmet_requirement(self, cluster)

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        armed = self._disarm(cluster, victims)
        failed = armed.among(victims)
        if armed.outcome is None:
            armed.outcome = _confirm(cluster, failed, armed)
            # A log directory stays offline until the broker restarts.
            killed(cluster, [victim for victim in failed if armed.living_process(cluster, victim)])
        question = "does the broker's server.log show that it ignored the error?"
        return self._healed(cluster, victims, restart=failed, question=question)


def _confirm(
    cluster: Cluster, failed: Sequence[Broker], armed: Armed
) -> tuple[bool, Mapping[str, Any]]:
    statuses: dict[int, int] = {}
    offline: dict[int, int] = {}

    def have_reacted() -> bool:
        for victim in failed:
            if (status := armed.exit_status(cluster, victim)) is not None:
                statuses[victim.node_id] = status
            elif count := _offline_dirs_of_survivor(cluster, victim):
                offline[victim.node_id] = count
        return len(statuses | offline) == len(failed)

    occurs(have_reacted, timeout_s=EXIT_S, what="a reaction to the I/O error", interval_s=0.3)
    is_confirmed = all(v.node_id in offline or statuses.get(v.node_id) == 1 for v in failed)
    return is_confirmed, {"exit_status": statuses, "offline_dirs": offline}


def _offline_dirs_of_survivor(cluster: Cluster, victim: Broker) -> int:
    """Return how many log directories are offline; 0 if the broker has none left and will exit."""
    try:
        values = cluster.ask_agent(victim, "mbeans", names=[_OFFLINE_DIRS])["values"]
    except ClusterBroken:
        return 0
    count = sum(int(entry["value"]) for entry in values)
    return count if count < len(cluster.layout_of(victim).log_dirs) else 0
