"""Sends that the log holds in the opposite order."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.journals.verdict import CAUSE
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import pair_details, pair_span


@checker(
    "nonmonotonic-send",
    severity=Severity.DISORDERED,
    one="send was logged before an earlier one",
    many="sends were logged before earlier ones",
    skip_if_empty=("reordered_sends",),
)
def nonmonotonic_send(reordered_sends: DataFrame, late_requests: DataFrame) -> DataFrame:
    """Find consecutive sends, not in one transaction, that the log has in reverse order.

    Sends without a known offset are ignored. One row per pair, for the later send. The kind is
    "lost" if the final read lacks either record, "duplicate" if either has several offsets (the
    last one counts), and otherwise "order". It is "late" instead of "order" if the earlier send has
    no acknowledged offset, and a fault held a Produce request of the producer between the two.

    Source: the nonmonotonic-send analysis of jepsen.tests.kafka.
    """
    held = (
        late_requests.where(F.col("api") == "Produce")
        .groupBy("process")
        .agg(F.collect_list(F.struct("held_ns", "held_by_ns", "cause")).alias("held"))
    )
    late = F.get(
        F.filter(
            "held",
            lambda each: (
                (F.col("kind") == "order")
                & (F.col("prev_unsettled_ns") <= each["held_by_ns"])
                & (each["held_ns"] <= F.col("complete_ns"))
            ),
        ),
        0,
    )
    return offences(
        reordered_sends.where(~F.col("internal")).join(F.broadcast(held), "process", "left"),
        kind=F.when(late.isNotNull(), "late").otherwise(F.col("kind")),
        offset="position",
        time_ns="complete_ns",
        span=pair_span(),
        detail=pair_details() | {CAUSE: late["cause"]},
    )
