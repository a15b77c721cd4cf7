"""Rewrites op events from EDN, a JSON array or compressed lines as indexed JSON lines."""

import json
from array import array
from collections.abc import Iterator
from typing import IO, Any

import orjson

from harness.core.support.input_limits import MAX_OP_LINE_BYTES, MIB
from harness.history.op_history import ABSENT
from verifiers.op_history.formats.edn import read_edn
from verifiers.op_history.formats.json_stream import read_json
from verifiers.op_history.formats.origin import Origin
from verifiers.op_history.formats.source import FormatError, Source

_FIELDS = ("index", "time", "process", "type", "f", "value", "rebalance-log", "error")
_NO_INDEX = (None, -1)
"""Jepsen's Op record has index -1 until the history is indexed."""
_SUBSCRIBED = "The history has subscribe ops, so --subscribe applies, as in Jepsen's own checker."


def needs_rewriting(source: Source) -> bool:
    """Return False if Spark's tasks can parse the file as it is."""
    if not source.is_plain or source.syntax != "lines":
        return True
    try:
        _, first = next(_json_lines(source.text), (0, None))
    except FormatError:
        return False
    finally:
        source.text.seek(0)
    return isinstance(first, dict) and first.get("index") in _NO_INDEX


def rewrite_events(source: Source, output: IO[bytes]) -> Origin:
    """Write the events as an op history. They are numbered in order if the first has no index."""
    read = {"edn": read_edn, "json": read_json, "lines": _json_lines}[source.syntax]
    line_numbers = array("q")
    renumber: bool | None = None
    subscribed = False
    for line, event in read(source.text):
        if isinstance(event, dict):
            if renumber is None:
                renumber = event.get("index") in _NO_INDEX
            if renumber:
                event["index"] = len(line_numbers)
            subscribed |= source.syntax == "edn" and event.get("f") == "subscribe"
            output.write(_serialised(_essential(event), line))
        elif isinstance(event, bytes):
            output.write(event + b"\n")
        else:
            raise FormatError(line, "has a value that is not an op: expected a map of its fields")
        line_numbers.append(line)
    return Origin(
        format="edn" if source.syntax == "edn" else "json",
        lines=line_numbers[-1] if line_numbers else 0,
        line_numbers=line_numbers,
        subscribed=subscribed,
        notes=(_SUBSCRIBED,) if subscribed else (),
    )


def _json_lines(text: IO[str]) -> Iterator[tuple[int, Any]]:
    """Yield each line's object, or its bytes if it has none: the parser reports those."""
    for number, line in enumerate(iter(lambda: text.readline(MAX_OP_LINE_BYTES + 2), ""), 1):
        if len(line) > MAX_OP_LINE_BYTES + 1:
            raise FormatError(number, f"is longer than the limit of {MAX_OP_LINE_BYTES // MIB} MiB")
        if line.isspace():
            continue
        try:
            event = orjson.loads(line)
        except orjson.JSONDecodeError:
            event = None
        yield number, event if isinstance(event, dict) else line.rstrip().encode()


def _essential(event: dict[str, Any]) -> dict[str, Any]:
    """Drop what the parser ignores, such as stack traces and the values of nemesis ops."""
    if event.get("process") == "nemesis" and event.get("f") != ABSENT:
        return {"index": event.get("index"), "process": "nemesis"}
    return {name: event[name] for name in _FIELDS if name in event}


def _serialised(event: dict[str, Any], line: int) -> bytes:
    try:
        return orjson.dumps(event, option=orjson.OPT_APPEND_NEWLINE)
    except orjson.JSONEncodeError:
        # An integer over 64 bits, which is an error only in some fields.
        try:
            return f"{json.dumps(event)}\n".encode()
        except RecursionError:
            raise FormatError(line, "has a value that is nested too deeply") from None
