"""Parses an op history: validates each line and converts it to rows."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from typing import Any, Final

import orjson

from harness.core.support.input_limits import MAX_OP_KEY_CHARS, MAX_OP_LINE_BYTES, MIB
from harness.core.support.text import visible
from harness.history.op_history import ABSENT
from verifiers.op_history import schema

COMPLETIONS = ("ok", "fail", "info")
WITH_MOPS: Final = {"send": ("send",), "poll": ("poll",), "txn": ("send", "poll")}
"""The micro-ops that each `f` may contain."""

WITH_KEYS = ("assign", "subscribe")
_KNOWN = (*WITH_MOPS, *WITH_KEYS, "crash")
IGNORED = ("debug-topic-partitions",)
MAX_PROBLEMS = 8
"""Maximum number of problems described per split."""

IN_FLIGHT = (
    "invokes an op of process %d while its op at index %d is still open: a process may have only "
    "one op in flight"
)
NOT_INVOKED = "completes an op of process %d that was not invoked, or is already completed"
MISMATCHED_F = "completes a %s of process %d, which invoked a %s at index %d"

_LIMIT = 1 << 63
_INTEGER = re.compile(r"-?(?:0|[1-9][0-9]*)")
_EXCERPT_CHARS = 80

Row = tuple[Any, ...]
"""A tuple in the order of OP_COLUMNS or VALUE_GROUP_COLUMNS."""

OP_COLUMNS = (
    "row",
    "line",
    "op",
    "invoked",
    "process",
    "type",
    "f",
    "invoke_ns",
    "complete_ns",
    "keys",
    "rebalanced",
    "error",
)

VALUE_GROUP_COLUMNS = (
    "row",
    "op",
    "invoked",
    "process",
    "type",
    "f",
    "mop",
    "position",
    "kind",
    "key",
    "offset",
    "value",
)
"""Consecutive values of one micro-op and key.

