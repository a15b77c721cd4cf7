"""Finds the rows in which two results differ. Their order does not matter, but repeats do."""

import math
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import reduce
from operator import and_

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql import types as T

from harness.core.app.queries import FLOAT_ERROR, ROUNDING, Tolerance
from harness.core.errors import UsageError
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import DOUBLE, TEXT, struct
from verifiers.spark.session import is_short

_NUMBERS = T.ArrayType(struct(expected=DOUBLE, delta=DOUBLE, slack=DOUBLE))
DIFFERENCE_SCHEMA = struct(
    row=TEXT,
    kind=TEXT,
    expected=TEXT,
    actual=TEXT,
    difference=TEXT,
    signature=TEXT,
    numbers=_NUMBERS,
)
"""A wrong sum keeps its `signature` while further inputs are added correctly.

`numbers` has the numeric values of a row that is in both results. Rounding alone can change a
`delta` by its `slack`.
"""

Tolerances = Mapping[str, Tolerance]

_DIGITS = 6
"""Programs often print this many decimals, and Spark's division of decimals keeps at least them."""
_PRINTED_ERROR = 1.5 * 10**-_DIGITS
_SIGNIFICANT, _CUT_SHARE = "%.13e", 1e-13
"""Fractions are grouped by 14 digits, which moves two of them apart by at most this share."""
_EPSILON = 2.0**-52
_SUM_SHARE = 1e-11
"""Up to this share, a difference makes the caller measure the `Summands`: it is `rounding`."""
_NESTED = (T.ArrayType, T.MapType, T.StructType)


@dataclass(frozen=True, slots=True, kw_only=True)
class Summands:
    """How many values a fraction may be computed from, and the sum of their absolute values.

    Each addition is off by an epsilon of the sum so far. That is about the result, or about one of
    the values if they cancel out.
    """

    count: int = 1
    size: float = 0.0


_SINGLE = Summands()


@dataclass(frozen=True, slots=True, kw_only=True)
class _Pair:
    """A column of both results, converted to one `type`. `field` is its name after that.

    Attributes:
        is_nested: both results have arrays, maps or structs, which are compared as JSON.
        may_fail: one result has text. The field `unconverted` has it if it is not of that type.
        error: by how much arithmetic alone can change a fraction.
    """

    name: str
    field: str
    type: str
    is_value: bool
    is_nested: bool
    may_fail: bool
    tolerance: Tolerance | None
    error: Tolerance

    @property
    def unconverted(self) -> str:
        return f"{self.field}_text"

    @property
    def is_number(self) -> bool:
        return self.type in ("bigint", "double", "decimal(38,0)")


def differences(
    expected: DataFrame,
    actual: DataFrame,
    aggregated: Collection[int],
    tolerances: Tolerances | None = None,
    summands: Summands = _SINGLE,
) -> tuple[DataFrame, int]:
    """Return the differences in DIFFERENCE_SCHEMA, and the number of expected rows. Runs a job.

    Rows that differ only in `aggregated` columns or in fractions are shown as one.

    Raises:
        UsageError: the results do not have the same columns, or a tolerance fits none.
    """
    pairs, counts = _counted(expected, actual, aggregated, tolerances or {}, summands)
    # Most comparisons find nothing. Only a long one is worth keeping before that is known.
    counts = counts if is_short(counts.sparkSession) else counts.localCheckpoint()
    total, differing = counts.selectExpr("sum(e)", "count_if(e != a)").collect()[0]
    if not differing:
        return frame_of(expected.sparkSession, [], DIFFERENCE_SCHEMA), total or 0
    return _explained(counts, pairs).localCheckpoint(), total


def planned_differences(
    expected: DataFrame, actual: DataFrame, aggregated: Collection[int], tolerances: Tolerances
) -> DataFrame:
    """Return the rows of `differences` without running a job."""
    pairs, counts = _counted(expected, actual, aggregated, tolerances, _SINGLE)
    return _explained(counts, pairs)


def _explained(counts: DataFrame, pairs: Sequence[_Pair]) -> DataFrame:
    return _described(_matched(_grouped(counts, pairs), counts, pairs), pairs)


