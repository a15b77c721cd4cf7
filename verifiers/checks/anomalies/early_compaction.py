"""Records that were missing from a compacted topic before the cleaner was free to remove them."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import written


@checker(
    "early-compaction",
    severity=Severity.PASSED_OVER,
    one="record was compacted too early",
    many="records were compacted too early",
)
def early_compaction(early_skips: DataFrame) -> DataFrame:
    """Find records that a consumer did not receive although nothing permitted their removal yet.

    Until `removable_ns`, no later record of the key had been sent, a tombstone was younger than
    `delete.retention.ms`, or the record was younger than `min.compaction.lag.ms`. One row per
    record, at the time when `reader` first passed its offset.

    Source: Kafka documentation, log compaction guarantees; KIP-58.
    """
    return offences(
        early_skips,
        span=written("invoke_ns", "complete_ns"),
        detail=columns("key", "reader", "removable_ns"),
    )
