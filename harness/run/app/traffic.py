"""Puts the request proxy in the program's path, and reads what it sees."""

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
from harness.security.access import why_requests_are_unseen

_NAMED_BY_CLIENT_ID = re.compile(
    r"^(kafkajs|sarama|rdkafka|(aiokafka|kafka-python)(-\d+\.[\d.]+)?)|(?<=segmentio/)kafka-go"
)
"""The default client ids of libraries that may not report their name."""
_KAFKAJS_ASSIGNOR = "RoundRobinAssigner"
_COMMITS = ("OffsetCommit", "TxnOffsetCommit")


class ProxyRule:
    """A rule for the program's requests, under a lease of its own."""

    def __init__(
        self, cluster: Cluster, routes: ProgramRoutes, limit_s: float, settings: Mapping[str, Any]
    ) -> None:
        self._name = uuid4().hex
        lease = Lease(fault_id=f"program-{self._name[:8]}", hold_s=limit_s, limit_s=limit_s)
        self._cluster = cluster.leased(lease)
        own = {**settings, **routes.senders()}
        brokers = {broker.node_id: broker for broker in cluster.brokers}
        for node, port in routes.ports:
            self._cluster.ask_agent(brokers[node], "proxy_route", port=port)
            self._cluster.ask_agent(
                brokers[node], "proxy_arm", port=port, node=node, rule=self._name, settings=own
            )

    def journal(self) -> Mapping[str, Any]:
        """Return the rule's journal; empty if the proxy does not respond."""
        with suppress(KafkaChaosError):
            return self._ask("proxy_journal", rule=self._name)["journal"] or {}
        return {}

    def disarm(self) -> None:
        self._ask("proxy_disarm")

    def _ask(self, command: str, **arguments: str) -> Mapping[str, Any]:
        return self._cluster.ask_agent(self._cluster.brokers[0], command, **arguments)


class TrafficWatch:
    """Watches from before the program starts, for at most `limit_s`.

    Attributes:
        routes: empty if its requests cannot be seen.
    """

    def __init__(
        self, cluster: Cluster, admin: Admin, addresses: Sequence[str], limit_s: float, run_id: str
    ) -> None:
        self.routes = ProgramRoutes()
        self._cluster, self._admin, self._limit_s = cluster, admin, limit_s
        self._topic_ids: dict[str, str | None] = {}
        self._rule: ProxyRule | None = None
        unseen = why_requests_are_unseen(cluster.spec)
        if not unseen:
            try:
                routes = ProgramRoutes(
                    ports=_ports(cluster, admin),
                    addresses=tuple(addresses),
                    own_prefix=client_prefix(run_id),
                    other_addresses=tuple(
                        a for n in cluster.nodes for a in cluster.layout_of(n).addresses
                    ),
                )
                self._rule = ProxyRule(cluster, routes, limit_s, {"effect": "watch"})
                self.routes = routes
            except KafkaChaosError as error:
                unseen = f"the request proxy did not start: {error}"
        self._latest = Traffic(profile=AppProfile(unseen=unseen or "no request could be read"))

    def sample(self) -> Traffic:
        census = self._rule.journal().get("census") if self._rule else None
        if census and census["apis"]:
            self._latest = traffic_of(census)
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
        settings = {"effect": "cut_off", "blocked_keys": list(map(api_key, _COMMITS))}
        return ProxyRule(self._cluster, self.routes, self._limit_s, settings)


def _ports(cluster: Cluster, admin: Admin) -> tuple[tuple[int, int], ...]:
    """A command uses the published listener, and a service may use any but the controller's."""
    routes = []
    for broker in cluster.brokers:
        known = cluster.layout_of(broker).ports
        ports = set(known["client"])
        if cluster.spec.app_service:
            listeners = admin.broker_config(broker.node_id).get("listeners") or ""
            ports |= {*map(int, re.findall(r":(\d+)\s*(?:,|$)", listeners)), *known["replication"]}
            ports -= set(known["controller"]) - set(known["replication"])
        routes += [(broker.node_id, port) for port in sorted(ports)]
    return tuple(routes)


def traffic_of(census: Mapping[str, Any]) -> Traffic:
    """Convert the `census` of the agent command `proxy_journal`."""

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
    )
