"""A streaming reader of EDN as Clojure prints it, which returns JSON values.

Keywords, symbols and characters become strings, lists and sets become lists, and tags are dropped.
The library edn-format takes 300 µs per op, holds the whole file, gives no line numbers for forms,
and rejects unregistered tags such as `#object[…]`.

Source: github.com/edn-format/edn.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

from verifiers.op_history.formats.source import FormatError

MAX_DEPTH = 200

_STRING_BODY = r'(?>(?:[^"\\]++|\\.)*)'
_NAME = r'[^\s,\[\]{}()";\\]'
_TOKEN = re.compile(
    rf'[\[\]{{}}()^]|#[{{_]|{_NAME}++|"{_STRING_BODY}"?|\\.{_NAME}*+|;[^\n]*+', re.DOTALL
)
_STRING_END = re.compile(f'{_STRING_BODY}"', re.DOTALL)
_ESCAPE = re.compile(r"\\(u[0-9a-fA-F]{4}|.)", re.DOTALL)
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "b": "\b", "f": "\f"}
_CHARACTERS = {"newline": "\n", "space": " ", "tab": "\t", "return": "\r"}
_CONSTANTS = {"nil": None, "true": True, "false": False}
_INTEGER = re.compile(r"[+-]?[0-9]{1,100}N?")
_DECIMAL = re.compile(r"[+-]?[0-9]++(?:\.[0-9]*+)?(?:[eE][+-]?[0-9]++)?M?")
_CLOSERS = {"[": "]", "(": ")", "{": "}", "#{": "}"}
_SHORT_DIGITS = 19
_LONG_LINE_CHARS = 1 << 20


@dataclass(slots=True)
class _Collection:
    """An open collection. `discards` counts the next forms that `#_` or `^` removes."""

    opener: str
    line: int
    items: list[Any] = field(default_factory=list)
    discards: int = 0


def read_edn(lines: Iterable[str]) -> Iterator[tuple[int, Any]]:
    """Yield each top-level form with its first line. A top-level vector or list yields its items.

    Raises FormatError if brackets or quotes do not match.
    """
    return _Reader().forms(lines)


class _Reader:
    def __init__(self) -> None:
        self._stack = [_Collection("", 0)]
        self._outer = self._stack[0]
        """The collection whose items are yielded."""

    def forms(self, lines: Iterable[str]) -> Iterator[tuple[int, Any]]:
        top = self._stack[-1]
        for number, tokens in _tokens(lines):
            for token in tokens:
                first, line = token[0], number
                value: Any
                if first == ":":
                    value = token[1:]
                elif token.isdecimal() and len(token) <= _SHORT_DIGITS:
                    value = int(token)
                elif first in "]})":
                    closed, top = top, self._close(token, number)
                    if closed is self._outer:
                        self._outer = top
                        continue
                    value = _as_map(closed.items) if closed.opener == "{" else closed.items
                    line = closed.line
                elif first in "[{(;^#" and not token.startswith("##"):
                    top = self._begin(token, number)
                    continue
                else:
                    value = _string(token[1:-1]) if first == '"' else _atom(token)
                if top.discards:
                    top.discards -= 1
                elif top is self._outer:
                    yield line, value
                else:
                    top.items.append(value)
        self._require_closed()

    def _begin(self, token: str, line: int) -> _Collection:
        """Apply a token that is not a value, and return the innermost open collection."""
        stack = self._stack
        if token in _CLOSERS:
            if len(stack) > MAX_DEPTH:
                raise FormatError(line, f"is nested more than {MAX_DEPTH} levels deep")
            stack.append(_Collection(token, line))
            if len(stack) == 2 and token in ("[", "(") and not stack[0].discards:
                self._outer = stack[1]
        elif token in ("#_", "^"):
            stack[-1].discards += 1
        return stack[-1]

    def _close(self, token: str, line: int) -> _Collection:
        closed = self._stack.pop()
        if not closed.opener:
            raise FormatError(line, f"has a {token} that closes nothing")
        if _CLOSERS[closed.opener] != token:
            raise FormatError(
                line, f"closes the {closed.opener} of line {closed.line} with {token}"
            )
        return self._stack[-1]

    def _require_closed(self) -> None:
        if unclosed := self._stack[1:]:
            form = next((form for form in unclosed if form is not self._outer), self._outer)
            raise FormatError(
                form.line, f"opens a {form.opener} that is never closed: the file may be truncated"
            )


def _tokens(lines: Iterable[str]) -> Iterator[tuple[int, Iterable[str]]]:
    """Yield the tokens of each line. A string may continue over several lines."""
    string: list[str] = []
    string_line = 0
    for number, line in enumerate(lines, 1):
        start = 0
        if string:
            end = _STRING_END.match(line)
            string.append(line if end is None else end[0])
            if end is None:
                continue
            yield string_line, ["".join(string)]
            string, start = [], end.end()
        if '"' not in line and len(line) < _LONG_LINE_CHARS:
            yield number, _TOKEN.findall(line, start)
            continue
        for match in _TOKEN.finditer(line, start):
            token = match[0]
            if token[0] == '"' and not _STRING_END.fullmatch(token, 1):
                string, string_line = [token], number
                break
            yield number, (token,)
    if string:
        raise FormatError(
            string_line, "opens a string that is never closed: the file may be truncated"
        )


def _as_map(items: list[Any]) -> dict[str, Any] | list[Any]:
    # Clojure prints some values unreadably, such as a keyword with a space. That is harmless in a
    # field that is ignored, so a map with an odd number of forms stays a list.
    if len(items) % 2:
        return items
    return {
        key if type(key) is str else str(key): value
        for key, value in zip(items[::2], items[1::2], strict=True)
    }


def _string(body: str) -> str:
    if "\\" not in body:
        return body
    text = _ESCAPE.sub(
        lambda m: chr(int(m[1][1:], 16)) if len(m[1]) > 1 else _ESCAPES.get(m[1], m[1]), body
    )
    # Joins surrogate pairs, and replaces lone surrogates.
    return text.encode("utf-16", "surrogatepass").decode("utf-16", "replace")


@lru_cache(maxsize=1024)
def _atom(token: str) -> object:
    """Return a constant, number or character. Symbols, ratios and `##Inf` stay text."""
    if token[0] == "\\":
        name = token[1:]
        return _string(token) if name[0] == "u" else _CHARACTERS.get(name, name)
    if _INTEGER.fullmatch(token):
        return int(token.removesuffix("N"))
    if _DECIMAL.fullmatch(token):
        return float(token.removesuffix("M"))
    return _CONSTANTS.get(token, token)
