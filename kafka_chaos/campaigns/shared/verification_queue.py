"""Verify finished runs in the background while the next run is in progress.

A run leaves the machine mostly idle. The verifier process has a lower priority, so that it does not
disturb the run's measurements.
"""

import logging
import os
import signal
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future, ProcessPoolExecutor
from concurrent.futures.process import BrokenProcessPool
from dataclasses import dataclass, field
from functools import partial
from multiprocessing import connection, get_context, parent_process
from typing import Generic, TypeVar

from harness.core.errors import EnvironmentBroken, KafkaChaosError, SparkEnded
from harness.core.support.text import VisibleFormatter
from harness.core.wait import first_done, waiting_for
from harness.host.niceness import VERIFIER_NICENESS, lower_priority
from harness.journals.run_dir import RunDir
from kafka_chaos.campaigns.shared.single_run import RunResult, verify_and_report

_TRIES = 2
"""The number of verifier processes that may die on a run before it is left without a verdict."""

T = TypeVar("T")
R = TypeVar("R")

Interpret = Callable[[RunResult, float], R]
"""Converts a verified run and its duration in seconds, including verification, to a result."""


def _start_process() -> Executor:
    return ProcessPoolExecutor(1, mp_context=get_context("spawn"), initializer=_prepare_process)


@dataclass(slots=True)
class _QueuedRun(Generic[T, R]):
    item: T
    submit: Callable[[Executor], "Future[R]"]
    future: "Future[R]"
    tries: int = 1


@dataclass(slots=True)
class VerificationQueue(Generic[T, R]):
    """Verifies runs one at a time, in order. `start` starts or restarts the verifier process."""

    master: str | None = None
    start: Callable[[], Executor] = _start_process
    _pool: Executor = field(init=False)
    _waiting: deque[_QueuedRun[T, R]] = field(default_factory=deque)

    def __post_init__(self) -> None:
        self._pool = self.start()

    def __len__(self) -> int:
        return len(self._waiting)

    def add(
        self,
        item: T,
        run_dir: RunDir,
        interpret: Interpret[R],
        *,
        seconds: float,
        on_result: Callable[[R], None] = lambda _: None,
    ) -> None:
        """Queue a run that took `seconds`; `item` is returned with its result.

        `interpret` is pickled for the verifier process. `on_result` is called from another thread
        as soon as the result exists.
        """
        self.add_task(item, partial(_verify, run_dir, interpret, seconds, self.master), on_result)

    def add_task(
        self, item: T, verify: Callable[[], R], on_result: Callable[[R], None] = lambda _: None
    ) -> None:
        """Queue any work for the verifier process."""

        def notify(done: "Future[R]") -> None:
            if not done.cancelled() and done.exception() is None:
                on_result(done.result())

        def submit(pool: Executor) -> "Future[R]":
            future = pool.submit(_in_worker, verify)
            future.add_done_callback(notify)
            return future

        try:
            future = submit(self._pool)
        except BrokenProcessPool:
            self._restart()
            future = submit(self._pool)
        self._waiting.append(_QueuedRun(item=item, submit=submit, future=future))

    def finished(self, *, leave: int) -> Iterator[tuple[T, R | KafkaChaosError]]:
        """Yield results or errors in order, waiting until at most `leave` runs remain queued.

        If the verifier process dies, the run is retried in a new process.
        """
        while len(self._waiting) > leave or (self._waiting and self._waiting[0].future.done()):
            first = self._waiting[0]
            result: R | KafkaChaosError
            try:
                with waiting_for("an earlier run to be verified"):
                    result = first_done([first.future]).result()
            except BrokenProcessPool:
                if first.tries < _TRIES:
                    self._restart()
                    first.tries += 1
                    continue
                result = EnvironmentBroken(
                    f"The verifier process exited {_TRIES} times on this run, possibly because it "
                    "ran out of memory. Retry with `kafka-chaos verify`."
                )
            except KafkaChaosError as error:
                result = error
            self._waiting.popleft()
            yield first.item, result

    def _restart(self) -> None:
        """Replace the dead verifier process and resubmit its unfinished runs."""
        self._pool.shutdown(wait=False)
        self._pool = self.start()
        for each in self._waiting:
            if isinstance(each.future.exception(), BrokenProcessPool):
                each.future = each.submit(self._pool)

    def close(self) -> None:
        """Stop the verifier process and drop the queued runs."""
        self._pool.shutdown(cancel_futures=True)


def _verify(run_dir: RunDir, interpret: Interpret[R], seconds: float, master: str | None) -> R:
    begin = time.monotonic()
    try:
        result = verify_and_report(run_dir, master=master)
    except SparkEnded as error:
        raise SparkEnded(f"{run_dir.name}: {error}") from error
    return interpret(result, seconds + time.monotonic() - begin)


def _in_worker(verify: Callable[[], R]) -> R:
    try:
        return verify()
    except SparkEnded as error:
        sys.stderr.write(f"{error}\n")
        sys.stderr.flush()
        # Spark cannot be restarted within a process, so exit and let the queue start a new one.
        os._exit(1)


def _prepare_process() -> None:
    """Lower the priority, leave Ctrl-C to the parent, and exit when the parent does."""
    os.setsid()
    lower_priority(VERIFIER_NICENESS)
    handler = logging.StreamHandler()
    handler.setFormatter(VisibleFormatter())
    logging.basicConfig(handlers=[handler])
    # The parent waits for the current verification to finish.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    threading.Thread(target=_end_with_parent, daemon=True).start()


def _end_with_parent() -> None:
    parent = parent_process()
    if parent is not None:
        connection.wait([parent.sentinel])
        # Spark's JVM exits when its standard input closes.
        os._exit(1)
