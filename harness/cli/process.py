"""Signal handling and errors of the command-line process."""

import logging
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NoReturn

from harness.cli import console
from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA

INTERRUPTED = 130

was_interrupted = threading.Event()


def interrupt(*_: object) -> NoReturn:
    """Raise KeyboardInterrupt, and silence the errors with which libraries and threads react."""
    was_interrupted.set()
    logging.disable(logging.CRITICAL)
    threading.excepthook, sys.unraisablehook = lambda _: None, lambda _: None
    raise KeyboardInterrupt


@contextmanager
def stoppable(
    message: str = "SIGNAL: stopping the load, healing all faults and verifying the history. "
    "Send it again to heal and exit without verifying.",
    *,
    is_one_run: bool = False,
) -> Iterator[threading.Event]:
    """Yield an event that the first Ctrl-C or SIGTERM sets; a second signal interrupts at once.

    The first signal prints `message`, with the signal's name in place of SIGNAL. With
    `is_one_run`, it also interrupts the start of the cluster, when there is nothing to verify.
    """
    stop = threading.Event()

    def handle(number: int, _: object) -> None:
        if stop.is_set() or (is_one_run and console.is_cluster_starting.is_set()):
            stop.set()
            interrupt()
        stop.set()
        console.say(message.replace("SIGNAL", signal.Signals(number).name))

    before = {number: signal.signal(number, handle) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield stop
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


def error_document(kind: str, message: str, exit_code: int) -> dict[str, object]:
    """Return what --json prints for a command that ends with an error instead of a result."""
    is_unknown = exit_code == Verdict.UNKNOWN.exit_code
    return {
        "schema": SCHEMA,
        "verdict": Verdict.UNKNOWN.name if is_unknown else None,
        "error": message,
        "error_type": kind,
        "exit_code": exit_code,
    }


def is_wrong_usage(error: BaseException) -> bool:
    """If the error comes from the argument parser, print it and return True.

    Depending on its version, Typer bundles click or uses the installed one, so the exception
    class is matched by name.
    """
    show = getattr(error, "show", None)
    if show is None or "ClickException" not in {base.__name__ for base in type(error).__mro__}:
        return False
    show()
    return True
