"""The intervals in which a connected majority of the KRaft voters had no leader.

Each node logs its roles. Only a node's own log shows that it leads: a follower may follow a dead
leader, to which it returns after each failed pre-vote (KIP-996).
"""

import re
from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby, pairwise
from operator import attrgetter
from typing import Any

from harness.core.support.grouping import by_key
from harness.journals.faults import RecordedFault
from harness.journals.processes import PROCESSES, NodeProcesses
from harness.journals.quorum import QUORUM
from verifiers.facts.brokers.log_entries import TRANSITION, LogEntry, NodeLogs
from verifiers.facts.timeline.metadata_log import MetadataLog
from verifiers.facts.timeline.partition_states import Timeline, clock_of_log
from verifiers.run_folder.folder import RunInput

LEADERLESS_S = 60.0
"""Twice as long as a JVM caches an address, or a node waits for a connection."""
_ROUNDS = 10
"""With long timeouts, the limit is this many fetch timeouts plus election timeouts."""

_LEADER, _DOWN, _UNKNOWN = "Leader", "down", "unknown"
_CAMPAIGNS = ("Candidate", "Prospective")
_ROLE = re.compile(rf"{TRANSITION}([A-Za-z]+?)(?:State)?\((.*?)(?:\) from |$)")
_VOTERS = re.compile(r"\bvoters=\[([\d, ]*)\]|(\d+)=VoterState")
# An observer's election timeout is the largest long.
_TIMEOUTS = tuple(re.compile(rf"{name}TimeoutMs=(\d{{1,8}})\b") for name in ("fetch", "election"))


@dataclass(frozen=True, slots=True, kw_only=True)
class _Role:
    """A node's role from `at_ns` at the latest, and the `voters` that it knew of, if any."""

    at_ns: int
    name: str
    voters: frozenset[int] = frozenset()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Quorum:
    """`voters` may vote at some time. `changes` has the voters of a dynamic quorum by time."""

    voters: frozenset[int]
    changes: Sequence[tuple[int, frozenset[int]]]
    roles: Mapping[int, Sequence[_Role]]
    faults: Sequence[RecordedFault]

    def can_elect(self, at_ns: int) -> bool:
        """Return whether there is certainly no leader, and nothing prevents an election."""
        now = {
            node: own[bisect_right(own, at_ns, key=attrgetter("at_ns")) - 1]
            for node, own in self.roles.items()
        }
        if any(role.name == _LEADER for role in now.values()):
            return False
        active = [fault for fault in self.faults if fault.covers(at_ns)]
        is_unknown = any(now[node].name == _UNKNOWN for node in self.voters)
        if is_unknown or any(map(self._disturbs, active)):
            return False
        stopped = {node for f in active if f.traits.stops_process for node in f.victims}
        running = {
            node
            for node in self.voters - stopped
            if now[node].name != _DOWN and not self._may_be_new(node, at_ns)
        }
        # A node uses a new set of voters before it is committed, which it may never be (KIP-853).
        recorded = [self.voters, *(nodes for since_ns, nodes in self.changes if since_ns <= at_ns)]
        views = {recorded[-1], *(now[node].voters for node in running if now[node].voters)}
        return all(2 * len(running & view) > len(view) for view in views)

    def _disturbs(self, fault: RecordedFault) -> bool:
        """A voter that is only partly faulty can disrupt the elections of the others."""
        traits = fault.traits
        is_absent = traits.stops_process and not (traits.hits_code or traits.cuts_links)
        return not (is_absent or traits.cuts_clients or fault.victims.isdisjoint(self.voters))

    def _may_be_new(self, node: int, at_ns: int) -> bool:
        """On an empty disk a node has a new directory id, with which it may not be a voter."""
        campaigned_ns = max(
            (r.at_ns for r in self.roles[node] if r.name in _CAMPAIGNS and r.at_ns <= at_ns),
            default=0,
        )
        return any(
            (fault.traits.destroys_data or fault.traits.replaces_metadata) and node in fault.victims
            for fault in self.faults
            if campaigned_ns <= fault.decided_ns <= at_ns
        )


