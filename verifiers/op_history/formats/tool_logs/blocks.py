"""Decodes the usual record lines of the verifiable tools as columns, many lines at a time.

A *plain* line has exactly the fields of an acknowledgement or a read, all valid and without escape
sequences. Nearly all lines of a long log are plain. `tool_lines` reads the others one by one.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc
import pyarrow.json

from verifiers.facts.cycles.arrays import Longs
from verifiers.op_history.formats.tool_logs.records import Flags

_NUMBER = "(?:0|[1-9][0-9]{0,14})"
_TEXT = r'"[ !#-\[\]-~]{0,80}"'
_FIELDS = {
    "timestamp": (pa.int64(), _NUMBER),
    "name": (pa.string(), '"(?:producer_send_success|record_data)"'),
    "key": (pa.string(), f"(?:null|{_TEXT})"),
    "value": (pa.string(), rf'"(?:-?[0-9]{{1,10}}\.)?{_NUMBER}"'),
    "topic": (pa.string(), _TEXT),
    "partition": (pa.int64(), _NUMBER),
    "offset": (pa.int64(), _NUMBER),
}
# The order of the fields depends on the Kafka version.
_FIELD = "(?:" + "|".join(f'"{name}": ?{value}' for name, (_, value) in _FIELDS.items()) + ")"
_PLAIN = rf"^\{{(?:{_FIELD}, ?)+{_FIELD}\}}\r?\n$"
_SCHEMA = pa.schema({name: kind for name, (kind, _) in _FIELDS.items()})


@dataclass(frozen=True, slots=True, kw_only=True)
class PlainLines:
    """The plain lines of a block, one row each.

    Attributes:
        position: the line's index in the block.
        examples: one event for each combination of topic, partition, key and value prefix.
        example: the index of the row's combination in `examples`.
    """

    position: Longs
    is_send: Flags
    offset: Longs
    sequence: Longs
    timestamp: Longs
    examples: Sequence[dict[str, Any]]
    example: Longs


def plain_lines(lines: Sequence[str]) -> PlainLines | None:
    """Return the plain lines among these, or None if they have to be read one by one."""
    is_plain = pc.match_substring_regex(pa.array(lines, pa.large_string()), _PLAIN)
    position = np.flatnonzero(is_plain.to_numpy(zero_copy_only=False))
    if not len(position) or (table := _decoded(map(lines.__getitem__, position.tolist()))) is None:
        return None
    value = table["value"]
    combination = pc.binary_join_element_wise(
        table["topic"],
        table["partition"].cast(pa.string()),
        table["key"].fill_null(""),
        pc.ascii_rtrim(value, "0123456789"),
        '"',
    )
    example = combination.combine_chunks().dictionary_encode().indices.to_numpy()
    return PlainLines(
        position=position,
        is_send=pc.equal(table["name"], "producer_send_success").to_numpy(),
        offset=table["offset"].to_numpy(),
        sequence=pc.replace_substring_regex(value, r"^.*\.", "").cast(pa.int64()).to_numpy(),
        timestamp=table["timestamp"].to_numpy(),
        examples=table.take(np.unique(example, return_index=True)[1]).to_pylist(),
        example=example,
    )


def _decoded(lines: Iterable[str]) -> pa.Table | None:
    """Return the fields of the lines, or None if a line repeats a field or lacks one."""
    text = "".join(lines).encode()
    try:
        table = pyarrow.json.read_json(
            pa.BufferReader(text),
            pyarrow.json.ReadOptions(use_threads=False, block_size=len(text)),
            pyarrow.json.ParseOptions(explicit_schema=_SCHEMA),
        )
    except pa.ArrowInvalid:
        return None
    is_complete = not any(table[name].null_count for name in _FIELDS if name != "key")
    return table if is_complete else None
