"""Starts Spark during a single run, so that the verification does not begin with a cold JVM."""

import inspect
import logging
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from harness.core.scenario import Scenario
from harness.core.support.progress import Progress
from harness.core.workload_hooks import workload_hooks
from harness.host.idle_time import IdleTime
from harness.host.niceness import VERIFIER_NICENESS, lower_thread_priority
from harness.host.temporary import owned_folder
from verifiers.report import write_report
from verifiers.spark.calls import each_call_within
from verifiers.spark.session import TINY_ROWS, open_session
from verifiers.verdict.job import Report, verify_all
from verifiers.verdict.warm_up import write_run

log = logging.getLogger(__name__)

_WITH_LOAD = ("lanes", "steady")
"""A run that fails before these phases needs no Spark."""
_AFTER_LOAD = "final"


class _Cancelled(BaseException):
    """It is no `Exception`, because the verifier records those as the crash of a checker."""


class EarlySpark:
    """Opens a local session and rehearses a verification, while the machine has idle time."""

    def __init__(self, scenario: Scenario) -> None:
        self._has_program = workload_hooks(scenario.workload).application is not None
        self._idle, self._is_cancelled, self._has_ended = IdleTime(), False, False
        self._thread = threading.Thread(target=self._warm_up, name="spark", daemon=True)

    def following(self, progress: Progress) -> Progress:
        """Return the callbacks with which a run also drives this."""

        def phase(name: str) -> None:
            if name in _WITH_LOAD and self._thread.ident is None:
                self._thread.start()
            if name == _AFTER_LOAD:
                self._idle.is_free.set()
            progress.phase(name)

        return replace(progress, phase=phase)

    def cancel(self) -> None:
        """End the rehearsal at its next call to Spark."""
        self._is_cancelled = True
        self._idle.is_free.set()

    def wait(self) -> None:
        """After `cancel`, wait until the session is free."""
        if self._thread.ident is not None:
            self._thread.join()

    @contextmanager
    def _call(self) -> Iterator[None]:
        with self._idle.step():
            # Only once, so that the verifier can clean up.
            is_own = threading.current_thread() is self._thread and not self._has_ended
            if self._is_cancelled and is_own:
                self._has_ended = True
                raise _Cancelled
            yield

    def _warm_up(self) -> None:
        try:
            lower_thread_priority(VERIFIER_NICENESS)
            with suppress(_Cancelled), self._call():
                spark = open_session()
            if not self._has_ended:
                with suppress(_Cancelled), each_call_within(spark, self._call):
                    self._rehearse()
                spark.sql("RESET")
        except Exception:
            log.debug("Spark was not warmed up.", exc_info=True)

    def _rehearse(self) -> None:
        with owned_folder("warm-up") as folder:
            run = write_run(folder / "run", sent=TINY_ROWS, has_program=self._has_program)
            # Their decorators would print that the user's run is waiting.
            (report,) = inspect.unwrap(verify_all)([run], say=log.debug)
            if isinstance(report, Report) and not self._is_cancelled:
                inspect.unwrap(write_report)(run, report=report)
