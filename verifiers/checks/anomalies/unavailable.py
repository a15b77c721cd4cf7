"""Partitions that accepted no writes although enough brokers were up."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.facts.causes.time_limits import overdue


@checker(
    "unavailable",
    severity=Severity.DELAYED,
    one="gap without an acknowledgement was longer than the scenario allows",
    many="gaps without an acknowledgement were longer than the scenario allows",
    skip_if_empty=("availability_windows",),
)
def unavailable(sends: DataFrame, availability_windows: DataFrame) -> DataFrame:
    """Find gaps between acknowledgements that are longer than the scenario allows.

    The limit (`bound_s`) restarts when a fault is healed. A gap that outlasts the faults counts for
    as long as sends are pending or fail. time_ns is the start of the gap.
    Partitions without a known send are ignored.

    Source: the availability requirement of the run's scenario.
    """
    acked = sends.where((F.col("type") == "ok") & F.col("complete_ns").isNotNull()).select(
        "topic", "partition", F.col("complete_ns").alias("at_ns")
    )
    # Producers go on while the cluster recovers. A pause of theirs after that is no outage.
    tried = sends.where(F.col("partition").isNotNull())
    in_windows = tried.join(F.broadcast(availability_windows), "topic")
    is_pending = (F.col("invoke_ns") <= F.col("to_ns")) | (F.col("type") != "ok")
    last_ns = F.max(F.when(F.col("is_open") & is_pending, F.col("complete_ns")))
    windows = (
        in_windows.groupBy("topic", "partition", "from_ns", "to_ns", "bound_ns")
        .agg(last_ns.alias("last_ns"))
        .withColumn("to_ns", F.greatest("to_ns", "last_ns"))
    )
    is_demanded = F.col("at_ns").between(F.col("from_ns"), F.col("to_ns"))
    within = acked.join(F.broadcast(windows), ["topic", "partition"]).where(is_demanded)
    edges = windows.select("*", F.explode(F.array("from_ns", "to_ns")).alias("at_ns"))
    order = Window.partitionBy("topic", "partition", "from_ns").orderBy("at_ns")
    gaps = within.unionByName(edges).withColumn("since_ns", F.lag("at_ns").over(order))
    long = gaps.where(F.col("at_ns") - F.col("since_ns") > F.col("bound_ns"))
    return offences(
        long,
        time_ns="since_ns",
        span=overdue(
            until_ns=F.col("at_ns"),
            waited_s=(F.col("at_ns") - F.col("since_ns")) / 1e9,
            limit_s=F.col("bound_ns") / 1e9,
            has_succeeded=F.col("at_ns") < F.col("to_ns"),
        ),
        detail={
            "gap_s": F.round((F.col("at_ns") - F.col("since_ns")) / 1e9, 3),
            "bound_s": F.round(F.col("bound_ns") / 1e9, 3),
            "until_ns": F.col("at_ns"),
        },
    )
