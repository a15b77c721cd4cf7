"""Log directories that brokers took offline."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker
from verifiers.checks.failure_rows import logged_failures
from verifiers.facts.brokers.failures import Failure


@checker(
    "log-dir-offline",
    severity=Severity.DELAYED,
    one="log directory went offline",
    many="log directories went offline",
    skip_if_empty=("broker_failures",),
)
def log_dir_offline(broker_failures: DataFrame) -> DataFrame:
    """Find the log directories that a broker took offline before it began to shut down.

    `exception` and `frames` are those of the disk error that it logged before. The kind is
    `resources` if that shows a full or failed disk, or a lack of memory or handles, else `failed`.

    Source: KIP-112.
    """
    return logged_failures(Failure.DIRECTORY, broker_failures, "directory")
