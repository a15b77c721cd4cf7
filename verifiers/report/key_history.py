"""Finds the other records with the key of a violation on a compacted topic."""

from pathlib import Path

import pyarrow.compute as pc
import pyarrow.dataset as ds

from harness.history.seal import SCHEMAS
from harness.journals.run_dir import RunDir
from harness.journals.run_info import salvage_info
from harness.journals.verdict import ViolationExample

_NEAREST = 8
_WITHIN_OFFSETS = 10_000


def key_records(run_dir: Path, example: ViolationExample) -> dict[int, str]:
    """Return the nearest sends with the example's key: "value" or "tombstone", by value."""
    key, offset = example.detail.get("key"), example.offset
    if key is None or offset is None:
        return {}
    run, _ = salvage_info(RunDir(run_dir).meta())
    keys = next((topic.keys for topic in run.topics if topic.name == example.topic), None)
    if keys is None:
        return {}
    is_near = pc.abs(pc.field("offset") - offset) < _WITHIN_OFFSETS
    wanted = (pc.field("topic") == example.topic) & (pc.field("partition") == example.partition)
    files = sorted((run_dir / "history" / "send").glob("*.parquet"))
    sends = ds.dataset(files, SCHEMAS["send"]).to_table(
        ["value", "invoke_ns"], filter=wanted & (is_near | pc.field("offset").is_null())
    )
    same_key = [send for send in sends.to_pylist() if str(keys.key_of(send["value"])) == key]
    at_ns = next((send["invoke_ns"] for send in same_key if send["value"] == example.value), 0)
    same_key.sort(key=lambda send: abs((send["invoke_ns"] or 0) - (at_ns or 0)))
    values = [send["value"] for send in same_key[:_NEAREST]]
    return {value: "tombstone" if keys.is_tombstone(value) else "value" for value in values}
