"""lanes.json: throughput, latency and unavailability over time, for the report's charts."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from harness.journals.files import JsonFile
from harness.journals.records import as_json
from harness.journals.run_dir import write_atomically


class TimeBin(NamedTuple):
    """The sends that completed and the records polled in the bin that begins at `t_s`.

    The latencies are those of its acknowledged sends.
    """

    t_s: float
    ok: int
    info: int
    fail: int
    p50_ms: float | None = None
    p95_ms: float | None = None
    p99_ms: float | None = None
    polled: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class PartitionGap:
    """A partition's acknowledgement count, and its longest gap between acknowledgements.

    The gap begins no earlier than the fault plan and the first acknowledgement of any partition. It
    ends at the latest with the run's last acknowledged or failed send.
    """

    topic: str
    partition: int
    acked: int = 0
    gap_from_ns: int
    gap_to_ns: int

    @property
    def gap_s(self) -> float:
        return round((self.gap_to_ns - self.gap_from_ns) / 1e9, 3)


@dataclass(frozen=True, slots=True, kw_only=True)
class ThroughputData:
    """The non-empty bins in seconds after `origin_ns`, and the gaps by topic and partition."""

    origin_ns: int
    bin_ns: int
    rows: tuple[TimeBin, ...] = ()
    partitions: tuple[PartitionGap, ...] = ()


THROUGHPUT = JsonFile("lanes.json", "cannot be read", ThroughputData)


def write_throughput(run_dir: Path, throughput: ThroughputData) -> None:
    """Write the file without spaces, because it has up to 2,000 rows."""
    document = {
        "origin_ns": throughput.origin_ns,
        "bin_ns": throughput.bin_ns,
        "rows": throughput.rows,
        "partitions": [{**as_json(gap), "gap_s": gap.gap_s} for gap in throughput.partitions],
    }
    write_atomically(run_dir / THROUGHPUT.name, json.dumps(document, separators=(",", ":")) + "\n")
