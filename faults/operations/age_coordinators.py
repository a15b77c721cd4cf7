"""Give the coordinators the history of an old cluster."""

import time
from collections import Counter
from dataclasses import dataclass, replace
from typing import ClassVar

from faults.operations.assignments import METADATA_S, needs_built_in
from faults.scheduling.targets import AllBrokers
from harness.core.changes import Change
from harness.core.coordinators import OFFSETS_TOPIC, TRANSACTIONS_TOPIC
from harness.core.deployment.needs import with_broker_defaults
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, Target, fault
from harness.core.kafka.time_limits import frequent_upkeep
from harness.core.version import FIRST_ELECTIONS
from harness.operations.operation import Operation, OperationRun

_FIRST_S, _ROUND_S = 1.0, 8.0
"""The other application reads the cluster's metadata again after each round."""
_TOPICS = (OFFSETS_TOPIC, TRANSACTIONS_TOPIC)
_COMPACTED_SOON = {"segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}


@fault("age_coordinators")
@dataclass(frozen=True, slots=True)
class AgeCoordinators(Operation):
    """Roll and compact the coordinators' logs while other clients use them (an operation).

    It runs once, for most of the run. `__consumer_offsets` and `__transaction_state` roll every
    second and are compacted at once, until the hold is over. Meanwhile the harness acts as another
    application, with groups and transactional ids of its own. It commits offsets that expire
    after 3 s, runs classic groups and KIP-848 groups of up to 20 members, commits offsets in
    transactions, and describes and deletes all of these. Beside a share group it also runs share
    groups. One write in 20 has 0.5 to 1.2 MiB, so it fills or exceeds a batch.

    Four more groups commit increasing offsets, and read them back after each commit and at the end
    of the run. An acknowledged commit that is missing is a `lost-commit`.

    Evidence: Kafka describes the topics' new settings, and both coordinators accept requests.

    Limits: a built-in cluster of Kafka 2.4 or later. The other groups' offsets are not verified.
    If the topic has a single partition, the next commit replaces a lost one unnoticed. Tombstones
    and markers are kept as usual, because Kafka promises nothing to a replica that misses them.

    Attributes:
        pause_s: how long each of the other application's threads waits between its tasks, in
            seconds.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        once_per_run=True,
        needs_container=False,
        proof="the internal topics must have their new settings, and the coordinators must respond",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "compacted": EvidenceLabel("described configuration", "rolled every second: {}"),
        "requests": EvidenceLabel("responses", "successful requests: {}"),
        "error": EvidenceLabel("", "{}"),
    }
    own_target: ClassVar[Target] = AllBrokers()

    pause_s: float = 0.3

    def __post_init__(self) -> None:
        if self.pause_s < 0:
            raise UsageError(f"pause_s={self.pause_s:g} is invalid: it must be 0 or more seconds.")

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return needs_built_in("age_coordinators", cluster, FIRST_ELECTIONS)

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return with_broker_defaults(cluster, frequent_upkeep(cluster))

    def perform(self, run: OperationRun) -> None:
        # Setting up can take long during a fault, and must not lengthen the run.
        end_s = time.monotonic() + run.hold_s
        client, requests = run.cluster.operations, Counter[str]()
        topics = run.wait_until(client.topics, timeout_s=METADATA_S, what="the run's topics")

        def have_both_responded(for_s: float = _FIRST_S) -> bool:
            name = f"tenant-{topics[0]}"
            requests.update(
                client.act_as_tenant(name, run.random, for_s=for_s, pause_s=self.pause_s)
            )
            return bool(requests["OffsetCommit"] and requests["InitProducerId"])

        # The first requests create the internal topics.
        run.wait_until(have_both_responded, timeout_s=METADATA_S, what="the coordinators")
        changes = [
            Change(kind="topic_config", topic=topic, name=name, value=value)
            for topic in _TOPICS
            for name, value in _COMPACTED_SOON.items()
        ]
        restored = [replace(change, value=None) for change in changes]
        run.undo_with(restored)
        run.require(changes)
        run.begun(compacted=list(_TOPICS))
        requests.clear()
        while (left_s := end_s - time.monotonic()) > 0 and run.is_held_after(0):
            have_both_responded(min(left_s, _ROUND_S))
        run.wait_until(have_both_responded, timeout_s=METADATA_S, what="the coordinators")
        run.require(restored)
        run.finished(requests=dict(sorted(requests.items())))
