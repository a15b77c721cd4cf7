"""Creates and maps DataFrames through Arrow, without pandas."""

import pickle
from collections.abc import Callable, Iterator, Sequence
from typing import Any, TypeVar

import pyarrow as pa
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.pandas.types import to_arrow_schema
from pyspark.sql.types import BinaryType, StructField, StructType
from pyspark.sql.udf import UserDefinedFunction
from pyspark.util import PythonEvalType

T = TypeVar("T")

BatchFunction = Callable[[Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]]


def frame_of(
    spark: SparkSession, rows: Sequence[Sequence[object]], schema: StructType
) -> DataFrame:
    """Return a small DataFrame whose contents are visible to Spark's planner.

    `createDataFrame` hides the rows from the planner: a Python worker reads them again, and joins
    with an empty input are not optimised away. Given an Arrow table, it opens a socket per
    DataFrame, which takes longer than a small query.
    """
    arrow = to_arrow_schema(schema, timezone="UTC")
    cells = zip(*rows, strict=True) if rows else [()] * len(arrow)
    columns = [pa.array(column, field.type) for column, field in zip(cells, arrow, strict=True)]
    return frame_of_batch(spark, pa.RecordBatch.from_arrays(columns, schema=arrow), schema)


def frame_of_batch(spark: SparkSession, batch: pa.RecordBatch, schema: StructType) -> DataFrame:
    """Like `frame_of`, for a batch that has exactly the types of `schema`."""
    jvm: Any = spark.sparkContext._jvm
    # A fully qualified name needs only one class lookup.
    batches = getattr(jvm, "java.util.ArrayList")()
    if batch.num_rows:
        batches.add(batch.serialize().to_pybytes())
    converters = getattr(jvm, "scala.jdk.javaapi.CollectionConverters")
    given = converters.asScala(batches.iterator())
    java_frame = jvm.PythonSQLUtils.toDataFrame(given, schema.json(), spark._jsparkSession)
    return DataFrame(java_frame, spark)


def nothing_like(frame: DataFrame) -> DataFrame:
    """Return a DataFrame with the same schema that the planner knows to be empty."""
    return frame_of(frame.sparkSession, [], frame.schema)


def map_in_arrow(frame: DataFrame, function: BatchFunction, schema: StructType) -> DataFrame:
    """Equivalent to `DataFrame.mapInArrow`, without its unnecessary import of pandas."""
    udf = UserDefinedFunction(
        function, returnType=schema, evalType=PythonEvalType.SQL_MAP_ARROW_ITER_UDF
    )
    column = udf(*(frame[name] for name in frame.columns))
    barrier, resources = False, None
    mapped = frame._jdf.mapInArrow(column._jc, barrier, resources)
    return DataFrame(mapped, frame.sparkSession)


def collect_results(frame: DataFrame, function: Callable[[pa.RecordBatch], T]) -> list[T]:
    """Apply a function to each row in Spark's workers, and return the results. Runs one job."""

    def apply(batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        for batch in batches:
            for number in range(batch.num_rows):
                yield pa.record_batch({"result": [pickle.dumps(function(batch.slice(number, 1)))]})

    rows = map_in_arrow(frame, apply, StructType([StructField("result", BinaryType())])).collect()
    return [pickle.loads(row["result"]) for row in rows]  # noqa: S301  (written by this job)
