"""Coordinators that could not load their partitions."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.failure_rows import logged_failures
from verifiers.facts.brokers.failures import Failure


@checker(
    "coordinator-load-failed",
    severity=Severity.DELAYED,
    one="load of a coordinator's partition failed",
    many="loads of coordinators' partitions failed",
    skip_if_empty=("broker_failures",),
)
def coordinator_load_failed(broker_failures: DataFrame) -> DataFrame:
    """Find the failures to load a partition of an internal topic, which `log` names.

    The kind is the coordinator: `group`, `transaction` or `share`. It is `log-changed` instead if
    the exception is one that a truncation or deletion of the log causes, and `resources` for lack
    of memory, space or handles. A load that the broker abandons because it is no longer the leader
    is not reported.

    Source: CoordinatorRuntime, GroupMetadataManager and TransactionStateManager.
    """
    return logged_failures(Failure.LOAD, broker_failures, "log")
