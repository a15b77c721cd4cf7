"""Offset commits that a coordinator accepted from a member that had been replaced."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import seen
from verifiers.facts.features.ownership import GROUP_PARTITION
from verifiers.facts.history.event_details import decoded


@checker(
    "fenced-commit",
    severity=Severity.FALSE,
    one="offset commit was accepted from a member that had been replaced",
    many="offset commits were accepted from members that had been replaced",
)
def fenced_commit(ownerships: DataFrame, events: DataFrame) -> DataFrame:
    """Find accepted commits that enclose another member's, within one assignment.

    A member was assigned a partition. Another member then requested a commit as its owner, and got
    it acknowledged. After that, the first member requested a commit, which was acknowledged too.
    The coordinator must have rejected one of the two. One row per later commit; `committed_by` made
    the other one, at `committed_ns`.

    Source: KIP-1251 (motivation) for both protocols: the generation or member epoch of a commit
    fences members whose partitions were reassigned.
    """
    acknowledged = decoded(events.where(F.col("f") == "committed"), "requested_ns").select(
        *("process", "topic", "partition", "offset", "time_ns"),
        F.col("requested_ns").alias("asked_ns"),
    )
    commits = acknowledged.join(F.broadcast(ownerships), ["process", "topic", "partition"]).where(
        (F.col("from_ns") < F.col("asked_ns")) & (F.col("time_ns") <= F.col("to_ns"))
    )
    # Comparing with the tenures that overlap, which are rare, avoids pairing all commits.
    others = ownerships.select(
        *GROUP_PARTITION, F.struct("process", "from_ns", "to_ns").alias("tenure")
    )
    intruding = (
        commits.join(F.broadcast(others), GROUP_PARTITION)
        .where(F.col("process") != F.col("tenure.process"))
        .where(
            (F.col("tenure.from_ns") < F.col("asked_ns"))
            & (F.col("time_ns") < F.col("tenure.to_ns"))
        )
        .select(
            *GROUP_PARTITION,
            F.col("tenure.process").alias("process"),
            F.col("tenure.from_ns").alias("from_ns"),
            F.col("process").alias("committed_by"),
            F.col("time_ns").alias("committed_ns"),
        )
    )
    tenure = [*GROUP_PARTITION, "process", "from_ns"]
    first = Window.partitionBy(*tenure).orderBy("committed_ns", "committed_by")
    replaced = intruding.withColumn("rank", F.row_number().over(first)).where("rank = 1")
    return offences(
        commits.join(replaced, tenure).where(F.col("committed_ns") < F.col("asked_ns")),
        span=seen("from_ns"),
        detail=columns("group", "committed_by", "committed_ns"),
    )
