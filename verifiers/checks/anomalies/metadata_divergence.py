"""Committed records of the KRaft metadata log on which the voters disagree."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "metadata-divergence",
    severity=Severity.DIFFERENT,
    one="comparison of the voters' metadata logs did not show agreement",
    many="comparisons of the voters' metadata logs did not show agreement",
    skip_if_empty=("voter_logs",),
)
def metadata_divergence(voter_logs: DataFrame) -> DataFrame:
    """Find voters whose metadata logs differ below their high watermarks.

    `committed` is the first offset at which two copies have different batches, with the number of
    such `batches`. A node that learns of a difference exits, and truncates it away after a restart,
    so its logged refusal to truncate is reported as `truncation`. An `unread` voter was running,
    and could not be compared.

    Source: KIP-595; state machine safety in Raft.
    """
    kind = F.col("kind")
    copy = F.format_string("node %d: epoch %d, CRC %d", "node", "epoch", "crc")
    differences = (
        voter_logs.where(kind.isNull() & (F.col("offset") < F.col("high_watermark")))
        .groupBy("topic", "offset")
        .agg(
            F.collect_set(F.struct("epoch", "crc")).alias("versions"),
            F.array_join(F.array_sort(F.collect_list(copy)), "; ").alias("copies"),
        )
        .where(F.size("versions") > 1)
        .groupBy("topic")
        .agg(
            F.min("offset").alias("offset"),
            F.min_by("copies", "offset").alias("copies"),
            F.count("*").alias("batches"),
        )
    )
    return offences(
        differences, kind=F.lit("committed"), detail=columns("copies", "batches")
    ).unionByName(
        offences(
            voter_logs.where(kind.isNotNull()), detail=columns("node", "high_watermark", "why")
        )
    )
