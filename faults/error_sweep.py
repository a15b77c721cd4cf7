"""Return each error that a broker can return, in turn."""

import time
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Any, ClassVar, Literal, Self

from faults.scheduling.targets import Receivers
from faults.support.broker_errors import KINDS, BrokerError, broker_errors
from faults.support.program_rule import OfProgram
from faults.support.request_proxy import (
    ProxiedListener,
    ProxyFault,
    disarm,
    journal_of,
)
from harness.core.app.model import application_in
from harness.core.app.needs import error_name
from harness.core.cluster import Broker, Cluster, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.hit import UNREACHED, Hit
from harness.core.proxy_rule import Journal
from harness.core.scenario import Scenario
from harness.core.wait import occurs

_WORKLOAD_CLIENTS = r"(producer|transactor|member|consumer)-\d+$"
_CONTINUE_S = 2.5
"""How long a heal waits for a client to continue after its last error."""
_SWEEP = "sweep"


@dataclass(frozen=True, slots=True)
class _Sweep(ProxyFault):
    """The rule of one injection."""

    errors: Sequence[BrokerError] = ()

    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:
        del cluster
        return "client"

    def rule_settings(self) -> dict[str, Any]:
        cells = [error.cell() for error in self.errors]
        return {"effect": "sweep", "ms": 0, "cells": cells, "senders": _WORKLOAD_CLIENTS}

    def describe_hit(self, api: str | None, sender: str) -> str:
        return f"{api} request of {sender}"

    def _reactions(self, journal: Journal) -> dict[str, int]:
        count = sum("delivered_ns" in hit for hit in journal["hits"])
        return {"returned": count} if count else {}

    def _hit(self, entry: Mapping[str, Any]) -> Hit:
        error, hit = self.errors[entry["cell"]], ProxyFault._hit(self, entry)
        side = "after" if "after" in error.words else "to"
        what = f"{error.name} response {side} {self.describe_hit(error.api, entry['client_id'])}"
        return replace(hit, what=what, details={**hit.details, **error.details()})


@dataclass(frozen=True, slots=True)
class _ProgramSweep(OfProgram, _Sweep):
    def rule_settings(self) -> dict[str, Any]:
        return _Sweep.rule_settings(self) | {"senders": None}


@fault("error_sweep")
@dataclass(frozen=True, slots=True)
class ErrorSweep:
    """Return each error that a broker can return, for every API that the clients use.

    It hits the user's program if the run has one, and otherwise the workload's clients. Each API
    gets its next error once the client has continued. A later injection begins with the errors
    that were returned least often. [The error table](error-table.md) has the rules and the result.

    Evidence: the proxy journals each error that it has returned, and the client's next request.

    Limits: a producer's state stays lost after the heal, until it takes a new epoch or id. Produce
    requests with acks=0, and requests above 4 MiB, are never hit.

    Attributes:
        errors: `retriable`, `sequence` (the producer's state is lost), `fatal` or `all`.
        api: return only the errors of this API.
        seed: chooses the first error of each API. By default it is derived from the run's seed.
        without: the names of errors to leave out, separated by spaces. `-after` at the end of a
            name means the error that follows a performed request.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        hits_requests=True,
        cuts_clients=True,
        reads_requests=True,
        needs_container=False,
        proof="the proxy must return an error to a client",
    )
    own_target: ClassVar[Target] = Receivers()
    extra_lease_s: ClassVar[float] = _CONTINUE_S
    evidence_labels: ClassVar[EvidenceLabels] = {
        **ProxyFault.evidence_labels,
        "returned": EvidenceLabel("proxy journal", "{} errors reached a client"),
        # Runs of release 1.3.0 have this key.
        "restarted": EvidenceLabel("the program's output", "restarted after a fatal error: {}"),
        UNREACHED: EvidenceLabel("proxy journal", lambda _, cells: f"{len(cells)} not reached"),
    }

    errors: Literal["all", "retriable", "sequence", "fatal"] = "all"
    api: str | None = None
    seed: int | None = None
    without: str = ""

    def __post_init__(self) -> None:
        if not self._cells():
            apis = ", ".join(dict.fromkeys(e.api for e in replace(self, api=None)._cells()))
            raise UsageError(f"error_sweep has no such errors for {self.api}: choose from {apis}.")

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return _Sweep().adapt_cluster(cluster)

    def resolve(self, random: Random, scenario: Scenario) -> Self:
        del scenario
        return self if self.seed is not None else replace(self, seed=random.randrange(2**31))

    def prepare(self, cluster: Nodes) -> None:
        _Sweep().prepare(cluster)

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        is_program, counts = bool(application_in(cluster)), _counts(cluster)
        errors = [e for e in self._cells() if not (is_program and "workload" in e.words)]
        errors = [e for e in errors if error_name(e.details()) not in self.without.split()]
        Random(self.seed or 0).shuffle(errors)  # noqa: S311 (seeded, not a secret)
        errors.sort(key=lambda error: (counts[error], KINDS.index(error.kind)))
        sweep = cluster.fault_state[_SWEEP] = (_ProgramSweep if is_program else _Sweep)(errors)
        return sweep.inject(cluster, victims)

    def hits(self, cluster: Nodes, victims: Sequence[Broker]) -> Sequence[Hit]:
        return _sweep_of(cluster).hits(cluster, victims)

    def has_confirmed_hit(self, cluster: Nodes, victims: Sequence[Broker]) -> bool:
        return _sweep_of(cluster).has_confirmed_hit(cluster, victims)

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        sweep = _sweep_of(cluster)

        def has_continued() -> bool:
            hits = sweep.hits(cluster, victims)
            recent = (h for h in hits if time.monotonic_ns() < h.at_ns + _CONTINUE_S * 1e9)
            return all("continued_ns" in hit.details for hit in recent)

        disarm(cluster)
        occurs(has_continued, timeout_s=_CONTINUE_S, what="the clients to continue")
        journal = journal_of(cluster) or {}
        hits = (hit for hit in journal.get("hits", ()) if "delivered_ns" in hit)
        _counts(cluster).update(sweep.errors[hit["cell"]] for hit in hits)
        unreached = [sweep.errors[number].details() for number in journal.get("unreached", ())]
        evidence = sweep.heal(cluster, victims)
        return replace(evidence, details={**evidence.details, UNREACHED: unreached})

    def _cells(self) -> list[BrokerError]:
        return [
            error
            for error in broker_errors()
            if self.errors in ("all", error.kind) and self.api in (None, error.api)
        ]


def _sweep_of(cluster: Nodes) -> _Sweep:
    sweep: _Sweep = cluster.fault_state.get(_SWEEP) or _Sweep()
    return sweep


def _counts(cluster: Cluster) -> Counter[BrokerError]:
    """Return how often the run has returned each error."""
    state = cluster.leased(replace(cluster.lease, fault_id="error_sweep")).fault_state
    counts: Counter[BrokerError] = state.setdefault("counts", Counter())
    return counts
