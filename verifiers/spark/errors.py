"""Classifies Spark and storage errors, and shortens them to one line."""

import re

from py4j.protocol import Py4JJavaError
from pyspark.errors import PySparkException

SPARK_ERRORS = (PySparkException, Py4JJavaError)
"""Raised by a failed job. Py4JJavaError is used when Spark has no class for the cause."""

_LONGEST = 300
_UNREADABLE = re.compile(r"FAILED_READ_FILE|\bat org\.apache\.parquet\.|\bHistoryUnreadable\b")
_WORKER_ERROR = re.compile(r"\bHistoryUnreadable: (.+)")


def is_unreadable(error: Exception) -> bool:
    """Return whether a job failed because a history file could not be read."""
    return _UNREADABLE.search(str(error)) is not None


def first_line(error: BaseException) -> str:
    """Return the shortened first line of an error's message, or of its Java cause."""
    message = str(error)
    if isinstance(error, Py4JJavaError):
        # Py4J's own first line does not name the cause.
        message = error.java_exception.getMessage() or ""
    worker_error = _WORKER_ERROR.search(message)
    if worker_error is not None:
        return worker_error[1][:_LONGEST]
    return (message.strip().splitlines() or [type(error).__name__])[0][:_LONGEST]
