"""The base of the faults that work through the gateway or the agent's proxy."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Literal, get_args

from harness.core.app.model import application_in
from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, NotInjected, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence
from harness.core.hit import Hit, hit_details
from harness.core.kafka.apis import api_name
from harness.core.proxy_rule import AgentRule, GatewayRule, Journal, ProxyRule
from harness.core.wait import occurs
from harness.security.access import has_client_tls

ProxiedListener = Literal["client", "replication", "controller"]

_RULE = "rule"
_REACTION_S = 10.0
"""How long a heal waits for late requests to be answered, and for a first reaction."""
_FIRST_DELAY_S = 3.0
_REACTIONS = {
    "reconnected_ns": "reconnected",
    "retried_ns": "retried",
    "answered_ns": "answered_late",
    "abandoned_ns": "abandoned",
    "refused": "refused",
}


class ProxyFault(ABC):
    """Arms one rule on `inject`, and evaluates its journal on `heal`.

    Clients use the gateway if it was started before them. Other senders have fixed addresses, so
    the agent redirects their connections to its proxy.
    """

    __slots__ = ()

    evidence_labels: ClassVar[EvidenceLabels] = {
        "redirected": EvidenceLabel(
            "NAT table", per_broker("node {} redirects to the proxy: {}", empty="no redirection")
        ),
        "armed": EvidenceLabel("proxy journal", "the rule is active on nodes: {}"),
        "matched": EvidenceLabel("proxy journal", "{} matched"),
        "reconnected": EvidenceLabel(
            "senders' reactions", "the sender reconnected after {} of them"
        ),
        "retried": EvidenceLabel("senders' reactions", "the sender retried after {} of them"),
        "abandoned": EvidenceLabel(
            "senders' reactions", "the sender disconnected during {} of them"
        ),
        "answered_late": EvidenceLabel("broker's responses", "the broker responded to {} of them"),
        "refused": EvidenceLabel("broker's responses", "the broker refused {} of them"),
        "waited": EvidenceLabel("TCP statistics", "the connection was silent during {} of them"),
        "undelivered": EvidenceLabel("proxy journal", "{} still in the proxy"),
    }

    @abstractmethod
    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:
        """Return the listener to proxy; without a cluster, the one for KRaft."""

    @abstractmethod
    def rule_settings(self) -> dict[str, Any]:
        """Return the settings of its rule (compose/agent/README.md)."""

    @abstractmethod
    def describe_hit(self, api: str | None, sender: str) -> str:
        """Return `Hit.what`."""

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if self.listener_on(cluster) == "controller" and cluster.mode == "zookeeper":
            return "ZooKeeper mode has no controller listener: use listener=replication."
        return None

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return cluster.behind_gateway() if self._has_gateway(cluster) else cluster

    def prepare(self, cluster: Nodes) -> None:
        """Put the proxy in the path. So far only observers are connected to the client listener."""
        if self._has_gateway(getattr(cluster, "spec", None)):
            cluster.open_entrance()
        else:
            is_client = self._listener(cluster) == "client"
            AgentRule(cluster, self._ports(cluster, cluster.nodes)).route(
                reset_direct=not is_client
            )

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        details: dict[str, Any] = {}
        if cluster.entrance and self._listener(cluster) == "client":
            nodes = [node for node in victims if node in cluster.brokers]
            if not nodes:
                raise NotInjected("No victim is a broker.")
            rule = cluster.fault_state[_RULE] = GatewayRule(cluster.entrance)
            rule.arm(self.rule_settings(), nodes)
        else:
            nodes, details["redirected"] = self._arm_in_agent(cluster, victims)
        armed = details["armed"] = (journal_of(cluster) or {}).get("nodes", [])
        is_in_path = all(details.get("redirected", {}).values())
        is_armed = set(armed) == {node.node_id for node in nodes}
        return Evidence("inject", observed=is_in_path and is_armed, details=details)

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        del victims
        journal = journal_of(cluster)
        return [self._hit(entry) for entry in journal["hits"]] if journal else []

    def has_confirmed_hit(self, cluster: Nodes, victims: Sequence[Broker]) -> bool:
        """Return whether the effect of a hit has been seen outside the proxy."""
        del victims
        journal = journal_of(cluster)
        return journal is not None and bool(self._reactions(journal))

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims

        def has_reaction() -> bool:
            journal = journal_of(cluster)
            return not journal or not journal["hits"] or bool(self._reactions(journal))

        def is_settled() -> bool:
            journal = journal_of(cluster)
            if not journal or not journal["hits"]:
                return True
            return not journal["unanswered"] and bool(self._reactions(journal))

        settings = self.rule_settings()
        if settings["effect"] == "delay":
            # Disarming would cut the only delay short, before it can be observed.
            limit_s = min(settings["ms"] / 1000, _FIRST_DELAY_S) + 0.2
            occurs(has_reaction, timeout_s=limit_s, what="the first delay to end")
        disarm(cluster)
        occurs(is_settled, timeout_s=_REACTION_S, what="a reaction to a request fault")
        journal = journal_of(cluster)
        if rule := _rule_of(cluster):
            rule.release()
        if journal is None:
            return Evidence(
                "heal", observed=False, question="did the proxy start, or has it exited?"
            )
        reactions = self._reactions(journal)
        details = {
            "matched": journal["matched"],
            **hit_details(map(self._hit, journal["hits"]), journal["hit_count"]),
            **reactions,
            **({"armed": journal["nodes"]} if journal["nodes"] else {}),
            **({"undelivered": journal["pending"]} if journal["pending"] else {}),
        }
        return Evidence(
            "heal",
            observed=bool(reactions) and not journal["nodes"] and not journal["pending"],
            details=details,
            question=""
            if journal["hits"]
            else f"did a matching request reach a victim's {self._listener(cluster)} listener?",
        )

    def _has_gateway(self, cluster: ClusterSpec | None) -> bool:
        return self.listener_on(cluster) == "client" and not (cluster and cluster.app_service)

    def _arm_in_agent(
        self, cluster: Nodes, victims: Sequence[Broker]
    ) -> tuple[list[Broker], dict[int, bool]]:
        """Return the nodes with the listener, and whether each redirects it."""
        spec, listener = getattr(cluster, "spec", None), self._listener(cluster)
        is_hidden = spec and listener == "client" and hides_requests(spec)
        if spec and (not spec.backend.reaches_nodes or (is_hidden and self._reads_requests())):
            raise NotInjected(
                "The clients do not use the gateway: call cluster.open_entrance() before they read "
                "cluster.bootstrap."
            )
        if not (ports := self._ports(cluster, victims)):
            raise ClusterBroken(f"No victim has a known {listener} listener.")
        settings, app = self.rule_settings(), application_in(cluster)
        if app and app.routes and listener == "client":
            # The run's own clients gather the evidence about a user's program.
            settings = settings | app.routes.senders()
        rule = cluster.fault_state[_RULE] = AgentRule(cluster, ports)
        self._route(rule)
        rule.arm(settings)
        return [node for node, _ in ports], rule.redirected()

    def _route(self, rule: AgentRule) -> None:
        rule.route(reset_direct=True)

    def _reads_requests(self) -> bool:
        return self.rule_settings()["effect"] not in ("reset", "close", "silence")

    def _listener(self, cluster: Nodes) -> ProxiedListener:
        return self.listener_on(getattr(cluster, "spec", None))

    def _ports(self, cluster: Nodes, nodes: Sequence[Broker]) -> list[tuple[Broker, int]]:
        listener = self._listener(cluster)
        # In ZooKeeper mode, the other nodes' ports are not brokers' listeners.
        return [
            (node, port)
            for node in nodes
            if listener == "controller" or node in cluster.brokers
            for port in cluster.layout_of(node).ports.get(listener, ())
        ]

    def _reactions(self, journal: Journal) -> dict[str, int]:
        """Count the hits whose effect was seen outside the proxy, by kind of effect."""
        hits = journal["hits"]
        counts = {name: sum(key in hit for hit in hits) for key, name in _REACTIONS.items()}
        # Half, because the kernel's clock is coarse and the heal ends the last delay early.
        silence_ms = self.rule_settings()["ms"] / 2
        if self.rule_settings()["effect"] == "refuse":
            return {"refused": counts["refused"]} if counts["refused"] else {}
        counts["waited"] = sum(hit.get("silent_ms", -1) >= silence_ms for hit in hits)
        return {name: count for name, count in counts.items() if count}

    def _hit(self, entry: Mapping[str, Any]) -> Hit:
        api = api_name(entry["api_key"]) if "api_key" in entry else None
        details = {key: value for key, value in entry.items() if key not in ("node", "api_key")}
        return Hit(
            node=entry["node"],
            at_ns=entry.get("delivered_ns", entry["hit_ns"]),
            what=self.describe_hit(api, entry["client_id"] or "a client without an id"),
            details=details
            | {"effect": self.rule_settings()["effect"]}
            | ({"api": api} if api else {}),
        )


def hides_requests(cluster: ClusterSpec) -> bool:
    """Return whether only the gateway can read the clients' requests."""
    return has_client_tls(cluster) and not cluster.app_service


def check_listener(listener: str | None) -> None:
    if listener is not None and listener not in get_args(ProxiedListener):
        raise UsageError(
            f"listener={listener!r} is invalid: choose client, replication or controller."
        )


def journal_of(cluster: Nodes) -> Journal | None:
    """Return the journal of this lease's rule; None before `inject`, or if the proxy has exited."""
    rule = _rule_of(cluster)
    return rule.journal() if rule else None


def disarm(cluster: Nodes) -> None:
    if rule := _rule_of(cluster):
        rule.disarm()


def release(cluster: Nodes) -> None:
    """Remove the rule and the route, without evaluating the journal."""
    if rule := _rule_of(cluster):
        rule.disarm()
        rule.release()


def _rule_of(cluster: Nodes) -> ProxyRule | None:
    return cluster.fault_state.get(_RULE)
