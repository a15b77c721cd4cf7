"""The fault through which `broker_replace` takes a broker out of the cluster for good."""

from collections.abc import Sequence
from dataclasses import InitVar, dataclass
from typing import ClassVar

from faults.operations.assignments import LABELS
from harness.core.changes import Change
from harness.core.cluster import Broker, Cluster
from harness.core.errors import KafkaChaosError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits
from harness.core.support.registry import unlisted
from harness.operations.operation import OperationRun

_SHUTDOWN_S = 90.0


def departure(broker: Broker) -> Change:
    return Change(kind="broker", broker=broker.node_id, value=())


@unlisted("broker_removal")
@dataclass
class BrokerRemoval:
    """Stop brokers with a controlled shutdown; "heal" by unregistering them."""

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        ends_lead_by="shutdown",
        proof="the process must exit, and the metadata must no longer list the broker",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        **LABELS,
        "unregistered": EvidenceLabel("metadata", "no longer registered: {}"),
    }

    # Not a field, because faults.jsonl records those as parameters.
    run: InitVar[OperationRun]

    def __post_init__(self, run: OperationRun) -> None:
        self._run = run

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        before = {broker: len(cluster.exit_statuses(broker)) for broker in victims}
        for broker in victims:
            cluster.retire(broker)
        self._run.wait_until(
            lambda: all(len(cluster.exit_statuses(b)) > before[b] for b in victims),
            timeout_s=_SHUTDOWN_S,
            what="the old broker to shut down",
        )
        statuses = {broker.node_id: cluster.exit_statuses(broker)[-1] for broker in victims}
        is_gone = all(cluster.process_of(broker) is None for broker in victims)
        return Evidence("inject", observed=is_gone, details={"exit_status": statuses})

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:  # noqa: ARG002 (protocol signature)
        try:
            self._run.require([departure(broker) for broker in victims])
        except KafkaChaosError as error:
            return Evidence("heal", observed=False, details={"error": str(error)})
        return Evidence(
            "heal", observed=True, details={"unregistered": [b.node_id for b in victims]}
        )
