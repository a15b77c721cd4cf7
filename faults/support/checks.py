"""Steps and checks that several faults share: probes, kills, restarts and packet counters."""

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from functools import partial

from harness.core.cluster import Answer, Broker, Links, Nodes, Processes, ProcessState
from harness.core.errors import WaitTimeout
from harness.core.fault import Evidence
from harness.core.support.patience import Patience
from harness.core.wait import occurs, wait_until

PROBE_S = 1.0
"""Longer than a JVM on a busy machine needs to respond."""
_KILL_TIMEOUT_S = 10.0
_RESTART_S = 180.0
_HANG_CHECK_S = 20.0
"""Longer than a JVM needs to log its startup; before that, the log is its predecessor's."""
_FAILED_STARTS = (1, 1, 1)
"""The latest exit statuses of a broker that cannot start."""
_TRAFFIC_S = 10.0
_HEAL_TIMEOUT_S = 60.0
"""Allows for a broker that is still starting and accepts no connections."""


def answers(
    cluster: Nodes, victims: Sequence[Broker], *, timeout_s: float = PROBE_S
) -> dict[int, Answer]:
    """Probe each victim's replication listener; results are by node id.

    Each probe runs in the victim's own network, so a concurrent partition does not affect it.
    """
    probes = cluster.probe([(victim, victim) for victim in victims], timeout_s=timeout_s)
    return {target: answer for (_, target), answer in probes.items()}


def await_answers(cluster: Nodes, victims: Sequence[Broker], *, timeout_s: float) -> None:
    """Wait until every victim responds to a probe; raises WaitTimeout after `timeout_s` each."""
    _await_each(victims, partial(_has_answered, cluster), timeout_s=timeout_s)


def _await_each(
    victims: Sequence[Broker], has_answered: Callable[[Broker], bool], *, timeout_s: float
) -> None:
    silent = set(victims)

    def has_answered_once(broker: Broker) -> bool:
        # Probe all victims each time: a broker that fails at startup responds for under a second.
        silent.difference_update(
            [each for each in victims if each in silent and has_answered(each)]
        )
        return broker not in silent

    for broker in victims:
        wait_until(
            partial(has_answered_once, broker),
            timeout_s=timeout_s,
            what=f"node {broker.node_id} to respond",
        )


def _has_answered(cluster: Nodes, broker: Broker) -> bool:
    return set(answers(cluster, [broker]).values()) == {Answer.ANSWERED}


def why_unseen(listeners: Mapping[int, Answer], *, answered: str = "") -> str:
    """Return a hint for probe results that do not confirm a fault; `answered` if one responded."""
    if Answer.UNREACHABLE in listeners.values():
        return "did a partition block the probe?"
    return answered if Answer.ANSWERED in listeners.values() else ""


def killed(cluster: Processes, victims: Sequence[Broker]) -> dict[int, ProcessState | None]:
    """Kill the JVMs, wait until they are gone, and return their former processes by node id."""
    before = {broker.node_id: cluster.process_of(broker) for broker in victims}
    for broker in victims:
        cluster.hold_down(broker)
        cluster.signal(broker, "SIGKILL")
    for broker in victims:
        wait_until(
            partial(_has_exited, cluster, broker, before[broker.node_id]),
            timeout_s=_KILL_TIMEOUT_S,
            what=f"broker {broker.node_id} to exit",
            interval_s=0.05,
        )
    return before


def _has_exited(cluster: Processes, broker: Broker, before: ProcessState | None) -> bool:
    """Without an agent, Kubernetes may have started another JVM already."""
    now = cluster.process_of(broker)
    return now is None or (before is not None and now.start_ticks != before.start_ticks)


def kill_details(before: Mapping[int, ProcessState | None]) -> dict[str, object]:
    """Return the evidence for the result of `killed`."""
    processes = {node: process and asdict(process) for node, process in before.items()}
    return {"process_before": processes, "process_after": None}


