"""Threads of brokers and controllers that ended with an exception."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.failure_rows import logged_failures
from verifiers.facts.brokers.failures import Failure


@checker(
    "dead-thread",
    severity=Severity.DELAYED,
    one="thread of a node died",
    many="threads of nodes died",
    skip_if_empty=("broker_failures",),
)
def dead_thread(broker_failures: DataFrame) -> DataFrame:
    """Find the threads whose death a node logged before it began to shut down.

    Kinds: `uncaught` (the handler for uncaught exceptions), `stopped` (a ShutdownableThread, such
    as a fetcher or the cleaner), `fatal-fault` (the fault handler that ends the process; `thread`
    then has its message) and `resources` (any of them, for lack of memory, space or handles).

    Source: KafkaThread, ShutdownableThread and ProcessTerminatingFaultHandler.
    """
    return logged_failures(Failure.THREAD, broker_failures, "thread")
