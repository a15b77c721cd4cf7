"""An imitated failure that lasts, and beside which the clients must go on."""

import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from faults.support.imitation import Imitation, imitation_traits, rule_for_aliases, rule_in
from harness.core.cluster import Broker, Nodes
from harness.core.errors import UsageError
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.hit import Hit, hit_details
from harness.core.wait import occurs

_ELECTION_S = 10.0
_SINCE = "since_ns"


@fault("client_outage")
@dataclass(frozen=True, slots=True)
class ClientOutage(Imitation):
    """Imitate a broker that stays down, or a partition that stays offline.

    After its hold, it lasts until every client has made progress or
    [is stuck](anomalies.md#client-stuck). Other brokers take over the roles of the one that is
    down, so all clients must go on. Beside an offline partition only consumers must, because a
    producer may block once its buffer is full.

    Evidence: the gateway journals each connection that it has closed, and each request that it has
    refused. It also notes whether its metadata has shown the offline partition to a client.

    Limits: it is [imitated](gateway.md#imitated-failovers), so the brokers see nothing.

    Attributes:
        offline_partition: the number of the partition that has no leader. By default a broker is
            down instead.
        alias: the broker's alias that is down, from 0 to 2. At first, 1 coordinates the groups and
            2 the transactions.
    """

    traits: ClassVar[FaultTraits] = imitation_traits(is_survivable=True)

    offline_partition: int | None = None
    alias: int = 0

    def __post_init__(self) -> None:
        if (self.offline_partition or 0) < 0 or not 0 <= self.alias <= 2:
            raise UsageError("offline_partition must be 0 or more, and alias from 0 to 2.")

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        cluster.fault_state[_SINCE] = time.monotonic_ns()
        how, victim = "offline", self.offline_partition
        if victim is None:
            how, victim = "outage", self.alias
        rule = rule_for_aliases(cluster, {"effect": "failover", "how": how, "victim": str(victim)})
        is_settled = occurs(
            lambda: (rule.journal() or {}).get("is_elected"),
            timeout_s=_ELECTION_S,
            what="the imitated election",
        )
        return Evidence("inject", observed=is_settled)

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        if rule := rule_in(cluster):
            rule.disarm()
        journal = rule and rule.journal()
        if not journal or not (journal["hits"] or journal.get("is_shown_offline")):
            return Evidence("heal", observed=False, question="did any client use it?")
        since_ns = cluster.fault_state[_SINCE]
        # It affects every client, for as long as it lasts.
        details = {"effect": "failover", "hit_ns": since_ns, "answered_ns": time.monotonic_ns()}
        what = f"imitated outage of {journal['hit_count']:,} requests and connections"
        hit = Hit(node=victims[0].node_id, at_ns=since_ns, what=what, details=details)
        return Evidence("heal", observed=True, details=hit_details([hit]))
