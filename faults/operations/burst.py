"""Many failovers in a few seconds, without a restart."""

import math
import threading
import time
from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from random import Random
from typing import Any, ClassVar

from faults.connection_reset import ConnectionReset
from faults.handshake_failure import HandshakeFailure
from faults.operations.assignments import METADATA_S, Assignments, needs_version, preferring
from faults.operations.leader_moves import LeaderMoves
from faults.partition import Partition as Isolation
from faults.response_delay import ResponseDelay
from faults.response_drop import ResponseDrop
from faults.scheduling.targets import AllBrokers
from faults.support.request_proxy import hides_requests
from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Fault, FaultTraits, Target, fault
from harness.core.scenario import Scenario, Step
from harness.core.view import Partition, PartitionState
from harness.journals.internal_topics import INTERNAL_TOPICS
from harness.operations.client import LeaderMover
from harness.operations.operation import Operation, OperationRun

_MAX_PER_S = 20
_SHARES = (0.2, 0.5, 1.0)
"""Each burst draws the share of the partitions that one round moves, for each of the two kinds."""
_RESET_EVERY_MS = (150, 600)
_HIT_EVERY = (3, 15)
"""Unlike a share, this always hits the first request, however few there are."""
_DELAYS_MS = (100, 800)
_REQUEST_FAULT_S, _ISOLATION_S = 1.5, 0.5
"""An isolation lasts half a second longer, for its probes. That is below every session timeout."""
_DEPOSE_AFTER_S = 0.4
"""By then the isolated leader has accepted writes that it cannot replicate."""
_MIN_BROKERS_TO_ISOLATE = 3
_POLL_S = 0.1


