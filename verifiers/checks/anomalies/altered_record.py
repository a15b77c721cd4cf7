"""Records in the replicas of a compacted topic that differ from what was written."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.checks.replica_kinds import replica_details
from verifiers.facts.causes.matching import written


@checker(
    "altered-record",
    severity=Severity.DIFFERENT,
    one="record on a compacted replica differs from its send",
    many="records on compacted replicas differ from their sends",
)
def altered_record(wrong_records: DataFrame, replica_batches: DataFrame) -> DataFrame:
    """Find records that an in-sync replica stores otherwise than they were written.

    Kinds:

    - moved: it was acknowledged at another offset, `acked_offset`.
    - changed: its key differs, or whether it is a tombstone.
    - unsent: no producer sent it.
    - failed: its send was rejected.
    - order: its batch starts below `expected`, the end of the previous batch.

    Source: Kafka documentation, log compaction guarantees.
    """
    records = offences(
        wrong_records.where(F.col("problem").isNotNull()),
        time_ns="complete_ns",
        kind="problem",
        span=written("invoke_ns", "complete_ns"),
        detail=replica_details("key", "acked_offset"),
    )
    batches = offences(
        replica_batches.where(F.col("base_offset") < F.col("expected")),
        offset="base_offset",
        kind=F.lit("order"),
        detail=columns("expected", "segment", "position", brokers="broker"),
    )
    return records.unionByName(batches, allowMissingColumns=True)
