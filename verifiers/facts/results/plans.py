"""Inspects Spark's plan of a user's query: what it may do, and which columns it aggregates."""

import re
from collections.abc import Collection, Iterator
from typing import Any

from py4j.java_gateway import JavaObject
from pyspark.sql import DataFrame, SparkSession

from harness.core.errors import UsageError

_OUTSIDE = re.compile(r"(?i).*(reflect|java_method|input_file|_xml|_avro|_protobuf|\.).*")
"""Functions that call Java, or have an option that reads a file or a URL."""
_GENERATORS = re.compile(r"(?i)((pos)?explode|inline)(_outer)?|range|stack|json_tuple")
_CLAUSES = {"ScriptTransformation": "TRANSFORM", "WithUnresolvedIdentifier": "IDENTIFIER"}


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


def tables_read(spark: SparkSession, flag: str, query: str, known: Collection[str]) -> set[str]:
    """Return the names that a query reads or defines, in lower case.

    Raises UsageError if it could do more than read the `known` tables, and Spark's ParseException
    if it is not a query.
    """
    parsed = spark._jsparkSession.sessionState().sqlParser().parseQuery(query)
    read, defined = set[str](), set[str]()
    for kind, node in _nodes(spark, parsed):
        used = next((clause for end, clause in _CLAUSES.items() if kind.endswith(end)), "")
        if kind == "UnresolvedRelation":
            parts = node.multipartIdentifier()
            read.add(parts.mkString("`.`").lower())
        elif kind == "SubqueryAlias":
            defined.add(node.alias().lower())
        elif kind == "UnresolvedFunction":
            used = name if _OUTSIDE.fullmatch(name := node.nameParts().mkString(".")) else ""
        elif kind in ("UnresolvedTableValuedFunction", "UnresolvedGenerator"):
            name = node.name().mkString(".") if "Table" in kind else node.name().unquotedString()
            used = "" if _GENERATORS.fullmatch(name) else name
        if used:
            raise UsageError(f"{flag} may only read the run's tables, so it cannot use {used}.")
    for name in sorted(read - {*known, *(each for each in defined if "`" not in each)}):
        raise UsageError(
            f"{flag} reads `{name}`, which is not a table of the run. Those are "
            f"{', '.join(known)}. Put a name with a dot in backticks."
        )
    return read


def aggregated_columns(result: DataFrame) -> set[int]:
    """Return the positions of the columns that derive from an aggregate function."""
    plan, jvm = result._jdf.queryExecution().optimizedPlan(), result.sparkSession.sparkContext._jvm
    pattern = getattr(jvm, "org.apache.spark.sql.catalyst.trees.TreePattern").AGGREGATE_EXPRESSION()
    aliases = [node for kind, node in _nodes(result.sparkSession, plan) if kind == "Alias"]
    ids = set[int]()
    # An operator comes before those that it reads.
    for alias in reversed(aliases):
        sources = re.findall(r"#(\d+)", alias.references().mkString(" "))
        if alias.containsPattern(pattern) or ids.intersection(map(int, sources)):
            ids.add(alias.exprId().id())
    output = plan.output()
    return {n for n in range(output.size()) if output.apply(n).exprId().id() in ids}
