"""Statistics of a history's sends: failed, slow and in flight."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from verifiers.run_folder.folder import TopicPartition

COLUMNS = ("type", "error", "topic", "partition", "offset", "invoke_ns", "complete_ns")

_REFUSAL = "NOT_ENOUGH_REPLICAS"
"""Prefix of the errors that a leader returns when the ISR is below min.insync.replicas."""
_SLOW_NS = 2_000_000_000
_MAX_ROWS = 100_000


@dataclass(frozen=True, slots=True, kw_only=True)
class SendsWanted:
    """The moments and fault intervals for which a scan counts the sends that were in flight.

    Attributes:
        moments: points in time (ns), by partition.
        faults: start and end time (ns), by fault id.
    """

    moments: Mapping[TopicPartition, Sequence[int]]
    faults: Mapping[str, tuple[int, int]]

    def renamed(self, named: Callable[[str], str]) -> "SendsWanted":
        """Return a copy with each topic name mapped through `named`."""
        moments = {(named(topic), number): at for (topic, number), at in self.moments.items()}
        return replace(self, moments=moments)


@dataclass(slots=True, kw_only=True)
class Sends:
    """Statistics of a history's sends.

    Attributes:
        failed: unacknowledged sends with a known start time; at most 100,000.
        slow: sends acknowledged with an offset after more than 2 s; at most 100,000.
        in_flight: number of sends in flight, by partition and time.
        attempted: number of sends in flight at any time during a fault, by fault id.
        acked_after_healing: number acknowledged after the last fault was confirmed healed.
        refused: number rejected for lack of in-sync replicas.
        unknown: number with an unknown outcome, by error (None if none was recorded).
    """

    failed: list[dict[str, Any]] = field(default_factory=list)
    slow: list[dict[str, Any]] = field(default_factory=list)
    in_flight: Counter[tuple[TopicPartition, int]] = field(default_factory=Counter)
    attempted: Counter[str] = field(default_factory=Counter)
    acked_after_healing: int = 0
    refused: int = 0
    unknown: Counter[str | None] = field(default_factory=Counter)

    def add(self, more: "Sends") -> None:
        for rows, others in ((self.failed, more.failed), (self.slow, more.slow)):
            rows += others[: _MAX_ROWS - len(rows)]
        self.in_flight.update(more.in_flight)
        self.attempted.update(more.attempted)
        self.acked_after_healing += more.acked_after_healing
        self.refused += more.refused
        self.unknown.update(more.unknown)

    def look_at(self, sends: pa.Table, wanted: SendsWanted) -> None:
        """Add a table of sends (COLUMNS). Sends without a start time are ignored."""
        sends = sends.filter(pc.is_valid(sends["invoke_ns"]))
        healed_ns = max((end_ns for _, end_ns in wanted.faults.values()), default=0)
        acked = pc.equal(sends["type"], "ok")
        took_ns = pc.subtract(sends["complete_ns"], sends["invoke_ns"])
        late = pc.and_(pc.and_(acked, pc.greater(took_ns, _SLOW_NS)), pc.is_valid(sends["offset"]))
        acked_after = pc.sum(pc.and_(acked, pc.greater(sends["complete_ns"], healed_ns)))
        others = sends.filter(pc.invert(acked))
        errors = others["error"].cast("string")
        self.failed += others.slice(0, _MAX_ROWS - len(self.failed)).to_pylist()
        self.slow += sends.filter(late).slice(0, _MAX_ROWS - len(self.slow)).to_pylist()
        for partition, times in wanted.moments.items():
            topic, number = partition
            in_partition = pc.and_(
                pc.equal(sends["topic"], topic), pc.equal(sends["partition"], number)
            )
            counts = _open_within(sends.filter(in_partition), [(at_ns, at_ns) for at_ns in times])
            self.in_flight.update(dict(zip(product([partition], times), counts, strict=True)))
        counts = _open_within(sends, wanted.faults.values())
        self.attempted.update(dict(zip(wanted.faults, counts, strict=True)))
        self.acked_after_healing += acked_after.as_py() or 0
        self.refused += pc.sum(pc.starts_with(errors, _REFUSAL)).as_py() or 0
        self.unknown.update(errors.filter(pc.equal(others["type"], "info")).to_pylist())

    def renamed(self, named: Callable[[str], str]) -> "Sends":
        """Return a copy with each topic name mapped through `named`."""
        return replace(
            self,
            failed=[{**send, "topic": named(send["topic"])} for send in self.failed],
            slow=[{**send, "topic": named(send["topic"])} for send in self.slow],
            in_flight=Counter(
                {
                    ((named(topic), number), at_ns): count
                    for ((topic, number), at_ns), count in self.in_flight.items()
                }
            ),
        )


def _open_within(sends: pa.Table, spans: Collection[tuple[int, int]]) -> list[int]:
    """Count the sends that overlap each span."""
    if not spans:
        return []
    begins, ends = zip(*spans, strict=True)
    begun = np.searchsorted(np.sort(sends["invoke_ns"].to_numpy()), ends, "right")
    completed = np.sort(sends["complete_ns"].drop_null().to_numpy())
    counts: list[int] = (begun - np.searchsorted(completed, begins)).tolist()
    return counts
