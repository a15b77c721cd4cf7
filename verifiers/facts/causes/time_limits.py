"""Decides, in Spark, whether the machine lost enough time to explain a missed time limit."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.causes.matching import MACHINE_PARTITION, SPAN, WAIT, seen
from verifiers.oracle.causes import MACHINE_DELAYS

_UNFINISHED_SHARE = 0.5
"""The part of its limit that the machine must have taken from a wait that never succeeded.

The harness ends such a wait at the limit, so the smallest delay would cover the excess.
"""


def overdue(
    *,
    until_ns: Column,
    waited_s: Column,
    limit_s: Column,
    has_succeeded: Column | None = None,
    span: Column | None = None,
) -> Column:
    """Return the span of a violation that rests on a time limit.

    The wait lasted `waited_s` and ended at `until_ns`. `has_succeeded` says that the awaited event
    did happen then. `span` is for the violation's other causes; by default it was seen at the end.
    """
    least_s = limit_s * _UNFINISHED_SHARE
    if has_succeeded is not None:
        least_s = F.when(~has_succeeded, least_s)
    needed_s = F.greatest(waited_s - limit_s, least_s)
    wait = F.struct(until_ns - waited_s * 1e9, until_ns, needed_s * 1e9).cast(WAIT)
    return (seen(until_ns, until_ns) if span is None else span).withField("wait", wait)


def with_machine_delay(violations: DataFrame, cause_windows: DataFrame) -> DataFrame:
    """Add `machine_delay`: the event, as `best` returns it, that explains an `overdue` span.

    Needs the run's topic `prefix`, and the map `needs`, whose keys are the causes that a rule for
    the violation accepts.
    """
    wait = F.col(SPAN)["wait"]
    of_runs = cause_windows.where(F.col("of_partition") == MACHINE_PARTITION).select(
        F.col("of_topic").alias("of_prefix"), F.col("windows").alias("delays")
    )
    is_accepted = F.arrays_overlap(F.map_keys("needs"), F.lit([c.value for c in MACHINE_DELAYS]))
    is_own = (F.col("of_prefix") == F.col("prefix")) & is_accepted & wait["from_ns"].isNotNull()

    def cost(window: Column) -> Column:
        from_ns = F.greatest(window["from_ns"], wait["from_ns"])
        shared_ns = F.greatest(F.least(window["to_ns"], wait["to_ns"]) - from_ns, F.lit(0))
        return F.struct((shared_ns * window["lost_share"]).alias("ns"), window.alias("window"))

    lost_ns, worst = F.col("lost_ns"), F.array_max("costs")["window"]
    text = F.concat(
        *(worst["text"], F.lit(", and in all it lost "), F.format_number(lost_ns / 1e9, 1)),
        *(F.lit(" s of these "), F.format_number((wait["to_ns"] - wait["from_ns"]) / 1e9, 1)),
        F.lit(" s"),
    )
    event = F.struct(worst["cause"].alias("code"), text.alias("text"))
    return (
        violations.join(F.broadcast(of_runs), is_own, "left")
        .withColumn("costs", F.transform("delays", cost))
        .withColumn("lost_ns", F.aggregate("costs", F.lit(0.0), lambda ns, each: ns + each["ns"]))
        .withColumn("machine_delay", F.when((lost_ns > 0) & (lost_ns >= wait["needed_ns"]), event))
        .drop("of_prefix", "delays", "costs", "lost_ns")
    )
