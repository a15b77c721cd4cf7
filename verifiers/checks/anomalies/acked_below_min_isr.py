"""Sends that a leader acknowledged while its ISR was smaller than min.insync.replicas."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "acked-below-min-isr",
    severity=Severity.TOO_EARLY,
    one="send was acknowledged with too few replicas in sync",
    many="sends were acknowledged with too few replicas in sync",
    skip_if_empty=("small_isr_windows",),
)
def acked_below_min_isr(sends: DataFrame, small_isr_windows: DataFrame) -> DataFrame:
    """Find sends that were acknowledged while the ISR was smaller than min.insync.replicas.

    A send only counts if it started after the leader itself reported the small ISR, and was
    acknowledged before the ISR can have changed. Stale metadata or clock skew therefore cannot
    cause a false positive. `leader` and `isr` are certain from `short_from_ns` to `short_to_ns`.

    Source: Kafka documentation, min.insync.replicas; KIP-966.
    """
    acked = sends.where((F.col("type") == "ok") & F.col("invoke_ns").isNotNull())
    within = acked.join(F.broadcast(small_isr_windows), ["topic", "partition"]).where(
        (F.col("invoke_ns") >= F.col("from_ns"))
        & (F.col("complete_ns") <= F.col("to_ns"))
        & F.array_contains("producers", F.col("process"))
    )
    return offences(
        within,
        time_ns="complete_ns",
        detail=columns("leader", "isr", "invoke_ns", short_from_ns="from_ns", short_to_ns="to_ns"),
    )
