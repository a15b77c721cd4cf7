"""The tables that a user's queries read."""

import math
import re
from collections.abc import Mapping
from dataclasses import replace
from functools import reduce
from typing import Any

from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql import types as T
from pyspark.sql.pandas.types import from_arrow_schema

from harness.app_records.columns import WINDOW_BYTES
from harness.core.app.model import DUMP, ENDPOINT, FEED, AppSpec
from harness.core.app.queries import table_name
from harness.history.tables import TABLE_SCHEMA
from harness.journals.app import TableCut
from verifiers.spark.places import packed_place
from verifiers.spark.session import FEW_ROWS, is_short

STORED = from_arrow_schema(TABLE_SCHEMA)
FIELDS = "(fields)"
"""The column with the fields of a value that has been parsed."""
KEY_COLUMNS = [f"{p}{name}" for name in ("key", "window_start", "window_end") for p in ("", "_")]
"""Those that derive from the key."""

_TYPES: Mapping[str, T.DataType] = {
    "boolean": T.BooleanType(),
    "long": T.LongType(),
    "double": T.DoubleType(),
    "binary": T.BinaryType(),
    "timestamp": T.TimestampType(),
    "date": T.DateType(),
}
_MOST_SELECTIONS = 256
_SELECTIONS: dict[str, list[list[Column]]] = {}
"""Those of `decoded`, which take dozens of calls to the JVM."""


def view_names(spec: AppSpec) -> dict[str, tuple[str, str]]:
    """Map each name in lower case to its table, and to "latest", "unconfirmed" or ""."""
    views = {table_name(name): (name, "") for name in spec.tables}
    for name in spec.tables:
        if name not in (DUMP, ENDPOINT):
            view = "unconfirmed" if name == FEED else "latest"
            views.setdefault(f"{view}_{table_name(name)}", (name, view))
    for text in list(views):
        views.setdefault(re.sub(r"\W", "_", text), views[text])
    return {text.lower(): view for text, view in views.items()}


def stored_rows(spark: SparkSession, file: str, cut: TableCut) -> DataFrame:
    """Return the rows of a file that belong to one comparison."""
    rows = spark.read.schema(STORED).parquet(file).where(is_within(cut))
    # A single partition is grouped and joined without a shuffle.
    return rows.coalesce(1) if is_short(spark) else rows


def is_within(cut: TableCut) -> Column:
    """Return a condition with which Parquet's reader can skip whole row groups."""
    starts = cut.starts or {}
    ranges = (
        f"(partition = {number} AND offset >= {starts.get(number, 0)} AND offset < {end})"
        for number, end in cut.ends.items()
    )
    return F.expr(" OR ".join(ranges) or "false")


def _send() -> list[Column]:
    """Return what the copies of one send share. Without an id, that includes its timestamp."""
    time_ms = F.when(F.size("ids") == 0, F.col("time_ms"))
    return [*map(F.col, ("partition", "key", "value", "ids")), time_ms]


def has_copies(rows: DataFrame) -> bool:
    return not rows.groupBy(F.xxhash64(*_send())).count().where("count > 1").isEmpty()


def first_copies(rows: DataFrame) -> DataFrame:
    """Drop the later copies of the inputs that the run's producer wrote more than once."""
    copy = F.row_number().over(Window.partitionBy(*_send()).orderBy("offset"))
    return rows.withColumn("copy", copy).where("copy = 1").drop("copy")


def last_records(rows: DataFrame) -> DataFrame:
    """Return the last row of each key in each partition."""
    place = packed_place()
    last = rows.groupBy("partition", "key").agg(F.max(place).alias("last")).select("last")
    if not is_short(rows.sparkSession) and (last := last.localCheckpoint()).count() < FEW_ROWS:
        last = F.broadcast(last)
    return rows.join(last, place == F.col("last"), "semi")


def latest(last: DataFrame) -> DataFrame:
    """Return the newest of the `last_records` of each key, unless it is a tombstone."""
    newest = Window.partitionBy("key").orderBy(F.desc("time_ms"), "partition")
    ranked = last.withColumn("rank", F.row_number().over(newest))
    return ranked.where("rank = 1 AND value IS NOT NULL")


