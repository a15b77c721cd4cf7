"""Acknowledged records that are not in the final log."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, send_details
from verifiers.facts.causes.matching import MARKER_NS, written


@checker(
    "lost-write",
    severity=Severity.LOST,
    one="acknowledged record was lost",
    many="acknowledged records were lost",
    skip_if_empty=("missing_records",),
)
def lost_write(losses: DataFrame) -> DataFrame:
    """Find acknowledged records that the final read lacks, including at the end of the log.

    Only offsets that the final read definitely covered count; a record elsewhere is `unseen`, or
    may have been removed. Wherever it is, a record is lost if another one was acknowledged or
    finally read at its offset. One row per record, with the acknowledged offset (null with acks=0)
    and time. Details:

    - polled: how often consumers read the record before it was lost.
    - held_by, lacking, replaced_on: the brokers that have it on disk, lack it, or have another
      record at its offset.
    - cut_by, cut_to, cut_at_utc: the truncations that removed it, if any are known.
    - cut_epoch: the leader epoch that now covers its offset.
    - marker, marker_at: the marker that ends its transaction on disk.
    - lost_by: the first truncation known to be below it, or else the earliest possible cause.
    - cause_id: that cause's id in `loss_causes` of verdict.json.

    Kinds (null if the partition's leaders are unknown):

    - aborted: every replica has the record and an abort marker, but the commit was acknowledged.
    - unread: every replica has the record and no other at its offset, so the final read is wrong.
    - unexplained: nothing can have caused the loss.
    - destroyed: faults destroyed every copy that the acknowledgement guarantees.
    - last-known: a last known leader was elected without it.
    - divergent: a leader had another record at its offset, below the start of the leader's epoch.
    - partly-destroyed: faults destroyed the copy on a replica that became leader or may have, or a
      destroyed copy is the only possible cause.
    - explained: any other cause.

    Source: the lost-write analysis of jepsen.tests.kafka, with a final read as the authority;
    KIP-279 (divergent).
    """
    facts = columns(
        *("held_by", "lacking", "replaced_on", "cut_by", "cut_to", "cut_at_utc", "cut_epoch"),
        *("marker", "marker_at", "lost_by", "cause_id"),
    )
    # The marker that decides about a record is written after it.
    until_ns = F.col("complete_ns") + F.when(F.col("marker").isNull(), 0).otherwise(MARKER_NS)
    return offences(
        losses,
        time_ns="complete_ns",
        span=written(F.least("invoke_ns", "reused_ns"), until_ns),
        detail=send_details() | facts,
    )
