"""Reads the ordinary lines of a large dump with Arrow. The others are left to the dump's format.

A pattern proves that a line gives the same row either way.
"""

import json
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

import pyarrow as pa
import pyarrow.compute as pc

from harness.app_records.rows import Decoded
from harness.core.support.input_limits import MAX_NESTING, nesting

_MAX_SHAPES = 32
_MAX_PATTERN_CHARS = 20_000
_PLAIN_NAME = re.compile(r"[\w .@#/:()*-]*", re.ASCII)
"""Those of MongoDB's Extended JSON are not among them."""
_INTEGER = r"-?(?:0|[1-9]\d{0,17})"
_SCALARS = {
    type(None): "null",
    bool: "(?:true|false)",
    int: _INTEGER,
    float: rf"{_INTEGER}(?:\.\d+|(?:\.\d+)?[eE][+-]?\d{{1,2}})",
    str: r'"(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[0-9a-cA-C][0-9a-fA-F]{3})*"',
}


@dataclass(slots=True)
class Bulk:
    """The stored `values` of a dump's rows.

    `samples` are some of the rows. Together they have the types of all, and each row that could not
    be read is among them.
    """

    values: pa.Array
    samples: list[Decoded] = field(default_factory=list)


def lines_of(text: str) -> pa.Array:
    return pc.split_pattern(pa.array([text], pa.large_string()), "\n").flatten()


def matches(texts: pa.Array, pattern: str) -> pa.Array:
    return pc.match_substring_regex(texts, f"^(?:{pattern})$")


def json_lines(text: str, read_line: Callable[[str], Decoded]) -> Bulk:
    """Decode one line of each shape, which is its names and the types of its values."""
    lines = pc.utf8_trim(lines_of(text), " \r")
    lines = lines.filter(pc.not_equal(lines, ""))
    bulk, rest = Bulk(lines.cast(pa.large_binary())), pa.array(range(len(lines)), pa.int64())
    for _ in range(_MAX_SHAPES):
        if not len(rest):
            return bulk
        sample = read_line(lines[rest[0].as_py()].as_py().strip())
        shape = _shape(sample[1]) if sample[1] and nesting(sample[1]) <= MAX_NESTING else None
        if shape is None or len(shape) > _MAX_PATTERN_CHARS:
            break
        is_alike = matches(lines if len(rest) == len(lines) else lines.take(rest), shape)
        if not is_alike[0].as_py():
            break
        bulk.samples.append(sample)
        rest = rest.filter(pc.invert(is_alike))
    others = [read_line(line.strip()) for line in lines.take(rest).to_pylist()]
    return with_rows(bulk, pc.is_in(pa.array(range(len(lines)), pa.int64()), rest), others)


def with_rows(bulk: Bulk, places: pa.Array, rows: Sequence[Decoded]) -> Bulk:
    """Put rows that were read one by one in the places that a mask selects."""
    contents = pa.array([content for content, _ in rows], pa.large_binary())
    values = pc.replace_with_mask(bulk.values, places, contents) if rows else bulk.values
    return Bulk(values, [*bulk.samples, *rows])


def _shape(value: object) -> str | None:
    """Return a pattern for the JSON texts whose types add nothing to those of a value."""
    if isinstance(value, dict):
        if not all(map(_PLAIN_NAME.fullmatch, value)):
            return None
        parts = [_shape(each) for each in value.values()]
        members = (
            f" *{re.escape(json.dumps(name))} *: *{part} *"
            for name, part in zip(value, parts, strict=True)
        )
        return None if None in parts else rf"\{{{','.join(members)}\}}"
    if isinstance(value, list):
        parts = list(dict.fromkeys(map(_shape, value)))
        element = f" *(?:{'|'.join(map(str, parts))}) *"
        return (
            None if None in parts else rf"\[(?:{element}(?:,{element})*)?\]" if parts else r"\[\]"
        )
    return _SCALARS.get(type(value))
