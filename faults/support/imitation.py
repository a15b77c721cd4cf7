"""What the faults share that imitate failures of brokers for a workload's clients."""

from collections.abc import Mapping
from typing import Any

from harness.core.cluster import Nodes
from harness.core.errors import ClusterBroken, NotInjected
from harness.core.fault import FaultTraits
from harness.core.proxy_rule import GatewayRule

_RULE = "rule"


def imitation_traits(*, is_survivable: bool = False) -> FaultTraits:
    return FaultTraits(
        hits_requests=True, cuts_clients=True, reads_requests=True, needs_container=False,
        is_survivable=is_survivable, proof="the gateway must hit a request or a connection",
    )  # fmt: skip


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
