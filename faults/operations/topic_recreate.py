"""Delete a topic and create it again under the same name."""

from dataclasses import dataclass
from typing import ClassVar

from faults.operations.assignments import METADATA_S, needs_built_in
from faults.scheduling.targets import AllBrokers
from harness.core.changes import Change
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, Target, fault
from harness.core.version import FIRST_DELETIONS
from harness.core.wait import occurs
from harness.operations.operation import Operation, OperationRun

_RECORDS = 50
_POLL_S = 0.1
_MAX_DELAY_S = 1.5
_FAULT_S = 60.0


@fault("topic_recreate")
@dataclass(frozen=True, slots=True)
class TopicRecreate(Operation):
    """Create a topic, write to it, delete it and create it again under its name (an operation).

    The topic is a new one with a replica on every broker, and has another partition count the
    second time. The deletion comes when another fault is active, or else at the end of the hold. A
    broker that is down then returns with logs of the old topic. The topic is deleted at the end.

    Evidence: Kafka acknowledges each request. After that fault and before the next, every replica
    of the second topic joins the ISR, and the topic is empty. Otherwise the run reports
    `operation-stuck`.

    Limits: a built-in cluster of Kafka 1.0 or later. The workload's clients do not use the topic.
    It need not be empty if a write to the first topic had no response, and so may arrive late.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        needs_container=False,
        proof="Kafka must acknowledge the deletion, and the new topic must be empty and in sync",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "topic": EvidenceLabel("metadata", "{} is in sync"),
        "partitions": EvidenceLabel("metadata", "created again with {} partitions"),
        "during_fault": EvidenceLabel("", "during another fault: {}"),
        "error": EvidenceLabel("", "{}"),
    }
    own_target: ClassVar[Target] = AllBrokers()

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return needs_built_in("topic_recreate", cluster, FIRST_DELETIONS)

    def perform(self, run: OperationRun) -> None:
        client = run.cluster.operations
        topics = run.wait_until(client.topics, timeout_s=METADATA_S, what="the run's topics")
        topic = f"recreated-{run.cluster.lease.fault_id}-{topics[0]}"
        first, second = run.random.sample((1, 2, 3), 2)

        def with_size(*size: int) -> list[Change]:
            return [Change(kind="topic", topic=topic, value=size)]

        # No broker may leave the cluster while it has a replica of the topic.
        with run.owning_assignments():
            run.undo_with(with_size())
            run.require(with_size(first))
            is_settled = client.fill(topic, records=_RECORDS)
            run.begun(topic=topic)
            while run.host.is_quiet() and run.is_held_after(_POLL_S):
                pass
            during_fault = not run.host.is_quiet()
            run.pause(run.random.uniform(0, _MAX_DELAY_S) if during_fault else 0)
            run.require(with_size(), completed=False)
            recreated = with_size(second, 0) if is_settled else with_size(second)
            run.require(recreated, completed=False)
            # A broker that has just died is still in the ISR of a new partition.
            occurs(
                run.host.is_quiet,
                timeout_s=_FAULT_S if during_fault else 0,
                stop=run.host.stop,
                what="the other fault to end",
            )
            run.require_completion(recreated)
            run.require(with_size())
        run.finished(partitions=second, during_fault=during_fault)
