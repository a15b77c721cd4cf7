"""Finds the output records that the user's queries cannot read as they did in the baseline.

Spark reads a broken record, or a value of another type, as null. A sum or a filter would drop it.
"""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import reduce
from operator import or_
from typing import Any

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from harness.core.app.model import DUMP, ENDPOINT
from harness.core.app.queries import UNREADABLE, table_name
from harness.journals.app import TableCut
from verifiers.facts.results import tables
from verifiers.facts.results.differences import DIFFERENCE_SCHEMA
from verifiers.facts.results.plans import Reads

_CORRUPT = "(corrupt)"
_STRICT = {"allowSingleQuotes": "false", "columnNameOfCorruptRecord": _CORRUPT}
_SHOWN_CHARS = 120


def with_control_types(table: str, cut: TableCut, control: TableCut, reads: Reads) -> TableCut:
    """Keep the types of the columns that a query reads. An integer may become a fraction.

    The numbers of a dump may also become text, because a column of codes can have had only digits.
    Text that the query needs as a number is still a difference, since its conversion fails.
    """
    if not control.rows:
        return cut
    inferred = ("long", "double") if table == DUMP else ()
    fields = {
        name: _widened(known, cut.fields.get(name))
        if reads.has_column(name) and known not in inferred
        else cut.fields.get(name, known)
        for name, known in control.fields.items()
    }
    key = control if reads.has_column(*tables.KEY_COLUMNS) else cut
    is_kept = reads.has_column("value", "_value") and not (fields or cut.value == "number")
    # Zeros alone look like integers.
    is_kept &= (control.value, cut.value) != ("int64", "double")
    value = control.value if is_kept else cut.value
    return replace(cut, key=key.key, window=key.window, value=value, fields=fields)


def _widened(known: Any, later: object) -> Any:  # noqa: ANN401 (a type, as in `Columns`)
    if isinstance(known, Mapping) and isinstance(later, Mapping):
        return {**later, **{name: _widened(own, later.get(name)) for name, own in known.items()}}
    if isinstance(known, list) and isinstance(later, list):
        return [_widened(known[0], later[0])]
    is_wider = (known, later) == ("long", "double") or (known == "null" and later is not None)
    return later if is_wider else known


def unreadable_records(
    rows: Callable[[], DataFrame], name: str, cut: TableCut, typed: TableCut, reads: Reads
) -> DataFrame | None:
    """Return those of a table's stored rows as differences; None if it cannot have any.

    `cut` has the types that fit all of its records, and `typed` those with which it is read.
    """
    key, value, conditions = F.col("key"), F.col("value"), list[Column]()
    if (typed.key, typed.window) != (cut.key, cut.window):
        parts = tables.decoded_key(typed), *tables.window_times(typed).values()
        conditions.append(key.isNotNull() & reduce(or_, (part.isNull() for part in parts)))
    if typed.value != cut.value:
        conditions.append(value.isNotNull() & tables.scalar(value, typed.value).isNull())
    read = {field: known for field, known in typed.fields.items() if reads.has_column(field)}
    has_other_types = any(known != cut.fields.get(field) for field, known in read.items())
    if read and (has_other_types or cut.without_fields != 0):
        text = value.cast("string")
        # Release 1.2.0 stored a request without a body, such as a DELETE, as plain text.
        may_be_plain = name == ENDPOINT and cut.without_fields is None
        has_record = text.contains('{"') if may_be_plain else text.isNotNull()
        conditions.append(has_record & ~_is_object(text, read))
    if not conditions:
        return None
    shown_key = F.concat(F.lit("key "), _shown(key), F.lit(": "))
    record = F.concat_ws("", shown_key, _shown(value))
    return (
        rows()
        .where(reduce(or_, conditions))
        .select(
            F.lit(f"a record of {table_name(name)}").alias("row"),
            F.lit(UNREADABLE).alias("kind"),
            F.lit("the format and the types of the other records").alias("expected"),
            record.alias("actual"),
            F.lit("").alias("difference"),
            record.alias("signature"),
            F.array().cast(DIFFERENCE_SCHEMA["numbers"].dataType).alias("numbers"),
        )
        .distinct()
    )


def _is_object(text: Column, fields: Mapping[str, Any]) -> Column:
    """Return whether a text is exactly one JSON object, whose fields have these types."""
    # Spark ignores what follows the first value, unless it is inside an array.
    values = F.from_json(F.concat(F.lit("["), text, F.lit("]")), "array<string>", _STRICT)
    parsed = F.from_json(text, tables.spark_type({**fields, _CORRUPT: "string"}), _STRICT)
    is_one = text.rlike(r"(?s)^\s*\{.*\}\s*$") & (F.array_size(values) == 1)
    return F.coalesce(is_one & parsed[_CORRUPT].isNull(), F.lit(False))


def _shown(content: Column) -> Column:
    start = F.substring(content, 1, _SHOWN_CHARS)
    is_binary = start.cast("string").rlike(r"[\x00-\x08\x0e-\x1f]")
    return F.when(is_binary, F.concat(F.lit("0x"), F.hex(start))).otherwise(
        F.make_valid_utf8(start.cast("string"))
    )
