"""Executes a user's queries for one comparison."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.types import DoubleType

from harness.core.app.model import DUMP, ENDPOINT, FEED, AppSpec
from harness.core.app.outputs import output_text
from harness.core.app.queries import ROUNDING, UNREADABLE, Queries, table_name
from harness.core.errors import UsageError
from harness.journals.app import AppCompared
from harness.journals.comparison import Response
from harness.journals.verdict_sections import DifferentRow
from verifiers.facts.results import tables
from verifiers.facts.results.differences import DIFFERENCE_SCHEMA, Summands, differences
from verifiers.facts.results.errors import QueryError, failure_of
from verifiers.facts.results.parsed import UNNAMED_COLUMN, ParsedTopics
from verifiers.facts.results.plans import Reads, aggregated_columns, check_repeatable, inspect_query
from verifiers.facts.results.unreadable import unreadable_records, with_control_types
from verifiers.spark.arrow import frame_of
from verifiers.spark.plans import union
from verifiers.spark.session import is_local, is_short

_SETTINGS = {
    "spark.sql.runSQLOnFiles": "false",
    # Otherwise ${env:NAME} would read the environment.
    "spark.sql.variable.substitute": "false",
    # Each broadcast is a job of its own, which takes longer than a short join.
    "spark.sql.autoBroadcastJoinThreshold": "-1",
}
_SHOWN_ROWS = 12


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The `differences` in DIFFERENCE_SCHEMA, and the number of `expected` rows."""

    differences: DataFrame
    expected: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Damaged:
    """A `change` of the stored rows of one `table`, or (None) of every input."""

    table: str | None
    change: Callable[[DataFrame], DataFrame]


