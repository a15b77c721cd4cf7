"""Watches the program's requests, in the gateway or, for a service, in the agent's proxy."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any
from uuid import uuid4

from harness.cluster.protocol.admin import Admin
from harness.core.app.frameworks import framework_of
from harness.core.app.traffic import AppProfile, ProgramRoutes, Traffic, client_prefix
from harness.core.cluster import Cluster, Lease
from harness.core.errors import KafkaChaosError
from harness.core.kafka.apis import api_key, api_name
from harness.core.proxy_rule import AgentRule, GatewayRule, ProxyRule

_NAMED_BY_CLIENT_ID = re.compile(
    r"^(kafkajs|sarama|rdkafka|(aiokafka|kafka-python)(-\d+\.[\d.]+)?)|(?<=segmentio/)kafka-go"
)
"""The default client ids of libraries that may not report their name."""
_KAFKAJS_ASSIGNOR = "RoundRobinAssigner"
_COMMITS = ("OffsetCommit", "TxnOffsetCommit")


class TrafficWatch:
    """Watches from before the program starts, for at most `limit_s`.

    Attributes:
        routes: those of a service, whose containers have the `addresses`.
    """

    def __init__(
        self, cluster: Cluster, admin: Admin, addresses: Sequence[str], limit_s: float, run_id: str
    ) -> None:
        self._cluster, self._admin, self._limit_s = cluster, admin, limit_s
        self._topic_ids: dict[str, str | None] = {}
        self.routes = (
            None
            if cluster.entrance
            else ProgramRoutes(
                ports=_ports(cluster, admin),
                addresses=tuple(addresses),
                own_prefix=client_prefix(run_id),
                other_addresses=tuple(
                    a for n in cluster.nodes for a in cluster.layout_of(n).addresses
                ),
            )
        )
        self._rule = self._armed({"effect": "watch"})
        self._latest = Traffic(profile=AppProfile())

    def sample(self) -> Traffic:
        with suppress(KafkaChaosError):
            if journal := self._rule.journal():
                self._latest = traffic_of(journal["census"])
        return self._latest

    def reads_of(self, topic: str) -> dict[tuple[str, int], int]:
        """Return the number of the program's read requests for a topic, by API and partition."""
        if not (reads := self.sample().reads):
            return {}
        topic_id = self._topic_ids[topic] = self._topic_ids.get(topic) or self._admin.topic_id(
            topic
        )
        own = Counter[tuple[str, int]]()
        for (api, name, partition), count in reads.items():
            own[api, partition] += count if name in (topic, topic_id) else 0
        return +own

    def block_commits(self) -> ProxyRule:
        return self._armed({"effect": "cut_off", "blocked_keys": list(map(api_key, _COMMITS))})

    def _armed(self, settings: Mapping[str, Any]) -> ProxyRule:
        cluster, limit_s = self._cluster, self._limit_s
        if self.routes is None:
            (in_gateway := GatewayRule(cluster.open_entrance())).arm(settings)
            return in_gateway
        lease = Lease(fault_id=f"program-{uuid4().hex[:8]}", hold_s=limit_s, limit_s=limit_s)
        rule = AgentRule(cluster.leased(lease), self.routes.ports_of(cluster.brokers))
        rule.route(reset_direct=False)
        rule.arm({**settings, **self.routes.senders()})
        return rule


def _ports(cluster: Cluster, admin: Admin) -> tuple[tuple[int, int], ...]:
    """A service may use any listener but the controller's."""
    routes = []
    for broker in cluster.brokers:
        known = cluster.layout_of(broker).ports
        listeners = admin.broker_config(broker.node_id).get("listeners") or ""
        ports = {*map(int, re.findall(r":(\d+)\s*(?:,|$)", listeners)), *known["client"]}
        ports = ports - set(known["controller"]) | set(known["replication"])
        routes += [(broker.node_id, port) for port in sorted(ports)]
    return tuple(routes)


def traffic_of(census: Mapping[str, Any]) -> Traffic:
    """Convert the `census` in the journal of a rule."""

    def values(name: str) -> list[Any]:
        return list(census["values"].get(name, ()))

    def longest_s(name: str) -> float | None:
        return max(values(name), default=0) / 1000 or None

    requests = {api_name(int(key)): count for key, count in census["apis"].items()}
    by_id = {match[0] for match in map(_NAMED_BY_CLIENT_ID.search, values("client_id")) if match}
    by_id |= {"kafkajs"} if _KAFKAJS_ASSIGNOR in values("assignor") else set()
    reads = {(api_name(key), topic, n): count for key, topic, n, count in census.get("reads", ())}
    names = (name for field in ("client_id", "group", "assignor") for name in values(field))
    profile = AppProfile(
        framework=framework_of([*names, *requests, *(topic for _, topic, _ in reads)]),
        libraries=tuple(sorted(values("library") or by_id)),
        acks=tuple(sorted("all" if acks < 0 else str(acks) for acks in values("acks"))),
        idempotence=tuple(sorted(values("idempotence"))),
        transactional_ids=tuple(values("transactional_id")),
        isolation=tuple(sorted(f"read_{'' if n else 'un'}committed" for n in values("isolation"))),
        groups=tuple(values("group")),
        session_timeout_s=longest_s("session_timeout_ms"),
        transaction_timeout_s=longest_s("transaction_timeout_ms"),
        apis=tuple(sorted(requests)),
    )
    return Traffic(
        profile=profile,
        requests=requests,
        reads=reads,
        writes={int(node): count for node, count in census["writes"].items()},
        disconnected=tuple((group, member) for group, member in census["disconnected"]),
        members=tuple((group, member) for group, member in census.get("members", ())),
        other_members=tuple(values("other_member")),
        topics=census.get("topics", {}),
    )
