"""Take MirrorMaker down."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar, Literal

from faults.support.app_instances import AppFault, app_traits
from faults.support.mirror import MirrorFault, leased_side
from faults.support.program_rule import ProgramRule
from harness.core.app.model import Instances, InstanceState, Signal
from harness.core.cluster import Broker, Nodes
from harness.core.evidence import EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.kafka.apis import api_key
from harness.core.mirror import mirror_of
from harness.core.wait import occurs, pause

_SIGNALS: dict[str, Signal] = {"kill": "SIGKILL", "stop": "SIGTERM", "pause": "SIGSTOP"}
_STATE_S, _SLOW_S = 60.0, 6.0
_FIRST_FETCH_S = 150.0
"""In exactly-once mode, a new process first waits until the transaction of the killed one has
timed out. That takes up to 70 s."""
_SLOW_LINK = ProgramRule(
    {"effect": "delay", "api_key": api_key("Fetch"), "ms": 1500}, "delayed {api} of {sender}"
)


@fault("mirror_kill")
@dataclass(frozen=True, slots=True)
class MirrorKill(MirrorFault):
    """Kill, stop or freeze the process of MirrorMaker; heal by starting or resuming it.

    Models a crash, a deployment or a long pause. After a kill, it copies everything since its last
    offset flush again.

    Evidence: the process table shows its state, and the gateway journals each delay.

    Limits: it needs `--mirror-maker`.

    Attributes:
        how: `kill` sends SIGKILL, `stop` SIGTERM and `pause` SIGSTOP.
        slow_link: for its first 6 s of work afterwards, each Fetch from the source takes 1.5 s.
            Its tasks then start before they have read their topics, as they do with long ones.
    """

    traits: ClassVar[FaultTraits] = app_traits("the process must be gone or frozen, then running")
    extra_lease_s: ClassVar[float] = _STATE_S + _FIRST_FETCH_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        **AppFault.evidence_labels,
        **ProgramRule.evidence_labels,
    }

    how: Literal["kill", "stop", "pause"] = "kill"
    slow_link: bool = False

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
        running = _awaited("heal", instances, "running")
        return _slowed(cluster) if self.slow_link and running.observed else running


def _slowed(cluster: Nodes) -> Evidence:
    source = leased_side(cluster, "source")
    _SLOW_LINK.inject(source, source.brokers)
    if occurs(
        lambda: _SLOW_LINK.hits(source, source.brokers), timeout_s=_FIRST_FETCH_S, what="a Fetch"
    ):
        pause(_SLOW_S)
    return _SLOW_LINK.heal(source, source.brokers)


def _awaited(
    phase: Literal["inject", "heal"], instances: Instances, state: InstanceState
) -> Evidence:
    is_reached = occurs(
        lambda: instances.state(0) == state, timeout_s=_STATE_S, what=f"MirrorMaker to be {state}"
    )
    return Evidence(phase, observed=is_reached, details={"state": {0: instances.state(0)}})
