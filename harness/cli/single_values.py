"""Settings of which a run has one value, so that a list or a repeated flag cannot add to it."""

import re
import shlex
from collections.abc import Iterable, Sequence

from harness.app_records.templates import has_id
from harness.configuration.setting_text import several_values
from harness.core.errors import UsageError

COMMANDS = ("app", "app_feed", "app_dump", "app_setup", "client_cmd", "on_finish")
OF_PROGRAM = (
    "app", "app_service", "app_feed", "app_record", "app_dump", "app_key", "app_schema",
    "app_registry", "app_setup", "app_endpoint",
)  # fmt: skip
QUOTE_RECORD = (
    "app-record is text, and not a YAML mapping or list: quote it, as in "
    """app-record: '{"id": "{id}"}'."""
)
_LAUNCHER = re.compile(
    r"(.*/)?(python[\d.]*|java|node|npm|npx|ruby|php|go|dotnet|cargo|uv|poetry|mvn|(ba)?sh|env"
    r"|docker|psql|mysql|sqlite3|curl)"
)


def are_words(entries: Sequence[object]) -> bool:
    """Return whether a list has the words of one command, and not several commands."""
    if not entries or not all(isinstance(each, str | int | float) for each in entries):
        return False
    program, *arguments = map(str, entries)
    # As in [./old, ./new] and [worker, worker --safe].
    start = "./" if program.startswith("./") else program.rpartition("/")[0] or program
    are_programs = all(each.startswith(start) for each in arguments)
    return not (re.search(r"\s", program) or are_programs)


def cannot_be_commands(entries: Sequence[object]) -> bool:
    """As `are_words`, for a night file, where a list names alternatives unless that is absurd."""
    has_option = any(str(each).startswith("-") for each in entries)
    return are_words(entries) and (has_option or bool(_LAUNCHER.fullmatch(str(entries[0]))))


def are_templates(entries: Iterable[object]) -> bool:
    """Return whether a list's entries or a mapping's keys are each a value of --app-record."""
    return all(isinstance(each, str) and (has_id(each) or each[:1] == "@") for each in entries)


def single_value(name: str, value: object) -> object:
    """Return a file's value, with a command's words joined. Raises UsageError for other lists."""
    if not isinstance(value, list) or name not in (*COMMANDS, *OF_PROGRAM):
        return value
    if name == "app_record":
        raise UsageError(QUOTE_RECORD)
    if len(value) <= 1:
        return value
    if name not in COMMANDS:
        raise several_values(name)
    # pyproject.toml may have booleans, and quotes would disable the shell's syntax.
    needs_shell = re.compile(r"[|&;<>]+|\$\{?\w+\}?")
    is_literal = not any(isinstance(e, bool) or needs_shell.fullmatch(str(e)) for e in value)
    if not (is_literal and are_words(value)):
        raise UsageError(f"Write {name.replace('_', '-')} as one string, as you would in a shell.")
    return shlex.join(map(str, value))