def parsed_fields(cut: TableCut) -> Column:
    return F.from_json(F.col("value").cast("string"), spark_type(cut.fields))


def decoded(rows: DataFrame, cut: TableCut, closing_ms: int | None) -> DataFrame:
    """Return the fields, and each other column under its name and with an underscore before it.

    A field takes the name without the underscore.
    """
    has_fields = FIELDS in rows.columns
    key = repr((replace(cut, rows=0, unknown=0, ends={}, starts=None), closing_ms, has_fields))
    if key not in _SELECTIONS:
        if len(_SELECTIONS) >= _MOST_SELECTIONS:
            _SELECTIONS.clear()
        _SELECTIONS[key] = _selections(cut, closing_ms, has_fields=has_fields)
    return reduce(lambda each, columns: each.select(*columns), _SELECTIONS[key], rows)


def _selections(cut: TableCut, closing_ms: int | None, *, has_fields: bool) -> list[list[Column]]:
    own = {
        "key": decoded_key(cut),
        "value": scalar(F.col("value"), "text" if cut.fields else cut.value),
        "partition": F.col("partition"),
        "offset": F.col("offset"),
        "timestamp": F.timestamp_millis("time_ms"),
        "ids": F.col("ids"),
        "is_closing": F.col("time_ms") >= closing_ms if closing_ms else F.lit(False),
        **window_times(cut),
    }
    taken = {name.lower() for name in cut.fields}
    named = {**own, **{f"_{name}": column for name, column in own.items()}}
    others = {name: column for name, column in named.items() if name not in taken}
    if not cut.fields:
        return [[column.alias(name) for name, column in others.items()]]
    fields = F.col(f"`{FIELDS}`") if has_fields else parsed_fields(cut)
    parsed = [fields.alias(FIELDS), *(c.alias(name) for name, c in others.items())]
    return [parsed, list(map(F.col, (f"`{FIELDS}`.*", *others)))]


def scalar(content: Column, encoding: str) -> Column:
    """Decode a key or a value. It is null if the bytes do not have that encoding."""
    if encoding in ("int32", "int64"):
        number = F.conv(F.hex(content), 16, -10).cast("long")
        number = number if encoding == "int64" else F.shiftright(F.shiftleft(number, 32), 32)
        return F.when(F.length(content) == (8 if encoding == "int64" else 4), number)
    if encoding == "double":
        return _double(scalar(content, "int64"))
    types = {"integer": "long", "number": "double", "text": "string"}
    return content.cast("string").try_cast(types[encoding]) if encoding in types else content


def _double(bits: Column) -> Column:
    """Return the number that has these bits in IEEE 754. Each step is exact."""
    exponent, fraction = F.shiftright(bits, 52).bitwiseAND(0x7FF), bits.bitwiseAND((1 << 52) - 1)
    size = (
        F.when(exponent == 0, fraction * F.pow(F.lit(2.0), -1074))
        .when(exponent < 0x7FF, (fraction + (1 << 52)) * F.pow(F.lit(2.0), exponent - 1075))
        .when(fraction == 0, math.inf)
        .when(fraction > 0, math.nan)
    )
    return F.when(bits < 0, -size).otherwise(size)


def decoded_key(cut: TableCut) -> Column:
    key = F.col("key")
    return scalar(F.substr(key, F.lit(1), F.length(key) - WINDOW_BYTES[cut.window]), cut.key)


def window_times(cut: TableCut) -> dict[str, Column]:
    """Return the times at the end of the key. Each is null unless it begins with two zeros."""
    starts = (("window_start", 8), ("window_end", 16))[: WINDOW_BYTES[cut.window] // 8]
    return {
        name: F.when(
            F.hex(F.substring("key", -start, 2)) == "0000",
            F.timestamp_millis(scalar(F.substring("key", -start, 8), "int64")),
        )
        for name, start in starts
    }


def spark_type(known: Any) -> Any:  # noqa: ANN401 (a type, as in `Columns`)
    if isinstance(known, list):
        return T.ArrayType(spark_type(known[0]))
    if isinstance(known, Mapping):
        fields = [T.StructField(name, spark_type(each)) for name, each in known.items()]
        return T.StructType(fields) if fields else T.StringType()
    return _TYPES.get(known, T.StringType())
