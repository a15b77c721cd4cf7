"""Make a host silent towards everyone."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import product

from faults.support.checks import (
    PROBE_S,
    by_link,
    kill_details,
    killed,
    mended,
    restarted,
    swallowed,
)
from harness.core.cluster import Answer, Broker, Cluster
from harness.core.fault import Evidence, FaultTraits, fault

_LINK_PROBE_S = 0.5


@fault("host_vanish")
@dataclass(frozen=True, slots=True)
class HostVanish:
    """Drop every packet to and from the victims, for nodes and clients alike.

    Models a pulled cable or, with `crash`, a terminated virtual machine. No connection is reset or
    refused, so peers notice only by their own timeouts.

    Evidence: the rules drop packets, probes from and to every other node time out, and a probe from
    this machine gets no response. After healing, probes get a response or a refusal.

    Limits: Docker's port proxy still accepts connections from this machine, so clients there wait
    for a response and not for the connection.

    Attributes:
        crash: also kill the JVM, unseen by its peers. Healing restarts it.
    """

    crash: bool = False

    @property
    def traits(self) -> FaultTraits:
        return FaultTraits(
            cuts_links=True,
            stops_process=self.crash,
            proof="packets must be dropped, and probes from everywhere must time out unrefused",
        )

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        pids = [cluster.layout_of(victim).container_pid for victim in victims]
        rules = [{"container_pid": pid, "everything": True} for pid in pids]
        cluster.ask_agent(victims[0], "cut", rules=rules)
        before = killed(cluster, victims) if self.crash else {}
        details = kill_details(before) if before else {}
        dropped = swallowed(cluster)
        pairs = _links(cluster, victims)
        probes = cluster.probe([*pairs, *(pair[::-1] for pair in pairs)], timeout_s=_LINK_PROBE_S)
        outside = cluster.probe_from_outside(victims, timeout_s=PROBE_S)
        return Evidence(
            "inject",
            observed=dropped > 0
            and all(before.values())
            and set(probes.values()) <= {Answer.UNREACHABLE}
            and set(outside.values()) <= {Answer.SILENT, Answer.UNREACHABLE},
            details=details
            | {"dropped_packets": dropped, "probes": by_link(probes), "from_outside": outside},
        )

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        links = mended(cluster, _links(cluster, victims), probe_s=_LINK_PROBE_S)
        if not self.crash:
            return links
        processes = restarted(cluster, victims)
        return Evidence(
            "heal",
            observed=links.observed and processes.observed,
            details={**links.details, **processes.details},
            question=processes.question,
        )


def _links(cluster: Cluster, victims: Sequence[Broker]) -> list[tuple[Broker, Broker]]:
    return [(victim, node) for victim, node in product(victims, cluster.nodes) if victim != node]
