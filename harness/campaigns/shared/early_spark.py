"""Starts Spark during a single run, so that the verification does not begin with a cold JVM."""

import inspect
import logging
import os
import tempfile
import threading
from dataclasses import replace
from pathlib import Path

from harness.core.scenario import Scenario
from harness.core.schedule import Checklist
from harness.core.support.progress import Progress
from harness.core.workload_hooks import workload_hooks
from harness.host.niceness import VERIFIER_NICENESS, lower_thread_priority
from verifiers.spark.session import TINY_ROWS, open_session
from verifiers.verdict.job import verify_all
from verifiers.verdict.warm_up import write_run

log = logging.getLogger(__name__)

_DELAY_S = 3.0
"""A run that cannot start fails within this time, and needs no Spark."""
_REHEARSAL_S = 45.0
"""A shorter run would end before the verification of a synthetic run does."""
_CASE_S = 10.0
_BROKERS_PER_CORE = 2
"""With more, Spark would take the CPU time that they need, so it starts at the final read."""


class EarlySpark:
    """Opens a local session and rehearses a verification during the faults, when the run waits.

    A user's program must not inherit the environment that Spark is started with, so with a program
    the session is opened while the cluster starts.
    """

    def __init__(self, scenario: Scenario) -> None:
        length_s = scenario.duration_s
        if isinstance(scenario.schedule, Checklist) and not scenario.schedule.rest:
            length_s = min(length_s, _CASE_S * len(scenario.schedule.cases))
        has_room = scenario.cluster.brokers <= _BROKERS_PER_CORE * (os.cpu_count() or 1)
        self._rehearses = has_room and length_s >= _REHEARSAL_S
        self._first_phase = "faults" if has_room else "final"
        self._has_program = workload_hooks(scenario.workload).application is not None
        self._is_open, self._has_load = threading.Event(), threading.Event()
        self._is_cancelled = threading.Event()
        self._thread = threading.Thread(target=self._warm_up, name="spark", daemon=True)

    def following(self, progress: Progress) -> Progress:
        """Return the callbacks with which a run also drives this."""

        def phase(name: str) -> None:
            if self._thread.ident is None:
                self._thread.start()
            if name == self._first_phase:
                self._has_load.set()
            progress.phase(name)

        def load_started(origin_ns: int) -> None:
            if self._has_program:
                self._is_open.wait()
            progress.load_started(origin_ns)

        return replace(progress, phase=phase, load_started=load_started)

    def cancel(self) -> None:
        """Begin no further work."""
        self._is_cancelled.set()
        self._has_load.set()

    def wait(self) -> None:
        """After `cancel`, wait until the session is free."""
        if self._thread.ident is not None:
            self._thread.join()

    def _warm_up(self) -> None:
        try:
            self._has_load.wait(_DELAY_S if self._has_program else None)
            if self._is_cancelled.is_set():
                return
            lower_thread_priority(VERIFIER_NICENESS)
            open_session()
            self._is_open.set()
            self._has_load.wait()
            if self._rehearses and not self._is_cancelled.is_set():
                with tempfile.TemporaryDirectory(prefix="kafka-chaos-warm-up-") as folder:
                    run = write_run(Path(folder, "run"), sent=TINY_ROWS)
                    # Its decorator would print that the user's run is waiting for Spark.
                    inspect.unwrap(verify_all)([run], say=log.debug)
        except Exception:
            log.debug("Spark was not warmed up.", exc_info=True)
        finally:
            self._is_open.set()
