"""A streaming reader of a JSON array, or of objects that span lines."""

import json
import re
from collections.abc import Iterator
from typing import IO, Any

from harness.core.support.input_limits import MAX_OP_LINE_BYTES, MIB
from verifiers.op_history.formats.source import FormatError

_BLOCK_CHARS = 1 << 20
_SEPARATORS = re.compile(r"[\s,]*+")
_DECODER = json.JSONDecoder()


def read_json(text: IO[str]) -> Iterator[tuple[int, Any]]:
    """Yield each top-level value with its first line. A top-level array yields its items.

    Raises FormatError at the first syntax error.
    """
    buffer, start, line = "", 0, 1
    array_line: int | None = None
    while True:
        separators = _SEPARATORS.match(buffer, start)
        position = separators.end() if separators else start
        line += buffer.count("\n", start, position)
        start = position
        if start == len(buffer):
            buffer, start = text.read(_BLOCK_CHARS), 0
            if not buffer:
                break
        elif buffer[start] == ("[" if array_line is None else "]"):
            array_line = line if array_line is None else None
            start += 1
        else:
            try:
                value, end = _DECODER.raw_decode(buffer, start)
            except (ValueError, RecursionError) as error:
                is_too_long = len(buffer) - start > MAX_OP_LINE_BYTES
                if is_too_long or not (block := text.read(_BLOCK_CHARS)):
                    raise _invalid(error, line, buffer, start) from None
                buffer, start = buffer[start:] + block, 0
                continue
            yield line, value
            line += buffer.count("\n", start, end)
            start = end
    if array_line is not None:
        raise FormatError(array_line, "opens a [ that is never closed: the file may be truncated")


def _invalid(error: Exception, line: int, buffer: str, start: int) -> FormatError:
    if not isinstance(error, json.JSONDecodeError):
        return FormatError(line, "has a value that is nested too deeply, or a number too long")
    if error.pos - start > MAX_OP_LINE_BYTES - _BLOCK_CHARS:
        return FormatError(line, f"starts a value over the limit of {MAX_OP_LINE_BYTES // MIB} MiB")
    return FormatError(line + buffer.count("\n", start, error.pos), f"is not JSON ({error.msg})")
