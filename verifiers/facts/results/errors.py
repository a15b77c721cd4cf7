"""Explains why Spark could not execute a user's query."""

import re
from collections.abc import Iterator
from contextlib import contextmanager

from pyspark.errors import ParseException

from harness.core.errors import UsageError
from verifiers.spark.errors import SPARK_ERRORS, first_line, is_unreadable

_CERTAIN = re.compile(r"UNRESOLVED_ROUTINE|WRONG_NUM_ARGS|MISSING_(AGGREGATION|GROUP_BY)")
_UNRESOLVED = r"UNRESOLVED_(?:COLUMN.*? name|USING.*? column) (?:`[^`]*`\.)*`([^`]*)` "
_CONVERSION = re.compile(
    r"\[(CAST_INVALID_INPUT|CAST_OVERFLOW|CONVERSION_INVALID_INPUT|CANNOT_PARSE_TIME|INVALID_FORMAT"
    r"\.MISMATCH_INPUT|MALFORMED_RECORD_IN_PARSING|NUMERIC_VALUE_OUT_OF_RANGE|INVALID_VARIANT_CAST)"
)
_LONGEST = 200
_LIMITS = {
    "StackOverflowError": "It is nested too deeply for Spark. Use fewer levels of brackets and "
    "subqueries, and IN in place of a long chain of OR.",
    "OutOfMemoryError": "It needs more memory than Spark has. Check the conditions of its joins.",
}


class QueryError(UsageError):
    """Spark has rejected the query `subject`.

    Attributes:
        column: the name that it did not find, if that is the error.
        is_certain: no other columns could avoid the error.
        is_conversion: the query is valid, but could not convert a value.
    """

    def __init__(self, subject: str, error: Exception) -> None:
        text = str(error)
        limit = next((reason for name, reason in _LIMITS.items() if name in text), "")
        line = first_line(error)
        if line.endswith(":"):
            # The cause is on the next line.
            line += " " + text.partition(line)[2].strip().partition("\n")[0][:_LONGEST]
        self.reason = limit or re.sub(r"^\[[A-Z_.]+\] |SQLSTATE.*", "", line).strip()
        if re.search(r"DATETIME_PATTERN|DateTimeFormatter", text):
            self.reason += " Spark's patterns are Java's, such as 'yyyy-MM-dd HH:mm:ss'."
        super().__init__(f"{subject} fails: {self.reason}")
        column = re.search(_UNRESOLVED, text)
        self.subject, self.column = subject, column[1] if column else None
        self.is_certain = isinstance(error, ParseException) or bool(limit or _CERTAIN.search(text))
        self.is_conversion = bool(_CONVERSION.search(text))


@contextmanager
def failure_of(subject: str) -> Iterator[None]:
    """Turn an error of Spark into a QueryError, unless a table cannot be read."""
    try:
        yield
    except SPARK_ERRORS as error:
        if is_unreadable(error):
            raise
        raise QueryError(subject, error) from error
