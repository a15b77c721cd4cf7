"""Records that differ from what their producer sent, as read or as stored on a disk."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "corrupt-record",
    severity=Severity.FALSE,
    one="record was corrupt when read or on disk",
    many="records were corrupt when read or on disk",
)
def corrupt_record(polls: DataFrame, final: DataFrame, corrupt_batches: DataFrame) -> DataFrame:
    """Find records that differ from what their producer sent, as read or on disk.

    One row per corrupt read, with kind checksum, run, topic or format, and a null value if it
    cannot be decoded. One row per corrupt batch on disk, with kind "disk" if the replica was in the
    final ISR, otherwise "disk-out-of-sync".

    Source: Kafka documentation, message format: CRC-32C of v2 batches, CRC-32 before.
    """
    broken = F.col("problem").isNotNull()
    rows = polls.where(broken).withColumn("read_by", F.lit("consumer"))
    rows = rows.unionByName(final.where(broken).withColumn("read_by", F.lit("final read")))
    reads = offences(rows, kind="problem", detail=columns("read_by", "position", poll="op"))
    batches = offences(
        corrupt_batches,
        kind=F.when(F.col("in_sync"), "disk").otherwise("disk-out-of-sync"),
        detail=columns("broker", "problem", "segment", "position", "size", "last_offset"),
    )
    return reads.unionByName(batches)