def _counted(
    expected: DataFrame,
    actual: DataFrame,
    aggregated: Collection[int],
    tolerances: Tolerances,
    summands: Summands,
) -> tuple[list[_Pair], DataFrame]:
    """Return each distinct row, with how often it is expected, `e`, and is there, `a`."""
    actual, pairs = _in_order(actual, expected.columns), list[_Pair]()
    for number, both in enumerate(zip(expected.schema, actual.schema, strict=True)):
        types = [each.dataType for each in both]
        kind = _common(*types)
        own = tolerances.get(both[0].name.lower())
        pair = _Pair(
            name=both[0].name,
            field=f"c{number}",
            type=kind,
            is_value=number in aggregated or kind == "double" or own is not None,
            tolerance=own or (tolerances.get("") if kind == "double" else None),
            is_nested=all(isinstance(each, _NESTED) for each in types),
            may_fail=kind != "string" and any(isinstance(each, T.StringType) for each in types),
            error=_error(types, summands) if kind == "double" else Tolerance(),
        )
        pairs.append(pair)
    numbers = [pair.name.lower() for pair in pairs if pair.is_number]
    for name in sorted(tolerances.keys() - {"", *numbers}):
        raise UsageError(
            f"--app-tolerance names {name}, but the columns of --app-expect with numbers are: "
            f"{', '.join(numbers) or 'none'}."
        )
    rows = _converted(expected, pairs, 1).union(_converted(actual, pairs, 0))
    counts = F.sum("e").alias("e"), F.sum(1 - F.col("e")).alias("a")
    counted = rows.groupBy(*_fields(pairs)).agg(*counts)
    return pairs, _tolerated(counted, pairs) if any(p.tolerance for p in pairs) else counted


def _error(types: Sequence[T.DataType], summands: Summands) -> Tolerance:
    """A query's own division of decimals is rounded to its scale."""
    scales = [each.scale for each in types if isinstance(each, T.DecimalType)]
    units = [0.5 * 10.0**-scale for scale in scales if scale >= _DIGITS]
    amount = min(_EPSILON * summands.size, _PRINTED_ERROR) + sum(units)
    return Tolerance(amount=amount, share=_CUT_SHARE + _EPSILON * summands.count)


def _tolerated(counts: DataFrame, pairs: Sequence[_Pair]) -> DataFrame:
    """Make the counts of a key equal if its values, in order, are all close to the expected ones.

    Several expected values may have been rounded to the same one, so equal ones need not be pairs.
    """

    def values(count: str) -> Column:
        copies = F.array_repeat(_entry(pairs), F.col(count).cast("int"))
        return F.sort_array(F.flatten(F.collect_list(copies))).alias(f"all_{count}")

    are_close = F.zip_with("all_e", "all_a", lambda x, y: _are_close(x, y, pairs))
    keys = counts.groupBy(_key(pairs).alias("k")).agg(values("e"), values("a"))
    right = keys.select("k", F.forall(are_close, lambda is_: is_).alias("is_right"))
    rows = counts.withColumn("k", _key(pairs)).join(right, "k", "left")
    rows = rows.withColumn("a", F.expr("if(is_right, e, a)")).drop("k", "is_right")
    return rows.where("e + a > 0")


def _fields(pairs: Sequence[_Pair]) -> list[str]:
    return [*(p.field for p in pairs), *(p.unconverted for p in pairs if p.may_fail)]


def _key(pairs: Sequence[_Pair]) -> Column:
    return F.struct(F.lit(0), *_fields([pair for pair in pairs if not pair.is_value]))


def _entry(pairs: Sequence[_Pair]) -> Column:
    return F.struct(*_fields([pair for pair in pairs if pair.is_value]), "e", "a")


def _grouped(counts: DataFrame, pairs: Sequence[_Pair]) -> DataFrame:
    """Collect the differing entries of each key `k`."""
    e, a, entry = F.col("e"), F.col("a"), _entry(pairs)
    sides = {"lacking": e > a, "unexpected": e == 0, "repeated": (a > e) & (e > 0)}
    return (
        counts.where(e != a)
        .groupBy(_key(pairs).alias("k"))
        .agg(
            *(
                F.sort_array(F.collect_list(F.when(is_, entry))).alias(n)
                for n, is_ in sides.items()
            ),
        )
    )


