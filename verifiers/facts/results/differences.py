"""Finds the rows in which two results differ. Their order does not matter, but repeats do."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import reduce
from operator import and_

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql import types as T

from harness.core.errors import UsageError
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import TEXT, struct

DIFFERENCE_SCHEMA = struct(
    row=TEXT, kind=TEXT, expected=TEXT, actual=TEXT, difference=TEXT, signature=TEXT
)
"""A wrong sum keeps its `signature` while further inputs are added correctly."""

_DIGITS, _RELATIVE = 6, 1e-11
"""The order of a sum changes the last digits of a fraction."""
_NESTED = (T.ArrayType, T.MapType, T.StructType)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Pair:
    """A column of both results, converted to one `type`. `field` is its name after that."""

    name: str
    field: str
    type: str
    is_value: bool

    @property
    def is_number(self) -> bool:
        return self.type in ("bigint", "double", "decimal(38,0)")


def differences(
    expected: DataFrame, actual: DataFrame, aggregated: Collection[int]
) -> tuple[DataFrame, int]:
    """Return the differences in DIFFERENCE_SCHEMA, and the number of expected rows. Runs a job.

    Rows that differ only in `aggregated` columns or in fractions are shown as one.

    Raises:
        UsageError: the results do not have the same columns.
    """
    names, actual = expected.columns, _in_order(actual, expected.columns)
    types = [
        _common(*(each.dataType for each in both))
        for both in zip(expected.schema, actual.schema, strict=True)
    ]
    pairs = [
        _Pair(name=name, field=f"c{n}", type=kind, is_value=n in aggregated or kind == "double")
        for n, (name, kind) in enumerate(zip(names, types, strict=True))
    ]
    both = _converted(expected, pairs, 1).union(_converted(actual, pairs, 0))
    counts = both.groupBy(*(pair.field for pair in pairs)).agg(
        F.sum("e").alias("e"), F.sum(1 - F.col("e")).alias("a")
    )
    keys, values = ([p for p in pairs if p.is_value is each] for each in (False, True))
    e, a, entry = F.col("e"), F.col("a"), F.struct(*(pair.field for pair in values), "e", "a")
    # All equal rows form one group, which counts them in the same pass.
    groups = counts.groupBy(F.when(e != a, F.struct(F.lit(0), *(p.field for p in keys))).alias("k"))
    sides = {"lacking": e > a, "unexpected": e == 0, "repeated": (a > e) & (e > 0)}
    grouped = groups.agg(
        F.sum("e").alias("rows"),
        *(F.sort_array(F.collect_list(F.when(is_, entry))).alias(n) for n, is_ in sides.items()),
    ).localCheckpoint()
    total, differing = grouped.agg(F.sum("rows"), F.count("k")).collect()[0]
    if not differing:
        return frame_of(expected.sparkSession, [], DIFFERENCE_SCHEMA), total or 0
    zipped = grouped.select("k", F.inline(F.arrays_zip("lacking", "unexpected"))).toDF(
        "k", "x", "y"
    )
    repeats = grouped.select("k", F.explode("repeated").alias("x")).withColumn("y", F.col("x"))
    return _described(zipped.union(repeats), keys, values).localCheckpoint(), total


def _in_order(actual: DataFrame, names: Sequence[str]) -> DataFrame:
    """Match the columns by name if both have the same names, and otherwise by position."""
    wanted, own = ([name.lower() for name in each] for each in (names, actual.columns))
    if len(wanted) != len(own):
        raise UsageError(
            f"--app-expect has the columns {', '.join(names)}, but --app-actual has "
            f"{', '.join(actual.columns)}. Select the same ones in both."
        )
    is_named = sorted(wanted) == sorted(own) and len(set(own)) == len(own)
    order = [own.index(name) for name in wanted] if is_named else range(len(own))
    return actual.toDF(*(f"c{n}" for n in range(len(own)))).select(*(f"c{n}" for n in order))


def _common(*types: T.DataType) -> str:
    """Text takes the type of the other side, because a key or a cell of CSV has none."""
    known = [each for each in types if not isinstance(each, T.StringType | T.NullType)]
    if known and all(isinstance(each, T.NumericType) for each in known):
        if all(isinstance(each, T.IntegralType) for each in known):
            return "bigint"
        is_whole = all(isinstance(t, T.IntegralType) or getattr(t, "scale", 1) == 0 for t in known)
        return "decimal(38,0)" if is_whole else "double"
    if known and all(
        isinstance(t, T.TimestampType | T.TimestampNTZType | T.DateType) for t in known
    ):
        return "timestamp"
    return "boolean" if known and all(isinstance(t, T.BooleanType) for t in known) else "string"


def _converted(result: DataFrame, pairs: Sequence[_Pair], is_expected: int) -> DataFrame:
    def convert(pair: _Pair, own: T.DataType) -> Column:
        column = F.col(pair.field)
        column = F.to_json(column) if isinstance(own, _NESTED) else column
        column = column.try_cast(pair.type)
        return F.round(column, _DIGITS) if pair.type == "double" else column

    types = [field.dataType for field in result.schema]
    return result.toDF(*(pair.field for pair in pairs)).select(
        *(convert(pair, own).alias(pair.field) for pair, own in zip(pairs, types, strict=True)),
        F.lit(is_expected).alias("e"),
    )


def _described(rows: DataFrame, keys: Sequence[_Pair], values: Sequence[_Pair]) -> DataFrame:
    """`x` is what is expected of the row `k`, and `y` what is there instead; either may be null."""
    x, y = F.col("x"), F.col("y")
    numbers = [pair for pair in values if pair.is_number]

    def is_close(pair: _Pair) -> Column:
        left, right = x[pair.field], y[pair.field]
        is_near = F.abs(left - right) <= 1.5 * 10**-_DIGITS + _RELATIVE * F.abs(left)
        is_same = left.eqNullSafe(right)
        return F.coalesce(is_same | is_near, F.lit(False)) if pair.type == "double" else is_same

    def delta(pair: _Pair) -> Column:
        exact = pair.type if pair.type == "double" else "decimal(38,0)"
        change = y[pair.field].cast(exact) - x[pair.field].cast(exact)
        return F.when(~is_close(pair), F.round(change, _DIGITS))

    def side(entry: Column, count: Column) -> Column:
        times = F.when(count == 1, "once").otherwise(F.concat(count, F.lit(" times")))
        shown = (
            F.concat_ws(" ", _text(entry, values), F.when(count > 1, times)) if values else times
        )
        return F.when(count > 0, shown).otherwise("no row")

    is_paired = x.isNotNull() & y.isNotNull()
    is_same = reduce(and_, map(is_close, values), is_paired)
    e, a = F.coalesce(x["e"], F.lit(0)), F.coalesce(y["a"], x["a"])
    # A rounded fraction may stand for the expected one.
    a = F.when(is_same & (y["e"] == 0), a + x["a"]).otherwise(a)
    first = F.coalesce(
        *(delta(pair).cast("double") for pair in numbers), F.lit(None).cast("double")
    )
    kind = (
        F.when(x.isNull(), "unexpected")
        .when(y.isNull() | (is_same & (a < e)), "missing")
        .when(is_same, F.when(a > e, "repeated"))
        .when(first > 0, "too-high")
        .when(first < 0, "too-low")
        .otherwise("different")
    )
    deltas = F.concat_ws(", ", *(_signed(delta(pair)) for pair in numbers))
    by_count = F.concat(_signed(a - e), F.when(F.abs(a - e) == 1, " row").otherwise(" rows"))
    difference = F.when(is_paired & ~is_same, deltas).otherwise(by_count)
    expected, actual = side(x, e), side(F.coalesce(y, x), a)
    return rows.select(
        _text(F.col("k"), keys).alias("row"), kind.alias("kind"), expected.alias("expected"),
        actual.alias("actual"), difference.alias("difference"),
        F.when(difference == "", actual).otherwise(difference).alias("signature"),
    ).where("kind IS NOT NULL")  # fmt: skip


def _text(entry: Column, pairs: Sequence[_Pair]) -> Column:
    cells = (
        F.concat(F.lit(f"{p.name}="), F.coalesce(entry[p.field].cast("string"), F.lit("null")))
        for p in pairs
    )
    return F.concat_ws(", ", *cells)


def _signed(number: Column) -> Column:
    return F.concat(F.when(number > 0, "+").otherwise(""), number.cast("string"))
