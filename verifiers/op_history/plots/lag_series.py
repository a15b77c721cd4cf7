"""Series of poll lag by thread, by key and by both, downsampled by Spark."""

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from operator import itemgetter

from pyspark.sql import DataFrame, Row, Window
from pyspark.sql import functions as F

from harness.core.support.grouping import by_key
from verifiers.op_history.lags import lags_by_position
from verifiers.op_history.plots.axes import Axes, axes_frame, bin_of
from verifiers.op_history.plots.threads import threads_in
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import INT, LONG, declared

BINS = 400
"""Each bin keeps the interval with the largest lag and the one that started first."""

MAX_MEMBERS = 24
"""Maximum number of panels. The members with the largest lag come first."""

THREAD, KEY, THREAD_KEY = "thread", "key", "thread-key"

_THREADS_SCHEMA = declared(run=INT, threads=LONG)
_MEMBER = ("run", "grouping", "thread", "of")


@dataclass(frozen=True, slots=True, kw_only=True)
class LagInterval:
    """An interval in which a process's position in a key stayed fixed while the log grew.

    The process fell behind at `from_ns`. Its last poll from that position, `op` (a completion
    index), was at `to_ns` and had a lag of `lag_ns`.
    """

    from_ns: int
    to_ns: int
    lag_ns: int
    process: int
    key: str
    op: int


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberLag:
    """The lag of one member of a grouping: a thread, a key, or both.

    There are at most two `intervals` per bin, and none if the member never lagged.
    """

    thread: int | None
    key: str | None
    intervals: tuple[LagInterval, ...]

    @property
    def worst(self) -> LagInterval | None:
        """The earliest interval with the largest lag."""
        intervals = self.intervals
        return max(intervals, key=lambda interval: (interval.lag_ns, -interval.to_ns), default=None)


@dataclass(frozen=True, slots=True, kw_only=True)
class Lags:
    """The lag of one history under one grouping.

    `members` holds the worst MAX_MEMBERS out of `count`. `replaced` is true if any thread consists
    of several processes.
    """

    members: tuple[MemberLag, ...]
    count: int
    replaced: bool


def lag_series(
    ops: DataFrame, mops: DataFrame, axes: Mapping[int, Axes]
) -> Mapping[int, Mapping[str, Lags]]:
    """Return the lags by run and grouping. Histories without times are omitted."""
    threads = threads_in(ops)
    timed = [(run, axis.times) for run, axis in axes.items() if axis.times is not None]
    spark = ops.sparkSession
    along = axes_frame(spark, timed, bins=BINS)
    known = F.broadcast(frame_of(spark, list(threads.items()), _THREADS_SCHEMA))
    found = lags_by_position(ops, mops).join(along, "run").join(known, "run", "left")
    return {
        run: {
            name: _lags(members, replaced=run in threads)
            for name, members in by_key(rows, itemgetter("grouping")).items()
        }
        for run, rows in by_key(_downsample(found).collect(), itemgetter("run")).items()
    }


def _downsample(found: DataFrame) -> DataFrame:
    """Return the retained intervals of each member and bin.

    Columns: run, grouping, thread, of (the key), highest and longest (structs with the fields of
    LagInterval; null if the lag is 0), members, rank.
    """
    thread = F.coalesce(F.col("process") % F.col("threads"), F.col("process")).cast("long")
    no_thread, no_key = F.lit(None).cast("long"), F.lit(None).cast("string")
    members = (
        (THREAD, thread, no_key),
        (KEY, no_thread, F.col("key")),
        (THREAD_KEY, thread, F.col("key")),
    )
    groupings = F.array(
        *(
            F.struct(F.lit(name).alias("grouping"), of_thread.alias("thread"), of_key.alias("of"))
            for name, of_thread, of_key in members
        )
    )
    # The lag starts when a newer record is known or the position is reached, whichever is later.
    from_ns = F.least("time", F.greatest("since", "from_ns")).alias("from_ns")
    lag_ns, to_ns = F.col("lag").alias("lag_ns"), F.col("time").alias("to_ns")
    behind = F.col("lag") > 0
    negated_time = F.try_subtract(F.lit(0), F.col("time")).alias("sooner")
    highest = F.struct(lag_ns, negated_time, from_ns, to_ns, "process", "key", "op")
    longest = F.struct(from_ns, to_ns, "process", "key", "op", lag_ns)
    binned = (
        found.select(
            "run",
            F.explode(groupings).alias("member"),
            bin_of(F.col("time"), BINS).alias("bin"),
            F.when(behind, highest).alias("highest"),
            F.when(behind, longest).alias("longest"),
        )
        .select("run", "member.*", "bin", "highest", "longest")
        .groupBy(*_MEMBER, "bin")
        .agg(F.max("highest").alias("highest"), F.min("longest").alias("longest"))
    )
    per_grouping = Window.partitionBy("run", "grouping")
    order = per_grouping.orderBy(F.desc_nulls_last("worst"), "thread", "of")
    return (
        binned.withColumn("worst", F.max("highest.lag_ns").over(Window.partitionBy(*_MEMBER)))
        .withColumn("rank", F.dense_rank().over(order))
        .withColumn("members", F.max("rank").over(per_grouping))
        .where(F.col("rank") <= MAX_MEMBERS)
        .drop("worst")
    )


def _lags(rows: Sequence[Row], *, replaced: bool) -> Lags:
    by_rank = sorted(by_key(rows, itemgetter("rank")).items())
    return Lags(
        members=tuple(_member(member) for _, member in by_rank),
        count=rows[0]["members"],
        replaced=replaced,
    )


def _member(rows: Sequence[Row]) -> MemberLag:
    fields = [field.name for field in dataclasses.fields(LagInterval)]
    found = {
        LagInterval(**{name: kept[name] for name in fields})
        for row in rows
        for kept in (row["highest"], row["longest"])
        if kept is not None
    }
    intervals = sorted(
        found, key=lambda interval: (interval.from_ns, interval.to_ns, interval.op, interval.key)
    )
    return MemberLag(thread=rows[0]["thread"], key=rows[0]["of"], intervals=tuple(intervals))
