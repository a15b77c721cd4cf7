"""Helpers to declare DataFrame schemas and convert rows to them."""

from collections.abc import Mapping, Sequence
from functools import cache

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F
from pyspark.sql.types import (
    BooleanType,
    ByteType,
    DataType,
    DoubleType,
    IntegerType,
    LongType,
    StringType,
    StructField,
    StructType,
)

BOOL, BYTE, INT, LONG = BooleanType(), ByteType(), IntegerType(), LongType()
DOUBLE, TEXT = DoubleType(), StringType()


def struct(*bases: StructType, **columns: DataType) -> StructType:
    """Return a schema with the columns of `bases` and then `columns`, all nullable."""
    types = {field.name: field.dataType for base in bases for field in base} | columns
    return StructType([StructField(name, kind) for name, kind in types.items()])


def declared(*nullable: str, **columns: DataType) -> StructType:
    """Return a schema in which only the columns listed in `nullable` are nullable."""
    return StructType(
        [StructField(name, kind, nullable=name in nullable) for name, kind in columns.items()]
    )


def in_columns(rows: DataFrame, schema: StructType, given: Mapping[str, Column]) -> DataFrame:
    """Project rows onto a schema. Columns missing from `given` are null."""
    return rows.select(*(converted(given.get(field.name), field) for field in schema.fields))


def converted(given: Column | str | None, field: StructField) -> Column:
    """Cast and rename a column to match `field`. None gives a null column.

    One SQL expression is a single call to the JVM, whereas each Column method is a separate call.
    """
    kind = field.dataType.simpleString()
    if isinstance(given, Column):
        return given.cast(kind).alias(field.name)
    return _expression(
        f"cast({'null' if given is None else f'`{given}`'} as {kind}) as `{field.name}`"
    )


_expression = cache(F.expr)


def next_value(value: Column, *, within: Sequence[str], order: str) -> Column:
    """Return the first value that is not null in the later rows of a group.

    Spark computes a frame that reaches to the end of its group again for every row, which takes
    quadratic time. A frame that grows from the start is linear, so the order is reversed.
    """
    later = Window.partitionBy(*within).orderBy(F.desc(order))
    return F.last(value, ignorenulls=True).over(later.rowsBetween(Window.unboundedPreceding, -1))
