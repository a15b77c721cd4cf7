"""Keys of a compacted topic that have a value although a tombstone deleted them."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker
from verifiers.checks.replica_kinds import key_span, replica_offences


@checker(
    "deleted-key-returned",
    severity=Severity.FALSE,
    one="deleted key has a value again",
    many="deleted keys have values again",
)
def deleted_key_returned(wrong_keys: DataFrame, cause_windows: DataFrame) -> DataFrame:
    """Find deleted keys of which an in-sync replica or a reader has a value and no tombstone.

    One row per key, at its tombstone. `found_offset` and `found_value` are the value that returned.
    `replica_offences` gives the kinds.

    Source: Kafka documentation, log compaction guarantees.
    """
    return replica_offences(
        wrong_keys.where(F.col("tombstone")),
        cause_windows,
        key_span(),
        *("key", "found_offset", "found_value"),
        time_ns="complete_ns",
    )