def _matched(grouped: DataFrame, counts: DataFrame, pairs: Sequence[_Pair]) -> DataFrame:
    """Pair what is expected of the row `k`, `x`, with what is there instead, `y`."""
    x, y = F.col("x"), F.col("y")
    zipped = F.zip_with("lacking", "unexpected", lambda x, y: F.struct(x.alias("x"), y.alias("y")))
    repeats = F.transform("repeated", lambda x: F.struct(x.alias("x"), x.alias("y")))
    rows = grouped.select("k", F.inline(F.concat(zipped, repeats)))
    if all(pair.type != "double" and not pair.tolerance for pair in pairs):
        return rows
    # A copy of a right row may have been rounded to another fraction than that row.
    present = counts.where("e > 0 AND a >= e").groupBy(_key(pairs).alias("k"))
    rows = rows.join(present.agg(F.collect_list(_entry(pairs)).alias("present")), "k", "left")
    near = F.when(x.isNull(), F.get(F.filter("present", lambda own: _are_close(own, y, pairs)), 0))
    return rows.select("k", F.coalesce(x, near).alias("x"), "y")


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
    columns = []
    for pair, own in zip(pairs, result.schema, strict=True):
        given = F.col(pair.field)
        if isinstance(own.dataType, _NESTED):
            given = F.to_json(_rounded(given, own.dataType) if pair.is_nested else given)
        column = given.try_cast(pair.type)
        rounded = _significant(column) if pair.type == "double" else column
        columns.append(rounded.alias(pair.field))
        if pair.may_fail:
            columns.append(F.when(column.isNull(), given.cast("string")).alias(pair.unconverted))
    renamed = result.toDF(*(pair.field for pair in pairs))
    return renamed.select(*columns, F.lit(is_expected).alias("e"))


def _significant(number: Column) -> Column:
    return F.format_string(_SIGNIFICANT, number).try_cast("double")


def _rounded(column: Column, own: T.DataType) -> Column:
    """Round the fractions in an array, a map or a struct."""
    if isinstance(own, T.ArrayType):
        return F.transform(column, lambda each: _rounded(each, own.elementType))
    if isinstance(own, T.MapType):
        return F.transform_values(column, lambda _, each: _rounded(each, own.valueType))
    if isinstance(own, T.StructType):
        fields = (_rounded(column[each.name], each.dataType).alias(each.name) for each in own)
        return F.when(column.isNotNull(), F.struct(*fields))
    return F.round(column, _DIGITS) if isinstance(own, T.DoubleType | T.FloatType) else column


def _delta(x: Column, y: Column, pair: _Pair) -> Column:
    exact = pair.type if pair.type == "double" else "decimal(38,0)"
    return F.try_subtract(y[pair.field].cast(exact), x[pair.field].cast(exact))


def _permitted(x: Column, pair: _Pair) -> Column:
    """Return by how much a number may differ from the expected one."""
    own, size = pair.tolerance or Tolerance(), F.abs(x[pair.field].cast("double"))
    return pair.error.amount + own.amount + (pair.error.share + own.share) * size


def _float_error(x: Column, y: Column, pair: _Pair) -> Column:
    """Return how far rounding may have moved a fraction that was printed, or fits in 32 bits."""
    if pair.type != "double":
        return F.lit(0.0)
    narrow = y[pair.field].cast("float")
    # A program prints either the shortest text of its float, or that of the same double.
    forms = (F.round(each.cast("double"), _DIGITS) for each in (narrow, narrow.cast("string")))
    share = F.when(F.round(y[pair.field], _DIGITS).isin(*forms), FLOAT_ERROR).otherwise(_SUM_SHARE)
    error: Column = share * F.abs(x[pair.field]) + _PRINTED_ERROR
    return error


def _is_close(x: Column, y: Column, pair: _Pair, more: Column | None = None) -> Column:
    is_same = x[pair.field].eqNullSafe(y[pair.field])
    if pair.type == "double" or pair.tolerance:
        # In Spark, NaN equals itself and exceeds infinity.
        distance = F.abs(_delta(x, y, pair))
        limit = _permitted(x, pair) if more is None else _permitted(x, pair) + more
        is_same = F.coalesce(is_same | ((distance <= limit) & (distance < math.inf)), F.lit(False))
    if pair.may_fail:
        is_same &= x[pair.unconverted].isNull() & y[pair.unconverted].isNull()
    return is_same


def _are_close(x: Column, y: Column, pairs: Sequence[_Pair]) -> Column:
    own = (_is_close(x, y, pair) for pair in pairs if pair.is_value)
    return reduce(and_, own, x.isNotNull() & y.isNotNull())


