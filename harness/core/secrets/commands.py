"""Keep the passwords in a user's commands out of everything that is stored or printed.

Where a command enters the harness, each password is replaced by a placeholder such as
`{KC_SECRET_1A2B3C4D}`. Only the code that starts the command puts it back. The name depends on the
rest of the command and not on the password, so giving a command again fills in its stored copy.
So does an environment variable of that name.
"""

import os
import re
import zlib
from itertools import count

from harness.core.errors import UsageError
from harness.core.secrets.masking import DISTINCT_CHARS, MASKS
from harness.core.secrets.passwords import Spans, is_secret_name, password_spans, without_passwords

_PLACEHOLDER = re.compile(r"\{((KC_SECRET_[0-9A-F]{8})(?:_\d+)?)\}")
_passwords: dict[str, str] = {}


def hide_passwords(command: str, spans: Spans | None = None) -> str:
    """Return a command with placeholders, and mask its secrets in logs from now on.

    `spans` are the places of the passwords in a text that is not a command.
    """
    _mask_inherited(command)
    hidden, spans = command, password_spans(command) if spans is None else spans
    for number, (start, end) in enumerate(reversed(spans)):
        password = command[start:end]
        if _PLACEHOLDER.search(password):
            continue
        rest = f"{number} {without_passwords(command, spans)}".encode(errors="replace")
        name = _remember(f"KC_SECRET_{zlib.crc32(rest):08X}", password)
        hidden = f"{hidden[:start]}{{{name}}}{hidden[end:]}"
    for match in _PLACEHOLDER.finditer(hidden):
        MASKS.add_password(_password_of(match) or "")
    return hidden


def _remember(stem: str, password: str) -> str:
    """Return a password's name. Commands that differ only in it get numbered names."""
    names = (stem if number == 1 else f"{stem}_{number}" for number in count(1))
    return next(name for name in names if _passwords.setdefault(name, password) == password)


def _mask_inherited(command: str) -> None:
    """Mask the secrets in the environment. A short one counts only if the command names it."""
    named = re.findall(r"\$\{?(\w+)", command)
    for name, value in os.environ.items():
        MASKS.add_passwords_in(value)
        if is_secret_name(name) and (name in named or len(value) >= DISTINCT_CHARS):
            MASKS.add(name, value)


def _password_of(placeholder: re.Match[str]) -> str | None:
    name, stem = placeholder.groups()
    return _passwords.get(name) or os.environ.get(name) or _passwords.get(stem)


def with_passwords(command: str) -> str:
    """Return the command to execute. `require_passwords` checks that it will be complete."""
    return _PLACEHOLDER.sub(lambda match: _password_of(match) or match[0], command)


def placeholders_in(text: str) -> set[str]:
    """Return the names of the placeholders, without the numbers of `_remember`."""
    return {match[2] for match in _PLACEHOLDER.finditer(text)}


def password_variables() -> dict[str, str]:
    """Return the environment with which `with_passwords` works in a child process."""
    return dict(_passwords)


def require_passwords(commands: list[tuple[str, str]]) -> None:
    """Raise UsageError if a password is not known. Each command follows its flag."""
    lines = [
        f"The password in `{command}` was not stored: give {flag} again, with the same "
        f"{'header' if flag.endswith('header') else 'command'}, or set {' and '.join(names)}."
        for flag, command in dict.fromkeys(commands)
        if (names := [m[1] for m in _PLACEHOLDER.finditer(command) if not _password_of(m)])
    ]
    if lines:
        raise UsageError("\n".join(lines))
