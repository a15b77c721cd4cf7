"""What a run folder shows about the cause of a violation. Files are read only when needed."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

import pyarrow.compute as pc

from harness.core.client_library import ClientLibrary
from harness.core.op import producer_of
from harness.core.run_dir import RunDir
from verifiers.facts.replicas.copied import Replica, read_copied
from verifiers.facts.replicas.segments import read_headers
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.late_requests import delivered_late, sender_of
from verifiers.run_folder.broker_logs import broker_logs
from verifiers.run_folder.causes import LossCause
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.result import Report, ViolationExample

_CLIENT_TIME = re.compile(r"%\d\|(\d+\.\d+)\|")
_STEP_DOWN_NS = 10 * 10**9
"""How long after a heal a broker may still take itself for the leader."""


@dataclass(frozen=True)
class RunEvidence:
    """A verified run. Evidence that is missing matches nothing."""

    run: RunInput
    report: Report
    _lines: dict[str, list[str]] = field(default_factory=dict)

    @property
    def client(self) -> str:
        """The kind of the client library: librdkafka, java or command."""
        name = self.run.info.client
        return "librdkafka" if name is None else ClientLibrary.parse(name).kind

    @property
    def destroyed_data(self) -> bool:
        return any(f.destroys_data and f.injected_at_s is not None for f in self.report.faults)

    def reached(self, situation: str, *, by_ns: int | None = None) -> bool:
        """Return whether a situation occurred; with `by_ns`, at most a second after that time."""
        entry = self.report.situations.get(situation, {})
        if by_ns is None or entry.get("first_s") is None:
            return bool(entry.get("count"))
        return bool(entry["first_s"] <= (by_ns - self.run.origin_ns) / 1e9 + 1)

    def logged(self, text: str) -> list[str]:
        """Return the lines of all brokers' server logs that contain a text."""
        if text not in self._lines:
            logs = (log for _, log in broker_logs(RunDir(self.run.path)))
            self._lines[text] = list(_lines_with(text, logs))
        return self._lines[text]

    def logged_about(self, text: str, example: ViolationExample) -> list[str]:
        """Return those that also name a violation's partition."""
        name = re.compile(rf"(?<![\w.-]){re.escape(f'{example.topic}-{example.partition}')}\b")
        return [line for line in self.logged(text) if name.search(line)]

    def clients_logged(self, text: str, *, process: int | None = None) -> list[str]:
        """Return the lines of one client's log, or of all clients' logs, that contain a text."""
        logs = self.run.path.glob(f"clients/process-{'*' if process is None else process}.log")
        return list(_lines_with(text, sorted(logs)))

    def may_have_deposed_leader(self, client_line: str) -> bool:
        """Return whether a replaced leader may have been running when librdkafka logged a line."""
        logged = _CLIENT_TIME.match(client_line)
        at_ns = self._clock.latest_ns(round(1000 * float(logged[1]))) if logged else None
        return at_ns is not None and any(
            fault.decided_ns <= at_ns <= fault.end_ns + _STEP_DOWN_NS
            for fault in self.run.journal
            if fault.traits.deposes_silently
        )

    def delivered_late(self, api: str, process: int | None) -> bool:
        """Return whether a fault held one of a client's requests and then delivered it."""
        return any(
            hit.details.get("api") == api and sender_of(hit) in (None, process)
            for fault in self.run.journal
            for hit in delivered_late(fault)
        )

    def losses_in(self, example: ViolationExample) -> list[LossCause]:
        """Return the events that lost records in a violation's partition."""
        place = example.topic, example.partition
        return [c for c in self.report.loss_causes if c.count and (c.topic, c.partition) == place]

    def has_log_of(self, example: ViolationExample) -> bool:
        """Return whether the folder has the final leader's log of a violation's partition."""
        leader = self._leaders.get((example.topic, example.partition))
        return (
            leader is not None and bool(leader.segments) and all(map(Path.is_file, leader.segments))
        )

    def producer_at(self, example: ViolationExample, offset: int | None) -> tuple[int, int] | None:
        """Return the producer id and epoch of a batch in the final leader's copied log."""
        leader = self._leaders.get((example.topic, example.partition))
        if leader is None or offset is None:
            return None
        begun = [path for path in leader.segments if int(path.stem) <= offset and path.is_file()]
        covers = (pc.field("base_offset") <= offset) & (pc.field("last_offset") >= offset)
        for rows in read_headers(begun[-1]) if begun else ():
            for batch in rows.filter(covers).to_pylist():
                return batch["producer_id"], batch["producer_epoch"]
        return None

    def wrote_below(
        self, example: ViolationExample, producer: tuple[int, int], offset: int
    ) -> bool:
        """Return whether that log has a batch of this producer id and epoch below an offset."""
        leader = self._leaders[example.topic, example.partition]
        is_earlier = (
            (pc.field("producer_id") == producer[0])
            & (pc.field("producer_epoch") == producer[1])
            & (pc.field("base_offset") < offset)
        )
        segments = (path for path in leader.segments if int(path.stem) < offset and path.is_file())
        return any(len(rows.filter(is_earlier)) for path in segments for rows in read_headers(path))

    @cached_property
    def _clock(self) -> BrokerClock:
        """The machine's clock, which clients share with the brokers whose clock is not shifted."""
        return BrokerClock.read(RunDir(self.run.path).lines("samples.jsonl"))

    @cached_property
    def _leaders(self) -> dict[tuple[str | None, int | None], Replica]:
        return {each.topic_partition: each for each in read_copied(self.run).replicas if each.leads}


def sender(example: ViolationExample) -> int | None:
    """Return the client that sent a violation's record, or else the violation's own client."""
    return example.process if example.value is None else producer_of(example.value)


def _lines_with(text: str, paths: Iterable[Path]) -> Iterator[str]:
    wanted = text.encode()
    for path in paths:
        with path.open("rb") as lines:
            yield from (line.decode(errors="replace").rstrip() for line in lines if wanted in line)
