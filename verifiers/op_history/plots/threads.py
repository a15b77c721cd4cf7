"""Groups processes into threads. After an INFO op, a Jepsen thread gets a new process number."""

from collections.abc import Sequence
from operator import itemgetter
from typing import NamedTuple

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from harness.core.support.grouping import by_key

MAX_PROCESSES = 2_000
"""In a history with more processes, each process is treated as a thread."""


class ProcessLifetime(NamedTuple):
    """Indices of a process's first invocation and last completion.

    `ended` means that its last op was INFO, so its thread needed a new process number.
    """

    process: int
    first: int
    last: int
    ended: bool


def threads_in(ops: DataFrame) -> dict[int, int]:
    """Return the thread count of each history for which it can be inferred, by run."""
    lifetimes = ops.groupBy("run", "process").agg(
        F.min("invoked").alias("first"),
        F.max("op").alias("last"),
        (F.max_by("type", "op") == "info").alias("ended"),
    )
    counted = lifetimes.withColumn("many", F.count("*").over(Window.partitionBy("run")))
    rows = (
        counted.where(F.col("many") <= MAX_PROCESSES)
        .select("run", *ProcessLifetime._fields)
        .collect()
    )
    counts = {
        run: threads_of([ProcessLifetime(*lifetime) for _, *lifetime in of_run])
        for run, of_run in by_key(rows, itemgetter("run")).items()
    }
    return {run: count for run, count in counts.items() if count is not None}


def threads_of(lifetimes: Sequence[ProcessLifetime]) -> int | None:
    """Return the smallest n for which processes p, p + n, p + 2n, … form one thread.

    Every process p ≥ n must start after process p − n ended. Returns None if no process replaced
    another.

    Source: after an INFO op, a Jepsen thread adds the thread count to its process number.
    """
    by_process = {lifetime.process: lifetime for lifetime in lifetimes}
    if not by_process or min(by_process) < 0:
        return None
    highest = max(by_process)
    for count in sorted(highest - process for process in by_process if process < highest):
        if all(
            _follows(by_process, lifetime, count)
            for lifetime in lifetimes
            if lifetime.process >= count
        ):
            return count
    return None


def _follows(by_process: dict[int, ProcessLifetime], lifetime: ProcessLifetime, count: int) -> bool:
    before = by_process.get(lifetime.process - count)
    return before is not None and before.ended and before.last < lifetime.first
