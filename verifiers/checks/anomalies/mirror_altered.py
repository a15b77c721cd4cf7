"""Copies that differ from the records of the mirror's source."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.mirror.copies import altered


@checker(
    "mirror-altered",
    severity=Severity.FALSE,
    one="record of the mirror's target does not match the source",
    many="records of the mirror's target do not match the source",
)
def mirror_altered(mirror_copies: DataFrame) -> DataFrame:
    """Find copies that the source does not have in that form or order.

    One row per record. The first matching kind applies:

    - phantom: the same partition of the source has no record with its value.
    - changed: its key, headers or timestamp differ.
    - aborted: its transaction was aborted, with `read_committed` or in exactly-once mode.
    - reordered: its first copy comes after that of a later record.

    Source: KIP-382; Kafka's documentation, Geo-Replication.
    """
    return offences(altered(mirror_copies), detail=columns(target_offset="first_copy"))