def restarted(
    cluster: Processes, victims: Sequence[Broker], *, hung: Sequence[Broker] = ()
) -> Evidence:
    """Start the JVMs, repeatedly if needed, until each responds, and return the heal's evidence.

    A JVM that deadlocks in shutdown before it responds (KAFKA-4039) is killed, restarted and listed
    in `killed`, as are the brokers in `hung`. A broker that exits at every start, for example on an
    unrecoverable log, is listed in `cannot_start` for the verifier, and the heal is not observed.

    Raises:
        WaitTimeout: a victim does not respond for another reason.
    """
    restart = _Restart(cluster, [broker.node_id for broker in hung])
    for broker in victims:
        restart.start(broker)
    silent: list[Broker] = []
    patience = Patience(limit_s=cluster.lease.wait_limit_s)

    def has_answered(broker: Broker) -> bool:
        if restart.has_answered(broker):
            return True
        # A broker that is only slow gets the whole time: a failed heal ends a campaign.
        waiting = [each for each in victims if each.node_id not in restart.processes]
        if patience.is_over() and all(_cannot_start(cluster, each) for each in waiting):
            raise WaitTimeout(f"Node {broker.node_id} exits at every start.")
        return False

    try:
        _await_each(victims, has_answered, timeout_s=_RESTART_S)
    except WaitTimeout:
        silent = [broker for broker in victims if broker.node_id not in restart.processes]
        if not all(_cannot_start(cluster, broker) for broker in silent):
            raise
    return Evidence(
        "heal",
        observed=not silent and all(restart.processes.values()),
        details={
            "process": {n: p and asdict(p) for n, p in restart.processes.items()},
            **({"killed": restart.killed} if restart.killed else {}),
            **({"cannot_start": [broker.node_id for broker in silent]} if silent else {}),
        },
        question="what does the broker's server.log show at startup?" if silent else "",
    )


def _cannot_start(cluster: Processes, broker: Broker) -> bool:
    return cluster.exit_statuses(broker)[-len(_FAILED_STARTS) :] == _FAILED_STARTS


@dataclass(slots=True)
class _Restart:
    """Restarts JVMs until they respond. `processes` holds those that have responded once."""

    cluster: Processes
    killed: list[int]
    processes: dict[int, ProcessState | None] = field(default_factory=dict)
    _checked_s: dict[int, float] = field(default_factory=dict)

    def start(self, broker: Broker) -> None:
        self.cluster.start(broker)
        self._checked_s[broker.node_id] = time.monotonic()

    def has_answered(self, broker: Broker) -> bool:
        """Return whether a broker responds; restart it if it has exited or hangs in shutdown."""
        # One start is not enough: the supervisor ignores it while the old JVM is dying, and a
        # broker exits at once if it is still registered in ZooKeeper.
        process = self.cluster.process_of(broker)
        if process is None:
            self.start(broker)
        if _has_answered(self.cluster, broker):
            self.processes[broker.node_id] = process or self.cluster.process_of(broker)
            return True
        if time.monotonic() - self._checked_s[broker.node_id] > _HANG_CHECK_S:
            self._kill_if_it_hangs(broker)
        return False

    def _kill_if_it_hangs(self, broker: Broker) -> None:
        self._checked_s[broker.node_id] = time.monotonic()
        if self.cluster.shutting_down([broker]):
            killed(self.cluster, [broker])
            self.killed.append(broker.node_id)
            self.start(broker)


def swallowed(cluster: Links) -> int:
    """Wait for the lease's rules to drop packets, and return the count; 0 after 10 s without any.

    Call it before probing, so that the count covers only the cluster's own traffic.
    """
    try:
        return wait_until(cluster.dropped_packets, timeout_s=_TRAFFIC_S, what="dropped packets")
    except WaitTimeout:
        return 0


def dropped_and_probed(
    cluster: Links, pairs: Sequence[tuple[Broker, Broker]], *, probe_s: float, count_probes: bool
) -> tuple[int, dict[tuple[int, int], Answer]]:
    """Return the packets that the lease's rules dropped, and a probe of each link both ways.

    The count covers only the cluster's own traffic, unless `count_probes` is set for idle links.
    """
    dropped = 0 if count_probes else swallowed(cluster)
    probes = cluster.probe(_both_ways(pairs), timeout_s=probe_s)
    return cluster.dropped_packets() if count_probes else dropped, probes


def _both_ways(pairs: Sequence[tuple[Broker, Broker]]) -> list[tuple[Broker, Broker]]:
    return [*pairs, *((second, first) for first, second in pairs)]


def mended(cluster: Links, pairs: Sequence[tuple[Broker, Broker]], *, probe_s: float) -> Evidence:
    """Remove the lease's rules, and check that every link carries packets both ways again.

    A refused connection counts, because another fault may have killed the process.
    """
    dropped = cluster.dropped_packets()
    cluster.remove_filters()
    probes: dict[tuple[int, int], Answer] = {}

    def all_links_carry() -> bool:
        probes.update(cluster.probe(_both_ways(pairs), timeout_s=probe_s))
        return Answer.UNREACHABLE not in probes.values()

    carry = occurs(all_links_carry, timeout_s=_HEAL_TIMEOUT_S, what="the links to recover")
    return Evidence(
        "heal",
        observed=carry,
        details={"dropped_packets": dropped, "probes": by_link(probes)},
    )


def by_link(probes: Mapping[tuple[int, int], Answer]) -> dict[str, Answer]:
    """Return probe results keyed for evidence, such as {"1→2": "answered"}."""
    return {f"{source}→{target}": answer for (source, target), answer in probes.items()}
