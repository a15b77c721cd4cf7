"""Series of the values sent but not yet seen, per key, downsampled by Spark."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate
from operator import itemgetter

from pyspark.sql import DataFrame, Row, Window
from pyspark.sql import functions as F

from harness.core.support.grouping import by_key
from verifiers.op_history.frame_cache import FrameCache
from verifiers.op_history.plots.axes import Axes, axes_frame, bin_of

BINS = 500
"""Each bin keeps the first, last, lowest and highest total, giving at most 2,000 points."""

MAX_NAMED = 8
"""Number of keys with their own layer. The remaining keys share one."""

_MOMENT = ("run", "x", "op")


@dataclass(frozen=True, slots=True, kw_only=True)
class Layer:
    """The series of one key, or of all remaining keys if `key` is None.

    `counts` holds the number of unseen values at each point. `most` is the peak before downsampling
    (None for the shared layer).
    """

    key: str | None
    counts: tuple[int, ...]
    most: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Unseen:
    """The unseen values of one history, at ascending points on the axis.

    Keys with values that are never seen come first, then keys by descending peak. `keys` counts the
    keys that ever had an unseen value.
    """

    moments: tuple[int, ...] = ()
    layers: tuple[Layer, ...] = ()
    keys: int = 0


def unseen_series(
    ops: DataFrame, mops: DataFrame, axes: Mapping[int, Axes]
) -> Mapping[int, Unseen]:
    """Return the series of each history that ever had an unseen value, by run.

    A value is sent when the first OK op that sent it completes, and seen when the first OK op that
    polled it completes. A value seen before it was sent is never counted.
    """
    along = axes_frame(ops.sparkSession, ((run, a.moments) for run, a in axes.items()), bins=BINS)
    with FrameCache() as kept:
        rows = _downsample(kept.keep(_steps(ops, mops, along))).collect()
    return {run: _series(of_run) for run, of_run in by_key(rows, itemgetter("run")).items()}


def _steps(ops: DataFrame, mops: DataFrame, along: DataFrame) -> DataFrame:
    """Return each op's change to each key's count: run, bin, key, x, op, step."""
    ok = F.col("type") == "ok"
    x = F.when(F.col("timed"), F.col("complete_ns")).otherwise(F.col("op"))
    when = ops.where(ok).join(along, "run").select("run", "op", x.alias("x"))
    sends, moment = F.col("kind") == "send", F.struct("x", "op")
    sent_and_seen = (
        mops.where(ok)
        .select("run", "op", "key", "value", "kind")
        .join(when, ["run", "op"])
        .groupBy("run", "key", "value")
        .agg(
            F.min(F.when(sends, moment)).alias("sent"), F.min(F.when(~sends, moment)).alias("seen")
        )
        .where(F.col("sent").isNotNull())
        .where(F.col("seen").isNull() | (F.col("seen") > F.col("sent")))
    )
    both = F.array(
        F.struct("sent.*", F.lit(1).alias("step")), F.struct("seen.*", F.lit(-1).alias("step"))
    )
    changes = sent_and_seen.select("run", "key", F.explode(both).alias("one")).select(
        "run", "key", "one.*"
    )
    return (
        changes.where(F.col("op").isNotNull())
        .groupBy("run", "key", "x", "op")
        .agg(F.sum("step").alias("step"))
        .join(along, "run")
        .select("run", bin_of(F.col("x"), BINS).alias("bin"), "key", "x", "op", "step")
    )


def _downsample(steps: DataFrame) -> DataFrame:
    """Return each layer's change up to each retained point.

    Columns: run, key (null for the shared layer), bin, slot, moment, step, rank, most, keys.
    """
    per_bin = Window.partitionBy("run", "bin")
    along = per_bin.orderBy("x", "op")
    moment = F.struct("x", "op")
    level = F.struct("level", "x", "op")
    summed = steps.groupBy("run", "bin", "x", "op").agg(F.sum("step").alias("step"))
    before = Window.partitionBy("run").orderBy("bin").rowsBetween(Window.unboundedPreceding, -1)
    bases = (
        summed.groupBy("run", "bin")
        .agg(F.sum("step").alias("sum"))
        .withColumn("base", F.coalesce(F.sum("sum").over(before), F.lit(0)))
        .select("run", "bin", "base")
    )
    kept = (
        (moment == F.min(moment).over(per_bin))
        | (moment == F.max(moment).over(per_bin))
        | (level == F.min(level).over(per_bin))
        | (level == F.max(level).over(per_bin))
    )
    earlier = along.rowsBetween(Window.unboundedPreceding, -1)
    slots = (
        summed.join(bases, ["run", "bin"])
        .withColumn("level", F.col("base") + F.sum("step").over(along))
        .withColumn("kept", kept.cast("int"))
        .withColumn("slot", F.coalesce(F.sum("kept").over(earlier), F.lit(0)))
        .withColumn("moment", F.max("x").over(Window.partitionBy("run", "bin", "slot")))
        .select(*_MOMENT, "slot", "moment")
    )
    return (
        steps.join(slots, list(_MOMENT))
        .join(_ranked(steps), ["run", "key"])
        .groupBy(
            "run",
            F.when(F.col("rank") <= MAX_NAMED, F.col("key")).alias("key"),
            "bin",
            "slot",
            "moment",
        )
        .agg(
            F.sum("step").alias("step"),
            F.min("rank").alias("rank"),
            F.max("most").alias("most"),
            F.max("keys").alias("keys"),
        )
    )


def _ranked(steps: DataFrame) -> DataFrame:
    """Rank the keys for getting their own layer: run, key, rank, most, keys."""
    along = Window.partitionBy("run", "key").orderBy("x", "op")
    counted = steps.withColumn("level", F.sum("step").over(along)).groupBy("run", "key")
    per_run = Window.partitionBy("run")
    order = per_run.orderBy((F.col("left") == 0), F.desc("most"), "key")
    return (
        counted.agg(F.max("level").alias("most"), F.sum("step").alias("left"))
        .withColumn("rank", F.row_number().over(order))
        .withColumn("keys", F.count("*").over(per_run))
        .drop("left")
    )


def _series(rows: Sequence[Row]) -> Unseen:
    points = sorted({(row["bin"], row["slot"], row["moment"]) for row in rows})
    at = {point: number for number, point in enumerate(points)}
    layers = []
    for key, of_key in by_key(sorted(rows, key=itemgetter("rank")), itemgetter("key")).items():
        steps = [0] * len(points)
        for row in of_key:
            steps[at[row["bin"], row["slot"], row["moment"]]] += row["step"]
        most = None if key is None else of_key[0]["most"]
        layers.append(Layer(key=key, counts=tuple(accumulate(steps)), most=most))
    # The shared layer always comes last.
    layers.sort(key=lambda layer: layer.key is None)
    return Unseen(
        moments=tuple(point[2] for point in points), layers=tuple(layers), keys=rows[0]["keys"]
    )
