"""Partition the network between groups of nodes."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations, product
from typing import Any, ClassVar

from faults.support.checks import by_link, dropped_and_probed, mended
from faults.support.partition_shapes import MIN_BROKERS, Pairs, Shape, shaped_pairs
from harness.core.cluster import Answer, Broker, Links, Listener
from harness.core.deployment.spec import FIRST_CONTROLLER, FIRST_ZOOKEEPER, ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import ALSO_AFFECTED, Evidence, FaultTraits, fault

_PROBE_S = 0.5


@fault("partition")
@dataclass(frozen=True, slots=True)
class Partition:
    """Drop every packet between groups of nodes, in both directions.

    Models a failed switch: established connections hang and none is refused. Clients still reach
    every broker.

    Evidence: the rules drop the cluster's own packets, and probes of every link time out (ignored
    with `listener=controller`). After healing, probes get a response or a refusal.

    Limits: an idle link drops nothing and is not confirmed unless `quiet` is set. For a slow or
    lossy network, use `latency`, `bandwidth` or `packet_loss`.

    Attributes:
        listener: `all`; `replication`, so that brokers cannot replicate but still heartbeat; or
            `controller`, the reverse. In ZooKeeper mode, `controller` drops the ZooKeeper sessions
            and all traffic of an extra controller, and `replication` drops neither.
        groups: the node ids on each side, written `groups=1+2/3+4+5`; a node in no group keeps its
            links. By default the victims are separated from all other nodes.
        quiet: the links may be idle, so dropped probes are enough to confirm the fault. It has no
            effect with `listener=controller`, which does not drop probes.
        shape: instead of `groups`. `majority` puts the victim in the largest minority of the
            brokers, away from all other nodes. `bridge` splits the brokers in two, and one broker,
            not the victim, still reaches both halves. In a `ring` of 4 or more, each broker reaches
            a different majority. Both leave the links of separate controllers and ZooKeeper up.
    """

    capability: ClassVar[str] = "has_agent"
    traits: ClassVar[FaultTraits] = FaultTraits(
        cuts_links=True,
        proof="packets must be dropped and probes must time out, which needs traffic on the link",
    )

    listener: Listener = "all"
    groups: tuple[tuple[int, ...], ...] = ()
    quiet: bool = False
    shape: Shape | None = None

    def __post_init__(self) -> None:
        if self.shape not in (None, *MIN_BROKERS):
            raise UsageError(f"shape={self.shape!r} is invalid: choose bridge, ring or majority.")
        if self.shape and self.groups:
            raise UsageError("A partition has either a shape or groups: leave one out.")
        members = [node for group in self.groups for node in group]
        if len(members) != len(set(members)) or len(self.groups) == 1:
            raise UsageError(
                f"The groups {self.groups} do not form a partition: name two or more, "
                "and each node in one of them at most."
            )

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        """Require the nodes in `groups`. A custom cluster's ids are checked at injection time."""
        if self.shape and cluster.brokers < (needed := MIN_BROKERS[self.shape]):
            return f"A partition with shape={self.shape} needs {needed} brokers: raise --brokers."
        if not cluster.is_ours:
            return None
        node_ids = [
            *range(1, cluster.brokers + 1),
            *range(FIRST_CONTROLLER, FIRST_CONTROLLER + cluster.controllers),
            *([FIRST_ZOOKEEPER] if cluster.mode == "zookeeper" else []),
        ]
        return self._missing_nodes(node_ids)

    def _missing_nodes(self, node_ids: Sequence[int]) -> str | None:
        missing = sorted({node for group in self.groups for node in group} - set(node_ids))
        return (
            f"The cluster has no nodes {missing}: it has {sorted(node_ids)}." if missing else None
        )

    def inject(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        pairs = self._pairs(cluster, victims)
        cluster.cut(pairs, listener=self.listener)
        count_probes = self.quiet and self.listener != "controller"
        dropped, probes = dropped_and_probed(
            cluster, pairs, probe_s=_PROBE_S, count_probes=count_probes
        )
        blocked = self.listener == "controller" or set(probes.values()) == {Answer.UNREACHABLE}
        details: dict[str, Any] = {"dropped_packets": dropped, "probes": by_link(probes)}
        if others := self._also_affected(pairs, victims):
            details[ALSO_AFFECTED] = others
        return Evidence(
            "inject",
            observed=dropped > 0 and blocked,
            details=details,
            question="was the topic idle?" if dropped == 0 else "",
        )

    def heal(self, cluster: Links, victims: Sequence[Broker]) -> Evidence:
        return mended(cluster, self._pairs(cluster, victims), probe_s=_PROBE_S)

    def _also_affected(self, pairs: Pairs, victims: Sequence[Broker]) -> list[int]:
        """Return the nodes besides the victims that may lose a role, or may be unable to serve."""
        if self.shape == "majority":
            nodes = {minority for minority, _ in pairs}
        else:
            nodes = {node for pair in pairs for node in pair if self.shape or self.groups}
        return sorted(node.node_id for node in nodes - set(victims))

    def _pairs(self, cluster: Links, victims: Sequence[Broker]) -> Pairs:
        pairs = self._all_pairs(cluster, victims)
        if self.listener != "replication":
            return pairs
        # Controllers and ZooKeeper have no replication listener, so their links stay up.
        brokers = set(cluster.brokers)
        return [pair for pair in pairs if brokers.issuperset(pair)]

    def _all_pairs(self, cluster: Links, victims: Sequence[Broker]) -> Pairs:
        if self.shape:
            return shaped_pairs(self.shape, cluster.brokers, cluster.nodes, victims)
        if not self.groups:
            rest = [node for node in cluster.nodes if node not in victims]
            return list(product(victims, rest))
        nodes = {node.node_id: node for node in cluster.nodes}
        if reason := self._missing_nodes(list(nodes)):
            raise UsageError(reason)
        sides = [[nodes[node] for node in group] for group in self.groups]
        return [pair for left, right in combinations(sides, 2) for pair in product(left, right)]
