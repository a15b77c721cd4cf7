"""Operations that Strimzi's operator carries out, in its own order and at its own pace."""

import time
from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from typing import ClassVar

from faults.operations.rolling_restart import nodes_to_roll
from faults.pods.pod_delete import PodDelete
from faults.pods.replacement import OLD_PODS, current_pods, pods_of
from faults.scheduling.targets import AllBrokers
from harness.core.cluster import Broker
from harness.core.deployment.pods import Operator, Pod
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import FaultTraits, Target, fault
from harness.core.version import numbers
from harness.operations.operation import Observe, Operation, OperationRun

_POLL_S, _ASK_S = 0.05, 2.0
_STALLED_S = 900.0
_WATCH_NS = 1_000_000_000
"""The kubelet may learn of a deletion this much earlier than the harness."""


class _OperatorWork(Operation):
    """No other fault starts meanwhile. Each pod that the operator deletes is a `pod_delete`."""

    __slots__ = ()

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        once_per_run=True,
        proof="every pod must be replaced and respond, and the Kafka resource must be ready",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "nodes": EvidenceLabel("", "nodes to restart: {}"),
        "restarted": EvidenceLabel("pod status and Kafka resource", "restarted: {}"),
    }
    capability: ClassVar[str] = "has_operator"
    replaces_pods: ClassVar[bool] = True
    own_target: ClassVar[Target] = AllBrokers()

    @abstractmethod
    def request(self, operator: Operator, pods: Sequence[Pod]) -> Callable[[], bool]:
        """Ask for the work, and return a function that tells whether it is complete."""

    def perform(self, run: OperationRun) -> None:
        operator = pods_of(run.cluster).operator
        nodes = nodes_to_roll(run.cluster, run.victims)
        with run.alone() as observe:
            pods = current_pods(run.cluster, run.cluster.nodes)
            try:
                is_complete = self.request(operator, [pods[node] for node in nodes])
                run.begun(nodes=[node.node_id for node in nodes])
                restarts = _follow(run, observe, pods, is_complete)
            finally:
                operator.withdraw()
        is_confirmed = bool(restarts) and all(restart.result() for _, restart in restarts)
        run.finished(observed=is_confirmed, restarted=[node.node_id for node, _ in restarts])


def _follow(
    run: OperationRun,
    observe: Observe,
    first: Mapping[Broker, Pod],
    is_complete: Callable[[], bool],
) -> list[tuple[Broker, Future[bool]]]:
    """Journal each deletion until the work is complete. A pod may be replaced several times."""
    pods, known = pods_of(run.cluster), dict[Broker, Pod | None](first)
    restarts: list[tuple[Broker, Future[bool]]] = []
    moved_s = asked_s = time.monotonic()
    with ThreadPoolExecutor(2 * len(first), "restart") as executor:
        while True:
            for node, old in known.items():
                if old and (deleted_ns := pods.deleted_ns(old)):
                    state, moved_s = {OLD_PODS: {node: old}}, time.monotonic()
                    since_ns = deleted_ns - _WATCH_NS
                    restart = executor.submit(observe, PodDelete(), [node], since_ns, state)
                    restarts.append((node, restart))
                    known[node] = None
                elif old is None and (new := pods.pod_of(node)) and not pods.deleted_ns(new):
                    known[node] = new
            if time.monotonic() - asked_s > _ASK_S and all(each.done() for _, each in restarts):
                asked_s = time.monotonic()
                if is_complete():
                    return restarts
            if time.monotonic() - moved_s > _STALLED_S:
                raise ClusterBroken(f"Strimzi has made no progress for {_STALLED_S:g} s.")
            run.pause(_POLL_S)


@fault("strimzi_roll")
@dataclass(frozen=True, slots=True)
class StrimziRoll(_OperatorWork):
    """Have Strimzi restart the pods one at a time (an operation, once per run).

    Evidence: each pod that the operator deletes is a `pod_delete` with its own evidence. It is
    complete when every pod is new and ready, and so is the `Kafka` resource.

    Limits: no other fault starts meanwhile.
    """

    def request(self, operator: Operator, pods: Sequence[Pod]) -> Callable[[], bool]:
        return operator.roll(pods)


@fault("strimzi_ca_renewal")
@dataclass(frozen=True, slots=True)
class StrimziCaRenewal(_OperatorWork):
    """Have Strimzi renew the certificate of the cluster's CA (an operation, once per run).

    Evidence: as for `strimzi_roll`, and every pod has the new generation of the certificate.

    Limits: the renewal stays. The CA keeps its key, so clients need no new truststore.
    """

    def request(self, operator: Operator, pods: Sequence[Pod]) -> Callable[[], bool]:  # noqa: ARG002 (all pods)
        return operator.renew_ca()


@fault("strimzi_upgrade")
@dataclass(frozen=True, slots=True)
class StrimziUpgrade(_OperatorWork):
    """Have Strimzi upgrade Kafka (an operation, once per run).

    Evidence: as for `strimzi_roll`, and every pod and the resource's status have the new version.

    Limits: the cluster keeps the new version, also if the run is interrupted. A version that the
    operator refuses is taken back. `spec.kafka.metadataVersion` must be set, so that a downgrade
    stays possible.

    Attributes:
        to: the new `spec.kafka.version`, which must be given.
    """

    to: str = ""

    def unmet_requirement(self, _: object) -> str | None:
        return None if self.to else "strimzi_upgrade needs a version: write strimzi_upgrade(4.3.1)."

    def __post_init__(self) -> None:
        if self.to and not numbers(self.to):
            raise UsageError(f"to={self.to!r} is invalid: it must be a Kafka version.")

    def request(self, operator: Operator, pods: Sequence[Pod]) -> Callable[[], bool]:  # noqa: ARG002 (all pods)
        return operator.upgrade(self.to)
