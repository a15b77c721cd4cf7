"""Makes text from the user, a broker or a client safe to display."""

import logging
import unicodedata

_LONGEST = 600
LONGEST_TEXT = 20_000
"""Maximum length of one value in a page, in characters."""

# Cf includes the bidirectional controls, which can make one text look like another.
_UNPRINTABLE = frozenset({"Cc", "Cf", "Cs", "Cn"})


def visible(text: str, longest: int = _LONGEST) -> str:
    """Return the text as one line of at most `longest` printable characters.

    A broker's log line or a topic's name must not move the cursor of a terminal, end a table row
    or make an XML file unreadable: control characters and lone surrogates become U+FFFD.
    """
    clean = "".join(map(_printable, text[: longest + 1]))
    return clean if len(clean) <= longest else clean[: longest - 1] + "…"


def visible_lines(text: str, longest: int = LONGEST_TEXT) -> str:
    """Apply `visible` to each line of the text, and keep the line breaks."""
    return "\n".join(visible(line, longest) for line in text.split("\n"))


class VisibleFormatter(logging.Formatter):
    """A log formatter that removes control characters. Only tracebacks keep their line breaks."""

    def formatMessage(self, record: logging.LogRecord) -> str:
        """Return the message as one line."""
        return visible(super().formatMessage(record), LONGEST_TEXT)

    def format(self, record: logging.LogRecord) -> str:
        """Return the message and its traceback, if any."""
        return visible_lines(super().format(record))


def _printable(character: str) -> str:
    if character in "\n\r\t":
        return " "
    return "\ufffd" if unicodedata.category(character) in _UNPRINTABLE else character
