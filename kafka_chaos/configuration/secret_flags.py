"""Hide the passwords in settings as they are read, because campaigns store and print them."""

from collections.abc import Mapping
from typing import Any

from harness.app_records.templates import stored_header
from harness.core.app.stages import stored_stages
from harness.core.secrets.commands import hide_passwords
from kafka_chaos.configuration.descriptions import hide_fault_passwords
from kafka_chaos.configuration.stage_spellings import spelled_stages

SECRET_FLAGS = (
    "app",
    "stages",
    "app_feed",
    "app_dump",
    "app_setup",
    "app_registry",
    "client_cmd",
    "faults",
)
"""The settings that hold a run's commands."""
HEADER_FLAGS = ("app_header", "app_topic_header")

_CLIENT_COMMAND = "command:"


def hidden(name: str, value: Any) -> Any:  # noqa: ANN401 (any setting's value)
    """Return a setting's value with placeholders in place of passwords."""
    if name == "faults" and isinstance(value, Mapping):
        parameters = value.get("parameters")
        has_commands = isinstance(parameters, Mapping) and "breaks" in parameters
        return _in_description(value) if has_commands else value
    if name == "stages" and value is not None:
        return stored_stages(spelled_stages(value))
    if name in HEADER_FLAGS and isinstance(value, list | tuple):
        return type(value)(hidden(name, each) for each in value)
    if not isinstance(value, str):
        return value
    if name in HEADER_FLAGS:
        header, _, template = (part.strip() for part in value.partition("="))
        stored = stored_header(header, template)
        return value if stored == template else f"{header}={stored}"
    if name == "client" and value.startswith(_CLIENT_COMMAND):
        return _CLIENT_COMMAND + hide_passwords(value.removeprefix(_CLIENT_COMMAND).strip())
    if name == "faults":
        return hide_fault_passwords(value)
    return hide_passwords(value) if name in SECRET_FLAGS else value


def _in_description(part: object) -> object:
    if isinstance(part, Mapping):
        return {key: _in_description(value) for key, value in part.items()}
    return hide_passwords(part) if isinstance(part, str) else part
