"""Infers the columns of a table from its records."""

import math
import re
import struct
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from decimal import Decimal
from typing import Any

from harness.core.support.input_limits import MAX_NESTING

MAX_FIELDS = 300
"""An object with more is a map, and stays JSON text. So does what is nested too deeply."""
_TYPES: Mapping[type, str] = {
    type(None): "null",
    bool: "boolean",
    int: "long",
    float: "double",
    Decimal: "double",
    bytes: "binary",
    datetime: "timestamp",
    date: "date",
}
_CONTROL = re.compile("[\\x00-\\x08\\x0e-\\x1f\ufffd]")
INTEGER = re.compile(rb"-?(0|[1-9]\d{0,17})")
NUMBER = re.compile(rb"-?(0|[1-9]\d*)\.\d+([eE][+-]?\d+)?|-?\d[eE][+-]\d+|%b" % INTEGER.pattern)

_SMALLEST, _LARGEST = 1e-30, 1e30
_SPECIAL_DOUBLES = {struct.pack(">d", each) for each in (0.0, -0.0, math.nan, math.inf, -math.inf)}

_ENCODINGS: Mapping[str, Callable[[bytes], object]] = {
    "integer": INTEGER.fullmatch,
    "number": NUMBER.fullmatch,
    "text": lambda content: not _CONTROL.search(content.decode(errors="replace")),
    "int32": lambda content: len(content) == 4,
    "double": lambda content: len(content) == 8 and _is_usual_double(content),
    "int64": lambda content: len(content) == 8,
    "binary": lambda _: True,
}
WINDOW_BYTES = {"": 0, "time": 8, "session": 16}
"""Streams appends a window's start to the key, and before that the end of a session."""
_LAYOUTS = [
    *((key, window) for window in WINDOW_BYTES for key in ("text", "int32", "int64")),
    ("binary", ""),
]


@dataclass(slots=True)
class Columns:
    """Keeps the encodings that fit every record so far. The first of each applies.

    Attributes:
        layouts: the encodings of the keys, each with its kind of window.
        values: the encodings of the values.
        fields: the type of each field of the values that are objects. A type is the name of one in
            Spark, a mapping for an object, or a list with the type of an array's elements.
        without_fields: the number of values that are no objects, or have too many fields.
    """

    layouts: list[tuple[str, str]] = field(default_factory=_LAYOUTS.copy)
    values: list[str] = field(default_factory=lambda: list(_ENCODINGS))
    fields: dict[str, Any] = field(default_factory=dict)
    without_fields: int = 0
    _has_only_zeros: bool = True

    @property
    def value(self) -> str:
        """The encoding of the values. Zeros alone do not show a double."""
        return "int64" if self.values[0] == "double" and self._has_only_zeros else self.values[0]

    def add(self, key: bytes | None, value: bytes | None, decoded: object) -> None:
        if key is not None:
            self.layouts = [each for each in self.layouts if _has_layout(key, *each)]
        if value is not None:
            self.values = [name for name in self.values if _ENCODINGS[name](value)]
            self._has_only_zeros = self._has_only_zeros and not any(value)
        if isinstance(decoded, dict) and isinstance(both := _merged(self.fields, decoded), dict):
            self.fields = both
        elif value is not None:
            self.without_fields += 1


def _is_usual_double(content: bytes) -> bool:
    """As an integer, any of these but zero would be above 10¹⁸."""
    (number,) = struct.unpack(">d", content)
    return content in _SPECIAL_DOUBLES or _SMALLEST <= abs(number) <= _LARGEST


def _has_layout(key: bytes, encoding: str, window: str) -> bool:
    end = len(key) - WINDOW_BYTES[window]
    # A time in milliseconds begins with two zeros.
    has_times = all(key.startswith(b"\0\0", start) for start in range(end, len(key), 8))
    return end >= 0 and has_times and bool(_ENCODINGS[encoding](key[:end]))


def _merged(known: Any, value: object, levels: int = MAX_NESTING) -> Any:  # noqa: ANN401 (a type, as in `Columns`)
    """Return the type that fits a value too. Spark reads any JSON as a string."""
    if levels and isinstance(value, dict) and (known == "null" or isinstance(known, dict)):
        own = {} if known == "null" else known
        own = own | {
            str(k): _merged(own.get(str(k), "null"), v, levels - 1) for k, v in value.items()
        }
        return own if len(own) <= MAX_FIELDS else "string"
    if levels and isinstance(value, list) and (known == "null" or isinstance(known, list)):
        element = "null" if known == "null" else known[0]
        for each in value:
            element = _merged(element, each, levels - 1)
        return [element]
    is_huge = isinstance(value, int) and value.bit_length() > 63
    name = "string" if is_huge else _TYPES.get(type(value), "string")
    if name in ("null", known) or known == "null":
        return known if name == "null" else name
    return "double" if [name, known] in (["long", "double"], ["double", "long"]) else "string"
