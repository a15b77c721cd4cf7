"""Relates the differences of a comparison to those of the one before."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from harness.journals.app import AppCompared
from verifiers.facts.results.differences import DIFFERENCE_SCHEMA, differences
from verifiers.facts.results.errors import failure_of
from verifiers.facts.results.queries import ResultQueries

_LOST_SHARES = 0.9, 1.5
"""A lost state is about what a row had before: less what is read again, plus later inputs."""


def since(
    queries: ResultQueries,
    rows: DataFrame,
    compared: AppCompared,
    earlier: tuple[AppCompared, DataFrame] | None,
) -> DataFrame:
    """Return the `rows` of a comparison with the column `is_reset`, given the `earlier` one.

    A row whose difference has changed only by rounding keeps its earlier signature. A row
    `is_reset` if a sum that should have grown has shrunk, or has lost nearly all that it had.
    """
    if earlier is None or compared.is_of_start or rows.where(F.size("numbers") > 0).isEmpty():
        return rows.withColumn("is_reset", F.lit(False))
    before = earlier[1].where(F.size("numbers") > 0).groupBy("row")
    rows = rows.join(
        before.agg(F.collect_list(F.struct("signature", "numbers")).alias("before")), "row", "left"
    )
    same = F.get(F.filter("before", lambda each: _is_same_drift(each["numbers"])), 0)
    is_reset = F.lit(False)
    if not rows.where("kind = 'too-low'").isEmpty():
        rows = rows.join(_growth(queries, compared, earlier[0]), "row", "left")
        is_reset = (F.col("kind") == "too-low") & F.expr("is_new IS NOT TRUE") & _is_reset()
    return rows.select(
        *(name for name in DIFFERENCE_SCHEMA.names if name != "signature"),
        F.coalesce(same["signature"], "signature").alias("signature"),
        F.coalesce(is_reset, F.lit(False)).alias("is_reset"),
    ).localCheckpoint()


def _is_same_drift(before: Column) -> Column:
    def is_near(now: Column, then: Column) -> Column:
        return F.abs(now["delta"] - then["delta"]) <= F.greatest(now["slack"], then["slack"])

    has_slack = F.exists("numbers", lambda each: each["slack"] > 0)
    return has_slack & F.forall(F.zip_with("numbers", before, is_near), lambda is_: is_)


def _growth(queries: ResultQueries, compared: AppCompared, earlier: AppCompared) -> DataFrame:
    """Return `back`, which leads from the expected numbers of a row to its earlier ones."""
    with failure_of("--app-expect"):
        now, then = queries.expected(compared), queries.expected(earlier)
        rows, _ = differences(now, then, queries.aggregated, queries.tolerances, queries.summands)
    return rows.groupBy("row").agg(
        F.first("numbers").alias("back"), F.bool_or(F.size("numbers") == 0).alias("is_new")
    )


def _is_reset() -> Column:
    def is_reset(number: Column, place: Column) -> Column:
        back = F.coalesce(F.get("back", place)["delta"], F.lit(0.0))
        error = F.coalesce(F.get(F.get("before", 0)["numbers"], place)["delta"], F.lit(0.0))
        had, has = number["expected"] + back + error, number["expected"] + number["delta"]
        has_lost_all = (error - number["delta"]).between(*(share * had for share in _LOST_SHARES))
        is_lost = (has < had - number["slack"]) | has_lost_all
        return (number["delta"] < 0) & (back <= 0) & (had > 0) & is_lost

    return F.exists(F.transform("numbers", is_reset), lambda is_: is_)
