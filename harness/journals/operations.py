"""operations.jsonl: what operations requested, what Kafka acknowledged, and what was read back."""

import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Literal

from harness.core.changes import Change, Reading, Subject, Value, read_value
from harness.journals.run_dir import Journal

OPERATIONS_JOURNAL = "operations.jsonl"

Response = Literal["acknowledged", "rejected", "unanswered"]


@dataclass(frozen=True, slots=True, kw_only=True)
class Check:
    """The result of waiting for a change to be visible.

    Attributes:
        reading: the last value that was read; None if no broker responded.
        healthy_s: for how long before `time_ns` the value was wrong although no fault was active,
            no partition was short of replicas, and no replica of the change was catching up.
        is_final: it was made after the cluster's recovery at the end of the run.
    """

    time_ns: int
    reading: Reading | None
    healthy_s: float = 0.0
    is_final: bool = False


@dataclass(slots=True, kw_only=True, eq=False)
class RequestedChange:
    """One change of a request, and what is known about it.

    Attributes:
        response: None while the request is in flight.
        may_arrive_late: an attempt got no acknowledgement. A paused or partitioned broker can still
            forward it to the controller, even after later requests.
        is_superseded: a later request changes the same subject.
        late: earlier changes of the same subject that may arrive late.
    """

    number: int
    fault_id: str
    change: Change
    requested_ns: int
    response: Response | None = None
    responded_ns: int | None = None
    may_arrive_late: bool = True
    is_superseded: bool = False
    late: tuple[Change, ...] = ()
    checks: list[Check] = field(default_factory=list)

    @property
    def is_acknowledged(self) -> bool:
        return self.response == "acknowledged"

    @property
    def completed_ns(self) -> int | None:
        """When the requested value was first read back."""
        met = (c for c in self.checks if c.reading and c.reading.completes(self.change))
        return next((check.time_ns for check in met), None)

    def is_satisfied_by(self, reading: Reading) -> bool:
        """Return whether a reading completes the change, or shows that its result has lasted."""
        if self.completed_ns is None:
            return reading.completes(self.change)
        return self.allows(reading.value)

    def allows(self, value: Value) -> bool:
        """Return whether a correct cluster may have this value."""
        return any(change.is_met_by(value) for change in (self.change, *self.late))


class ChangeHistory:
    """The changes in the lines of operations.jsonl, in the order of their requests."""

    def __init__(self, lines: Iterable[Mapping[str, Any]] = ()) -> None:
        self.changes: list[RequestedChange] = []
        self.latest: dict[Subject, RequestedChange] = {}
        self._by_number: dict[int, RequestedChange] = {}
        for line in lines:
            self.add(line)

    def add(self, line: Mapping[str, Any]) -> None:
        """Add a line. Raises KeyError, TypeError or ValueError if it is malformed."""
        number, time_ns = int(line["change"]), int(line["time_ns"])
        if line["event"] == "requested":
            self._add_request(number, str(line["fault"]), Change.read(line["state"]), time_ns)
            return
        requested = self._by_number[number]
        if line["event"] == "checked":
            reading = line["reading"] and Reading(
                value=read_value(line["reading"]["value"]),
                is_copying=bool(line["reading"]["is_copying"]),
                is_pending=bool(line["reading"]["is_pending"]),
            )
            check = Check(
                time_ns=time_ns,
                reading=reading,
                healthy_s=float(line["healthy_s"]),
                is_final=bool(line["is_final"]),
            )
            requested.checks.append(check)
        else:
            requested.response, requested.responded_ns = line["event"], time_ns
            # A rejected request may have been applied to some of its partitions.
            requested.may_arrive_late = int(line["attempts"]) > 1 or not requested.is_acknowledged

    def _add_request(self, number: int, fault_id: str, change: Change, time_ns: int) -> None:
        requested = RequestedChange(
            number=number, fault_id=fault_id, change=change, requested_ns=time_ns
        )
        if (earlier := self.latest.get(change.subject)) is not None:
            earlier.is_superseded = True
            own = (earlier.change,) if earlier.may_arrive_late else ()
            requested.late = tuple(dict.fromkeys((*earlier.late, *own)))
        if change.kind == "broker" and not change.value:
            # A broker that has left cannot be asked for its configuration.
            for other in self.latest.values():
                other.is_superseded |= other.change.broker == change.broker
        self.changes.append(requested)
        self.latest[change.subject] = self._by_number[number] = requested


class ChangeJournal:
    """Writes operations.jsonl (a line per change and event) and keeps its history. Thread-safe."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._history = ChangeHistory()
        self._lock = threading.Lock()

    def current(self) -> list[RequestedChange]:
        """Return the acknowledged changes that no later request has superseded."""
        with self._lock:
            latest = list(self._history.latest.values())
        return [each for each in latest if each.is_acknowledged and not each.is_superseded]

    def requested(self, fault_id: str, changes: Sequence[Change]) -> list[RequestedChange]:
        """Record a request before it is sent."""
        with self._lock:
            first = len(self._history.changes)
            self._write(
                {"event": "requested", "change": number, "fault": fault_id, "state": asdict(change)}
                for number, change in enumerate(changes, start=first + 1)
            )
            return self._history.changes[first:]

    def responded(
        self, changes: Sequence[RequestedChange], response: Response, *, attempts: int, error: str
    ) -> None:
        line = {"event": response, "attempts": attempts, **({"error": error} if error else {})}
        with self._lock:
            self._write({**line, "change": each.number} for each in changes)

    def checked(self, change: RequestedChange, check: Check) -> None:
        with self._lock:
            self._write([{"event": "checked", "change": change.number, **asdict(check)}])

    def _write(self, lines: Iterable[Mapping[str, Any]]) -> None:
        with closing(Journal[Mapping[str, Any]](self._path)) as journal:
            for line in lines:
                timed = {"time_ns": time.monotonic_ns(), **line}
                journal.append(timed)
                self._history.add(timed)
