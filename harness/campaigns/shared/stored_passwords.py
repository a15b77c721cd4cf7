"""Read the campaigns of releases that stored passwords as if they had stored placeholders."""

from typing import Any

from harness.configuration.secret_flags import hidden


def with_placeholders(part: Any, name: str = "") -> Any:  # noqa: ANN401 (JSON data)
    """Hide the passwords of every setting in a stored document. `name` is the part's key."""
    part = hidden("faults" if name == "fault" else name, part)
    if isinstance(part, dict):
        return {key: with_placeholders(value, key) for key, value in part.items()}
    if isinstance(part, list):
        match part:
            case [str(setting), list(values)] if name == "choices":
                return [setting, with_placeholders(values, setting)]
        return [with_placeholders(each, name) for each in part]
    return part
