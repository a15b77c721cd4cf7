"""Turns the error that has ended a command into a message and an exit code."""

import errno
import os
import traceback
from pathlib import Path
from typing import Any

import typer

from harness.core.errors import (
    EnvironmentBroken,
    HealFailed,
    KafkaChaosError,
    NoSpace,
    UsageError,
    is_disk_full,
)
from harness.core.secrets.passwords import without_passwords
from harness.host.cache import is_in_cache, unusable_cache
from kafka_chaos.cli import console
from kafka_chaos.cli.process import CTRL_C, Ending, lost_reader, was_interrupted

_NOT_PERMITTED = (errno.EACCES, errno.EPERM, errno.EROFS)


def report_error(error: BaseException) -> Ending:
    """Print an error. That of a closed terminal or pipe is left to the caller."""
    if was_interrupted.is_set() and not isinstance(error, HealFailed):
        # Py4J and other libraries turn the interruption into errors of their own.
        error = KeyboardInterrupt()
    elif not isinstance(error, KafkaChaosError):
        error = _of_environment(error) or error
    if isinstance(error, KafkaChaosError):
        # A message about a malformed file or flag quotes it.
        kind, message = type(error).__name__, without_passwords(str(error))
        console.say(f"{kind}: {message}")
        ending = Ending(exit_code=error.exit_code, kind=kind, message=message)
        return ending if isinstance(error, HealFailed) else lost_reader() or ending
    if lost := lost_reader():
        # SIGHUP also ends Spark's JVM and other programs in the terminal's process group.
        return lost
    if isinstance(error, typer.Abort | KeyboardInterrupt):
        console.say(CTRL_C.message)
        return CTRL_C
    if _is_wrong_usage(error):
        parser_error: Any = error
        message = parser_error.format_message()
        return Ending(exit_code=UsageError.exit_code, kind=UsageError.__name__, message=message)
    console.say("".join(traceback.format_exception(error)).rstrip())
    console.say(f"Internal error in kafka-chaos ({type(error).__name__}): please report it.")
    message = f"{type(error).__name__}: {error}"
    return Ending(exit_code=KafkaChaosError.exit_code, kind="InternalError", message=message)


def _of_environment(error: BaseException) -> KafkaChaosError | None:
    """Return the error for a file that the machine does not let the command use, if it is one."""
    name = getattr(error, "filename", None)
    if is_disk_full(error):
        where = f" at {name}" if name else ""
        return NoSpace(f"A disk is full{where}: free some space, and repeat the command.")
    if not (isinstance(error, OSError) and isinstance(name, str | os.PathLike)):
        return None
    if is_in_cache(Path(name)):
        return unusable_cache(error)
    if error.errno == errno.ENAMETOOLONG:
        return UsageError(f"The path {str(name)[:80]}… is too long for a file.")
    if error.errno in _NOT_PERMITTED:
        return EnvironmentBroken(f"{name} cannot be used: {error.strerror}.")
    return None


def _is_wrong_usage(error: BaseException) -> bool:
    """If the error comes from the argument parser, print it and return True.

    Depending on its version, Typer bundles click or uses the installed one, so the exception
    class is matched by name.
    """
    show = getattr(error, "show", None)
    if show is None or "ClickException" not in {base.__name__ for base in type(error).__mro__}:
        return False
    show()
    return True
