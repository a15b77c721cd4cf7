"""Commands that send a container's packets through a queue, to delay them or to limit their rate.

The kernel queues only outgoing packets, so tc filters redirect the selected ones to an ifb device.
A packet can be redirected only once, so a container has one such fault at a time.
"""

from collections.abc import Sequence
from uuid import uuid4

from fault_agent import AgentError, actions, packet_queue
from fault_agent.arguments import call
from fault_agent.leases import Action, Leases
from fault_agent.network import run_in_network
from fault_agent.registry import Response, command, doctor_check, reversible, undoes
from fault_agent.traffic import Traffic, divert, interfaces, remove_diversion

_KERNEL_QUEUE = "tc_queue"
_DEVICES = {"ingress": "kc-in", "egress": "kc-out"}
_BURST_S = 0.02
_LINK_HEADER_BYTES = 100
_MAX_WAIT_MS = 200
"""The buffer of a rate limit. Packets that would wait longer are dropped."""

undoes(packet_queue.KIND)(remove_diversion)


@reversible
def delay_packets(
    container_pid: int, traffic: object, ms: int, lease: object, jitter_ms: int = 0
) -> Response:
    """Delay incoming packets in order, with netem if the kernel has it and otherwise NFQUEUE."""
    if not 0 <= jitter_ms <= ms:
        raise AgentError(f"Cannot delay packets by {ms} ms with a jitter of {jitter_ms} ms.")
    selected = call(Traffic, traffic)
    _require_no_queue(container_pid)
    # With a rate, netem keeps the packets in order.
    netem = f"netem limit {packet_queue.MAX_PACKETS} delay {ms}ms {jitter_ms}ms rate 30gbit"
    try:
        _add_kernel_queues(container_pid, selected, netem, ["ingress"], lease)
    except AgentError:
        chain = f"KC-DELAY-{uuid4().hex[:8]}"
        # Recorded first, so that the lease always has an action and keeps its deadline.
        actions.record(lease, packet_queue.KIND, container_pid, resource=chain)
        actions.undo_now(lease, _KERNEL_QUEUE, container_pid)
        number = packet_queue.start(container_pid, chain, ms=ms, jitter_ms=jitter_ms)
        # With the bypass, packets pass if the process exits.
        target = f"-j NFQUEUE --queue-num {number} --queue-bypass"
        divert(container_pid, chain, selected, target, last=True)
        return {"method": "NFQUEUE"}
    return {"method": "netem"}


@reversible
def limit_rate(container_pid: int, traffic: object, kbit: int, lease: object) -> Response:
    """Limit each direction to `kbit` kilobits per second, with a token bucket."""
    selected = call(Traffic, traffic)
    _require_no_queue(container_pid)
    mtu = max((interface["mtu"] for interface in interfaces(container_pid)), default=1500)
    burst_bytes = max(mtu + _LINK_HEADER_BYTES, round(kbit * 1000 / 8 * _BURST_S))
    tbf = f"tbf rate {kbit}kbit burst {burst_bytes} latency {_MAX_WAIT_MS}ms"
    _add_kernel_queues(container_pid, selected, tbf, list(_DEVICES), lease)
    return {}


@command
def remove_queues(lease: object) -> Response:
    """End the lease's delays and rate limits."""
    actions.undo_now(lease, packet_queue.KIND)
    actions.undo_now(lease, _KERNEL_QUEUE)
    return {}


def _require_no_queue(container_pid: int) -> None:
    if Leases().actions_on(container_pid, _KERNEL_QUEUE, packet_queue.KIND):
        raise AgentError("A node can have only one latency or bandwidth fault at a time.")


def _add_kernel_queues(
    container_pid: int, traffic: Traffic, qdisc: str, hooks: Sequence[str], lease: object
) -> None:
    names = [interface["ifname"] for interface in interfaces(container_pid)]
    actions.record(lease, _KERNEL_QUEUE, container_pid, data={"interfaces": names})
    devices = "".join(f"link add {_DEVICES[hook]} up type ifb\n" for hook in hooks)
    run_in_network(container_pid, ["ip", "-batch", "-"], devices)
    run_in_network(container_pid, ["tc", "-batch", "-"], tc_commands(names, traffic, qdisc, hooks))


def tc_commands(names: Sequence[str], traffic: Traffic, qdisc: str, hooks: Sequence[str]) -> str:
    """Return the input for `tc -batch` that sends the interfaces' traffic through a qdisc."""
    queues = [f"qdisc add dev {_DEVICES[hook]} root {qdisc}" for hook in hooks]
    filters = [
        f"filter add dev {name} {hook} protocol ip prio 1 u32 {match} "
        f"action mirred egress redirect dev {_DEVICES[hook]}"
        for name in names
        for hook in hooks
        for match in traffic.tc_matches(incoming=hook == "ingress")
    ]
    return "\n".join([*queues, *(f"qdisc add dev {name} clsact" for name in names), *filters, ""])


@undoes(_KERNEL_QUEUE)
def _remove_kernel_queues(action: Action) -> str | None:
    container_pid = action.container_pid
    qdiscs = run_in_network(container_pid, ["tc", "qdisc", "show"])
    # The filters first: they drop packets once their device is gone.
    for name in action.data["interfaces"]:
        if f"clsact ffff: dev {name} " in qdiscs:
            run_in_network(container_pid, ["tc", "qdisc", "del", "dev", name, "clsact"])
    for interface in interfaces(container_pid):
        if interface["ifname"] in _DEVICES.values():
            run_in_network(container_pid, ["ip", "link", "del", interface["ifname"]])
    return None


@doctor_check("packet delay", required=False)
def _check_delay(container_pid: int) -> None:
    lease = {"id": "doctor-delay", "limit_s": 30}
    try:
        delay_packets(container_pid, {"ports": [9092]}, 10, lease)
    finally:
        remove_queues(lease)


@doctor_check("rate limit", required=False)
def _check_rate(container_pid: int) -> None:
    lease = {"id": "doctor-rate", "limit_s": 30}
    try:
        limit_rate(container_pid, {"ports": [9092]}, 1000, lease)
    finally:
        remove_queues(lease)
