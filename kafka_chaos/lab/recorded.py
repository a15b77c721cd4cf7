"""Read the run folder of a claim."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pyarrow.parquet as pq

from harness.journals.final_read import read_ends
from harness.journals.lab import LAB_NOTES, BatchNote, FactNote, UnmetNote
from harness.journals.run_dir import RunDir
from harness.journals.run_info import RunInfo, read_info
from harness.journals.verdict import Report

Row = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedBatch:
    """The acknowledgements of one batch. Records are identified by their values.

    `offsets` maps each acknowledged value to its offset, which is None with acks=0. `failed` values
    were certainly not written; `unknown` ones may have been. `errors` counts each error.
    """

    name: str
    offsets: Mapping[int, int | None]
    failed: frozenset[int]
    unknown: frozenset[int]
    errors: Mapping[str, int] = field(default_factory=dict)

    @classmethod
    def of(cls, note: BatchNote) -> "RecordedBatch":
        offsets = {
            value + step: None if offset is None else offset + step
            for value, offset, count in note.ok
            for step in range(count)
        }
        return cls(
            name=note.name,
            offsets=offsets,
            failed=frozenset(_values(note.fail)),
            unknown=frozenset(_values(note.info)),
            errors=note.errors,
        )

    @property
    def acked(self) -> frozenset[int]:
        return frozenset(self.offsets)

    @property
    def values(self) -> frozenset[int]:
        """All values that were sent."""
        return self.acked | self.failed | self.unknown


def _values(runs: Iterable[tuple[int, int]]) -> list[int]:
    return [first + step for first, count in runs for step in range(count)]


class RecordedRun:
    """A verified run and the content of its verdict.json, for a claim's test."""

    def __init__(self, run_dir: RunDir, verdict: Row) -> None:
        self._run_dir = run_dir
        self.verdict = verdict
        self._notes = LAB_NOTES.read(run_dir.path)

    @cached_property
    def meta(self) -> Row:
        """The content of run.json."""
        return self._run_dir.meta()

    @cached_property
    def report(self) -> Report:
        """The verdict as typed records."""
        return Report.read(self.verdict)

    @cached_property
    def info(self) -> RunInfo:
        return read_info(self._run_dir)

    @property
    def kafka(self) -> str:
        return self.info.kafka

    @property
    def unmet(self) -> list[str]:
        """A message for each unmet precondition and each unconfirmed fault."""
        sentences = [note.what for note in self._notes if isinstance(note, UnmetNote)]
        if self.info.state != "complete":
            sentences += self.info.reasons or ["the run did not finish"]
        for fault in self.report.faults:
            if not fault.evidence.get("inject", {}).get("observed"):
                sentences.append(f"fault {fault.id} ({fault.name}) was not confirmed")
        return sentences

    @cached_property
    def unchecked(self) -> list[str]:
        """A message for each gap in the checks. With any gap, finding nothing is inconclusive."""
        sentences = [
            f"the checker {name} crashed"
            for name, state in self.report.checkers.items()
            if state == "crashed"
        ]
        ends = read_ends(self._run_dir.path)
        if not ends:
            sentences.append("there was no final read")
        sentences += [
            f"{end.topic}-{end.partition} was read to {end.reached} of {end.high}"
            for end in ends
            if not end.complete
        ]
        return sentences

    def did_not_look_for(self, anomaly: str) -> bool:
        """Return whether the checker for this anomaly could not run."""
        return self.report.checkers.get(anomaly) not in ("ran", "skipped")

    @cached_property
    def batches(self) -> Mapping[str, RecordedBatch]:
        batches = (RecordedBatch.of(note) for note in self._notes if isinstance(note, BatchNote))
        return {batch.name: batch for batch in batches}

    def facts(self, name: str) -> list[Any]:
        """Return the samples that the script observed under a name, oldest first."""
        return self.all_facts.get(name, [])

    @cached_property
    def all_facts(self) -> dict[str, list[Any]]:
        facts: dict[str, list[Any]] = {}
        for note in self._notes:
            if isinstance(note, FactNote):
                facts.setdefault(note.name, []).append(note.value)
        return facts

    def anomalies(self, name: str) -> list[Row]:
        return [row for row in self._rows if row["anomaly"] == name]

    @cached_property
    def _rows(self) -> list[Row]:
        folder = self._run_dir.path / "anomalies"
        rows: list[Row] = []
        for file in sorted(folder.glob("*.parquet")):
            for row in pq.read_table(file).to_pylist():
                rows.append({**row, "detail": dict(row["detail"] or [])})
        return rows

    @cached_property
    def lost(self) -> frozenset[int]:
        """Values of the acknowledged records that the verifier found lost."""
        return frozenset(int(row["value"]) for row in self.anomalies("lost-write"))

    @cached_property
    def final(self) -> frozenset[int]:
        """Values that the final read found."""
        files = sorted((self._run_dir.path / "history" / "final").glob("*.parquet"))
        columns = (pq.read_table(file, columns=["value"]).column(0) for file in files)
        return frozenset(value for column in columns for value in column.drop_null().to_pylist())
