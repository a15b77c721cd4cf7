"""Write faults.jsonl, and faults.csv for correlating faults with other logs."""

import csv
import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from harness.core.fault import phrase
from harness.core.hit import without_hits
from harness.journals.faults import FAULT_EVENTS, FaultEvent
from harness.journals.run_dir import Journal

COLUMNS = ("utc", "id", "event", "fault", "target", "victims", "hold_s", "observed", "details")
"""The columns of faults.csv. `event` is decided, injected, healed, skipped or failed; `victims` is
space-separated node ids; `details` is the evidence or the error."""


class FaultJournal(Journal[FaultEvent]):
    """Writes faults.jsonl, and a row of faults.csv for each of its lines."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder / FAULT_EVENTS.name)
        self._table = (folder / "faults.csv").open("a", encoding="utf-8", newline="")
        self._rows = csv.DictWriter(self._table, COLUMNS, restval="", lineterminator="\n")
        if not self._table.tell():
            self._rows.writeheader()
        self._decided: dict[str, dict[str, Any]] = {}

    def append(self, entry: FaultEvent, *, sync: bool = False) -> None:
        super().append(entry, sync=sync)
        with self._lock:
            self._rows.writerow(self._row(entry))
            self._table.flush()

    def close(self) -> None:
        super().close()
        with self._lock:
            self._table.close()

    def _row(self, entry: FaultEvent) -> dict[str, Any]:
        fault_id = str(entry.id)
        if entry.event == "decided":
            self._decided[fault_id] = {
                "fault": phrase({"name": entry.fault, "parameters": entry.parameters}),
                "target": entry.target,
                "victims": " ".join(map(str, entry.victims or ())),
                "hold_s": round(entry.hold_s or 0.0, 3),  # sums of holds carry floating-point noise
            }
        evidence = entry.evidence or {"observed": None}
        details = without_hits(evidence.get("details") or {}) or None
        return {
            "utc": datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z"),
            "id": fault_id,
            "event": entry.event,
            **self._decided.get(fault_id, {}),
            "observed": {True: "yes", False: "no", None: ""}[evidence["observed"]],
            "details": entry.error or (details and json.dumps(details, sort_keys=True)),
        }
