"""The pods of a cluster on Kubernetes, as faults and the verifier see them."""

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from harness.core.cluster import Broker

IN_CLUSTER = "in-cluster"
"""The context of a run in a pod, which uses the pod's service account."""
CONSENT_LABEL = "kafka-chaos/allow-faults"
KILLED_AFTER_GRACE = "killed_after_grace"
"""A key of an injection's details: the nodes whose shutdown ended in SIGKILL."""
CAME_BACK_EMPTY = "came_back_empty"
"""A key of an injection's details: the nodes whose logs were deleted with their pod."""


@dataclass(frozen=True, slots=True, kw_only=True)
class PodFacts:
    """What was found out about a cluster before the run was planned.

    Attributes:
        has_operator: Strimzi manages it.
        takes_signals: no JVM is process 1 of its container, so a shell there can stop each.
        has_static_quorum: a voter is known by its id alone, so it can return with an empty disk.
    """

    broker_ids: tuple[int, ...] = ()
    voter_ids: tuple[int, ...] = ()
    has_operator: bool = False
    takes_signals: bool = True
    has_static_quorum: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class Pod:
    """A pod at one moment. Its replacement has the same name and another `uid`.

    Attributes:
        host: the name of its Kubernetes node; None until it is scheduled.
        is_deleted: it is being deleted, and has `grace_s` to shut down.
        problem: why it or its container is waiting, according to Kubernetes.
    """

    name: str
    uid: str
    host: str | None = None
    address: str | None = None
    is_ready: bool = False
    is_deleted: bool = False
    grace_s: float = 30
    annotations: Mapping[str, str] = field(default_factory=dict)
    problem: str = ""

    @property
    def back_off_s(self) -> int:
        """How long the kubelet waits before it restarts the container; 0 if it does not wait."""
        match = re.search(r"back-off (?:(\d+)m)?(\d+)s restarting", self.problem)
        return 60 * int(match[1] or 0) + int(match[2]) if match else 0


class Operator(Protocol):
    """Requests to Strimzi. Each returns a function that tells whether the work is complete."""

    def roll(self, pods: Sequence[Pod]) -> Callable[[], bool]: ...

    def renew_ca(self) -> Callable[[], bool]: ...

    def upgrade(self, version: str) -> Callable[[], bool]: ...

    def withdraw(self, pods: Collection[Pod] | None = None) -> None:
        """Remove the requests that the operator has not acted on: all, or those for some pods."""


class Pods(Protocol):
    """The attribute `pods` of a cluster with the capability `manages_pods`."""

    @property
    def operator(self) -> Operator:
        """A request needs the capability `has_operator`."""

    def pod_of(self, node: "Broker") -> Pod | None:
        """Return a node's pod; None between its deletion and the creation of the next."""

    def deleted_ns(self, pod: Pod) -> int | None:
        """Return when its deletion was first seen, on the harness's clock."""

    def exit_status(self, node: "Broker", pod: Pod) -> int | None:
        """Return the exit status of its last container; None while that runs."""

    def is_persistent(self, node: "Broker") -> bool:
        """Return whether all of a node's logs are on persistent volumes."""

    def delete(self, pod: Pod) -> None: ...

    def evict(self, pod: Pod) -> str:
        """Return why the eviction was refused, or "" if it was accepted or left to Strimzi."""

    def volumes_of(self, node: "Broker") -> Mapping[str, str]:
        """Return the uid of each PersistentVolumeClaim with a node's logs, by name."""

    def why_irreplaceable(self, node: "Broker") -> str:
        """Return why a node's claims must not be deleted, or "" if they are known to return."""

    def delete_with_volumes(self, pod: Pod, volumes: Mapping[str, str]) -> None: ...

    def cordon(self, host: str, *, limit_s: float) -> None:
        """Make a node unschedulable for at most `limit_s`. Raises NotInjected if it is already."""

    def uncordon(self, host: str) -> None:
        """Undo `cordon`, if it was called."""
