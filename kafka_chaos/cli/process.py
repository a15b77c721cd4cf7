"""Signal handling and errors of the command-line process."""

import logging
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import NoReturn

from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA
from kafka_chaos.cli import console
from kafka_chaos.cli.streams import protect_streams

INTERRUPTED = 130


@dataclass(frozen=True, slots=True, kw_only=True)
class Ending:
    """Why a command has ended without its result. `kind` is the `error_type` of --json."""

    exit_code: int
    kind: str
    message: str


CTRL_C = Ending(exit_code=INTERRUPTED, kind="Interrupted", message="Interrupted.")
CLOSED_TERMINAL = Ending(
    exit_code=129,
    kind="TerminalClosed",
    message="The command was stopped, because its terminal was closed (SIGHUP).",
)
CLOSED_PIPE = Ending(
    exit_code=141,
    kind="PipeClosed",
    message="The command was stopped, because the reader of its output has exited.",
)

was_interrupted = threading.Event()
_causes: list[Ending] = []
"""The first one counts: Ctrl-C also ends `tee`, and so closes the pipe."""
_stops: list[threading.Event] = []


def watch_process() -> None:
    """Handle Ctrl-C, a closed terminal and a closed pipe. An ignored signal stays ignored."""
    was_interrupted.clear()
    _causes.clear()
    protect_streams(_on_closed_pipe)
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, _on_ctrl_c)
    if signal.getsignal(signal.SIGHUP) is signal.SIG_DFL:
        signal.signal(signal.SIGHUP, _on_closed_terminal)


def lost_reader() -> Ending | None:
    """Return the closed terminal or pipe that has stopped the command, if one has."""
    return _causes[0] if _causes and _causes[0] is not CTRL_C else None


def _on_ctrl_c(*_: object) -> NoReturn:
    _causes.append(CTRL_C)
    interrupt()


def _on_closed_pipe() -> None:
    _causes.append(CLOSED_PIPE)
    for stop in _stops:
        stop.set()


def _on_closed_terminal(*_: object) -> None:
    # The shell and the kernel may each send the signal. A second one must not end the clean-up.
    if _causes:
        return
    _causes.append(CLOSED_TERMINAL)
    for stop in _stops:
        stop.set()
    if not _stops:
        interrupt()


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
    A closed terminal or pipe sets the event too.
    """
    if lost_reader():
        interrupt()
    stop, signals = threading.Event(), list[int]()

    def handle(number: int, _: object) -> None:
        signals.append(number)
        _causes.append(CTRL_C)
        stop.set()
        if len(signals) > 1 or (is_one_run and console.is_cluster_starting.is_set()):
            interrupt()
        console.say(message.replace("SIGNAL", signal.Signals(number).name))

    before = {number: signal.signal(number, handle) for number in (signal.SIGINT, signal.SIGTERM)}
    _stops.append(stop)
    try:
        yield stop
    finally:
        _stops.remove(stop)
        for number, handler in before.items():
            signal.signal(number, handler)


def error_document(ending: Ending) -> dict[str, object]:
    """Return what --json prints for a command that ends with an error instead of a result."""
    is_unknown = ending.exit_code == Verdict.UNKNOWN.exit_code
    return {
        "schema": SCHEMA,
        "verdict": Verdict.UNKNOWN.name if is_unknown else None,
        "error": ending.message,
        "error_type": ending.kind,
        "exit_code": ending.exit_code,
    }
