"""Settings of which a run has one value, so that a list or a repeated flag cannot add to it."""

import re
from collections.abc import Iterable, Sequence

from harness.app_records.templates import has_id
from harness.core.errors import UsageError
from harness.parsers.command_words import are_words, joined_command
from kafka_chaos.configuration.setting_text import several_values

COMMANDS = ("app", "app_feed", "app_dump", "app_setup", "client_cmd", "on_finish")
OF_PROGRAM = (
    "app",
    "app_service",
    "app_feed",
    "app_record",
    "app_dump",
    "app_key",
    "app_schema",
    "app_registry",
    "app_setup",
    "app_endpoint",
)
QUOTE_RECORD = (
    "app-record is text, and not a YAML mapping or list: quote it, as in "
    """app-record: '{"id": "{id}"}'."""
)
_LAUNCHER = re.compile(
    r"(.*/)?(python[\d.]*|java|node|npm|npx|ruby|php|go|dotnet|cargo|uv|poetry|mvn|(ba)?sh|env"
    r"|docker|psql|mysql|sqlite3|curl)"
)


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
    return joined_command(value, what=name.replace("_", "-"))
