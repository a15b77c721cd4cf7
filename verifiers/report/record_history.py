"""Everything that the clients recorded about the record of one violation, in time order."""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter
from typing import Any

import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.dataset as ds

from harness.app_records.templates import id_as
from harness.core.app.model import VANISHED
from harness.core.app.outputs import output_text
from harness.core.kafka import share
from harness.core.op import producer_of, sequence_of
from harness.history.seal import SCHEMAS, Dataset
from harness.journals.verdict import ViolationExample
from verifiers.report.invariants import is_history
from verifiers.report.key_history import key_records
from verifiers.report.model import RunRecord
from verifiers.report.units import visible

MAX_ROWS = 60
_MAX_HISTORY_BYTES = 200 * 1024**2
"""Larger histories, above about five million records, are not searched, to keep the report fast."""
_SEND_OUTCOMES = {"ok": "is acknowledged", "fail": "fails", "info": "has an unknown outcome"}
_EVENTS = {
    "processed": "processes it",
    share.ACQUIRED: "acquires it, with delivery count {}",
    share.ACKNOWLEDGE: "acknowledges it: {}",
    share.ACKNOWLEDGED: "gets the result of the acknowledgement: {}",
}

_Row = Mapping[str, Any]
_Entry = tuple[int, int | str, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryRow:
    """What one client or the user's program did, in seconds since the start of the load."""

    at_s: float
    process: int | str
    what: str


def record_history(record: RunRecord, example: ViolationExample) -> list[HistoryRow]:
    """Return the sends, reads and events of an example's offset, value and key.

    It is empty if the example names neither, or the history is pruned, remote, damaged or large.
    """
    if is_history("steps", example.detail.get("steps", "")):
        return _history_rows(record, json.loads(example.detail["steps"]))
    return _searched(record, example, lambda: sorted(_entries(record, example)))


def input_history(record: RunRecord, example: ViolationExample) -> list[HistoryRow]:
    """As `record_history`, for a violation of the user's program: what became of its input."""
    return _searched(
        record, example, lambda: [*_of_input(record, example), *_of_app(record, example)]
    )


def _searched(
    record: RunRecord, example: ViolationExample, search: Callable[[], Sequence[_Entry]]
) -> list[HistoryRow]:
    files = (record.folder / "history").glob("*/*.parquet")
    if example.topic is None or sum(file.stat().st_size for file in files) > _MAX_HISTORY_BYTES:
        return []
    try:
        return _history_rows(record, search())
    except (OSError, pa.ArrowException):
        return []


def _history_rows(record: RunRecord, entries: Sequence[_Entry]) -> list[HistoryRow]:
    return [
        HistoryRow(at_s=record.at_s(time_ns) or 0.0, process=process, what=visible(what, 200))
        for time_ns, process, what in sorted(entries, key=itemgetter(0))
    ]


def _entries(record: RunRecord, example: ViolationExample) -> Iterator[tuple[int, int, str]]:
    in_partition = _equals(topic=example.topic, partition=example.partition)
    at_offset = in_partition & _equals(offset=example.offset)
    of_record = at_offset | _equals(topic=example.topic, value=example.value)
    if of_key := key_records(record.folder, example):
        of_record |= in_partition & pc.field("value").isin(list(of_key))
    for send in _rows(record, "send", of_record):
        if send["invoke_ns"] is not None:
            role = f", a {of_key[send['value']]} of the key" if send["value"] in of_key else ""
            yield send["invoke_ns"], send["process"], f"sends {_name(send)}{role}"
        error = f" ({send['error']})" if send["error"] else ""
        outcome = f"{_SEND_OUTCOMES.get(send['type'], send['type'])}{_place(send)}{error}"
        yield send["complete_ns"], send["process"], f"the send of {_name(send)} {outcome}"
    polled = _rows(record, "poll", of_record)
    if of_key:
        # Rereads would bury the rest, so each consumer shows only its first poll of a record.
        polled = list({(row["process"], row["value"]): row for row in reversed(polled)}.values())
    for read in polled:
        yield read["time_ns"], read["process"], f"polls {_name(read)}{_place(read)}"
    for read in _rows(record, "final", of_record):
        yield read["time_ns"], read["process"], f"the final read has {_name(read)}{_place(read)}"
    events = _rows(record, "event", at_offset & pc.field("f").isin(list(_EVENTS)))
    if polls := {(e["process"], e["op"]) for e in events if e["f"] == share.ACKNOWLEDGE}:
        results = _rows(record, "event", in_partition & _equals(f=share.ACKNOWLEDGED))
        events += [result for result in results if (result["process"], result["op"]) in polls]
    for event in events:
        yield event["time_ns"], event["process"], _EVENTS[event["f"]].format(event["detail"])


def _of_input(record: RunRecord, example: ViolationExample) -> Iterator[_Entry]:
    app, value = record.app, example.value
    if app is None or value is None:
        return
    producers = app.spec.producers * len(app.spec.inputs)
    ids = " or ".join(id_as(form, record.run_id, value, producers) for form in record.id_forms)
    of_input = _equals(topic=example.topic, value=value)
    for send in _rows(record, "send", of_input):
        sent_ns, outcome = send["invoke_ns"] or send["complete_ns"], _SEND_OUTCOMES[send["type"]]
        yield sent_ns, "input", f"the run sends the record with the id {ids}"
        yield send["complete_ns"], "input", f"the send {outcome}{_position(send)}"
    for read in _rows(record, "final", of_input):
        yield read["time_ns"], "input", f"the final read of the input has it{_position(read)}"


def _of_app(record: RunRecord, example: ViolationExample) -> Iterator[_Entry]:
    app, value = record.app, example.value
    if app is None or value is None:
        return
    files = sorted((record.folder / "history" / "output").glob("*.parquet"))
    columns = ["is_final", "topic", "partition", "offset", "ids", "time_ns"]
    outputs = ds.dataset(files, SCHEMAS["output"]).to_table(columns)
    is_own = pc.equal(pc.list_flatten(outputs["ids"]), value)
    own = outputs.take(pc.list_parent_indices(outputs["ids"]).filter(is_own)).to_pylist()
    for row in own:
        name, place = output_text([row["topic"]]), _position(row)
        what = f"the final read of {name} has it" if row["is_final"] else f"{name} gets it"
        what = "the dump no longer has it" if row["topic"] == VANISHED else what
        yield row["time_ns"], "output", what + place * (row["topic"] in app.spec.written_topics)
    kept_in = {row["topic"] for row in own if row["is_final"]}
    for names in record.report.app.get("required", [app.spec.outputs]):
        if app.read and app.is_read and kept_in.isdisjoint(names):
            yield app.read.time_ns, "output", f"the final read of {output_text(names)} lacks it"
    for pending in app.pending:
        if value in pending.values:
            yield pending.time_ns, "program", f"it is unconsumed in {pending.topic}"
    partition, offset = example.partition, example.offset
    if (
        partition is not None
        and offset is not None
        and (
            commit := app.of_stage(example.detail.get("stage")).commit_past(
                str(example.topic), partition, offset
            )
        )
    ):
        place = f"offset {commit.offsets[partition]:,} of partition {partition}"
        yield commit.time_ns, "program", f"group {commit.group} is seen to have committed {place}"
    if (fault := example.detail.get("nearest_fault")) and example.time_ns is not None:
        yield example.time_ns, "fault", fault


def _position(row: _Row) -> str:
    return (
        "" if row["offset"] is None else f": partition {row['partition']}, offset {row['offset']:,}"
    )


def _equals(**values: object) -> pc.Expression:
    """Return a filter for these values, which matches nothing if any is None."""
    matches = pc.scalar(None not in values.values())
    for name, value in values.items():
        if value is not None:
            matches &= pc.field(name) == value
    return matches


def _rows(record: RunRecord, dataset: Dataset, wanted: pc.Expression) -> list[_Row]:
    files = sorted((record.folder / "history" / dataset).glob("*.parquet"))
    rows: list[_Row] = ds.dataset(files, SCHEMAS[dataset]).to_table(filter=wanted).to_pylist()
    return rows


def _name(row: _Row) -> str:
    value = row["value"]
    return (
        "an unreadable record" if value is None else f"P{producer_of(value)}:{sequence_of(value)}"
    )


def _place(row: _Row) -> str:
    return (
        "" if row["offset"] is None else f" at {row['topic']}/{row['partition']} @{row['offset']}"
    )
