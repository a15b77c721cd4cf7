"""Inspects Spark's plan of a user's query: what it may do, and which columns it aggregates."""

import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from typing import Any

from py4j.java_gateway import JavaObject
from pyspark.sql import DataFrame, SparkSession

from harness.core.errors import UsageError
from verifiers.facts.results.functions import PERMITTED_FUNCTIONS

_CLAUSES = {
    "ScriptTransformation": "TRANSFORM",
    "WithUnresolvedIdentifier": "IDENTIFIER",
    "Sample": "TABLESAMPLE",
}
_WITHOUT_NAMES = (
    "UnresolvedStar",
    "NaturalJoin",
    "UnresolvedSubqueryColumnAliases",
    "Pivot",
    "Unpivot",
)
"""These read columns that the query does not name."""
_CLOCK_LITERAL = re.compile(r"""(?i)\b(date|timestamp\w*)\s*['"](now|today|tomorrow|yesterday)""")
_STATEMENT = re.compile(r"(?is)(?>\s|--[^\n]*)*(INSERT|CREATE|MERGE|UPSERT)\b.*\bSELECT\b")
_OF_OTHER_DIALECTS = {
    "latest_by_offset": "max_by(x, _offset)",
    "earliest_by_offset": "min_by(x, _offset)",
    "split_index": "split_part, which counts from 1",
    "on": "max_by with GROUP BY for DISTINCT ON",
    "json_value": "get_json_object",
    "extractjsonfield": "get_json_object",
}
_ORDERED = (
    "first",
    "first_value",
    "last",
    "last_value",
    "any_value",
    "collect_list",
    "collect_set",
    "array_agg",
    "listagg",
    "string_agg",
    "First",
    "Last",
    "AnyValue",
    "GlobalLimit",
)
"""Functions, and nodes that the parser itself creates."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reads:
    """The names in a query, in lower case.

    Attributes:
        tables: those that it reads or defines.
        columns: those of columns and of their fields.
        has_star: it also reads columns without naming them.
        is_ordered: its result may depend on the order in which the rows are read.
    """

    tables: frozenset[str]
    columns: frozenset[str]
    has_star: bool
    is_ordered: bool = False

    def has_column(self, *names: str) -> bool:
        """Return whether it may read one of these columns."""
        return self.has_star or any(name.lower() in self.columns for name in names)


def _nodes(spark: SparkSession, root: JavaObject) -> Iterator[tuple[str, Any]]:
    """Yield the class name of each operator and expression, with those of subqueries."""
    jvm: Any = spark.sparkContext._jvm
    iterable, product = (
        getattr(jvm, name)._java_lang_class
        for name in ("scala.collection.Iterable", "scala.Product")
    )
    pending = [root]
    while pending:
        value = pending.pop()
        name = value.getClass().getName()
        if name.startswith("scala.") and iterable.isInstance(value):
            parts = value.iterator()
        elif re.match(r"scala|.*\.catalyst\.", name) and product.isInstance(value):
            yield name.rpartition(".")[2], value
            parts = value.productIterator()
        else:
            continue
        while parts.hasNext():
            pending += [part] if type(part := parts.next()) is JavaObject else []


def inspect_query(spark: SparkSession, flag: str, query: str, known: Collection[str]) -> Reads:
    """Return what a query reads.

    Raises UsageError if it could do more than read the `known` tables, and Spark's ParseException
    if it is not a query.
    """
    if statement := _STATEMENT.match(query):
        raise UsageError(
            f"{flag} is a query: give only the SELECT, without the {statement[1]} around it."
        )
    parsed = spark._jsparkSession.sessionState().sqlParser().parseQuery(query)
    read, defined, columns, stars = set[str](), set[str](), set[str](), 0
    is_ordered = False
    for kind, node in _nodes(spark, parsed):
        _check_permitted(spark, flag, kind, node)
        if kind == "UnresolvedRelation":
            read.add(node.multipartIdentifier().mkString("`.`").lower())
        elif kind == "SubqueryAlias":
            defined.add(node.alias().lower())
        elif kind in ("UnresolvedAttribute", "UsingJoin"):
            parts = node.usingColumns() if kind == "UsingJoin" else node.nameParts()
            columns.update(parts.mkString("\0").lower().split("\0"))
        own = node.nameParts().last().lower() if kind == "UnresolvedFunction" else kind
        is_ordered |= own in _ORDERED
        stars += kind.startswith(_WITHOUT_NAMES)
        # The star of count(*) stands for no column.
        stars -= kind == "UnresolvedFunction" and node.toString().lower() == "'count(*)"
    for name in sorted(read - {*known, *(each for each in defined if "`" not in each)}):
        raise UsageError(
            f"{flag} reads `{name}`, which is not a table of the run. Those are "
            f"{', '.join(known)}. Put a name with a dot in backticks."
        )
    return Reads(
        tables=frozenset(read),
        columns=frozenset(columns),
        has_star=stars > 0,
        is_ordered=is_ordered,
    )


def _check_permitted(spark: SparkSession, flag: str, kind: str, node: Any) -> None:  # noqa: ANN401 (a Java object)
    for clause in (clause for end, clause in _CLAUSES.items() if kind.endswith(end)):
        raise UsageError(f"{flag} may only read the run's tables, so it cannot use {clause}.")
    if kind == "UnresolvedFunction":
        name = node.nameParts().mkString(".")
    elif kind in ("UnresolvedTableValuedFunction", "UnresolvedGenerator"):
        name = node.name().mkString(".") if "Table" in kind else node.name().unquotedString()
    else:
        return
    if name.lower() not in PERMITTED_FUNCTIONS:
        if name.isidentifier() and name.isascii() and not spark.catalog.functionExists(f"`{name}`"):
            other = _OF_OTHER_DIALECTS.get(name.lower())
            raise UsageError(
                f"{flag} calls {name}, which does not exist in Spark SQL: "
                f"{f'use {other}' if other else 'see docs/reference/queries.md'}."
            )
        raise UsageError(
            f"{flag} cannot use {name}. It may only call Spark's functions that give the same rows "
            "each time, and that read nothing but their arguments (docs/reference/queries.md)."
        )


def check_repeatable(flag: str, query: str, result: DataFrame) -> None:
    """Raise UsageError for what needs no call of a function, such as CURRENT_DATE."""
    plan = result._jdf.queryExecution().analyzed()
    reads_clock = plan.containsPattern(_pattern(result, "CURRENT_LIKE"))
    if reads_clock or _CLOCK_LITERAL.search(query) or not plan.deterministic():
        raise UsageError(
            f"{flag} must give the same rows each time: leave out the current time, the current "
            "user and random values."
        )


def _pattern(like: DataFrame, name: str) -> JavaObject:
    jvm = like.sparkSession.sparkContext._jvm
    return getattr(getattr(jvm, "org.apache.spark.sql.catalyst.trees.TreePattern"), name)()


def aggregated_columns(result: DataFrame) -> set[int]:
    """Return the positions of the columns that derive from an aggregate function."""
    plan = result._jdf.queryExecution().optimizedPlan()
    pattern = _pattern(result, "AGGREGATE_EXPRESSION")
    aliases = [node for kind, node in _nodes(result.sparkSession, plan) if kind == "Alias"]
    ids = set[int]()
    # An operator comes before those that it reads.
    for alias in reversed(aliases):
        sources = re.findall(r"#(\d+)", alias.references().mkString(" "))
        if alias.containsPattern(pattern) or ids.intersection(map(int, sources)):
            ids.add(alias.exprId().id())
    output = plan.output()
    return {n for n in range(output.size()) if output.apply(n).exprId().id() in ids}
