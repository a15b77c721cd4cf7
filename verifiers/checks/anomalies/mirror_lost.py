"""Records that MirrorMaker has gone past, and that its target lacks."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.mirror.copies import lost


@checker(
    "mirror-lost",
    severity=Severity.LOST,
    one="record is missing from the mirror's target",
    many="records are missing from the mirror's target",
)
def mirror_lost(mirror_copies: DataFrame) -> DataFrame:
    """Find committed records without a copy, although a later one has one or the mirror was idle.

    One row per record. The kind is "deleted" if the target has deleted the start of the partition,
    and otherwise "skipped". The end of a partition that was not copied yet is no loss.

    Source: KIP-382; Kafka's documentation, Geo-Replication.
    """
    return offences(lost(mirror_copies), detail=columns("last_copied", target_start="start"))