@fault("burst")
@dataclass(frozen=True, slots=True)
class Burst(Operation):
    """Move leaders and coordinators several times a second, and reset connections (an operation).

    Clients have races that need many failovers, and these take no restart. During the hold, each
    round moves random partitions of the run's topic and of the coordinators' topics with a
    preferred election. Meanwhile other faults take turns. `connection_reset` repeats several times
    a second, `handshake_failure` closes new connections, and `response_drop` and `response_delay`
    hit some requests of every API. A `partition` of about a second isolates a broker
    while its partitions are moved, which leaves a deposed leader behind.

    The target is ignored. A mix plans 10 s for it, after a pause of at least 4 s. Unless another
    fault begins, the pause lasts until every client has made progress.

    Evidence: the metadata shows the new leaders, and each of the faults has its own evidence.

    Limits: Kafka 2.4 or later, and a replication factor of at least 2. Coordinators move only in a
    built-in cluster. Its faults begin only while no other fault is active and the ISRs are full.
    If clients use TLS and not the gateway, silent handshakes replace the dropped and delayed
    responses. With `acks=1`, the moves lose records, which the contract permits.

    Attributes:
        rounds_per_s: the most rounds of moves per second.
        hits_connections: if off, the isolations are its only faults.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        is_operation=True,
        moves_coordinators=True,
        doctor_check="request proxy",
        proof="the metadata must show new leaders, and its own faults must be confirmed",
    )
    evidence_labels: ClassVar[EvidenceLabels] = {
        "rounds": EvidenceLabel("metadata", "{} rounds"),
        "leader_moves": EvidenceLabel("metadata", "{} leader moves"),
        "coordinator_moves": EvidenceLabel("metadata", "{} coordinator moves"),
        "error": EvidenceLabel("", "{}"),
    }
    own_target: ClassVar[Target] = AllBrokers()
    own_hold_s: ClassVar[float] = 10.0
    min_gap_s: ClassVar[float] = 4.0

    rounds_per_s: float = 4.0
    hits_connections: bool = True

    def __post_init__(self) -> None:
        if not 0 < self.rounds_per_s <= _MAX_PER_S:
            raise UsageError(f"rounds_per_s must be above 0 and at most {_MAX_PER_S}.")

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return needs_version("burst", cluster)

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:  # noqa: ARG002 (protocol signature)
        # The checklist reports such a case as not tried.
        if scenario.contract.replication_factor < 2 and not step.case:
            raise UsageError("burst needs a follower to elect: raise --replication-factor.")
        return step

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        return ConnectionReset().adapt_cluster(cluster) if self.hits_connections else cluster

    def prepare(self, cluster: Cluster) -> None:
        if self.hits_connections:
            ConnectionReset().prepare(cluster)

    def perform(self, run: OperationRun) -> None:
        burst = _Burst(run, hits_connections=self.hits_connections)
        with run.owning_assignments(), ThreadPoolExecutor(1, "burst") as executor:
            run.wait_until(burst.first_round, timeout_s=METADATA_S, what="a leader to move")
            run.begun(**burst.counts)
            faults = executor.submit(burst.inject_faults, Random(run.random.random()))  # noqa: S311 (seeded)
            try:
                burst.move_until_over(1 / self.rounds_per_s)
            finally:
                burst.is_over.set()
            faults.result()
            burst.moves.complete()
        run.finished(**burst.counts)


class _Burst:
    """One thread moves the leaders, and another injects the faults."""

    def __init__(self, run: OperationRun, *, hits_connections: bool) -> None:
        self._run, self._client = run, run.cluster.operations
        self._hits_connections = hits_connections
        self.moves = LeaderMoves(run)
        self.counts: dict[str, Any] = {"rounds": 0, "leader_moves": 0, "coordinator_moves": 0}
        self.is_over = threading.Event()
        self._shares: dict[Partition, float] = {}
        self._via: Broker | None = None
        self._isolated: tuple[int | None, float] = None, math.inf
        """The id of the isolated broker, and from when its partitions are moved."""

    def first_round(self) -> bool:
        self._shares = self._movable()
        with closing(self._connect()) as mover:
            self._round(mover)
        return bool(self.counts["leader_moves"])

    def move_until_over(self, interval_s: float) -> None:
        next_s = time.monotonic()
        while self._run.is_held_after(0):
            with closing(self._connect()) as mover:
                while self._run.is_held_after(max(0.0, next_s - time.monotonic())):
                    next_s = time.monotonic() + interval_s
                    if not self._round(mover):
                        break

    def inject_faults(self, random: Random) -> None:
        turns: list[Fault | None] = []
        while not self.is_over.is_set():
            if not self._is_calm():
                self.is_over.wait(_POLL_S)
                continue
            turns = turns or self._shuffled_turns(random)
            if not (request_fault := turns.pop()):
                self._isolate(random)
            elif self._hits_connections:
                self._inject(request_fault, self._run.cluster.brokers, _REQUEST_FAULT_S)
            else:
                self.is_over.wait(_ISOLATION_S)

    def _shuffled_turns(self, random: Random) -> list[Fault | None]:
        """Return the next request faults, and None for an isolation."""
        every = random.randint(*_HIT_EVERY)
        resets = (ConnectionReset(every_ms=random.randint(*_RESET_EVERY_MS)) for _ in range(2))
        turns: list[Fault | None] = [None, HandshakeFailure(), *resets]
        cluster = self._run.cluster
        if hides_requests(cluster.spec) and not cluster.entrance:
            turns.append(HandshakeFailure(how="silence"))
        else:
            delay = ResponseDelay(every=every, ms=random.randint(*_DELAYS_MS))
            turns += [ResponseDrop(every=every), delay]
        random.shuffle(turns)
        return turns

    def _is_calm(self) -> bool:
        return self._run.host.is_quiet() and self._client.is_replicated()

    def _isolate(self, random: Random) -> None:
        cluster = self._run.cluster
        spared = self._via, cluster.controller()
        candidates = [broker for broker in cluster.brokers if broker not in spared]
        if candidates and len(cluster.brokers) >= _MIN_BROKERS_TO_ISOLATE:
            victim = random.choice(candidates)
            self._isolated = victim.node_id, time.monotonic() + _DEPOSE_AFTER_S
            self._inject(Isolation(quiet=True), [victim], _ISOLATION_S)
            self._isolated = None, math.inf

    def _inject(self, own: Fault, victims: Collection[Broker], hold_s: float) -> None:
        if not self._run.inject(own, list(victims), hold_s):
            raise ClusterBroken("A fault of the burst was not confirmed.")

    def _connect(self) -> LeaderMover:
        cluster = self._run.cluster
        others = [b for b in cluster.brokers if b.node_id != self._isolated[0]]
        # With ZooKeeper, no broker forwards a request to the controller.
        controller = cluster.controller() if cluster.spec.mode == "zookeeper" else None
        self._via = controller or self._run.random.choice(others)
        return self._client.leader_mover(self._via.node_id)

    def _movable(self) -> dict[Partition, float]:
        """Return the probability that a round moves each partition."""
        random, topics = self._run.random, self._client.topics()
        partitions = sorted(self._client.partitions())
        shares = dict.fromkeys((p for p in partitions if p[0] in topics), random.choice(_SHARES))
        if self._run.cluster.spec.is_ours:
            # Most partitions of the coordinators' topics belong to no client.
            used = self._client.with_records([p for p in partitions if p[0] in INTERNAL_TOPICS])
            shares |= dict.fromkeys(used, random.choice(_SHARES) / 2)
        return shares

    def _round(self, mover: LeaderMover) -> bool:
        """Return whether the broker is still of use."""
        states = mover.partitions()
        orders = self._new_orders(states or {})
        moved = self.moves.move(mover, orders) if orders else []
        self.counts["rounds"] += bool(moved)
        for topic, _ in moved:
            self.counts["coordinator_moves" if topic in INTERNAL_TOPICS else "leader_moves"] += 1
        return states is not None and bool(moved or not orders)

    def _new_orders(self, states: Mapping[Partition, PartitionState]) -> Assignments:
        random, (isolated, from_s) = self._run.random, self._isolated
        # With ZooKeeper, even a new order waits for every replica to be in sync.
        needs_full_isr = self._run.cluster.spec.mode == "zookeeper"
        orders, chosen = {}, []
        for partition in sorted(self._shares.keys() & states.keys()):
            state = states[partition]
            successors = sorted(node for node in state.isr if node not in (state.leader, isolated))
            is_short = needs_full_isr and len(state.isr) < len(state.replicas)
            is_early = state.leader == isolated and time.monotonic() < from_s
            if successors and state.leader is not None and not (is_short or is_early):
                orders[partition] = preferring(state.replicas, random.choice(successors))
                if state.leader == isolated or random.random() < self._shares[partition]:
                    chosen.append(partition)
        tested = [partition for partition in orders if partition[0] not in INTERNAL_TOPICS]
        chosen += [random.choice(tested)] if tested else []
        return {partition: orders[partition] for partition in chosen}
