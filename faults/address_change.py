"""Restart a broker under the same name at a new IP address."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from faults.support.checks import PROBE_S, kill_details, killed, restarted
from harness.core.cluster import Answer, Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, fault


@fault("address_change")
@dataclass(frozen=True, slots=True)
class AddressChange:
    """Kill the brokers and move their host names to new IP addresses; heal by restarting them.

    Models a rescheduled pod or a replaced virtual machine with the same disk. The old address stays
    silent, and the broker keeps the new one.

    Evidence: the process is gone, every node resolves the name to the new address, and a probe of
    the old address times out. After healing, a new process responds at the new address.

    Limits: only the cluster's own clients can observe the change: replica fetchers, controllers and
    transaction coordinators. Their JVMs cache an address for 30 s. Clients on this machine, the
    workload's included, connect to 127.0.0.1 and see a restart. It needs a built-in cluster.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        stops_process=True,
        changes_address=True,
        ends_lead_by="crash",
        doctor_check="address change",
        proof="the name must resolve to a new address, where a new process must respond",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "address_before": EvidenceLabel("", per_broker("broker {} was at {}")),
        "resolves_to": EvidenceLabel("name resolution", per_broker("broker {} resolves to {}")),
        "old_address": EvidenceLabel(
            "probe of the old address", per_broker("the old address of broker {}: {}")
        ),
    }

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if not cluster.is_ours:
            return "address_change needs a built-in cluster, where it knows who uses each name."
        if cluster.brokers + cluster.controllers == 1:
            return "No other node would see the new address: raise --brokers."
        return None

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        before = killed(cluster, victims)
        nodes = (*cluster.nodes, *cluster.spares)
        node_pids = [cluster.layout_of(node).container_pid for node in nodes]
        details: dict[str, Any] = {"address_before": {}, "resolves_to": {}, "old_address": {}}
        is_moved = True
        for victim in victims:
            layout = cluster.layout_of(victim)
            (old,) = layout.addresses
            moved = cluster.ask_agent(
                victim,
                "move_address",
                address=old,
                node_pids=node_pids,
                client_ports=layout.ports["client"],
            )
            cluster.record_address(victim, moved["address"])
            found = cluster.ask_agent(
                victim, "resolve_host", host=moved["host"], node_pids=node_pids
            )
            resolved, answer = set(found["addresses"]), _probe_address(cluster, victim, old)
            is_moved &= resolved == {moved["address"]} - {old} and answer is Answer.UNREACHABLE
            details["address_before"][victim.node_id] = old
            details["resolves_to"][victim.node_id] = sorted(resolved, key=str)
            details["old_address"][victim.node_id] = answer
        return Evidence(
            "inject",
            observed=all(before.values()) and is_moved,
            details=details | kill_details(before),
        )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        # Its probes go to each victim's current address.
        return restarted(cluster, victims)


def _probe_address(cluster: Cluster, victim: Broker, address: str) -> Answer:
    """Probe an address from another node. A live address without a JVM would refuse."""
    peer = next(node for node in cluster.nodes if node != victim)
    ports = cluster.layout_of(victim).ports
    probe = {
        "container_pid": cluster.layout_of(peer).container_pid,
        "host": address,
        "port": (ports["replication"] or ports["controller"])[0],
    }
    response = cluster.ask_agent(peer, "probe", probes=[probe], timeout_ms=round(PROBE_S * 1000))
    return Answer(response["answers"][0])
