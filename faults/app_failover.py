"""Imitate the failure of a broker, for the user's application alone."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Literal

from faults.scheduling.targets import TheApp
from faults.support.app_instances import app_traits, application_of
from faults.support.request_selection import MAX_MS
from harness.core.app.needs import DROPPED
from harness.core.cluster import Broker, Nodes
from harness.core.errors import NotInjected
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.hit import Hit, hit_details
from harness.core.kafka.apis import api_name
from harness.core.proxy_rule import GatewayRule, Journal
from harness.core.wait import occurs

_ELECTION_S = 5.0
_RULES = "rules"
_BESIDE_MOVES = (
    {"effect": "reset", "ms": 1500},
    {"effect": "drop", "every": 15},
    {"effect": "delay", "every": 10, "ms": 300},
)


def _dropped_text(_key: str, batches: Sequence[dict[str, Any]]) -> str:
    return f"{sum(batch['records'] for batch in batches):,} acknowledged records were dropped"


@fault("app_failover")
@dataclass(frozen=True, slots=True)
class AppFailover:
    """Imitate a broker's failure in the gateway. The brokers and their other clients see nothing.

    The program sees each real broker as [three aliases](gateway.md#imitated-failovers). In an
    `outage`, one refuses connections, and loses its roles after 3 s. In a `restart`, it gives them
    away first. A `deposed` alias stays reachable: it fails writes with acks=all, and acknowledges
    and drops the others. With `moves`, roles move four times a second, connections are reset, and
    responses are dropped and delayed.

    Evidence: the gateway journals each connection that it has closed, each request that has reached
    the wrong alias, and each write that it has dropped.

    Limits: it needs `--app`. No log is truncated and no coordinator reloads its state. A write to a
    partition with one replica is never dropped.

    Attributes:
        how: `outage`, `restart`, `deposed` or `moves`.
        victim: the alias that is a `leader` of the output, or the coordinator of the `group` or the
            `transaction`. `0`, `1` and `2` count among those to which the program is connected.
    """

    traits: ClassVar[FaultTraits] = app_traits(
        "roles must move, and a request or a connection of the program must be hit"
    )
    own_target: ClassVar[Target] = TheApp()
    instead_for_service: ClassVar[str] = "a fault on the brokers"
    uses_aliases: ClassVar[bool] = True
    evidence_labels: ClassVar[EvidenceLabels] = {
        "is_deposed": EvidenceLabel("gateway journal", "other aliases took over: {}"),
        "has_written": EvidenceLabel("gateway journal", "the program wrote to that leader: {}"),
        "unreplicated": EvidenceLabel("gateway journal", "a partition had one replica: {}"),
        DROPPED: EvidenceLabel("gateway journal", _dropped_text),
    }

    how: Literal["outage", "restart", "deposed", "moves"] = "outage"
    victim: Literal["leader", "group", "transaction", "0", "1", "2"] = "leader"

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        if (entrance := cluster.entrance) is None:
            raise NotInjected("app_failover needs a run with --app.")
        failover = {
            "effect": "failover",
            "how": self.how,
            "victim": self.victim,
            "ms": MAX_MS,
            "topics": application_of(cluster).spec.output_topics,
        }
        rules = cluster.fault_state[_RULES] = []
        for settings in (failover, *(_BESIDE_MOVES if self.how == "moves" else ())):
            rules.append(GatewayRule(entrance))
            rules[-1].arm(settings)
        return Evidence("inject", observed=bool(_journal(cluster)))

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        del victims
        return [self._hit(entry) for entry in _journal(cluster).get("hits", ())]

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        occurs(
            lambda: _journal(cluster).get("is_elected", True),
            timeout_s=_ELECTION_S,
            what="the imitated election",
        )
        for rule in cluster.fault_state.get(_RULES, ()):
            rule.disarm()
        if not (journal := _journal(cluster)):
            return Evidence("heal", observed=False)
        details = hit_details(map(self._hit, journal["hits"]), journal["hit_count"])
        if self.how == "deposed":
            details |= {"is_deposed": journal["is_elected"], "has_written": journal["writes"] > 0}
            details |= {key: journal[key] for key in (DROPPED, "unreplicated") if journal.get(key)}
        return Evidence(
            "heal",
            observed=journal["is_elected"] and bool(journal["hits"]),
            details=details,
            question="did the program use that broker?",
        )

    def _hit(self, entry: Journal) -> Hit:
        api = {"api": api_name(entry["api_key"])} if "api_key" in entry else {}
        what = f"redirected {api['api']} request" if api else "closed connection"
        return Hit(
            node=entry["node"],
            at_ns=entry["hit_ns"],
            details={"effect": "failover", **api},
            what=f"{what} of {entry['client_id'] or 'the program'}",
        )


def _journal(cluster: Nodes) -> Journal:
    rules: Sequence[GatewayRule] = cluster.fault_state.get(_RULES, ())
    return (rules and rules[0].journal()) or {}
