"""Delivery counts that exceed the limit or do not increase."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import cause_details, explaining, seen, with_windows, written
from verifiers.facts.features.share_groups import deposed_leader, is_confirmed, lost_session
from verifiers.oracle.share_groups import LEADER_CHANGES


@checker(
    "share-delivery-count",
    severity=Severity.DISORDERED,
    one="delivery had a wrong delivery count",
    many="deliveries had wrong delivery counts",
)
def share_delivery_count(
    share_deliveries: DataFrame,
    share_partitions: DataFrame,
    share_pairs: DataFrame,
    cause_windows: DataFrame,
) -> DataFrame:
    """Find delivery counts outside 1 to the limit, and those that did not increase.

    The first is the kind "out-of-range". The others have one row per pair of deliveries, with the
    earlier one's count in `after_count`:

    - forgotten: the earlier delivery's release had been confirmed, so its count was stored.
    - inexact: a fault, an election or a lost share session may have discarded the earlier count.
    - repeated: neither.

    Source: KIP-932: each acquisition increments the count, a record is archived at the limit, and
    the count is not updated exactly once.
    """
    count, before = F.col("count"), F.col("before.count")
    out_of_range = share_deliveries.join(
        F.broadcast(share_partitions), ["topic", "partition"]
    ).where(~count.between(1, F.col("delivery_limit")))
    is_later = F.col("since_ns") > F.col("before.time_ns")
    not_increased = share_pairs.where((count == before) | (is_later & (count < before)))
    is_stored = (
        is_confirmed("before.result")
        & (F.col("before.ack") == "release")
        & (F.col("before.result_ns") < F.col("since_ns"))
    )
    span = written(F.least("since_ns", "before.since_ns"), "time_ns")
    cause = F.when(is_stored, deposed_leader("before.result_ns")).otherwise(
        F.coalesce(explaining(LEADER_CHANGES, span), lost_session(span))
    )
    kind = (
        F.when(F.col("event").isNotNull(), "inexact")
        .when(is_stored, "forgotten")
        .otherwise("repeated")
    )
    detail = columns("group", delivery_count="count")
    return offences(
        out_of_range, kind=F.lit("out-of-range"), detail=detail | columns("delivery_limit")
    ).unionByName(
        offences(
            with_windows(not_increased, cause_windows).withColumn("event", cause),
            kind=kind,
            span=seen("before.time_ns"),
            detail=detail
            | columns(after_process="before.process", after_count="before.count")
            | cause_details(F.col("event")),
        ),
        allowMissingColumns=True,
    )