class ResultQueries:
    """The queries of one run, in a session that has no other tables.

    `files` has the storage name of each of the spec's tables. Methods raise UsageError.

    Attributes:
        aggregated: after a comparison, the positions of the result's aggregated columns.
        summands: those of the last comparison that needed them.
        parsed: what earlier comparisons have left of the topics. None reads them again.
    """

    def __init__(self, spark: SparkSession, spec: AppSpec, files: Sequence[str]) -> None:
        self.spark, self.spec = spark.newSession(), spec
        for name, value in _SETTINGS.items():
            self.spark.conf.set(name, value)
        self.aggregated: set[int] = set()
        self.summands = Summands()
        self._files = dict(zip(spec.tables, files, strict=True))
        self._views, self._queries = tables.view_names(spec), spec.queries or Queries()
        self.tolerances = self._queries.tolerances()
        # The workers of a cluster cannot read this machine's files.
        self.parsed = ParsedTopics(self.spark) if is_local(spark) else None
        self._reads: dict[str, Reads] = {}

    def is_forbidden(self) -> Column:
        """Return whether a difference can count against the program."""
        permitted = ["repeated"] if self.spec.guarantee == "at-least-once" else []
        return ~F.col("kind").isin("unconfirmed", ROUNDING, *permitted)

    def compare(self, compared: AppCompared, control: AppCompared | None = None) -> Outcome:
        """Return the differences. The outputs must keep the types of `control`, the baseline.

        A row that the inputs with an unknown outcome can change has the kind "unconfirmed". A row
        may count the inputs that the run's producer wrote twice either once or twice.
        """
        try:
            return self._compare(compared, control)
        except QueryError as error:
            if self.parsed is None or UNNAMED_COLUMN not in error.reason:
                raise
        self.parsed = None
        return self._compare(compared, control)

    def _compare(self, compared: AppCompared, control: AppCompared | None) -> Outcome:
        if self._queries.where is not None:
            with failure_of("--app-where"):
                rows, count = differences(*self._filtered(compared, None), ())
                if not rows.isEmpty() and self._has_copies(compared):
                    copied = self._filtered(compared, None, counts_copies=True)
                    rows = self._milder(rows, differences(*copied, ())[0])
            return Outcome(differences=rows, expected=count // len(self.spec.stated_rule or ()))
        typed, reads = self._typed(compared, control), self.reads_of_outputs()
        try:
            rows, count = self._differences(typed)
        except QueryError as error:
            if not (control and error.is_conversion):
                raise
            rows, count = self._unconverted(typed, error)
        for name in filter(self.reads_output, self.spec.outputs):
            cut, stored = typed.tables[name], partial(self._stored, name, typed, None)
            if (own := unreadable_records(stored, name, compared.tables[name], cut, reads)) is None:
                continue
            with failure_of("A query"):
                rows = rows.union(own).localCheckpoint()
        return Outcome(differences=rows, expected=count)

    def read_ahead(self, last: AppCompared, control: AppCompared) -> None:
        """Parse the records of all comparisons up to the last one at once."""
        with suppress(UsageError):
            if self.parsed and is_short(self.spark):
                self.results(last if self._queries.where else self._typed(last, control))

    def _typed(self, compared: AppCompared, control: AppCompared | None) -> AppCompared:
        """Return the comparison with the types in which its outputs are read."""
        reads, before = self.reads_of_outputs(), control or compared
        cuts = {
            name: with_control_types(name, compared.tables[name], before.tables[name], reads)
            for name in filter(self.reads_output, self.spec.outputs)
        }
        is_wider = any(cut.fields != before.tables[name].fields for name, cut in cuts.items())
        if is_wider and not self._is_valid(replace(compared, tables={**compared.tables, **cuts})):
            # A fraction has appeared where the query needs an integer.
            cuts = {n: replace(cut, fields=before.tables[n].fields) for n, cut in cuts.items()}
        return replace(compared, tables={**compared.tables, **cuts})

    def results(
        self, compared: AppCompared, damaged: Damaged | None = None
    ) -> tuple[DataFrame, DataFrame]:
        """Return the expected and the actual result."""
        if self._queries.where is not None:
            return self._filtered(compared, damaged)
        return self.expected(compared, damaged), self.actual(compared, damaged)

    def actual(self, compared: AppCompared, damaged: Damaged | None = None) -> DataFrame:
        if self._queries.where is not None:
            return self._filtered(compared, damaged)[1]
        return self._query("--app-actual", self._queries.actual or "", compared, damaged)

    def expects_from_output(self) -> bool:
        """Return whether the expected result depends on an output."""
        flag, text = next(iter(self.texts().items()))
        return not self.tables_of(self.reads_of(flag, text)).isdisjoint(self.spec.outputs)

    def expected(
        self, compared: AppCompared, damaged: Damaged | None = None, unknown: Column | None = None
    ) -> DataFrame:
        """`unknown` selects inputs that the feed has not confirmed, as if it had."""
        return self._query("--app-expect", self._queries.expect or "", compared, damaged, unknown)

    def texts(self) -> dict[str, str]:
        """Return the queries by flag; for --app-where, the one that reads the first input."""
        if self._queries.where is not None:
            return {"--app-where": self._matching(table_name(self.spec.input))}
        return {
            "--app-expect": self._queries.expect or "",
            "--app-actual": self._queries.actual or "",
        }

    def reads_of_outputs(self) -> Reads:
        """Return the names in the queries that read an output."""
        every = [self.reads_of(flag, text) for flag, text in self.texts().items()]
        own = [each for each in every if not self.tables_of(each).isdisjoint(self.spec.outputs)]
        return Reads(
            tables=frozenset().union(*(each.tables for each in own)),
            columns=frozenset().union(*(each.columns for each in own)),
            has_star=any(each.has_star for each in own),
        )

    def reads_output(self, name: str) -> bool:
        if self._queries.where is not None:
            return any(name in names for names in self.spec.stated_rule or ())
        return name in self.tables_of(self.reads_of_outputs())

    def reads_of(self, flag: str, text: str) -> Reads:
        if text not in self._reads:
            with failure_of(flag):
                self._reads[text] = inspect_query(self.spark, flag, _bare(text), self._views)
        return self._reads[text]

    def tables_of(self, reads: Reads) -> set[str]:
        """Return the tables of the run that a query reads, directly or through a view."""
        return {self._views[name][0] for name in reads.tables if name in self._views}

    def _is_valid(self, compared: AppCompared) -> bool:
        """Return whether Spark accepts --app-actual with these types. No job runs."""
        try:
            self.actual(compared)
        except QueryError:
            return False
        return True

    def _differences(self, compared: AppCompared) -> tuple[DataFrame, int]:
        expected, actual = self.results(compared)
        with failure_of("A query"):
            aggregated = self.aggregated = self.aggregated or aggregated_columns(expected)

            def compared_with(own: DataFrame) -> tuple[DataFrame, int]:
                return differences(own, actual, aggregated, self.tolerances, self.summands)

            rows, count = compared_with(expected)
            if not rows.isEmpty() and self._has_new_summands(rows, compared):
                rows, count = compared_with(expected)
            if not rows.isEmpty() and self._has_copies(compared):
                distinct = self.expected(compared, Damaged(table=None, change=tables.first_copies))
                rows = self._milder(rows, compared_with(distinct)[0])
            unknown = compared.tables[FEED].unknown if FEED in compared.tables else 0
            if unknown and not rows.isEmpty():
                others = (self.expected(compared, None, some) for some in _subsets(unknown))
                changed = union(
                    [differences(expected, e, aggregated, {}, self.summands)[0] for e in others]
                )
                changed = changed.select("row", F.lit("unconfirmed").alias("own")).distinct()
                rows = rows.join(changed, "row", "left").withColumn(
                    "kind", F.coalesce("own", "kind")
                )
        return rows.select(*DIFFERENCE_SCHEMA.names), count

    def _has_copies(self, compared: AppCompared) -> bool:
        topics = (name for name in self.spec.inputs if name != FEED and name in compared.tables)
        return any(tables.has_copies(self._stored(name, compared, None)) for name in topics)

    def _milder(self, rows: DataFrame, others: DataFrame) -> DataFrame:
        """Return the differences of each row from `others`, unless those are forbidden."""
        blamed = others.where(self.is_forbidden()).select("row")
        milder = others.join(blamed, "row", "anti").join(rows.select("row"), "row", "semi")
        return rows.join(blamed, "row", "semi").unionByName(milder).localCheckpoint()

    def _has_new_summands(self, rows: DataFrame, compared: AppCompared) -> bool:
        """Measure the inputs' fractions if a difference may be the error of their sum."""
        if rows.where(F.col("kind") == ROUNDING).isEmpty():
            return False
        reads = self.reads_of("--app-expect", self._queries.expect or "")
        count, size = 0, 0.0
        for name in self.tables_of(reads):
            cut = compared.tables[name]
            table = tables.decoded(self._stored(name, compared, None), cut, None)
            named = [each for each in table.schema if reads.has_column(each.name)]
            own = [f"`{f.name.replace('`', '``')}`" for f in named if f.dataType == DoubleType()]
            # Without a fraction, each input counts as 1.
            sums = table.agg(F.count("*"), *(F.sum(F.abs(each)) for each in own)).collect()[0]
            count, size = count + sums[0], size + max(filter(None, sums[1:]), default=sums[0])
        self.summands = Summands(count=count, size=size)
        return True

    def _unconverted(self, compared: AppCompared, error: QueryError) -> tuple[DataFrame, int]:
        """Return an output's value that a query cannot convert as the only difference."""
        expected = self.expected(compared)
        # This fails too if the value is an input's.
        with failure_of("--app-expect"):
            count = differences(expected, expected, ())[1]
        reason = error.reason.partition(". ")[0]
        wanted = "values that --app-actual can convert"
        row = "the output", UNREADABLE, wanted, reason, "", reason, list[object]()
        return frame_of(self.spark, [row], DIFFERENCE_SCHEMA), count

    def _stored(self, name: str, compared: AppCompared, damaged: Damaged | None) -> DataFrame:
        rows = tables.stored_rows(self.spark, self._files[name], compared.tables[name])
        is_changed = damaged and name in ((damaged.table,) if damaged.table else self.spec.inputs)
        return damaged.change(rows) if damaged and is_changed else rows

    def _view(
        self,
        text: str,
        reads: Reads,
        compared: AppCompared,
        damaged: Damaged | None,
        unknown: Column | None,
    ) -> DataFrame:
        name, view = self._views[text]
        file, cut = self._files[name], compared.tables[name]
        # The other tables do not grow: each comparison has rows of its own.
        is_topic = name not in (FEED, DUMP, ENDPOINT) and not (damaged or reads.is_ordered)
        if is_topic and self.parsed:
            if view == "latest":
                rows = tables.latest(self.parsed.last_records(file, cut))
            else:
                rows = self.parsed.typed_rows(file, cut, reads)
            return tables.decoded(rows, cut, compared.closing_ms)
        rows = self._stored(name, compared, damaged)
        if view == "latest":
            rows = tables.latest(tables.last_records(rows))
        elif view == "unconfirmed":
            rows = rows.where("is_unknown")
        elif name == FEED and unknown is not None:
            rank = F.row_number().over(Window.partitionBy("is_unknown").orderBy("offset"))
            rows = rows.withColumn("rank", rank).where(~F.col("is_unknown") | unknown)
        elif name == FEED:
            rows = rows.where("NOT is_unknown")
        return tables.decoded(rows, cut, compared.closing_ms)

    def _query(
        self,
        flag: str,
        text: str,
        compared: AppCompared,
        damaged: Damaged | None = None,
        unknown: Column | None = None,
    ) -> DataFrame:
        reads = self.reads_of(flag, text)
        needed = self.spec.outputs if flag == "--app-actual" else self.spec.inputs
        if self.tables_of(reads).isdisjoint(needed):
            raise UsageError(f"{flag} must read {' or '.join(map(table_name, needed))}.")
        with failure_of(flag):
            for name in reads.tables:
                # A name that the query defines must not find a table of Spark's catalogue either.
                if name in self._views:
                    view = self._view(name, reads, compared, damaged, unknown)
                else:
                    view = self.spark.range(0)
                view.createOrReplaceTempView(f"`{name}`")
            result = self.spark.sql(_bare(text))
        check_repeatable(flag, text, result)
        return result

    def _matching(self, view: str) -> str:
        """Return the query that applies --app-where to an input."""
        condition = self._queries.where
        with failure_of("--app-where"):
            self.spark._jsparkSession.sessionState().sqlParser().parseExpression(condition)
        columns = f"get(_ids, 0) AS id, string(_value) AS record, ({condition}\n) AS matches"
        return f"SELECT {columns} FROM `{view}`"  # noqa: S608 (checked like any other query)

    def _filtered(
        self, compared: AppCompared, damaged: Damaged | None, *, counts_copies: bool = False
    ) -> tuple[DataFrame, DataFrame]:
        """Return the ids that match, and those of each required output."""
        spec = self.spec

        def inputs(view: str) -> DataFrame:
            return self._query("--app-where", self._matching(view), compared)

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
            outputs = [self._stored(name, compared, damaged) for name in names]
            ids = union([each.select(F.explode("ids").alias("id")) for each in outputs])
            written = ids.join(exempt, "id", "anti").join(records, "id", "left")
            found.append(written.select("id", "record", *output))
            matching = records.where("matches")
            matching = matching.join(every.select("id"), "id") if counts_copies else matching
            wanted.append(matching.select("id", "record", *output))
        return union(wanted), union(found)


def _bare(query: str) -> str:
    return query.strip().removesuffix(";")


def _subsets(count: int) -> Iterator[Column]:
    """Yield conditions on the `rank` of some rows.

    The first selects all of them. For any two rows, one of the others selects just one, so that
    inputs such as +4 and -4 cannot hide each other.
    """
    yield F.lit(True)
    for bit in range(count.bit_length() if count > 1 else 0):
        yield F.col("rank").bitwiseAND(1 << bit) > 0


def summary(rows: DataFrame, expected: int, rounded: DataFrame | None = None) -> Response:
    """Describe the forbidden `rows` or, if there is none, the `rounded` ones among all."""
    count, digest = rows.agg(F.count("*"), F.bit_xor(F.xxhash64("row", "signature"))).collect()[0]
    if not count and rounded is not None:
        return Response(
            expected=expected, rounded=first_rows(rounded.where(F.col("kind") == ROUNDING))
        )
    first = first_rows(rows) if count else ()
    return Response(count=count, digest=digest or 0, rows=first, expected=expected)


def first_rows(rows: DataFrame) -> list[DifferentRow]:
    first = rows.orderBy(F.length("row"), "row", "signature").limit(_SHOWN_ROWS).collect()
    return [
        DifferentRow(
            row=each["row"],
            kind=each["kind"],
            expected=each["expected"],
            actual=each["actual"],
            difference=each["difference"],
        )
        for each in first
    ]
