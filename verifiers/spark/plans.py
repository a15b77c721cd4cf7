"""Keeps query plans short, because Spark re-analyses the whole plan for each derived DataFrame."""

from collections.abc import Callable, Sequence
from typing import Any

from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.classic.dataframe import DataFrame as ClassicDataFrame

from verifiers.spark.arrow import nothing_like
from verifiers.spark.session import is_short


def union(frames: Sequence[DataFrame]) -> DataFrame:
    """Union DataFrames by column name in one step. Chained `unionByName` takes quadratic time."""
    first, *others = frames
    if not others:
        return first
    jvm: Any = first.sparkSession.sparkContext._jvm
    node = getattr(jvm, "org.apache.spark.sql.catalyst.plans.logical.Union")
    plans = jvm.PythonUtils.toSeq([frame._jdf.logicalPlan() for frame in frames])
    by_name, with_missing = True, False
    return DataFrame(_planned(first, node(plans, by_name, with_missing)), first.sparkSession)


def keep(frame: DataFrame) -> DataFrame:
    """Cache a DataFrame until `unpersist`, and hide its lineage. It must not be used afterwards.

    Derived plans refer directly to the cached rows. With plain `persist` they contain the whole
    lineage, which Spark analyses and matches against the cache every time. The frame of a short
    history is computed at once, and any other at its first use.
    """
    if is_short(frame.sparkSession):
        return _computed(frame)
    frame.persist()
    rows = _planned(frame, frame._jdf.queryExecution().withCachedData())
    return _KeptFrame(rows, frame.sparkSession, frame.unpersist)


def in_session(session: SparkSession, frame: DataFrame) -> DataFrame:
    """Return a frame of another session of the same application as one of `session`."""
    return DataFrame(_planned(session.range(0), frame._jdf.queryExecution().analyzed()), session)


def known_size(frame: DataFrame) -> int | None:
    """Return the number of rows of a frame that `keep` has computed; None for any other frame."""
    return frame.size if isinstance(frame, _KeptFrame) else None


def _computed(frame: DataFrame) -> DataFrame:
    """Compute a frame into one partition. If it is empty, the planner drops what derives from it.

    A checkpoint also removes the lineage of the RDD, which every task would deserialise.
    """
    planned = frame._jdf.coalesce(1)
    if planned.queryExecution().optimizedPlan().maxRows().toString() == "Some(0)":
        return _KeptFrame(nothing_like(frame)._jdf, frame.sparkSession, lambda _: None, 0)
    # If the count below computed the rows, its tasks would not get the session's SQL settings.
    rows = planned.localCheckpoint(True)  # noqa: FBT003  (Java: eager)
    stored = rows.logicalPlan().rdd()
    size = stored.count()
    if size == 0:
        rows = nothing_like(frame)._jdf
    return _KeptFrame(rows, frame.sparkSession, stored.unpersist, size)


class _KeptFrame(ClassicDataFrame):
    def __init__(
        self,
        rows: Any,  # noqa: ANN401  (a Java object)
        session: SparkSession,
        release: Callable[[bool], object],
        size: int | None = None,
    ) -> None:
        super().__init__(rows, session)
        self._release = release
        self.size = size

    def __new__(cls, *_: object) -> "_KeptFrame":
        return object.__new__(cls)

    def unpersist(self, blocking: bool = False) -> DataFrame:  # noqa: FBT001, FBT002  (as Spark's)
        """Free the cached rows."""
        self._release(blocking)
        return self


def _planned(like: DataFrame, plan: Any) -> Any:  # noqa: ANN401  (Java objects)
    session = like.sparkSession
    jvm: Any = session.sparkContext._jvm
    dataset = getattr(jvm, "org.apache.spark.sql.classic.Dataset")
    return dataset.ofRows(session._jsparkSession, plan)
