"""Escaping for all Markdown output (CommonMark with GitHub's tables, strikethrough and math).

Every result is one line, and is safe in a paragraph, a heading, a list item and a table cell.
"""

import re
from urllib.parse import quote

from harness.core.support.text import LONGEST_TEXT, visible

# An underscore between two letters or digits cannot be emphasis, so broker_kill stays readable.
_INLINE_SYNTAX = re.compile(r"[\\`*\[\]|~$#]|(?<![^\W_])_|_(?![^\W_])")
# The position of the character that would start a quote, a list, a rule or a heading underline.
_BLOCK_SYNTAX = re.compile(r"^(?=[>+=-])|^\d+(?=[.)](?: |$))")


class Markdown(str):
    """Text that is already Markdown, which `escape` returns unchanged.

    String operations return a plain `str`, so text that is joined to it is escaped as a whole.
    """

    __slots__ = ()


def escape(value: object, longest: int = LONGEST_TEXT) -> Markdown:
    """Return Markdown that renders as the value's text, shortened to `longest` characters."""
    if isinstance(value, Markdown):
        return value
    text = _one_line(value, longest).replace("&", "&amp;").replace("<", "&lt;")
    text = _INLINE_SYNTAX.sub(r"\\\g<0>", text)
    return Markdown(_BLOCK_SYNTAX.sub(r"\g<0>\\", text, count=1))


def code(value: object, longest: int = LONGEST_TEXT) -> Markdown:
    """Return the value's text as inline code."""
    text = _one_line(value, longest)
    # A code span has no escapes: a backtick would end it, and a pipe would end a table cell.
    if "`" in text or "|" in text:
        return Markdown(f"<code>{escape(text)}</code>")
    return Markdown(f"`{text}`" if text else "")


def link(label: object, path: str) -> Markdown:
    """Return a link to a relative path."""
    return Markdown(f"[{escape(label)}]({quote(path, errors='replace')})")


def _one_line(value: object, longest: int) -> str:
    # Leading spaces would start a code block, and spaces next to * would disable the emphasis.
    return visible(str(value), longest).strip()
