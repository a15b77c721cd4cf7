"""Tests a user's queries on damaged copies of each output, to learn what they would notice."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import compress

from pyspark.sql import Column, DataFrame, Window
from pyspark.sql import functions as F
from pyspark.sql import types as T

from harness.core.app.model import DUMP
from harness.journals.app import AppCompared, TableCut
from harness.journals.verdict_sections import OutputCheck
from verifiers.facts.results import tables
from verifiers.facts.results.differences import planned_differences
from verifiers.facts.results.errors import QueryError, failure_of
from verifiers.facts.results.queries import Damaged, ResultQueries
from verifiers.spark.plans import union
from verifiers.spark.session import tuned

_MAX_FIELDS = 12
"""Each field needs its own copy. Those that a query names come first."""
_COPY = "(copy)"
_GROUPS = 4
"""Each round of the search for single records follows this many groups, and splits them so."""
_ENOUGH_RECORDS = 3
"""An extreme, or the only record with its value, is noticed even by a query that misses others."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Copy:
    """`damage` is one of the values of `OutputCheck.noticed`. `change` takes the stored rows."""

    output: str
    damage: str
    change: Callable[[DataFrame], DataFrame]


def check_outputs(queries: ResultQueries, control: AppCompared) -> list[OutputCheck]:
    """Return for each output which damage to the baseline's records changes the differences."""
    with tuned(queries.spark, rows=sum(cut.rows for cut in control.tables.values())):
        read = [name for name in queries.spec.outputs if queries.reads_output(name)]
        copies = [
            _Copy(output=name, damage=damage, change=change)
            for name in read
            if control.tables[name].rows
            for damage, change in _damages(name, control.tables[name], queries)
        ]
        noticed = dict(zip(copies, _are_noticed(queries, control, copies), strict=True))
        views = [*map(tables.view_names(queries.spec).get, queries.reads_of_outputs().tables)]
        for copy in (each for each in copies if each.damage == "removed"):
            # Of a changelog, only the last record of each key is meant to matter.
            is_changelog = (copy.output, "latest") in views
            edges = {"removed"} if is_changelog else {"removed", "removed-earlier"}
            if not all(noticed[c] for c in copies if c.output == copy.output and c.damage in edges):
                noticed[copy] = _notices_other_loss(queries, control, copy.output)
    return [
        OutputCheck(
            output=name,
            records=control.tables[name].rows,
            is_read=name in read,
            noticed=[c.damage for c in copies if c.output == name and noticed[c]],
            unnoticed=[c.damage for c in copies if c.output == name and not noticed[c]],
        )
        for name in queries.spec.outputs
    ]


def _notices_other_loss(queries: ResultQueries, control: AppCompared, output: str) -> bool:
    """Return whether one lost record is noticed, although the output's first or last is not.

    That one may be filtered out, superseded, or part of an open window. If only one or two records
    matter, they must be aggregates: the loss of single inputs must be noticed too.
    """
    count = _count_needed_records(queries, control, output)
    return count >= _ENOUGH_RECORDS or (
        count > 0
        and any(
            _count_needed_records(queries, control, name) >= _ENOUGH_RECORDS
            for name in queries.spec.inputs
        )
    )


def _count_needed_records(queries: ResultQueries, control: AppCompared, table: str) -> int:
    """Find a few records whose loss alone is noticed, by splitting the groups whose loss is."""
    rows, modulus, remainders = control.tables[table].rows, 1, [0]
    while remainders and modulus <= rows:
        parts = [n + part * modulus for part in range(_GROUPS) for n in remainders]
        parts, modulus = [n for n in parts if n < rows], modulus * _GROUPS
        losses = [_without(_position() % modulus == n) for n in parts]
        copies = [_Copy(output=table, damage="removed", change=each) for each in losses]
        remainders = list(compress(parts, _are_noticed(queries, control, copies)))[:_GROUPS]
    return min(rows, len(remainders))


def _position(*, from_end: bool = False) -> Column:
    """Number the records from 0. From the end, the first is the last one of a partition."""
    order = (F.desc if from_end else F.asc)("offset")
    return F.row_number().over(Window.partitionBy(F.lit(0)).orderBy(order, "partition")) - 1


def _without(is_lost: Column) -> Callable[[DataFrame], DataFrame]:
    return lambda rows: rows.withColumn("is_lost", is_lost).where("NOT is_lost").drop("is_lost")


