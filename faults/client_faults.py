"""A chain of small faults in the gateway, many of which hit a client that is still recovering."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Any, ClassVar

from faults.support.broker_errors import BrokerError, broker_errors
from faults.support.chain_links import KINDS, Link, drawn_chain, links_of
from faults.support.imitation import Imitation, imitation_traits, rule_for_aliases, rule_in
from harness.core.cluster import Broker, Nodes
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, fault
from harness.core.hit import LINKS, Hit, hit_details
from harness.core.kafka.apis import api_name
from harness.core.scenario import Scenario, Step

_MAX_SKIPPED = 3


def _retriable() -> list[BrokerError]:
    return [error for error in broker_errors() if error.kind == "retriable"]


@fault("client_faults")
@dataclass(frozen=True, slots=True)
class ClientFaults(Imitation):
    """Inject a chain of small faults between the workload's clients and the brokers.

    Each [link](search.md#the-faults-of-a-lane) of the chain begins at a request. `drop` is a link,
    `outage:3` one that lasts 3 s, and `error@2` one that is aimed: it hits the second next request
    of the client that met the previous link, which is still recovering. Before each chain, the run
    waits until every client has made progress.

    Evidence: the gateway journals each request and connection that a link has hit.

    Limits: the brokers see only closed connections, and the failovers are
    [imitated](gateway.md#imitated-failovers). Links that the hold has no time for are left out.

    Attributes:
        chain: the links, separated by spaces. By default the seed chooses as many as fit.
        seed: chooses the errors, and the requests at which the other links begin.
    """

    traits: ClassVar[FaultTraits] = imitation_traits()
    own_hold_s: ClassVar[float] = 10.0
    evidence_labels: ClassVar[EvidenceLabels] = {
        LINKS: EvidenceLabel("gateway journal", "{} links hit a client"),
    }

    chain: str = ""
    seed: int = 0

    def __post_init__(self) -> None:
        links_of(self.chain)

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:  # noqa: ARG002 (protocol signature)
        if self.chain:
            return step
        drawn = ClientFaults(drawn_chain(random, step.hold_s), random.randrange(1000))
        return replace(step, fault=drawn)

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        del victims
        random = Random(self.seed)  # noqa: S311 (seeded, not a secret)
        chain = self.chain or drawn_chain(random, cluster.lease.hold_s)
        links = cluster.fault_state[LINKS] = links_of(chain)
        settings = {
            "effect": "chain",
            "seed": self.seed,
            "cells": [each.cell() for each in _retriable()],
            "links": [link.in_gateway(random.randint(1, _MAX_SKIPPED)) for link in links],
        }
        return Evidence("inject", observed=bool(rule_for_aliases(cluster, settings).journal()))

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        del victims
        journal = (rule := rule_in(cluster)) and rule.journal()
        begun = zip(
            cluster.fault_state.get(LINKS, ()), (journal or {}).get(LINKS, ()), strict=False
        )
        return [hit for link, entry in begun for hit in _hits(link, entry)]

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        if rule := rule_in(cluster):
            rule.disarm()
        hits = self.hits(cluster, victims)
        confirmed = sum(hit.details["is_confirmed"] for hit in hits)
        return Evidence(
            "heal",
            observed=confirmed > 0,
            details={**hit_details(hits), LINKS: confirmed},
            question="did any client send a request?",
        )


def _hits(link: Link, entry: Mapping[str, Any]) -> Iterator[Hit]:
    """Yield one hit for a link, from its beginning to its end.

    Only an error names its API. The other links also affect the requests behind theirs.
    """
    kind, own = KINDS[link.kind], entry["hits"]
    details = {"effect": kind.settings["effect"], "is_confirmed": bool(own), "link": str(link)}
    # A failover affects every client.
    details["client_id"] = "" if details["effect"] == "failover" else entry["client_id"]
    what = f"{link.kind} at a {api_name(entry['api_key'])} request of {entry['client_id']}"
    if link.kind != "error":
        last_ns = entry.get("ended_ns", 0) if link.seconds else 0
        times = (hit.get(key, 0) for hit in own for key in ("hit_ns", "reconnected_ns"))
        details |= {"hit_ns": entry["hit_ns"], "answered_ns": max(entry["hit_ns"], last_ns, *times)}
        yield Hit(node=entry["node"], at_ns=entry["hit_ns"], what=what, details=details)
    for hit in own if link.kind == "error" else ():
        error = _retriable()[hit["cell"]]
        yield Hit(
            node=hit["node"],
            at_ns=hit.get("delivered_ns", hit["hit_ns"]),
            what=f"{error.name} response to a {error.api} request of {hit['client_id']}",
            details={**hit, **details, **error.details()},
        )
