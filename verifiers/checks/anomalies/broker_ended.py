"""Unexpected exits of brokers, controllers and ZooKeeper."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "broker-ended",
    severity=Severity.DELAYED,
    one="node process exited unexpectedly",
    many="node processes exited unexpectedly",
    skip_if_empty=("node_exits",),
)
def broker_ended(node_exits: DataFrame) -> DataFrame:
    """Find node processes that exited although no injected fault stopped them.

    A fault that stops processes explains one exit per target, from its decision until it is healed.
    A fault that fails a disk explains one too: the heal's SIGKILL, or an exit after a logged disk
    error that left the node without a working log directory or metadata log.
    Exits before the clients start are ignored.

    Kinds: `exited` (any status), `crashed` (SIGSEGV, SIGABRT or similar), `killed` (SIGKILL),
    `terminated` (SIGTERM, SIGINT or SIGHUP), `no-space` (exited after logging a full disk),
    `registration-timeout` (exited after it could not register with the quorum or ZooKeeper),
    `deleted` (its pod was deleted or evicted) and `container` (the whole container stopped).
    time_ns is the latest possible exit time, and `said` holds the errors that the node logged
    before it.

    Source: the supervisor's record of exit statuses; KIP-112.
    """
    return offences(
        node_exits.where(F.col("kind").isNotNull()),
        time_ns="to_ns",
        detail=columns("node", "service", "status", "said"),
    )
