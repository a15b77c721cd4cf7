"""Keeps query plans short, because Spark re-analyses the whole plan for each derived DataFrame."""

from collections.abc import Sequence
from typing import Any

from pyspark.sql import DataFrame
from pyspark.sql.classic.dataframe import DataFrame as ClassicDataFrame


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
    """Cache a DataFrame from its first use until `unpersist`, and hide its lineage.

    Derived plans refer directly to the cached rows. With plain `persist` they contain the whole
    lineage, which Spark analyses and matches against the cache every time.
    """
    frame.persist()
    return _CachedFrame(frame, _planned(frame, frame._jdf.queryExecution().withCachedData()))


class _CachedFrame(ClassicDataFrame):
    def __init__(self, source: DataFrame, rows: Any) -> None:  # noqa: ANN401  (a Java object)
        super().__init__(rows, source.sparkSession)
        self._source = source

    def unpersist(self, blocking: bool = False) -> DataFrame:  # noqa: FBT001, FBT002  (as Spark's)
        """Free the cached rows. Any later use recomputes them."""
        self._source.unpersist(blocking)
        return self


def _planned(like: DataFrame, plan: Any) -> Any:  # noqa: ANN401  (Java objects)
    session = like.sparkSession
    jvm: Any = session.sparkContext._jvm
    dataset = getattr(jvm, "org.apache.spark.sql.classic.Dataset")
    return dataset.ofRows(session._jsparkSession, plan)
