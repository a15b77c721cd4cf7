"""Offsets that MirrorMaker has translated wrongly."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "mirror-offset",
    severity=Severity.PASSED_OVER,
    one="offset was translated wrongly for the mirror's target",
    many="offsets were translated wrongly for the mirror's target",
)
def mirror_offset(mirror_wrong_offsets: DataFrame) -> DataFrame:
    """Find translations that do not fit the logs of the two clusters.

    One row per translation, at its offset in the source. With the kind "sync", the two offsets of
    an offset sync name different records. The other kinds would let a group skip a record, or lie
    beyond the end of the target: a "checkpoint", an offset that was synced to a "group", or the
    place at which a consumer has resumed after the "failover".

    Source: KIP-382 and KIP-545; the Javadoc of OffsetSyncStore.
    """
    return offences(
        mirror_wrong_offsets,
        offset="upstream",
        detail=columns("group", "skips", target_offset="downstream"),
    )