`offset` and `value` are sequences, and `position` is that of the first value.
"""

_KIND = VALUE_GROUP_COLUMNS.index("kind")
_Head = tuple[int, int, int | None, int, str, str]
"""The leading columns of a value group, which are the same for the entire op."""


class Malformed(ValueError):
    """A line is not a valid event. The message completes the sentence "Line N …"."""


class Parser:
    """Parses the lines of one split, in order.

    `first` and `last` give the split's position in its file. An op that is open at the end of the
    last split never completes.

    Attributes:
        ops: rows of OP_COLUMNS. The caller may clear this list.
        mops: rows of VALUE_GROUP_COLUMNS. The caller may clear this list.
        problems: the number of invalid lines.
    """

    def __init__(self, *, first: bool, last: bool = False) -> None:
        self.ops: list[Row] = []
        self.mops: list[Row] = []
        self.problems = 0
        self._problem_messages: list[tuple[int, str]] = []
        self._first = first
        self._is_last = last
        self._line = 0
        self._first_index: int | None = None
        self._last = -1
        self._open: dict[int, tuple[int, int | None, str, object, int]] = {}
        self._seen: set[int] = set()
        self._keys: dict[str, str] = {}
        self._integers: dict[int, str] = {}
        self._key_lines: dict[str, int] = {}
        self._absent: list[tuple[int, str, int, int | None]] = []
        self._counts: Counter[tuple[str, str]] = Counter()

    def feed(self, lines: list[bytes]) -> None:
        """Parse lines. Blank lines are counted and skipped."""
        self._feed(lines, range(len(lines)))

    def try_part(
        self, lines: list[bytes], chosen: Sequence[int], others: Mapping[tuple[str, str], int]
    ) -> bool:
        """Parse some lines of a block. Change nothing, and return False, if one is invalid.

        The other lines must be whole, valid ops. `others` counts them as `summary` does.
        """
        before = {name: copy(value) for name, value in vars(self).items()}
        self._feed(lines, chosen)
        if self.problems > before["problems"]:
            vars(self).update(before)
            return False
        self._counts.update(others)
        return True

    def _feed(self, lines: list[bytes], chosen: Sequence[int]) -> None:
        first = self._line
        for number in chosen:
            line, self._line = lines[number], first + number
            try:
                if len(line) > MAX_OP_LINE_BYTES:
                    self._add_problem(f"is longer than the limit of {MAX_OP_LINE_BYTES // MIB} MiB")
                elif line and not line.isspace():
                    self._parse_line(line)
            except Malformed as error:
                self._add_problem(str(error))
        self._line = first + len(lines)

    def finish(self) -> None:
        lines = self._line
        of_op, of_mop = (schema.OP, schema.MOP) if self._is_last else (schema.OPEN, schema.OPEN_MOP)
        for process, (index, time, f, value, line) in self._open.items():
            self._line = line
            try:
                mops = self._mops(f, value, (of_mop, index, index, process, "info", f))
                keys = self._assigned(value) if f in WITH_KEYS else None
            except Malformed as error:
                self._add_problem(str(error))
                continue
            # The result of its polls is unknown.
            sends = [mop for mop in mops if mop[_KIND] == "send"]
            self.mops += sends
            common = (of_op, self._line, index, index, process, "info", f, time)
            self.ops.append((*common, None, keys, None, None))
            if self._is_last:
                self._counts["open", "info"] += 1
                self._counts["pending", "info"] += len(sends)
        self._line = lines

    def summary(self) -> dict[str, Any]:
        """Return a summary of the split. Line numbers start at 0.

        Keys:
            lines, problem_count: the number of lines, and of invalid lines.
            first, last: the first and last index; None without events.
            problems: (line, message) pairs, at most MAX_PROBLEMS.
            keys: the first line with an integer key (int), and with a string key (str).
            counts: (category, type, number) triples. The categories are completed ops (op), their
                values (send, poll), ops that never complete (open) and their sends (pending).
            absent: (index, key, first offset, end offset or None) of each absent range.
        """
        return {
            "lines": self._line,
            "first": self._first_index,
            "last": None if self._first_index is None else self._last,
            "problems": self._problem_messages,
            "problem_count": self.problems,
            "keys": self._key_lines,
            "absent": self._absent,
            "counts": [(*counted, number) for counted, number in self._counts.items()],
        }

    def _add_problem(self, message: str) -> None:
        self.problems += 1
        if self.problems <= MAX_PROBLEMS:
            self._problem_messages.append((self._line, visible(message)))

    def _parse_line(self, line: bytes) -> None:
        event = _event(line)
        index, process = event.get("index"), event.get("process")
        f = event.get("f")
        is_ignored = process == "nemesis" or f in IGNORED
        if index is not None or not is_ignored:
            self._check_index(index)
        if is_ignored:
            if f == ABSENT:
                self._check_absent(index, event.get("value"))
            return
        if type(process) is not int or not -_LIMIT <= process < _LIMIT:
            raise Malformed(f"needs an integer process, but has {_json(process)}")
        time = event.get("time")
        if time is not None and (type(time) is not int or time >= _LIMIT):
            raise Malformed(f"needs an integer time in nanoseconds, but has {_json(time)}")
        if not isinstance(f, str) or f not in _KNOWN:
            raise Malformed(f"has f {_json(f)}: expected one of {', '.join(_KNOWN)}")
        kind = event.get("type")
        if kind == "invoke":
            self._invoke(event, time)
        elif kind in COMPLETIONS:
            self._complete(event, time)
        else:
            raise Malformed(f"has type {_json(kind)}: expected one of invoke, ok, fail, info")

    def _check_index(self, index: object) -> None:
        if type(index) is not int or not 0 <= index < _LIMIT:
            raise Malformed(f"needs a non-negative integer index, but has {_json(index)}")
        if index <= self._last:
            raise Malformed(f"has index {index} after {self._last}: indices must increase")
        if self._first_index is None:
            self._first_index = index
        self._last = index

    def _check_absent(self, index: int | None, value: object) -> None:
        if index is None or not isinstance(value, list) or not all(map(_is_range, value)):
            raise Malformed(
                f"needs an index and a list of [key, first offset, end offset or null] for "
                f"{ABSENT}, but has {_json(value)}"
            )
        self._absent += [(index, self._key(key), first, end) for key, first, end in value]

    def _invoke(self, event: Mapping[str, Any], time: int | None) -> None:
        index, process, f = event["index"], event["process"], event["f"]
        if process in self._open:
            raise Malformed(IN_FLIGHT % (process, self._open[process][0]))
        if process not in self._seen:
            self._seen.add(process)
            if not self._first:
                row = (schema.BEGIN, self._line, index, index, process, "info", f, time)
                self.ops.append((*row, None, None, None, None))
        self._open[process] = (index, time, f, event.get("value"), self._line)

    def _complete(self, event: Mapping[str, Any], time: int | None) -> None:
        index, process = event["index"], event["process"]
        kind, f, value = event["type"], event["f"], event.get("value")
        invoked = self._open.pop(process, None)
        if invoked is None and (process in self._seen or self._first):
            raise Malformed(NOT_INVOKED % process)
        self._seen.add(process)
        if invoked is not None and invoked[2] != f:
            raise Malformed(MISMATCHED_F % (f, process, invoked[2], invoked[0]))
        before = None if invoked is None else invoked[0]
        mops = self._mops(f, value, (schema.MOP, index, before, process, kind, f))
        for mop in mops:
            self._counts[mop[_KIND], kind] += len(mop[-1])
        self.mops += mops
        self._counts["op", kind] += 1
        keys = self._assigned(value) if f in WITH_KEYS else None
        log = event.get("rebalance-log")
        rebalanced = None if log is None else self._rebalanced(log)
        error = event.get("error")
        reason = None if error is None else error if isinstance(error, str) else _json(error)
        common = (process, kind, f, None if invoked is None else invoked[1], time)
        row = (schema.OP, None) if invoked else (schema.ORPHAN, self._line)
        self.ops.append((*row, index, before, *common, keys, rebalanced, reason))

    def _mops(self, f: str, value: object, head: _Head) -> list[Row]:
        if f not in WITH_MOPS:
            return []
        if not isinstance(value, list):
            raise Malformed(f"needs a list of micro-ops as its value, but has {_json(value)}")
        groups: list[Row] = []
        position = 0
        for number, mop in enumerate(value):
            name = mop[0] if isinstance(mop, list) and mop else None
            if name not in WITH_MOPS[f]:
                raise Malformed(f"has an invalid micro-op for a {f}: {_json(mop)}")
            if name == "send":
                groups.append((*head, number, position, "send", *self._send(mop)))
                position += 1
            elif len(mop) > 1 and mop[1] is not None:
                for key, offsets, values in self._poll(mop):
                    groups.append((*head, number, position, "poll", key, offsets, values))
                    position += len(values)
        return groups

    def _send(self, mop: list[Any]) -> tuple[str, Sequence[int | None], Sequence[int]]:
        if len(mop) != 3:
            raise Malformed(f'has {_json(mop)}: a send is ["send", key, value]')
        key, offset, sent = self._key(mop[1]), None, mop[2]
        if isinstance(sent, list) and len(sent) == 2:
            offset, sent = sent
            if offset is not None and (type(offset) is not int or not 0 <= offset < _LIMIT):
                raise Malformed(f"has an invalid offset: {_json(mop)}")
        if type(sent) is not int or not -_LIMIT <= sent < _LIMIT:
            raise Malformed(f"has a value that is not a 64-bit integer: {_json(mop)}")
        return key, (offset,), (sent,)

    def _poll(self, mop: list[Any]) -> Iterator[tuple[str, Sequence[int], Sequence[int]]]:
        if len(mop) != 2 or not isinstance(mop[1], dict):
            raise Malformed(f'has {_json(mop)}: a poll is ["poll", {{key: [[offset, value], …]}}]')
        for name, pairs in mop[1].items():
            key = self._keys.get(name) or self._name(name)
            if pairs or not isinstance(pairs, list):
                yield key, *_polled(name, pairs)

    def _key(self, key: object) -> str:
        if type(key) is int:
            known = self._integers.get(key)
            if known is None:
                known = self._integers[key] = str(key)
                self._key_lines.setdefault("int", self._line)
            return known
        if isinstance(key, str):
            self._key_lines.setdefault("str", self._line)
            return self._keys.get(key) or self._new_key(key)
        raise Malformed(f"has the key {_json(key)}: a key must be an integer or a string")

    def _name(self, name: str) -> str:
        # JSON object names are always strings, so only a non-numeric one implies string keys.
        if _INTEGER.fullmatch(name) is None:
            self._key_lines.setdefault("str", self._line)
        return self._new_key(name)

    def _new_key(self, key: str) -> str:
        if len(key) > MAX_OP_KEY_CHARS:
            raise Malformed(
                f"has a key of {len(key):,} characters, and the limit is {MAX_OP_KEY_CHARS}"
            )
        return self._keys.setdefault(key, key)

    def _assigned(self, value: object) -> list[str]:
        if not isinstance(value, list):
            raise Malformed(f"needs a list of keys as its value, but has {_json(value)}")
        return [self._key(key) for key in value]

    def _rebalanced(self, log: object) -> list[str]:
        if isinstance(log, dict) and log.keys() <= {"before", "during"}:
            # Some Jepsen clients log the rebalances before the op too.
            log = log.get("during") or []
        if not isinstance(log, list) or not all(isinstance(entry, dict) for entry in log):
            raise Malformed(
                f"has a rebalance-log that is not a list of {{keys: […]}}: {_json(log)}"
            )
        keys = {key for entry in log for key in self._assigned(entry.get("keys"))}
        return sorted(keys)


def _is_range(entry: object) -> bool:
    if not isinstance(entry, list) or len(entry) != 3:
        return False
    offsets = entry[1:2] if entry[2] is None else entry[1:]
    return all(type(offset) is int and 0 <= offset < _LIMIT for offset in offsets)


def _polled(name: str, pairs: Any) -> tuple[Sequence[int], Sequence[int]]:  # noqa: ANN401  (JSON)
    """Validate the [offset, value] pairs polled for a key, and return them as two sequences."""
    try:
        offsets, values = zip(*pairs, strict=True)
    except (TypeError, ValueError):
        raise Malformed(
            f"polled {_json(pairs)} of key {name}: not a list of [offset, value]"
        ) from None
    # Polled values make up most of a history, so validate them a column at a time.
    if (
        set(map(type, offsets)) | set(map(type, values)) == {int}
        and 0 <= min(offsets) <= max(offsets) < _LIMIT
        and -_LIMIT <= min(values) <= max(values) < _LIMIT
    ):
        return offsets, values
    for pair, offset, value in zip(pairs, offsets, values, strict=True):
        if type(value) is not int or not -_LIMIT <= value < _LIMIT:
            raise Malformed(
                f"polled a value that is not a 64-bit integer: {_json(pair)} of key {name}"
            )
        if type(offset) is not int or not 0 <= offset < _LIMIT:
            raise Malformed(f"polled an invalid offset: {_json(pair)} of key {name}")
    return offsets, values


def _event(line: bytes) -> Mapping[str, Any]:
    try:
        event = orjson.loads(line)
    except orjson.JSONDecodeError as error:
        raise Malformed(f"is not JSON ({error}): {_excerpt(line)}") from None
    if not isinstance(event, dict):
        raise Malformed(f"is not a JSON object: {_excerpt(line)}")
    return event


def _json(value: object) -> str:
    try:
        return _excerpt(orjson.dumps(value))
    except orjson.JSONEncodeError:
        # orjson parses 1,024 levels, but serialises only 254.
        raise Malformed("has a value that is nested too deeply") from None


def _excerpt(line: bytes) -> str:
    text = line.decode("utf-8", "replace").strip()
    return text if len(text) <= _EXCERPT_CHARS else f"{text[:_EXCERPT_CHARS]}…"
