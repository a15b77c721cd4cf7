"""Reads what the invariants need: the replicas' states, and some lines of the brokers' logs."""

import re
from collections import defaultdict
from dataclasses import dataclass
from operator import attrgetter
from pathlib import Path

from harness.journals.clock import EngineClock
from harness.journals.replica_states import REPLICA_STATES, PartitionStates, ReplicaStatesFile
from harness.journals.run_dir import RunDir
from verifiers.facts.causes.run_events import RunEvents
from verifiers.facts.invariants.findings import Step
from verifiers.run_folder.broker_logs import (
    broker_logs,
    logged_ms,
    open_log,
    rounding_ns,
    utc_offset_of,
)
from verifiers.run_folder.folder import partition_name

_SAME_CLOCK_NS = 100_000_000
_NO_SAMPLER = "the nodes ran without the sampler"
_UNKNOWN_CLOCK = "the offset of the nodes' clock was not measured"
_CLEANS = re.compile(
    r"Building offset map for log (\S+) for \d+ segments in offset range \[(\d+), (\d+)\)"
)
_VOTES = re.compile(
    r"Vote request .*(?:candidate|replica)Epoch=(\d+), (?:candidate|replica)Id=(\d+),"
    r".*lastOffsetEpoch=(\d+), lastOffset=(\d+)(, preVote=true)?.* is granted"
)
_STARTS = "Registered signal handlers"


@dataclass(frozen=True, slots=True, kw_only=True)
class Logged:
    """A broker logged an action at an offset, between two times."""

    broker: int
    after_ns: int
    by_ns: int
    offset: int

    def step(self, text: str) -> Step:
        return self.by_ns, f"node {self.broker}", text


@dataclass(frozen=True, slots=True, kw_only=True)
class Vote(Logged):
    """The candidate's log ends at `offset` in `last_epoch`. `started_ns` is the voter's start."""

    epoch: int
    candidate: int
    last_epoch: int
    is_pre_vote: bool = False
    started_ns: int = 0


class Evidence:
    """The records of one run since the start of its load.

    Attributes:
        why_no_readings: why `states_of` returns none; empty if it returns some.
        truncations, cleanings: by partition name, in order.
    """

    def __init__(self, events: RunEvents) -> None:
        self._events = events
        self._files: dict[int, ReplicaStatesFile] = {}
        self.truncations: dict[str, list[Logged]] = defaultdict(list)
        self.cleanings: dict[str, list[Logged]] = defaultdict(list)
        self.votes: list[Vote] = []
        logs = broker_logs(RunDir(events.run.path))
        self._rounding_ns = {node: rounding_ns(log) for node, log in logs}
        for node, log in logs:
            self._read_log(node, log)
            if (file := log.with_name(REPLICA_STATES)).is_file():
                self._files[node] = ReplicaStatesFile(file, node)
        self.why_no_readings = self._why_untimed(events.timeline.clock.monotonic)
        for cut in (cut for cut in events.truncations if not (cut.cause or cut.is_emptied)):
            if event := self.timed(cut.broker, cut.at_ms, cut.to):
                self.truncations[partition_name(cut.topic_partition)].append(event)
        for own in self.truncations.values():
            own.sort(key=attrgetter("by_ns"))

    def timed(self, node: int, at_ms: int | None, offset: int = 0) -> Logged | None:
        """Return an action at a time of a node's clock; None if that is unknown or too early."""
        span = (
            None if at_ms is None else self._events.timeline.clock.of_nodes([node]).span_ns(at_ms)
        )
        if span is None or span[1] < self._events.run.origin_ns:
            return None
        after_ns = span[0] - self._rounding_ns.get(node, 0)
        return Logged(broker=node, after_ns=after_ns, by_ns=span[1], offset=offset)

    def states_of(self, partition: str) -> dict[int, PartitionStates]:
        """Read a partition's states, by node id and on the harness's clock."""
        if self.why_no_readings:
            return {}
        states = {node: file.states_of(partition) for node, file in self._files.items()}
        if not (clock := self._events.timeline.clock.monotonic).is_ours:
            for own in states.values():
                own.convert(clock)
        return states

    def _why_untimed(self, clock: EngineClock) -> str:
        """Return why the nodes' times cannot be converted; empty if they can."""
        lines = [(node, *line) for node, own in self._files.items() for line in own.clock]
        if any(
            (line := self.timed(node, wall_ms))
            and abs(line.by_ns - clock.span_ns(time_ns)[1]) < _SAME_CLOCK_NS
            for node, time_ns, wall_ms in lines
        ):
            return ""
        return _UNKNOWN_CLOCK if lines else _NO_SAMPLER

    def _read_log(self, node: int, log: Path) -> None:
        utc_offset_ms, started_ns = utc_offset_of(log), 0
        with open_log(log) as lines:
            for line in lines:
                cleans, votes = _CLEANS.search(line), _VOTES.search(line)
                if not (cleans or votes or _STARTS in line):
                    continue
                offset = int(cleans[3] if cleans else votes[4] if votes else 0)
                if (event := self.timed(node, logged_ms(line, utc_offset_ms), offset)) is None:
                    continue
                if cleans:
                    # After a restart, an empty range can lie above the checkpointed high watermark.
                    self.cleanings[cleans[1]] += [event] * (offset > int(cleans[2]))
                elif votes:
                    self.votes.append(
                        Vote(
                            broker=node,
                            after_ns=event.after_ns,
                            by_ns=event.by_ns,
                            offset=offset,
                            epoch=int(votes[1]),
                            candidate=int(votes[2]),
                            last_epoch=int(votes[3]),
                            is_pre_vote=bool(votes[5]),
                            started_ns=started_ns,
                        )
                    )
                else:
                    started_ns = event.by_ns
