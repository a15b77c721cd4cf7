"""Records that MirrorMaker has copied more than once."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.mirror.copies import repeated


@checker(
    "mirror-duplicate",
    severity=Severity.DIFFERENT,
    one="record was copied more than once",
    many="records were copied more than once",
)
def mirror_duplicate(mirror_copies: DataFrame) -> DataFrame:
    """Find records that a `read_committed` reader of the target gets more often than of the source.

    One row per record. The kind is MirrorMaker's mode: "at-least-once" or "exactly-once".

    Source: KIP-618; Kafka's documentation, Geo-Replication.
    """
    return offences(repeated(mirror_copies), detail=columns("last_copy", times="copies"))
