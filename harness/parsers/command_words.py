"""A command that a file gives as a list of its words."""

import re
import shlex
from collections.abc import Sequence

from harness.core.errors import UsageError

_NEEDS_SHELL = re.compile(r"[|&;<>]+|\$\{?\w+\}?")


def are_words(entries: Sequence[object]) -> bool:
    """Return whether a list has the words of one command, and not several commands."""
    if not entries or not all(isinstance(each, str | int | float) for each in entries):
        return False
    program, *arguments = map(str, entries)
    # As in [./old, ./new] and [worker, worker --safe].
    start = "./" if program.startswith("./") else program.rpartition("/")[0] or program
    are_programs = all(each.startswith(start) for each in arguments)
    return not (re.search(r"\s", program) or are_programs)


def joined_command(words: Sequence[object], *, what: str) -> str:
    """Return the shell command with these words. Raises UsageError, which names `what`."""
    # pyproject.toml may have booleans, and quotes would disable the shell's syntax.
    is_literal = not any(isinstance(e, bool) or _NEEDS_SHELL.fullmatch(str(e)) for e in words)
    if not (is_literal and are_words(words)):
        raise UsageError(f"Write {what} as one string, as you would in a shell.")
    return shlex.join(map(str, words))
