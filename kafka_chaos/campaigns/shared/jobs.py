"""Execute several runs of a campaign at once, each on its own cluster."""

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from typing import Generic, TypeVar

from harness.cluster.pool import ClusterPool
from harness.core.errors import KafkaChaosError
from harness.core.support.progress import Say
from harness.core.wait import first_done
from harness.host.cores import usable_cores
from harness.journals.run_dir import RunDir

_CORES_PER_JOB, _GIB_PER_JOB = 4, 8

T = TypeVar("T")


def default_jobs(cores: int | None = None, memory_gib: float | None = None) -> int:
    """Return how many clusters fit on a machine, by default this one, with their clients."""
    if cores is None:
        cores = int(usable_cores())
    if memory_gib is None:
        memory_gib = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    # The kernel reserves a little of the nominal memory.
    return max(1, min((cores or 1) // _CORES_PER_JOB, int((memory_gib + 1) // _GIB_PER_JOB)))


@dataclass(frozen=True, slots=True)
class Executed(Generic[T]):
    """A finished job: its run, or the error that prevented the run."""

    item: T
    outcome: RunDir | KafkaChaosError
    seconds: float


class Jobs(Generic[T]):
    """Executes up to `count` runs at a time. Each job keeps its cluster for its next run.

    A single job runs in the calling thread, where a second signal can interrupt it.
    """

    def __init__(self, count: int) -> None:
        self.count = count
        self._pools = [ClusterPool(keeps=True) for _ in range(count)]
        self._free = list(self._pools)
        self._threads = ThreadPoolExecutor(count, "job")
        self._running: dict[Future[Executed[T]], ClusterPool] = {}

    def start(self, item: T, execute: Callable[[ClusterPool], RunDir]) -> None:
        """Start a run. A job must be free: `finished` must have left fewer than `count`."""
        pool = self._free.pop()

        def timed() -> Executed[T]:
            begin = time.monotonic()
            outcome: RunDir | KafkaChaosError
            try:
                outcome = execute(pool)
            except KafkaChaosError as error:
                outcome = error
            return Executed(item, outcome, time.monotonic() - begin)

        future: Future[Executed[T]]
        if self.count == 1:
            future = Future()
            future.set_result(timed())
        else:
            future = self._threads.submit(timed)
        self._running[future] = pool

    def finished(self, *, leave: int) -> Iterator[Executed[T]]:
        """Yield the finished jobs, waiting until at most `leave` are running."""
        while len(self._running) > leave or any(future.done() for future in self._running):
            future = first_done(self._running)
            self._free.append(self._running.pop(future))
            yield future.result()

    def close(self, *, say: Say) -> None:
        """Wait for the runs in progress, and remove every cluster."""
        self._threads.shutdown()
        for pool in self._pools:
            pool.close(say=say)
