"""Each broker's own count of the batches that it rejected for a bad checksum."""

from collections.abc import Iterator, Mapping
from typing import Any

from harness.journals.run_dir import RunDir
from verifiers.run_folder.folder import RunInput

_REFUSALS = "cluster/refusals.jsonl"


def read_refusals(run: RunInput) -> list[dict[str, Any]]:
    """Return the rows of the `refusals` frame, one per broker whose count is known.

    A restart resets the count, so rejections between a process's last sample and its exit are lost.
    """
    folder = RunDir.open(run.path)
    kind = "damaged" if any(fault.traits.damages_data for fault in run.journal) else None
    lines = folder.lines(_REFUSALS)
    begin: Mapping[str, Any] = next(lines, {"brokers": []})
    seen = {(node, process): batches for node, process, batches in _counts(begin)}
    known = {node for node, _ in seen}
    rows: dict[int, dict[str, Any]] = {}
    for line in lines:
        for node, process, batches in _counts(line):
            if node not in known:
                continue
            new = batches - seen.get((node, process), 0)
            seen[node, process] = batches
            row = rows.setdefault(node, {"topic": "", "node": node, "kind": kind, "batches": 0})
            if new or not row["batches"]:
                row["at_ns"] = int(line["asked_ns"])
            row["batches"] += new
    return [rows[node] for node in sorted(rows)]


def _counts(line: Mapping[str, Any]) -> Iterator[tuple[int, int, int]]:
    """Yield each node's id, process start time and count of rejected batches."""
    for broker in line["brokers"]:
        if broker["batches"] is not None and broker["started_ms"] is not None:
            yield int(broker["node"]), int(broker["started_ms"]), int(broker["batches"])
