"""Keeps variables that are set for a moment out of the processes that other threads start."""

import os
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

_LOCK = threading.Lock()
_ORIGINALS: dict[str, str | None] = {}


@contextmanager
def overridden(variables: Mapping[str, str]) -> Iterator[None]:
    """Set variables for a library that takes them only from `os.environ`."""
    with _LOCK:
        before = {name: os.environ.get(name) for name in variables}
        _ORIGINALS.update(before)
        os.environ.update(variables)
    try:
        yield
    finally:
        with _LOCK:
            for name, value in before.items():
                del os.environ[name]
                os.environ.update({} if value is None else {name: value})
                _ORIGINALS.pop(name, None)


def users_environment() -> dict[str, str]:
    """Return the variables as they are outside `overridden`."""
    with _LOCK:
        every = {**os.environ, **_ORIGINALS}
    return {name: value for name, value in every.items() if value is not None}
