"""Executes a user's queries for one comparison."""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace

from pyspark.errors import ParseException
from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F

from harness.core.app import FEED, AppSpec
from harness.core.app_outputs import output_text
from harness.core.app_queries import Queries, table_name
from harness.core.errors import UsageError
from harness.journals.app import AppCompared
from harness.journals.comparison import Response
from harness.journals.verdict_sections import DifferentRow
from verifiers.facts.results import tables
from verifiers.facts.results.differences import DIFFERENCE_SCHEMA, differences
from verifiers.facts.results.plans import aggregated_columns, tables_read
from verifiers.spark.errors import SPARK_ERRORS, first_line, is_unreadable
from verifiers.spark.plans import union

_SETTINGS = {
    "spark.sql.runSQLOnFiles": "false",
    # Otherwise ${env:NAME} would read the environment.
    "spark.sql.variable.substitute": "false",
    # Each broadcast is a job of its own, which takes longer than a short join.
    "spark.sql.autoBroadcastJoinThreshold": "-1",
}
_SHOWN_ROWS = 5
_CERTAIN = re.compile(r"UNRESOLVED_ROUTINE|WRONG_NUM_ARGS|MISSING_(AGGREGATION|GROUP_BY)")


class QueryError(UsageError):
    """Spark has rejected the query `subject`.

    Attributes:
        column: the name that it did not find, if that is the error.
        is_certain: no other columns could avoid the error.
    """

    def __init__(self, subject: str, error: Exception) -> None:
        reason = re.sub(r"^\[[A-Z_.]+\] |SQLSTATE.*", "", first_line(error)).strip()
        super().__init__(f"{subject} fails: {reason}")
        column = re.search(r"UNRESOLVED_COLUMN.*? name (?:`[^`]*`\.)*`([^`]*)` ", str(error))
        self.subject, self.column = subject, column[1] if column else None
        self.is_certain = isinstance(error, ParseException) or bool(_CERTAIN.search(str(error)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The `differences` in DIFFERENCE_SCHEMA, and the number of `expected` rows."""

    differences: DataFrame
    expected: int


class ResultQueries:
    """The queries of one run, in a session that has no other tables.

    `files` has the storage name of each of the spec's tables. Methods raise UsageError.
    """

    def __init__(self, spark: SparkSession, spec: AppSpec, files: Sequence[str]) -> None:
        self.spark, self._spec = spark.newSession(), spec
        for name, value in _SETTINGS.items():
            self.spark.conf.set(name, value)
        self._files = dict(zip(spec.tables, files, strict=True))
        self._views, self._queries = tables.view_names(spec), spec.queries or Queries()
        self._names: dict[str, set[str]] = {}
        self._aggregated: set[int] = set()

    def is_forbidden(self) -> Column:
        """Return whether a difference can count against the program."""
        permitted = ["repeated"] if self._spec.guarantee == "at-least-once" else []
        return ~F.col("kind").isin("unconfirmed", *permitted)

    def compare(self, compared: AppCompared) -> Outcome:
        """A row that the inputs with an unknown outcome can change has the kind "unconfirmed"."""
        if self._queries.where is not None:
            with _failure_of("--app-where"):
                return self._filtered(compared)
        expected = self._expected(compared)
        actual = self._query("--app-actual", self._queries.actual or "", compared)
        with _failure_of("A query"):
            aggregated = self._aggregated = self._aggregated or aggregated_columns(expected)
            rows, count = differences(expected, actual, aggregated)
            unknown = compared.tables[FEED].unknown if FEED in compared.tables else 0
            if unknown and not rows.isEmpty():
                others = (self._expected(compared, some) for some in _subsets(unknown))
                changed = union([differences(expected, each, aggregated)[0] for each in others])
                changed = changed.select("row", F.lit("unconfirmed").alias("own")).distinct()
                rows = rows.join(changed, "row", "left").withColumn(
                    "kind", F.coalesce("own", "kind")
                )
        return Outcome(differences=rows.select(*DIFFERENCE_SCHEMA.names), expected=count)

    def compare_samples(self, compared: AppCompared) -> Outcome:
        """Compare with empty outputs. One without a schema gets the columns that a query names."""
        untyped = [name for name in self._spec.outputs if not compared.tables[name].fields]
        guessed: list[str] = []
        while True:
            try:
                return self.compare(compared)
            except QueryError as error:
                if not untyped or error.subject != "--app-actual" or error.is_certain:
                    raise
                if error.column is None or error.column in guessed:
                    # Only records can show whether a field is a struct, or which table has it.
                    expected = self._expected(compared)
                    rows, count = differences(expected, expected.limit(0), ())
                    return Outcome(differences=rows, expected=count)
                guessed.append(error.column)
            fields = dict.fromkeys(guessed, "null")
            cuts = {name: replace(compared.tables[name], fields=fields) for name in untyped}
            compared = replace(compared, tables={**compared.tables, **cuts})

    def _expected(self, compared: AppCompared, unknown: Column | None = None) -> DataFrame:
        """`unknown` selects inputs that the feed has not confirmed, as if it had."""
        return self._query("--app-expect", self._queries.expect or "", compared, unknown)

    def _table(
        self, name: str, compared: AppCompared, choose: Callable[[DataFrame], DataFrame]
    ) -> DataFrame:
        rows = tables.stored_rows(self.spark, self._files[name], compared.tables[name])
        return tables.decoded(choose(rows), compared.tables[name], compared.closing_ms)

    def _view(self, text: str, compared: AppCompared, unknown: Column | None) -> DataFrame:
        name, view = self._views[text]

        def choose(rows: DataFrame) -> DataFrame:
            if view == "latest":
                return tables.latest(rows)
            if view == "unconfirmed" or name != FEED:
                return rows.where("is_unknown") if view else rows
            if unknown is None:
                return rows.where("NOT is_unknown")
            rank = F.row_number().over(Window.partitionBy("is_unknown").orderBy("offset"))
            return rows.withColumn("rank", rank).where(~F.col("is_unknown") | unknown)

        return self._table(name, compared, choose)

    def _query(
        self, flag: str, text: str, compared: AppCompared, unknown: Column | None = None
    ) -> DataFrame:
        spec, text = self._spec, text.strip().removesuffix(";")
        with _failure_of(flag):
            if text not in self._names:
                self._names[text] = tables_read(self.spark, flag, text, self._views)
            own = [self._views[name][0] for name in self._names[text] if name in self._views]
            needed = spec.outputs if flag == "--app-actual" else spec.inputs
            if set(own).isdisjoint(needed):
                raise UsageError(f"{flag} must read {' or '.join(map(table_name, needed))}.")
            for name in self._names[text]:
                # A name that the query defines must not find a table of Spark's catalogue either.
                is_known = name in self._views
                view = self._view(name, compared, unknown) if is_known else self.spark.range(0)
                view.createOrReplaceTempView(f"`{name}`")
            result = self.spark.sql(text)
        if not result._jdf.queryExecution().analyzed().deterministic():
            raise UsageError(f"{flag} must give the same rows each time: leave out rand and uuid.")
        return result

    def _filtered(self, compared: AppCompared) -> Outcome:
        """Compare the ids that match with those of each required output."""
        spec, condition = self._spec, self._queries.where
        self.spark._jsparkSession.sessionState().sqlParser().parseExpression(condition)

        def inputs(view: str) -> DataFrame:
            columns = f"get(_ids, 0) AS id, string(_value) AS record, ({condition}\n) AS matches"
            query = f"SELECT {columns} FROM `{view}`"  # noqa: S608 (checked like any other query)
            return self._query("--app-where", query, compared)

        every = union([inputs(table_name(name)) for name in spec.inputs])
        exempt = (
            inputs("unconfirmed_feed").where("matches") if spec.input == FEED else every.limit(0)
        )
        records = every.groupBy("id").agg(
            F.min("record").alias("record"), F.max("matches").alias("matches")
        )
        rule, wanted, found = spec.stated_rule or (), [], []
        for names in rule:
            output = [F.lit(output_text(names)).alias("output")] if rule[1:] else []
            outputs = [self._table(name, compared, lambda rows: rows) for name in names]
            ids = union([each.select(F.explode("_ids").alias("id")) for each in outputs])
            written = ids.join(exempt, "id", "anti").join(records, "id", "left")
            found.append(written.select("id", "record", *output))
            wanted.append(records.where("matches").select("id", "record", *output))
        rows, count = differences(union(wanted), union(found), ())
        return Outcome(differences=rows, expected=count // len(rule))


def _subsets(count: int) -> Iterator[Column]:
    """Select all of some ranked rows, and then subsets that separate any two that cancel out."""
    yield F.lit(True)
    for bit in range(count.bit_length() if count > 1 else 0):
        yield F.col("rank").bitwiseAND(1 << bit) > 0


def summary(rows: DataFrame, expected: int) -> Response:
    count, digest = rows.agg(F.count("*"), F.bit_xor(F.xxhash64("row", "signature"))).collect()[0]
    first = first_rows(rows) if count else ()
    return Response(count=count, digest=digest or 0, rows=first, expected=expected)


def first_rows(rows: DataFrame) -> list[DifferentRow]:
    first = rows.orderBy(F.length("row"), "row", "signature").limit(_SHOWN_ROWS).collect()
    return [
        DifferentRow(
            row=each["row"], kind=each["kind"], expected=each["expected"], actual=each["actual"],
            difference=each["difference"],
        )
        for each in first
    ]  # fmt: skip


@contextmanager
def _failure_of(subject: str) -> Iterator[None]:
    try:
        yield
    except SPARK_ERRORS as error:
        if is_unreadable(error):
            raise
        raise QueryError(subject, error) from error
