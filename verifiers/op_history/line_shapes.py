"""Separates lines of JSON into their shapes and their numbers, and finds what each number means.

The shape of a line is its text with every run of digits replaced by one 0. Most lines of a history
share a few shapes, so the parser reads one example of each, in which every number is a marker.
"""

import re
from dataclasses import dataclass
from itertools import count
from typing import NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from harness.core.support.input_limits import MAX_OP_KEY_CHARS
from verifiers.facts.cycles.arrays import Flags, Longs
from verifiers.op_history import schema
from verifiers.op_history.parser import OP_COLUMNS, VALUE_GROUP_COLUMNS, WITH_MOPS, Parser

NO_NUMBER = -1
"""The slot of a number that a line lacks."""

_MARKER = 10**9
_MARKERS = re.compile(r"[0-9]+")
_STRINGS = re.compile(r'"([^"]*)"(\s*:)?')
_MAX_DIGITS = 19


@dataclass(frozen=True, slots=True, kw_only=True)
class ShapedLines:
    """The lines of a block.

    Attributes:
        shapes: the distinct shapes.
        shape_of, first_number: each line's place in `shapes`, and of its first number in `numbers`.
        is_exact: whether the line can be written again from its shape and its numbers.
    """

    shapes: list[bytes]
    shape_of: Longs
    numbers: Longs
    first_number: Longs
    is_exact: Flags


class Value(NamedTuple):
    """One value that an op sends or polls. `key` has a 0 in place of the number in `key_slot`."""

    mop: int
    position: int
    kind: str
    key: str
    key_slot: int
    offset_slot: int
    value_slot: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Layout:
    """The meaning of a shape. A slot is the place of a number in its line.

    Attributes:
        type: "invoke", or the type of a completion.
        has_rebalance_log: the completion has one without any keys.
        name_slots: the numbers in the names of objects, where equal names would replace each other.
    """

    type: str
    f: str
    index_slot: int
    process_slot: int
    time_slot: int
    has_rebalance_log: bool
    values: tuple[Value, ...]
    name_slots: tuple[int, ...]


def shaped(lines: list[bytes]) -> ShapedLines:
    """Separate the lines, which have no line breaks, into shapes and numbers."""
    text = b"\n".join([*lines, b""])
    content = np.frombuffer(text, np.uint8)
    is_digit = content - ord("0") < 10
    edges = np.flatnonzero(np.diff(is_digit, prepend=False))
    starts, lengths = edges[::2], edges[1::2] - edges[::2]
    line_starts = np.cumsum([0, *map(len, lines)]) + np.arange(len(lines) + 1)
    first_number = np.searchsorted(starts, line_starts)
    is_inexact = (lengths > _MAX_DIGITS) | ((lengths > 1) & (content[starts] == ord("0")))

    digit_starts = np.append(0, np.cumsum(lengths))
    digits = _strings(digit_starts, text.translate(None, _NOT_DIGITS))
    if is_inexact.any():
        digits = pc.if_else(is_inexact, "0", digits)
    numbers = digits.cast(pa.uint64()).to_numpy().view(np.int64)
    is_exact = np.ones(len(lines), np.bool_)
    inexact = np.flatnonzero(is_inexact | (numbers < 0))
    is_exact[np.searchsorted(first_number, inexact, side="right") - 1] = False

    marked = content.copy()
    marked[starts] = _PLACEHOLDER
    shape_starts = line_starts - digit_starts[first_number] + first_number
    outlines = _strings(shape_starts, marked.tobytes().translate(_AS_ZERO, b"0123456789"))
    encoded = outlines.view(pa.large_binary()).dictionary_encode()
    if bytes([_PLACEHOLDER]) in text:
        is_exact[:] = False
    return ShapedLines(
        shapes=encoded.dictionary.to_pylist(),
        shape_of=encoded.indices.to_numpy().astype(np.int64),
        numbers=numbers,
        first_number=first_number[:-1],
        is_exact=is_exact,
    )


_PLACEHOLDER = 0
"""A byte that JSON never has."""
_AS_ZERO = bytes.maketrans(bytes([_PLACEHOLDER]), b"0")
_NOT_DIGITS = bytes(set(range(256)) - set(b"0123456789"))


def _strings(starts: Longs, content: bytes) -> pa.Array:
    buffers = [None, pa.py_buffer(starts), pa.py_buffer(content)]
    return pa.Array.from_buffers(pa.large_string(), len(starts) - 1, buffers)


def layout_of(shape: bytes) -> Layout | None:
    """Return the layout of a send, a poll or a transaction without an error; else None."""
    if b"\\" in shape:
        return None  # An escape may contain digits.
    markers = count(_MARKER)
    example = re.sub(rb"0", lambda _: b"%d" % next(markers), shape)
    parser = Parser(first=False)
    parser.feed([example])
    if parser.problems or not parser.ops:
        return None
    op = dict(zip(OP_COLUMNS, parser.ops[0], strict=True))
    if op["f"] not in WITH_MOPS or op["error"] is not None or op["rebalanced"]:
        return None
    is_invocation = op["row"] == schema.BEGIN
    names = (name for name, colon in _STRINGS.findall(example.decode()) if colon)
    try:
        return Layout(
            type="invoke" if is_invocation else op["type"],
            f=op["f"],
            index_slot=_slot(op["op"]),
            process_slot=_slot(op["process"]),
            time_slot=_slot(op["invoke_ns" if is_invocation else "complete_ns"]),
            has_rebalance_log=op["rebalanced"] is not None,
            values=_values(parser),
            name_slots=tuple(_slot(int(n)) for name in names for n in _MARKERS.findall(name)),
        )
    except _NoSlot:
        return None


class _NoSlot(Exception):
    """A field is not simply one of the line's numbers."""


def _slot(marker: int | None) -> int:
    if marker is not None and marker < _MARKER:
        raise _NoSlot
    return NO_NUMBER if marker is None else marker - _MARKER


def _values(parser: Parser) -> tuple[Value, ...]:
    values = []
    for row in parser.mops:
        group = dict(zip(VALUE_GROUP_COLUMNS, row, strict=True))
        key, markers = group["key"], _MARKERS.findall(group["key"])
        if len(markers) > 1 or key.startswith("-") or len(key) + _MAX_DIGITS > MAX_OP_KEY_CHARS:
            raise _NoSlot
        head = (group["kind"], _MARKERS.sub("0", key), _slot(int(markers[0]) if markers else None))
        pairs = enumerate(zip(group["offset"], group["value"], strict=True), group["position"])
        values += [
            Value(group["mop"], position, *head, _slot(offset), _slot(value))
            for position, (offset, value) in pairs
        ]
    return tuple(values)