def _described(rows: DataFrame, pairs: Sequence[_Pair]) -> DataFrame:
    """Return the rows of `_matched` in DIFFERENCE_SCHEMA. Either `x` or `y` may be null."""
    x, y = F.col("x"), F.col("y")
    keys, values = ([p for p in pairs if p.is_value is each] for each in (False, True))
    numbers = [pair for pair in values if pair.is_number]

    def delta(pair: _Pair) -> Column:
        exact = _delta(x, y, pair)
        shown = F.round(exact, _DIGITS)
        if pair.type == "double":
            tiny = F.format_string("%.2e", exact).try_cast("double")
            shown = F.when(F.abs(exact) < 2 * _PRINTED_ERROR, tiny).otherwise(shown)
        return F.when(~_is_close(x, y, pair), shown)

    def is_rounded(pair: _Pair) -> Column:
        return _is_close(x, y, pair, _float_error(x, y, pair))

    def number(pair: _Pair) -> Column:
        slack = 2 * _permitted(x, pair) + _float_error(x, y, pair)
        return F.struct(x[pair.field].cast("double"), _delta(x, y, pair).cast("double"), slack)

    def side(entry: Column, count: Column) -> Column:
        times = F.when(count == 1, "once").otherwise(F.concat(count, F.lit(" times")))
        shown = (
            F.concat_ws(" ", _text(entry, values), F.when(count > 1, times)) if values else times
        )
        return F.when(count > 0, shown).otherwise("no row")

    is_paired = x.isNotNull() & y.isNotNull()
    is_same = _are_close(x, y, pairs)
    e, a = F.coalesce(x["e"], F.lit(0)), F.coalesce(y["a"], x["a"])
    # A rounded fraction may stand for the expected one.
    a = F.when(is_same & (y["e"] == 0), a + x["a"]).otherwise(a)
    first = F.coalesce(
        *(F.when(~is_rounded(pair), delta(pair)).cast("double") for pair in numbers),
        F.lit(None).cast("double"),
    )
    is_rounding = reduce(and_, map(is_rounded, values), is_paired & (e == y["a"] + x["a"]))
    kind = (
        F.when(x.isNull(), "unexpected")
        .when(y.isNull() | (is_same & (a < e)), "missing")
        .when(is_same, F.when(a > e, "repeated"))
        .when(is_rounding, ROUNDING)
        .when(first > 0, "too-high")
        .when(first < 0, "too-low")
        .otherwise("different")
    )
    labels = (F.lit(f"{pair.name} " * (len(values) > 1)) for pair in numbers)
    deltas = F.concat_ws(
        ", ",
        *(F.concat(label, _signed(delta(p))) for label, p in zip(labels, numbers, strict=True)),
    )
    by_count = F.concat(_signed(a - e), F.when(F.abs(a - e) == 1, " row").otherwise(" rows"))
    difference = F.when(is_paired & ~is_same, deltas).otherwise(by_count)
    expected, actual = side(x, e), side(F.coalesce(y, x), a)
    return rows.select(
        _text(F.col("k"), keys).alias("row"),
        kind.alias("kind"),
        expected.alias("expected"),
        actual.alias("actual"),
        difference.alias("difference"),
        F.when(kind == ROUNDING, kind)
        .when(difference == "", actual)
        .otherwise(difference)
        .alias("signature"),
        F.when(is_paired & ~is_same, F.array(*map(number, numbers)).cast(_NUMBERS))
        .otherwise(F.array())
        .alias("numbers"),
    ).where("kind IS NOT NULL")


def _text(entry: Column, pairs: Sequence[_Pair]) -> Column:
    def cell(pair: _Pair) -> Column:
        quoted = [F.concat(F.lit('"'), entry[pair.unconverted], F.lit('"'))] * pair.may_fail
        own = entry[pair.field]
        shown = F.coalesce(
            _plain(own) if pair.type == "double" else own.cast("string"), *quoted, F.lit("null")
        )
        return F.concat(F.lit(f"{pair.name}="), shown)

    return F.concat_ws(", ", *map(cell, pairs))


def _signed(number: Column) -> Column:
    return F.concat(F.when(number > 0, "+").otherwise(""), _plain(number))


def _plain(number: Column) -> Column:
    """Return a number as text, without an exponent unless it is huge."""
    text = number.cast("string")
    fixed = text.try_cast("decimal(38,18)").cast("string")
    digits = F.regexp_replace(fixed, r"(\.\d+?)0*$", "$1")
    return F.coalesce(F.when(text.contains("E"), digits), text)
