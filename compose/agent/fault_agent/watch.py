"""Heal expired leases, so that a killed harness leaves no fault active."""

import signal
import threading
import time
from collections.abc import Sequence
from functools import partial

from fault_agent import AgentError
from fault_agent.actions import undo
from fault_agent.leases import Leases, UndoResult
from fault_agent.parallel import in_parallel
from fault_agent.registry import declarations

_POLL_S = 0.1
_RETRY_S = 1.0
_HEAD_START_S = 2.0
"""How long the watch waits for one lease before it starts on the next."""


def heal_lease(leases: Leases, name: str, *, is_shutdown: bool = False) -> list[UndoResult]:
    """Undo a lease's actions; at shutdown, skip kinds such as the restart of a JVM."""
    skipped = declarations().kept_on_shutdown if is_shutdown else set()
    return leases.undo(name, lambda action: action.kind not in skipped, undo)


def heal_leases(
    leases: Leases, names: Sequence[str], *, is_shutdown: bool = False
) -> list[UndoResult]:
    """Heal leases in parallel, because one may wait for another, as a write does for a thaw."""
    calls = [partial(heal_lease, leases, name, is_shutdown=is_shutdown) for name in names]
    return [result for results in in_parallel(calls) for result in results]


def stop_on_signals() -> threading.Event:
    """Return an event that SIGTERM and SIGINT set."""
    stop = threading.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stop.set())
    return stop


def watch(leases: Leases, stop: threading.Event) -> None:
    """Heal expired leases until `stop` is set, then heal the remaining ones."""
    attempts: dict[str, tuple[float, str]] = {}
    healing: dict[str, threading.Thread] = {}

    def attempt(name: str, last_errors: str) -> None:
        try:
            results = heal_lease(leases, name)
        except AgentError as error:
            results = [UndoResult(lease=name, action="lock", error=str(error))]
        errors = " ".join(result.error for result in results if result.error)
        # Log a repeated error only once.
        leases.record([r for r in results if not r.error or errors != last_errors])
        attempts[name] = (time.monotonic(), errors)

    while not stop.wait(_POLL_S):
        healing = {name: thread for name, thread in healing.items() if thread.is_alive()}
        for lease in leases.all():
            tried_at, last_errors = attempts.get(lease.id, (0.0, ""))
            is_due = time.monotonic_ns() >= lease.deadline_ns
            if is_due and lease.id not in healing and time.monotonic() >= tried_at + _RETRY_S:
                thread = threading.Thread(target=attempt, args=(lease.id, last_errors), daemon=True)
                healing[lease.id] = thread
                thread.start()
                thread.join(_HEAD_START_S)
    names = [lease.id for lease in leases.all()]
    leases.record(heal_leases(leases, names, is_shutdown=True))
