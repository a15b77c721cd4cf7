"""The base of the faults that work through the agent's request proxy."""

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, Literal, get_args
from uuid import uuid4

from harness.core.app.model import application_in
from harness.core.cluster import Broker, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence
from harness.core.hit import Hit, hit_details
from harness.core.kafka.apis import api_name
from harness.core.wait import occurs
from harness.security.access import has_client_tls

ProxiedListener = Literal["client", "replication", "controller"]
Journal = Mapping[str, Any]
"""The response of the agent command `proxy_journal` (compose/agent/README.md)."""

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
    """Arms one rule in the proxy on `inject`, and evaluates its journal on `heal`."""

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
        """Return the `settings` of the agent command `proxy_arm`."""

    @abstractmethod
    def describe_hit(self, api: str | None, sender: str) -> str:
        """Return `Hit.what`."""

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        if self.listener_on(cluster) == "controller" and cluster.mode == "zookeeper":
            return "ZooKeeper mode has no controller listener: use listener=replication."
        return None

    def prepare(self, cluster: Nodes) -> None:
        """Put the proxy in the path. So far only observers are connected to the client listener."""
        listener = self._listener(cluster)
        for node, port in self._ports(cluster, cluster.nodes):
            cluster.ask_agent(node, "proxy_route", port=port, reset_direct=listener != "client")

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        ports = self._ports(cluster, victims)
        if not ports:
            raise ClusterBroken(f"No victim has a known {self._listener(cluster)} listener.")
        # Lease ids are reused, for example by the tests that share a cluster.
        cluster.fault_state["rule"] = uuid4().hex
        for node, port in ports:
            self._arm(cluster, node, port, self.rule_settings())
        redirected = {
            node.node_id: port in cluster.ask_agent(node, "proxy_redirects")["ports"]
            for node, port in ports
        }
        armed = (journal_of(cluster, victims) or {}).get("nodes", [])
        return Evidence(
            "inject",
            observed=all(redirected.values()) and set(armed) == set(redirected),
            details={"redirected": redirected, "armed": armed},
        )

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        journal = journal_of(cluster, victims)
        return [self._hit(entry) for entry in journal["hits"]] if journal else []

    def has_confirmed_hit(self, cluster: Nodes, victims: Sequence[Broker]) -> bool:
        """Return whether the effect of a hit has been seen outside the proxy."""
        journal = journal_of(cluster, victims)
        return journal is not None and bool(self._reactions(journal))

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        def has_reaction() -> bool:
            journal = journal_of(cluster, victims)
            return not journal or not journal["hits"] or bool(self._reactions(journal))

        def is_settled() -> bool:
            journal = journal_of(cluster, victims)
            if not journal or not journal["hits"]:
                return True
            return not journal["unanswered"] and bool(self._reactions(journal))

        settings = self.rule_settings()
        if settings["effect"] == "delay":
            # Disarming would cut the only delay short, before it can be observed.
            limit_s = min(settings["ms"] / 1000, _FIRST_DELAY_S) + 0.2
            occurs(has_reaction, timeout_s=limit_s, what="the first delay to end")
        cluster.ask_agent(victims[0], "proxy_disarm")
        occurs(is_settled, timeout_s=_REACTION_S, what="a reaction to a request fault")
        journal = journal_of(cluster, victims)
        cluster.ask_agent(victims[0], "proxy_unroute")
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

    def release(self, cluster: Nodes, victims: Sequence[Broker]) -> None:
        """Remove the rule and the route, without evaluating the journal."""
        cluster.ask_agent(victims[0], "proxy_disarm")
        cluster.ask_agent(victims[0], "proxy_unroute")

    def blocked(self, cluster: Nodes, victims: Sequence[Broker]) -> int:
        """Return the number of requests that have not been allowed to reach a broker."""
        return int((journal_of(cluster, victims) or {}).get("blocked", 0))

    def _arm(self, cluster: Nodes, node: Broker, port: int, settings: dict[str, Any]) -> None:
        cluster.ask_agent(node, "proxy_route", port=port, reset_direct=True)
        if (app := application_in(cluster)) and (node.node_id, port) in app.routes.ports:
            # The run's own clients gather the evidence about a user's program.
            settings = settings | (
                app.routes.senders() if self._listener(cluster) == "client" else {}
            )
        cluster.ask_agent(
            node, "proxy_arm", port=port, node=node.node_id, rule=cluster.fault_state["rule"],
            settings=settings,
        )  # fmt: skip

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


def check_listener(listener: str | None) -> None:
    if listener is not None and listener not in get_args(ProxiedListener):
        raise UsageError(
            f"listener={listener!r} is invalid: choose client, replication or controller."
        )


def is_encrypted(listener: ProxiedListener, cluster: ClusterSpec) -> bool:
    return listener in cluster.internal_tls or (listener == "client" and has_client_tls(cluster))


def journal_of(cluster: Nodes, victims: Sequence[Broker]) -> Journal | None:
    """Return the journal of this lease's rule; None before `inject`, or if the proxy has exited."""
    rule = cluster.fault_state.get("rule")
    if rule is None:
        return None
    journal: Journal | None = cluster.ask_agent(victims[0], "proxy_journal", rule=rule)["journal"]
    return journal
