"""Pairs the invocation and completion of ops that cross a split boundary."""

from pyspark.sql import DataFrame, Window
from pyspark.sql import functions as F
from pyspark.sql.types import StructType

from verifiers.checks.details import columns
from verifiers.op_history import schema
from verifiers.op_history.parser import IN_FLIGHT, MISMATCHED_F, NOT_INVOKED
from verifiers.run_folder.schema import MOPS_SCHEMA, OPS_SCHEMA
from verifiers.spark.columns import in_columns

SUMMARY_COLUMNS = ("row", "run", "split", "line", "type", "error", "kind", "value")
"""The columns of PARSED_SCHEMA that describe a file."""


def paired_events(parsed: DataFrame) -> DataFrame:
    """Return unpaired events, each with the events of its process in the neighbouring splits."""
    order = Window.partitionBy("run", "process").orderBy("op", "row")
    unpaired = parsed.where(F.col("row").isin(schema.BEGIN, schema.ORPHAN, schema.OPEN))
    return unpaired.select(
        "*",
        *(F.lag(c).over(order).alias(f"prev_{c}") for c in ("row", "op", "f", "invoke_ns")),
        F.lead("row").over(order).alias("next_row"),
    )


def pairing_problems(paired: DataFrame) -> DataFrame:
    """Return the events that cannot be paired, as PROBLEM rows with extra columns."""
    before, orphan = F.col("prev_row") == schema.OPEN, F.col("row") == schema.ORPHAN
    in_flight = F.format_string(IN_FLIGHT, "process", "prev_op")
    not_invoked = F.format_string(NOT_INVOKED, "process")
    of_another_f = F.format_string(MISMATCHED_F, "f", "process", "prev_f", "prev_op")
    problem = (
        F.when((F.col("row") == schema.BEGIN) & before, in_flight)
        .when(orphan & ~F.coalesce(before, F.lit(False)), not_invoked)
        .when(orphan & (F.col("f") != F.col("prev_f")), of_another_f)
    )
    problems = paired.where(problem.isNotNull())
    return problems.withColumns({"row": F.lit(schema.PROBLEM).cast("byte"), "error": problem})


def _never_completed(paired: DataFrame) -> DataFrame:
    return paired.where((F.col("row") == schema.OPEN) & F.col("next_row").isNull())


def _pending(parsed: DataFrame, paired: DataFrame) -> DataFrame:
    values = parsed.where(F.col("row") == schema.OPEN_MOP)
    return values.join(_never_completed(paired).select("run", "op"), ["run", "op"], "left_semi")


def counts(parsed: DataFrame, paired: DataFrame) -> DataFrame:
    """Return COUNT rows (SUMMARY_COLUMNS) of the ops that never completed and their values."""
    ops = _never_completed(paired).select("run", F.lit("open").alias("kind"))
    values = _pending(parsed, paired).select("run", F.lit("pending").alias("kind"))
    counted = ops.unionByName(values).groupBy("run", "kind").agg(F.count("*").alias("value"))
    given = columns(*counted.columns) | {"row": F.lit(schema.COUNT), "type": F.lit("info")}
    count_schema = StructType([schema.PARSED_SCHEMA[name] for name in SUMMARY_COLUMNS])
    return in_columns(counted, count_schema, given)


def other_ops(paired: DataFrame) -> DataFrame:
    """Return the ops that span splits (OPS_SCHEMA): at most one per process and split."""
    incomplete = _never_completed(paired).select(*OPS_SCHEMA.names)
    repaired = {"invoked": F.col("prev_op"), "invoke_ns": F.col("prev_invoke_ns")}
    orphans = paired.where(F.col("row") == schema.ORPHAN).withColumns(repaired)
    return incomplete.unionByName(orphans.select(*OPS_SCHEMA.names))


def other_mops(mops: DataFrame, parsed: DataFrame, paired: DataFrame) -> DataFrame:
    """Return the values of the ops that span splits (MOPS_SCHEMA).

    In `mops`, `invoked` is null for a completion whose invocation is in another split.
    """
    incomplete = _pending(parsed, paired).select(*MOPS_SCHEMA.names)
    before = paired.where(F.col("row") == schema.ORPHAN).select(
        "run", "op", F.col("prev_op").alias("invoked")
    )
    repaired = mops.where(F.col("invoked").isNull()).drop("invoked")
    return incomplete.unionByName(repaired.join(F.broadcast(before), ["run", "op"]))