def _are_noticed(
    queries: ResultQueries, control: AppCompared, copies: Sequence[_Copy]
) -> list[bool]:
    """Compare all copies in one job. Copy 0 is undamaged."""
    if not copies:
        return []
    damages = [Damaged(table=copy.output, change=copy.change) for copy in copies]
    expected, actual = queries.results(control)
    if queries.expects_from_output() or copies[0].output not in queries.spec.outputs:
        expected = _numbered([expected, *(queries.expected(control, each) for each in damages)])
    else:
        numbers = F.explode(F.sequence(F.lit(0), F.lit(len(copies))))
        expected = expected.select(numbers.alias(_COPY), "*")
    actual = _numbered([actual, *(queries.actual(control, each) for each in damages)])
    aggregated = {number + 1 for number in queries.aggregated}
    rows = planned_differences(expected, actual, aggregated, queries.tolerances)
    number, rest = (F.regexp_extract("row", r"(?s)=(\d+)(.*)", group) for group in (1, 2))
    digest = F.struct(F.count("*"), F.bit_xor(F.xxhash64(rest, "signature")))
    try:
        with failure_of("A query"):
            collected = rows.where(queries.is_forbidden()).groupBy(number).agg(digest).collect()
    except QueryError:
        # A query that fails, as a ratio does on an empty output, cannot make a run VALID.
        if len(copies) == 1:
            return [True]
        return [each for copy in copies for each in _are_noticed(queries, control, [copy])]
    digests = {int(row[0]): row[1] for row in collected}
    return [digests.get(n) != digests.get(0) for n, _ in enumerate(copies, 1)]


def _numbered(results: Sequence[DataFrame]) -> DataFrame:
    """Return the rows of all results, with the number of each in a first column."""
    names = results[0].columns
    # The columns of a result may have the same name.
    renamed = (each.toDF(*(f"c{n}" for n in range(len(names)))) for each in results)
    numbered = [each.select(F.lit(n).alias(_COPY), "*") for n, each in enumerate(renamed)]
    return union(numbered).toDF(_COPY, *names)


def _damages(
    name: str, cut: TableCut, queries: ResultQueries
) -> Iterator[tuple[str, Callable[[DataFrame], DataFrame]]]:
    is_last = _position(from_end=True) == 0
    yield "emptied", lambda rows: rows.limit(0)
    yield "removed", _without(is_last)
    if name != DUMP:
        yield "removed-earlier", _without(_position() == 0)
    yield "repeated", lambda rows: rows.union(_without(~is_last)(rows))
    if not cut.fields:
        yield "changed value", _with_other_value
    is_named = queries.reads_of_outputs().has_column
    # Spark cannot address fields whose names differ only in case.
    uses = Counter(map(str.lower, cut.fields))
    fields = [field for field in cut.fields if uses[field.lower()] == 1]
    for field in sorted(fields, key=lambda field: not is_named(field))[:_MAX_FIELDS]:
        yield f"changed {field}", partial(_with_other_field, cut=cut, name=field)


def _with_other_value(rows: DataFrame) -> DataFrame:
    """A digit as the last byte suits every encoding."""
    value = F.col("value")
    last = F.when(F.substring(value, -1, 1) == F.lit(b"1"), F.lit(b"2")).otherwise(F.lit(b"1"))
    return rows.withColumn("value", F.concat(F.substr(value, F.lit(1), F.length(value) - 1), last))


def _with_other_field(rows: DataFrame, cut: TableCut, name: str) -> DataFrame:
    own = tables.spark_type(cut.fields)
    record = F.from_json(F.col("value").cast("string"), own)
    other = record.withField(
        f"`{name.replace('`', '``')}`", _other(record[name], own[name].dataType)
    )
    return rows.withColumn("value", F.to_json(other).cast("binary"))


def _other(column: Column, own: T.DataType) -> Column:
    """Return another value of the same type. Text keeps its form, as a query may convert it."""
    if isinstance(own, T.StructType):
        return F.struct(*(_other(column[f.name], f.dataType).alias(f.name) for f in own))
    if isinstance(own, T.ArrayType):
        return F.transform(column, lambda each: _other(each, own.elementType))
    if isinstance(own, T.StringType):
        digit = F.when(column.rlike(r"1\D*$"), "2").otherwise("1")
        changed = F.regexp_replace(column, r"\d(?=\D*$)", digit)
        return F.when(changed != column, changed).otherwise(F.concat_ws("", column, F.lit("1")))
    steps: dict[type, Callable[[], Column]] = {
        T.BooleanType: lambda: ~column,
        T.BinaryType: lambda: F.concat(column, F.lit(b"1")),
        T.DateType: lambda: F.date_add(column, 1),
        T.TimestampType: lambda: column + F.expr("INTERVAL 1 DAY"),
    }
    return steps.get(type(own), lambda: F.try_add(column, F.lit(1)))()
