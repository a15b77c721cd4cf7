"""Keys of a compacted topic whose last value is missing."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker
from verifiers.checks.replica_kinds import key_span, replica_offences


@checker(
    "lost-last-value",
    severity=Severity.LOST,
    one="key lost its last value",
    many="keys lost their last values",
)
def lost_last_value(wrong_keys: DataFrame, cause_windows: DataFrame) -> DataFrame:
    """Find keys whose last acknowledged value an in-sync replica or the final read lacks or hides.

    One row per key, at that record. `found_offset` and `found_value` are the older record that
    counts instead, if any. `replica_offences` gives the kinds.

    Source: Kafka documentation, log compaction guarantees.
    """
    return replica_offences(
        wrong_keys.where(~F.col("tombstone")),
        cause_windows,
        key_span(),
        *("key", "found_offset", "found_value"),
        time_ns="complete_ns",
    )
