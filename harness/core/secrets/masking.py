"""Remove known secrets from what a user's programs print."""

import json
import re
import shlex
from collections.abc import Mapping
from contextlib import suppress
from urllib.parse import unquote

from harness.core.secrets.passwords import is_secret_name, password_spans

_COMMONPLACE = re.compile(r"(?is).{0,3}|\d{1,5}|true|false")
"""Any log has such values, whatever the environment is."""
DISTINCT_CHARS = 8
"""A shorter value is replaced only where it is a whole word."""


class Masks:
    """Replaces values by `{hidden:NAME}`.

    Use it only for free text. A variable may equal a topic's name or a total, so it would corrupt
    evidence. `of_secrets` is for data that must not be stored with a password.
    """

    def __init__(self) -> None:
        self._names: dict[str, str] = {}
        self._ordinary: set[str] = set()
        self._compiled: tuple[list[str], re.Pattern[str], list[list[str]]] | None = None

    def __bool__(self) -> bool:
        return bool(self._names)

    def add(self, name: str, value: str) -> None:
        """Mask each line of a value, also as JSON and URLs spell it."""
        lines = [line.strip() for line in value.splitlines()]
        is_secret = name not in self._ordinary
        for line in lines:
            if line and (len(lines) == 1 or not _COMMONPLACE.fullmatch(line)):
                for spelling in (line, unquote(line)):
                    if self._names.setdefault(spelling, name) in self._ordinary and is_secret:
                        self._names[spelling] = name

    def add_password(self, written: str) -> None:
        """Mask a password that may have a shell's quotes."""
        self.add("password", written.strip("\\\"'"))
        with suppress(ValueError):
            self.add("password", " ".join(shlex.split(written)))

    def add_passwords_in(self, text: str) -> None:
        for start, end in password_spans(text):
            self.add_password(text[start:end])

    def add_environment(self, environment: Mapping[str, str]) -> None:
        """Mask the values of variables, and the passwords inside them."""
        for name, value in environment.items():
            if not is_secret_name(name):
                self._ordinary.add(name)
            if is_secret_name(name) or not _COMMONPLACE.fullmatch(value):
                self.add(name, value)
            self.add_passwords_in(value)

    def of_secrets(self) -> "Masks":
        """Return the masks without ordinary variables, and without values that any data has."""
        secrets = Masks()
        secrets._names = {
            value: name
            for value, name in self._names.copy().items()
            if name not in self._ordinary and not _COMMONPLACE.fullmatch(value)
        }
        return secrets

    def apply(self, text: str) -> str:
        if not self._names:
            return text
        if self._compiled is None or len(self._compiled[0]) != len(self._names):
            values = sorted(self._names, key=len, reverse=True)
            # The empty group after each value shows which one has matched.
            pattern = re.compile("|".join(f"{_pattern(v)}()" for v in values))
            self._compiled = values, pattern, [re.findall(r"[0-9A-Za-z]+", v) for v in values]
        values, pattern, words = self._compiled
        # Every spelling of a value has its letters and digits, which are far faster to look for.
        if not any(all(word in text for word in of_value) for of_value in words):
            return text
        return pattern.sub(
            lambda match: f"{{hidden:{self._names[values[(match.lastindex or 0) - 1]]}}}", text
        )

    def apply_to_bytes(self, content: bytes) -> bytes:
        return self.apply(content.decode(errors="surrogateescape")).encode(errors="surrogateescape")


def _pattern(value: str) -> str:
    spellings = re.sub(r"[^0-9A-Za-z]", lambda match: _spellings(match[0]), value)
    if len(value) >= DISTINCT_CHARS:
        return spellings
    # MySQL's clients take the password directly after -p, and a URL after an escape such as %3D.
    return rf"(?:(?<![^\W_])|(?<=-p)|(?<=%[23]\w)){spellings}(?![^\W_])"


def _spellings(character: str) -> str:
    """Libraries differ in which characters they escape, so each one may be escaped or not."""
    in_url = "".join(f"%{byte:02x}" for byte in character.encode(errors="replace"))
    escaped = {"/": r"\/", " ": "+"}.get(character) or json.dumps(character)[1:-1]
    forms = dict.fromkeys((in_url, escaped, f"\\u{ord(character):04x}", character))
    return f"(?i:{'|'.join(map(re.escape, forms))})"


MASKS = Masks()
"""The secrets of all commands and services that this process has been given."""
