"""A failpoint that is armed in some nodes: the harness's side of the fault agent's commands."""

import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any

from faults.failpoints.definition import Failpoint
from faults.support.checks import killed
from faults.support.node_version import version_of
from harness.core.cluster import Broker, Cluster, Nodes, ProcessState
from harness.core.errors import ClusterBroken
from harness.core.hit import ERROR_NS, Hit
from harness.core.wait import occurs

EXIT_S = 15.0
"""After an I/O error, another thread takes the log directory offline and then ends the JVM."""


@dataclass(slots=True, kw_only=True)
class Armed:
    """The state of one fault, by node id.

    Attributes:
        name: identifies this arming to the fault agent; fault ids repeat on a shared cluster.
        killed_first: the nodes that were killed so that they start with the failpoint.
        earlier_exits: how many JVMs had exited before the one in which the point is armed.
        stacks: the stalled thread's frames, from a thread dump.
        outcome: whether the effect was confirmed, and the details; kept for a repeated heal.
    """

    name: str
    killed_first: list[int] = field(default_factory=list)
    earlier_exits: dict[int, int] = field(default_factory=dict)
    hits: dict[int, Hit] = field(default_factory=dict)
    rule_errors: dict[int, str] = field(default_factory=dict)
    stacks: dict[int, list[str]] = field(default_factory=dict)
    outcome: tuple[bool, Mapping[str, Any]] | None = None

    def arm(
        self, cluster: Cluster, victims: Sequence[Broker], point: Failpoint, **settings: object
    ) -> None:
        """Arm the point in all victims at once; `settings` go to the command `failpoint_arm`."""
        at_start = point.reached_by == "restart"
        rules = {victim: _rules(cluster, victim, point) for victim in victims}
        exits = {victim: len(cluster.exit_statuses(victim)) for victim in victims}
        if at_start:
            self.killed_first = [victim.node_id for victim in victims]
            killed(cluster, victims)

        def arm_one(victim: Broker) -> None:
            self.earlier_exits[victim.node_id] = exits[victim] + at_start
            cluster.ask_agent(
                victim,
                "failpoint_arm",
                name=self.name,
                sites=rules[victim],
                at_start=at_start,
                **settings,
            )

        with ThreadPoolExecutor(max(1, len(victims))) as executor:
            list(executor.map(arm_one, victims))

    def new_hits(self, cluster: Nodes, victims: Sequence[Broker], what: str) -> list[Hit]:
        """Return the hits that are not in `hits` yet."""
        new = []
        for victim in victims:
            if victim.node_id in self.hits:
                continue
            response = cluster.ask_agent(victim, "failpoint_hit", name=self.name)
            if response["rule_error"]:
                self.rule_errors[victim.node_id] = response["rule_error"]
            if hit := response["hit"]:
                where = f" on {hit['partition']}" if hit["partition"] else ""
                details = {"thread": hit["thread"], "partition": hit["partition"] or None}
                details |= {key: hit[key] for key in hit.keys() & {ERROR_NS}}
                new.append(
                    Hit(node=victim.node_id, at_ns=hit["at_ns"], what=what + where, details=details)
                )
        return new

    def stalled_frames(self, cluster: Nodes, victim: Broker) -> list[str]:
        """Take a thread dump, and return the frames of the thread that the failpoint holds."""
        return list(cluster.ask_agent(victim, "failpoint_stack", name=self.name)["frames"])

    def living_process(self, cluster: Cluster, victim: Broker) -> ProcessState | None:
        """Return the JVM in which the point was armed, or None if it has exited."""
        return cluster.process_of(victim) if self.exit_status(cluster, victim) is None else None

    def exit_status(self, cluster: Cluster, victim: Broker) -> int | None:
        """Return the exit status of that JVM, or None while the supervisor has recorded none."""
        statuses = cluster.exit_statuses(victim)[self.earlier_exits[victim.node_id] :]
        return statuses[0] if statuses else None

    def await_exit(self, cluster: Cluster, victim: Broker) -> int | None:
        """Wait for that JVM to exit, and return its status; None on timeout."""
        occurs(
            lambda: self.exit_status(cluster, victim) is not None,
            timeout_s=EXIT_S,
            what=f"node {victim.node_id} to exit at its failpoint",
        )
        return self.exit_status(cluster, victim)

    def among(self, victims: Sequence[Broker]) -> list[Broker]:
        """Return the victims that were hit."""
        return [victim for victim in victims if victim.node_id in self.hits]


def armed_in(cluster: Nodes) -> Armed:
    """Return the state of the leased fault."""
    name = f"{cluster.lease.fault_id}-{time.monotonic_ns():x}"
    armed: Armed = cluster.fault_state.setdefault("failpoint", Armed(name=name))
    return armed


def forget(cluster: Nodes) -> None:
    """Discard the state of an earlier fault with the same id."""
    cluster.fault_state.pop("failpoint", None)


def _rules(cluster: Cluster, victim: Broker, point: Failpoint) -> list[Mapping[str, str]]:
    kafka = version_of(cluster, victim)
    sites = point.sites_in(kafka, cluster.spec.mode)
    if not sites:
        raise ClusterBroken(
            f"Node {victim.node_id} runs Kafka {kafka}, which lacks the failpoint {point.name}."
        )
    return [site.rule for site in sites]
