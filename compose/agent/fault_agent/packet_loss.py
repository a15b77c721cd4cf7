"""Commands that drop a random share of a container's incoming packets."""

from fault_agent import AgentError, actions
from fault_agent.arguments import call
from fault_agent.leases import lease_id
from fault_agent.registry import Response, command, doctor_check, reversible, undoes
from fault_agent.traffic import Traffic, divert, remove_diversion

_KIND = "loss"

undoes(_KIND)(remove_diversion)


@reversible
def lose_packets(container_pid: int, traffic: object, percent: float, lease: object) -> Response:
    """Drop incoming packets. TCP would notice an outgoing drop, and not count it as a loss."""
    if not 0 < percent <= 100:
        raise AgentError(f"Cannot lose {percent:g}% of the packets.")
    selected, chain = call(Traffic, traffic), f"KC-LOSS-{lease_id(lease)}"
    actions.record(lease, _KIND, container_pid, resource=chain)
    target = f"-m statistic --mode random --probability {percent / 100:.6f} -j DROP"
    divert(container_pid, chain, selected, target, last=False)
    return {}


@command
def end_loss(lease: object) -> Response:
    return actions.undo_now(lease, _KIND)


@doctor_check("packet loss", required=False)
def _check_statistic(container_pid: int) -> None:
    lease = {"id": "doctor-loss", "limit_s": 30}
    try:
        lose_packets(container_pid, {"ports": [9092]}, 5, lease)
    finally:
        end_loss(lease)
