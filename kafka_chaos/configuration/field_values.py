"""Validate external values (flags, files, run.json) against the fields of a dataclass."""

import math
from collections.abc import Mapping
from dataclasses import fields
from functools import cache
from types import UnionType
from typing import Any, Literal, TypeVar, Union, get_args, get_origin, get_type_hints

from harness.core.errors import HistoryUnreadable, UsageError
from harness.core.support.input_limits import MAX_BY_FIELD, MAX_DURATION_S, MAX_INTEGER
from harness.journals.parsing import InvalidFieldsError, parse, type_adapter
from harness.parsers.spellings import matching_choice

T = TypeVar("T")


def field_values(kind: type, values: Mapping[str, Any], *, owner: str) -> dict[str, Any]:
    """Convert values to the types of a dataclass's fields, dropping those that are None.

    Strings are parsed ("5", "on") and lists become tuples. An unknown field or an invalid value
    raises UsageError, whose message starts with `owner` ("The fault gc_pause").
    """
    given = {name: value for name, value in values.items() if value is not None}
    if not given:
        return {}
    # Imported here because pydantic takes 0.1 s to import.
    from pydantic import ValidationError

    hints = _hints(kind)
    known = [field.name for field in fields(kind)]
    unknown = sorted(set(given) - set(known))
    if unknown:
        raise UsageError(
            f"{owner} has no {', '.join(unknown)}; it has {', '.join(sorted(known)) or 'nothing'}."
        )
    typed = {}
    for name, value in given.items():
        spelt = matching_choice(value, choices_of(hints[name])) if isinstance(value, str) else value
        try:
            typed[name] = type_adapter(hints[name]).validate_python(spelt)
        except ValidationError as error:
            reasons = dict.fromkeys(
                entry["msg"].replace("Input should", "it should") for entry in error.errors()
            )
            raise UsageError(f"{owner}: {name}={value!r}: {'; '.join(reasons)}.") from error
        _check_limit(name, typed[name], owner=owner)
    return typed


def choices_of(hint: Any) -> list[str]:  # noqa: ANN401 (a type)
    """Return the texts that a `Literal` or `bool` field accepts, whether or not it is optional."""
    if get_origin(hint) in (Union, UnionType):
        kinds = [kind for kind in get_args(hint) if kind is not type(None)]
        return choices_of(kinds[0]) if len(kinds) == 1 else []
    if get_origin(hint) is Literal:
        return [value for value in get_args(hint) if isinstance(value, str)]
    return ["on", "off"] if hint is bool else []


def _check_limit(name: str, value: object, *, owner: str) -> None:
    if isinstance(value, float) and not math.isfinite(value):
        raise UsageError(f"{owner}: {name}={value!r}: it should be a finite number.")
    limit = MAX_BY_FIELD.get(name, MAX_DURATION_S if name.endswith("_s") else MAX_INTEGER)
    if isinstance(value, (int, float)) and value > limit:
        raise UsageError(f"{owner}: {name}={value!r}: the limit is {limit:,}.")


def read_dataclass(kind: type[T], document: Mapping[str, Any]) -> T:
    """Build a dataclass from a JSON object, ignoring extra keys. Raises HistoryUnreadable."""
    try:
        return parse(kind, dict(document))
    except InvalidFieldsError as error:
        raise HistoryUnreadable(f"{document} is not a valid {kind.__name__}: {error}") from error


_hints = cache(get_type_hints)
