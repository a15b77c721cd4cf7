"""Take MirrorMaker down."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar, Literal

from faults.support.app_instances import AppFault, app_traits
from faults.support.mirror import MirrorFault
from harness.core.app.model import Instances, InstanceState, Signal
from harness.core.cluster import Broker, Nodes
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.mirror import mirror_of
from harness.core.wait import occurs

_SIGNALS: dict[str, Signal] = {"kill": "SIGKILL", "stop": "SIGTERM", "pause": "SIGSTOP"}
_STATE_S = 60.0


@fault("mirror_kill")
@dataclass(frozen=True, slots=True)
class MirrorKill(MirrorFault):
    """Kill, stop or freeze the process of MirrorMaker; heal by starting or resuming it.

    Models a crash, a deployment or a long pause. After a kill, it copies everything since its last
    offset flush again.

    Evidence: the process table shows its state.

    Limits: it needs `--mirror-maker`.

    Attributes:
        how: `kill` sends SIGKILL, `stop` SIGTERM and `pause` SIGSTOP.
    """

    traits: ClassVar[FaultTraits] = app_traits("the process must be gone or frozen, then running")
    extra_lease_s: ClassVar[float] = _STATE_S
    evidence_labels: ClassVar[EvidenceLabels] = AppFault.evidence_labels

    how: Literal["kill", "stop", "pause"] = "kill"

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        instances = mirror_of(cluster).instances
        instances.hold_down(0)
        instances.signal(0, _SIGNALS[self.how])
        return _awaited("inject", instances, "paused" if self.how == "pause" else "exited")

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        instances = mirror_of(cluster).instances
        instances.signal(0, "SIGCONT")
        instances.start(0)
        return _awaited("heal", instances, "running")


def _awaited(
    phase: Literal["inject", "heal"], instances: Instances, state: InstanceState
) -> Evidence:
    is_reached = occurs(
        lambda: instances.state(0) == state, timeout_s=_STATE_S, what=f"MirrorMaker to be {state}"
    )
    return Evidence(phase, observed=is_reached, details={"state": {0: instances.state(0)}})
