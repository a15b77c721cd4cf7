"""What the faults share that imitate failures of brokers for a workload's clients."""

from collections.abc import Mapping
from typing import Any, ClassVar

from faults.scheduling.targets import AllBrokers
from harness.core.cluster import Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, NotInjected
from harness.core.fault import FaultTraits, Target
from harness.core.proxy_rule import GatewayRule

_RULE = "rule"


class Imitation:
    """A fault for which the clients see each broker as several aliases of the gateway."""

    __slots__ = ()

    own_target: ClassVar[Target] = AllBrokers()
    min_gap_s: ClassVar[float] = 3.0
    uses_aliases: ClassVar[bool] = True

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return cluster.behind_gateway()

    def prepare(self, cluster: Nodes) -> None:
        cluster.open_entrance(has_aliases=True)


def imitation_traits(*, is_survivable: bool = False) -> FaultTraits:
    return FaultTraits(
        hits_requests=True,
        cuts_clients=True,
        reads_requests=True,
        needs_container=False,
        is_survivable=is_survivable,
        proof="the gateway must hit a request or a connection",
    )


def rule_for_aliases(cluster: Nodes, settings: Mapping[str, Any]) -> GatewayRule:
    """Arm the rule of this lease, or raise NotInjected."""
    advice = "Call cluster.open_entrance(has_aliases=True) before the clients read its bootstrap."
    if cluster.entrance is None:
        raise NotInjected(f"The clients do not use the gateway. {advice}")
    rule = GatewayRule(cluster.entrance)
    try:
        rule.arm(settings)
    except ClusterBroken as error:
        raise NotInjected(f"{error} {advice}") from error
    cluster.fault_state[_RULE] = rule
    return rule


def rule_in(cluster: Nodes) -> GatewayRule | None:
    return cluster.fault_state.get(_RULE)
