"""Freeze a broker process."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.checks import answers, await_answers, why_unseen
from harness.core.cluster import Answer, Broker, Processes
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.wait import wait_until

_STOP_TIMEOUT_S = 10.0
_RESUME_TIMEOUT_S = 60.0


@fault("broker_pause")
@dataclass(frozen=True, slots=True)
class BrokerPause:
    """Freeze the brokers' JVMs with SIGSTOP; heal with SIGCONT.

    Models a stalled virtual machine, a hung disk or a debugger: connections stay open and silent.

    Evidence: the process state is `T`, and a probe connects but gets no response. After healing,
    the process runs and responds.

    Limits: unlike garbage collection, it stops every thread. Use `gc_pause` for that.
    """

    capability: ClassVar[str] = "signals_jvms"
    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        proof="the process must be stopped and a probe must get no response",
    )

    def inject(self, cluster: Processes, victims: Sequence[Broker]) -> Evidence:
        for broker in victims:
            cluster.signal(broker, "SIGSTOP")
        wait_until(
            lambda: set(_states(cluster, victims).values()) == {"T"},
            timeout_s=_STOP_TIMEOUT_S,
            what="the kernel to show the brokers as stopped",
            interval_s=0.05,
        )
        listeners = answers(cluster, victims)
        return Evidence(
            "inject",
            observed=set(listeners.values()) == {Answer.SILENT},
            details={"process_state": _states(cluster, victims), "listener": listeners},
            question=why_unseen(listeners),
        )

    def heal(self, cluster: Processes, victims: Sequence[Broker]) -> Evidence:
        for broker in victims:
            cluster.signal(broker, "SIGCONT")
        await_answers(cluster, victims, timeout_s=_RESUME_TIMEOUT_S)
        states = _states(cluster, victims)
        return Evidence(
            "heal",
            observed=not {"T", "none"} & set(states.values()),
            details={"process_state": states},
        )


def _states(cluster: Processes, victims: Sequence[Broker]) -> dict[int, str]:
    processes = {broker.node_id: cluster.process_of(broker) for broker in victims}
    return {node: process.state if process else "none" for node, process in processes.items()}
