"""Opens a user's file as text, and detects its format from the content."""

import gzip
import io
import re
import zlib
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any, Literal

from harness.core.support.user_text import encoding_of
from verifiers.op_history.file_summary import Problem
from verifiers.spark import storage
from verifiers.spark.errors import first_line

_HEAD_CHARS = 1 << 20
_SNIFFED_BYTES = 64
_GZIP = b"\x1f\x8b"
_CONTROL = re.compile(r"[\x00-\x06\x0e-\x1a]")
_EDN = re.compile(r"(?>(?:[\s,\[(]|;.*+|#[\w./:-]++)*)\{(?>(?:[\s,]|;.*+)*)[:#]")
_JSON_DOCUMENT = re.compile(r'\s*+(?:\[\s*+[{\]]|\{[ \t\r]*+\n\s*+")')
_OP_OR_TOOL = re.compile(
    r'(?P<op>"process"\s*+:)|"payload"\s*+:|"name"\s*+:\s*+'
    r'"(?:startup_complete|producer_send_|record_data|records_consumed|partitions_)'
)


class FormatError(ValueError):
    """A file cannot be read. The message completes "Line N …", or "The file …" without a line."""

    def __init__(self, line: int | None, message: str) -> None:
        super().__init__(message)
        self.line = line


class Unreadable(Exception):
    """A history cannot be converted."""

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem.words)
        self.problem = problem

    def __reduce__(self) -> tuple[object, ...]:
        return Unreadable, (self.problem,)


@dataclass(frozen=True, slots=True, kw_only=True)
class Source:
    """An open file.

    Attributes:
        syntax: "json" is an array or indented objects; "lines" is one JSON object per line.
        is_plain: uncompressed UTF-8 without a byte order mark, which Spark's tasks can split.
    """

    text: IO[str]
    syntax: Literal["edn", "json", "lines"]
    is_tool_log: bool
    is_plain: bool


@contextmanager
def opened(path: Path | str, *, file: str | None = None) -> Iterator[Source]:
    """Like `open_source`, but raises Unreadable. `file` names one of a history's files."""
    name = storage.name_of(path)
    try:
        if storage.kind_of(name) == "folder":
            words = "is a folder, but not a run folder" if file is None else "is a folder"
            raise Unreadable(Problem(line=None, words=words, file=file))
        with open_source(name) as source:
            yield source
    except FormatError as error:
        raise Unreadable(Problem(line=error.line, words=str(error), file=file)) from error
    except OSError as error:
        words = f"cannot be read: {error.strerror or first_line(error)}"
        raise Unreadable(Problem(line=None, words=words, file=file)) from error


@contextmanager
def open_source(name: str) -> Iterator[Source]:
    """Open a local or remote file. Raises FormatError if it is binary or a damaged archive."""
    try:
        with ExitStack() as stack:
            content: Any = stack.enter_context(storage.open_input(name))
            if not content.seekable():
                raise FormatError(None, "is a pipe: save its content to a file first")
            is_compressed = content.peek(len(_GZIP)).startswith(_GZIP)
            if is_compressed:
                content = stack.enter_context(gzip.GzipFile(fileobj=content))
            encoding = encoding_of(content.peek(_SNIFFED_BYTES))
            text = io.TextIOWrapper(content, encoding, "backslashreplace", newline="\n")
            head = stack.enter_context(text).read(_HEAD_CHARS)
            text.seek(0)
            yield _detected(text, head, is_plain=encoding == "utf-8" and not is_compressed)
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        raise FormatError(None, "is a truncated or damaged gzip file") from error


def _detected(text: IO[str], head: str, *, is_plain: bool) -> Source:
    if _CONTROL.search(head, 0, _SNIFFED_BYTES):
        raise FormatError(
            None,
            "is a binary file: expected JSON, EDN or the output of Kafka's verifiable tools, as "
            "text or gzip",
        )
    if _EDN.match(head):
        return Source(text=text, syntax="edn", is_tool_log=False, is_plain=is_plain)
    first = _OP_OR_TOOL.search(head)
    return Source(
        text=text,
        syntax="json" if _JSON_DOCUMENT.match(head) else "lines",
        is_tool_log=first is not None and not first["op"],
        is_plain=is_plain,
    )