def leaderless_quorums(run: RunInput, logs: NodeLogs, timeline: Timeline) -> list[dict[str, Any]]:
    """Return the rows of the `leaderless_quorums` frame."""
    transitions = [entry for entry in logs.entries if TRANSITION in entry.message]
    processes = PROCESSES.read(run.path) if transitions else None
    if processes is None or not all(map(_has_known_exits, processes.nodes)):
        return []
    entries = by_key(logs.entries, attrgetter("node"))
    roles = {each.node: _roles(each, entries.get(each.node, ())) for each in processes.nodes}
    quorum = _Quorum(
        voters=_voters(run), changes=_changes(timeline), roles=roles, faults=run.decided_faults
    )
    if not quorum.voters or not quorum.voters <= roles.keys():
        return []
    bound_s = _bound_s(transitions)
    elections = [e for e in transitions if f"{TRANSITION}{_LEADER}(" in e.message]
    elected_ns = {entry.from_ns for entry in elections}
    return [
        {
            "topic": "",
            "from_ns": from_ns,
            "to_ns": to_ns,
            "bound_s": bound_s,
            "was_elected": to_ns in elected_ns,
            "voters": ",".join(map(str, sorted(quorum.voters))),
            "campaigns": sum(
                role.name in _CAMPAIGNS and from_ns <= role.at_ns <= to_ns
                for own in roles.values()
                for role in own
            ),
        }
        for gap in _between(elections, run.origin_ns, processes.asked_ns)
        if gap[1] - gap[0] > bound_s * 1e9
        for from_ns, to_ns in _electable(quorum, *gap)
        if to_ns - from_ns > bound_s * 1e9
    ]


def _has_known_exits(node: NodeProcesses) -> bool:
    """`broker-ended` reports the other nodes."""
    return node.why is None and node.container is not None and node.container.running


def _voters(run: RunInput) -> frozenset[int]:
    if recorded := QUORUM.read(run.path):
        return frozenset(voter.node for voter in recorded.voters)
    cluster = run.info.cluster
    if cluster.has_compose_brokers:
        return frozenset()
    return frozenset(cluster.voter_ids)


def _changes(timeline: Timeline) -> list[tuple[int, frozenset[int]]]:
    log = timeline.log or MetadataLog()
    clock = clock_of_log(log, timeline.clock) if log.voter_sets else timeline.clock
    return [(clock.latest_ns(each.at_ms) or 0, each.nodes) for each in log.voter_sets]


def _bound_s(transitions: Sequence[LogEntry]) -> float:
    round_ms = sum(
        max((int(ms) for entry in transitions for ms in timeout.findall(entry.message)), default=0)
        for timeout in _TIMEOUTS
    )
    return max(LEADERLESS_S, _ROUNDS * round_ms / 1000)


def _roles(process: NodeProcesses, entries: Sequence[LogEntry]) -> list[_Role]:
    """Return a node's roles in order. A log that lacks its beginning leaves the first unknown."""
    logged: list[_Role] = []
    for entry in entries:
        if entry.is_stopping:
            # The quorum runs until the broker beside it has shut down.
            logged.append(_Role(at_ns=entry.to_ns, name=_UNKNOWN))
        elif match := _ROLE.search(entry.message):
            ids = re.findall(r"\d+", " ".join(map("".join, _VOTERS.findall(match[2]))))
            known = frozenset(map(int, ids)) or (logged[-1].voters if logged else frozenset())
            logged.append(_Role(at_ns=entry.to_ns, name=match[1], voters=known))
    for place in reversed(range(len(logged) - 1)):
        # The order of the log narrows the times of a shifted clock.
        at_ns = min(logged[place].at_ns, logged[place + 1].at_ns)
        logged[place] = replace(logged[place], at_ns=at_ns)
    first = next((entry.message for entry in entries if TRANSITION in entry.message), "")
    was_down = ") from null" in first or not (first or process.running or process.exits)
    exits = [_Role(at_ns=end.to_ns, name=_DOWN) for end in process.exits]
    changes = sorted([*logged, *exits], key=attrgetter("at_ns"))
    return [_Role(at_ns=-(1 << 63), name=_DOWN if was_down else _UNKNOWN), *changes]


def _between(elections: Sequence[LogEntry], from_ns: int, to_ns: int) -> Iterator[tuple[int, int]]:
    """Yield the parts of an interval that certainly had no election."""
    for election in sorted(elections, key=attrgetter("from_ns")):
        yield from_ns, min(election.from_ns, to_ns)
        from_ns = max(from_ns, election.to_ns)
    yield from_ns, to_ns


def _electable(quorum: _Quorum, from_ns: int, to_ns: int) -> Iterator[tuple[int, int]]:
    changes_ns = {role.at_ns for own in quorum.roles.values() for role in own}
    changes_ns |= {at_ns for fault in quorum.faults for at_ns in (fault.decided_ns, fault.end_ns)}
    edges = sorted({from_ns, to_ns, *(at_ns for at_ns in changes_ns if from_ns < at_ns < to_ns)})
    for can_elect, same in groupby(pairwise(edges), lambda s: quorum.can_elect(sum(s) // 2)):
        if can_elect:
            steps = list(same)
            yield steps[0][0], steps[-1][1]
