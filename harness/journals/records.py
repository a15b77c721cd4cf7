"""Converts the records of journals to JSON data."""

from collections.abc import Mapping, Set
from dataclasses import field, fields, is_dataclass
from typing import Any

_WRITTEN_WITH = "written_with"


def optional(written_with: str = "") -> Any:  # noqa: ANN401 (as `dataclasses.field`)
    """Return a field whose key is left out while it is None, as is the field `written_with`."""
    return field(default=None, metadata={_WRITTEN_WITH: written_with})


def as_json(value: object) -> Any:  # noqa: ANN401 (a JSON value)
    """Return a value as JSON data. Records become objects, and sets become sorted lists."""
    if is_dataclass(value):
        return {
            each.name: as_json(getattr(value, each.name))
            for each in fields(value)
            if _WRITTEN_WITH not in each.metadata
            or getattr(value, each.name) is not None
            or getattr(value, each.metadata[_WRITTEN_WITH], None) is not None
        }
    if isinstance(value, Mapping):
        return {key: as_json(entry) for key, entry in value.items()}
    if isinstance(value, list | tuple | Set):
        return [as_json(entry) for entry in (sorted(value) if isinstance(value, Set) else value)]
    return value
