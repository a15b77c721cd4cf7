"""Validation of the JSON in a run folder, with errors that name the damaged file."""

from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, TypeVar, cast

from harness.core.errors import EnvironmentBroken, HistoryUnreadable, KafkaChaosError, UsageError

_Record = TypeVar("_Record")

_MALFORMED = (ArithmeticError, AttributeError, LookupError, OSError, TypeError, ValueError)


class InvalidFieldsError(ValueError):
    """A document does not match its record type. `keys` are the offending top-level keys."""

    def __init__(self, message: str, keys: frozenset[object]) -> None:
        super().__init__(message)
        self.keys = keys


def parse(record_type: type[_Record], document: object) -> _Record:
    """Convert JSON data to a record, ignoring unknown keys, or raise InvalidFieldsError."""
    # pydantic takes 0.1 s to import, which `plan` and `--help` must not pay.
    from pydantic import ValidationError

    try:
        record: _Record = type_adapter(cast("Hashable", record_type)).validate_python(document)
    except ValidationError as error:
        problems = error.errors()
        place = ".".join(map(str, problems[0]["loc"])) or "top level"
        keys = frozenset(key for problem in problems for key in problem["loc"][:1])
        raise InvalidFieldsError(f"{place}: {problems[0]['msg']}", keys) from error
    return record


@cache
def type_adapter(record_type: Any) -> Any:  # noqa: ANN401 (pydantic is imported lazily)
    from pydantic import TypeAdapter

    return TypeAdapter(record_type)


@contextmanager
def as_unreadable(problem: str, advice: str = "restore the file, or run again") -> Iterator[None]:
    """Turn an error caused by a malformed file into HistoryUnreadable. `problem` names the file."""
    try:
        yield
    except (*_MALFORMED, UsageError) as error:
        detail = str(error) if isinstance(error, InvalidFieldsError | UsageError) else repr(error)
        raise HistoryUnreadable(f"{problem} ({detail}): {advice}.") from error


def result_or_error(problem: str, action: Callable[[], _Record]) -> _Record | KafkaChaosError:
    """Run an action on one folder of a batch, and return its error so that the batch can continue.

    EnvironmentBroken is still raised, because it affects every folder.
    """
    try:
        with as_unreadable(problem, "restore the folder, or run again"):
            try:
                return action()
            except UsageError as error:
                return error
    except EnvironmentBroken:
        raise
    except KafkaChaosError as error:
        return error
