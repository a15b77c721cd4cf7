"""Reads the ordinary ops of a block of lines as arrays, and leaves the rest to `Parser`.

An op is ordinary if both of its lines are in the block and have a layout (line_shapes.py), and if
its process has just completed another op. Leaving it out changes nothing for the parser. A block
with an invalid line is parsed line by line, so that all errors come from the parser.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np
import orjson
import pyarrow as pa

from harness.core.support.input_limits import MAX_OP_LINE_BYTES
from verifiers.facts.cycles.arrays import Flags, Longs
from verifiers.op_history.line_shapes import (
    NO_NUMBER,
    Layout,
    ShapedLines,
    Value,
    layout_of,
    shaped,
)
from verifiers.op_history.parser import COMPLETIONS, IGNORED, WITH_MOPS, Parser

MIN_LINES = 1_000
"""A shorter block is quicker to parse line by line."""
MIN_REPEATS = 4
"""So is a shape with fewer lines in its block."""

_TYPES = ("invoke", *COMPLETIONS)
_INVOKE, _OTHER = 0, -1
_FUNCTIONS = tuple(WITH_MOPS)
_layout_of = lru_cache(maxsize=1_024)(layout_of)


@dataclass(frozen=True, slots=True, kw_only=True)
class BulkOps:
    """Columns of OPS_SCHEMA and MOPS_SCHEMA, by name. Those without values are left out."""

    ops: dict[str, pa.Array]
    mops: dict[str, pa.Array]


def feed_in_bulk(parser: Parser, lines: list[bytes]) -> BulkOps | None:
    """Feed a block to the parser, except for the ops that are returned."""
    if len(lines) >= MIN_LINES and not parser.problems and (block := _Block.of(lines)):
        invocations, completions = block.ordinary_ops()
        is_left = np.ones(len(lines), np.bool_)
        is_left[invocations] = is_left[completions] = False
        counts = block.counts(completions)
        if len(completions) and parser.try_part(lines, np.flatnonzero(is_left).tolist(), counts):
            return block.columns(invocations, completions)
    parser.feed(lines)
    return None


class _Block:
    """The fields of each line that decide how events are paired.

    Attributes:
        is_plain: whether the layout of the line's shape describes it.
        index, process: NO_NUMBER unless the line has one that is not negative.
        type: the place in _TYPES, or _OTHER.
    """

    def __init__(self, text: ShapedLines, layouts: Sequence[Layout | None]) -> None:
        self._text, self._layouts = text, layouts
        self.is_plain = text.is_exact & self._by_line(
            [each is not None for each in layouts]
        ).astype(np.bool_)
        self._exclude_repeated_names()
        plain = np.flatnonzero(self.is_plain)
        self.index, self.process, self.type = np.full((3, len(self.is_plain)), NO_NUMBER)
        self.index[plain] = self._number(plain, self._field("index_slot")[plain])
        self.process[plain] = self._number(plain, self._field("process_slot")[plain])
        self.type[plain] = self._coded("type", _TYPES)[plain]

    @classmethod
    def of(cls, lines: list[bytes]) -> "_Block | None":
        """Return None if a line is invalid, or if too few lines have a layout."""
        if max(map(len, lines)) > MAX_OP_LINE_BYTES:
            return None
        text = shaped(lines)
        repeats = np.bincount(text.shape_of).tolist()
        layouts = [
            _layout_of(shape) if count >= MIN_REPEATS else None
            for shape, count in zip(text.shapes, repeats, strict=True)
        ]
        block = cls(text, layouts)
        others = np.flatnonzero(~block.is_plain).tolist()
        if 2 * len(others) > len(lines) or not all(block._read(n, lines[n]) for n in others):
            return None
        return block if (np.diff(block.index[block.index != NO_NUMBER]) > 0).all() else None

    def ordinary_ops(self) -> tuple[Longs, Longs]:
        """Return the lines of their invocations and of their completions."""
        own = np.flatnonzero(self.process != NO_NUMBER)
        own = own[np.argsort(self.process[own], kind="stable")]
        before, invoked, completed = own[:-2], own[1:-1], own[2:]
        f = self._coded("f", _FUNCTIONS)
        is_ordinary = (
            (self.process[before] == self.process[completed])
            & (self.type[before] > _INVOKE)
            & (self.type[invoked] == _INVOKE)
            & (self.type[completed] > _INVOKE)
            & (f[invoked] == f[completed])
            & self.is_plain[invoked]
            & self._may_be_left_out()[completed]
        )
        return invoked[is_ordinary], completed[is_ordinary]

    def counts(self, completions: Longs) -> Counter[tuple[str, str]]:
        """Return what `Parser.summary` counts for these ops."""
        counts: Counter[tuple[str, str]] = Counter()
        repeats = np.bincount(self._text.shape_of[completions]).tolist()
        for layout, count in zip(self._layouts, repeats, strict=False):
            if layout and count:
                for what in ("op", *(value.kind for value in layout.values)):
                    counts[what, layout.type] += count
        return counts

    def columns(self, invocations: Longs, completions: Longs) -> BulkOps:
        shared = {
            "op": pa.array(self.index[completions]),
            "invoked": pa.array(self.index[invocations]),
            "process": pa.array(self.process[completions]),
            "type": pa.array(_TYPES).take(self.type[completions]),
            "f": pa.array(_FUNCTIONS).take(self._coded("f", _FUNCTIONS)[completions]),
        }
        time_slots, logs = self._field("time_slot"), pa.array([None, []], pa.list_(pa.string()))
        ops = shared | {
            "invoke_ns": self._nullable(invocations, time_slots[invocations]),
            "complete_ns": self._nullable(completions, time_slots[completions]),
            "rebalanced": logs.take(self._field("has_rebalance_log")[completions]),
        }
        by_shape = [layout.values if layout else () for layout in self._layouts]
        sizes = np.array([len(values) for values in by_shape])
        shapes = self._text.shape_of[completions]
        lengths = sizes[shapes]
        op = np.repeat(np.arange(len(completions)), lengths)
        if not len(op):
            return BulkOps(ops=ops, mops={})
        shifts = (np.cumsum(sizes) - sizes)[shapes] - (np.cumsum(lengths) - lengths)
        values = [value for values in by_shape for value in values]
        own = self._values(completions[op], values, np.arange(len(op)) + shifts[op])
        return BulkOps(ops=ops, mops={name: each.take(op) for name, each in shared.items()} | own)

    def _values(self, lines: Longs, values: Sequence[Value], which: Longs) -> dict[str, pa.Array]:
        """Return a row for each of `lines`, in which `values[which]` is read."""
        known = dict(zip(Value._fields, map(pa.array, zip(*values, strict=True)), strict=True))
        slots = {
            name: known[f"{name}_slot"].to_numpy()[which] for name in ("key", "offset", "value")
        }
        patterns = known["key"].dictionary_encode()
        numbers = self._nullable(lines, slots["key"]).fill_null(0).dictionary_encode()
        texts, width = numbers.dictionary.to_pylist(), len(numbers.dictionary)
        pattern = patterns.indices.to_numpy().astype(np.int64)[which]
        keys = pa.array(pattern * width + numbers.indices.to_numpy()).dictionary_encode()
        outlines = patterns.dictionary.to_pylist()
        names = [
            outlines[code // width].replace("0", str(texts[code % width]))
            for code in keys.dictionary.to_pylist()
        ]
        return {name: known[name].take(which) for name in ("mop", "position", "kind")} | {
            "key": pa.array(names).take(keys.indices),
            "offset": self._nullable(lines, slots["offset"]),
            "value": pa.array(self._number(lines, slots["value"])),
        }

    def _may_be_left_out(self) -> Flags:
        """The parser needs the last index, and the first line with each type of key."""
        may = self.is_plain.copy()
        may[np.argmax(self.index)] = False
        plain = np.flatnonzero(self.is_plain)
        may[plain[np.unique(self._text.shape_of[plain], return_index=True)[1]]] = False
        return may

    def _exclude_repeated_names(self) -> None:
        for shape, layout in enumerate(self._layouts):
            if layout and len(layout.name_slots) > 1:
                lines = np.flatnonzero(self._text.shape_of == shape)
                names = np.sort(self._number(lines[:, None], np.array(layout.name_slots)))
                self.is_plain[lines[(np.diff(names) == 0).any(axis=1)]] = False

    def _read(self, number: int, line: bytes) -> bool:
        """Read a line without a layout. Return False if it is certainly invalid."""
        if not line or line.isspace():
            return True
        try:
            event = orjson.loads(line)
        except orjson.JSONDecodeError:
            return False
        if not isinstance(event, dict):
            return False
        for column, name in ((self.index, "index"), (self.process, "process")):
            if type(given := event.get(name)) is int and 0 <= given < 1 << 63:
                column[number] = given
        if event.get("type") in _TYPES and event.get("f") not in IGNORED:
            self.type[number] = _TYPES.index(event["type"])
        return True

    def _by_line(self, by_shape: Sequence[Any]) -> Longs:
        return np.array(by_shape, np.int64)[self._text.shape_of]

    def _field(self, name: str) -> Longs:
        return self._by_line([getattr(each, name, NO_NUMBER) for each in self._layouts])

    def _coded(self, name: str, choices: Sequence[str]) -> Longs:
        return self._by_line(
            [choices.index(getattr(each, name)) if each else _OTHER for each in self._layouts]
        )

    def _number(self, lines: Longs, slots: Longs) -> Longs:
        return self._text.numbers.take(self._text.first_number[lines] + slots)

    def _nullable(self, lines: Longs, slots: Longs) -> pa.Array:
        return pa.array(self._number(lines, slots), mask=slots == NO_NUMBER)
