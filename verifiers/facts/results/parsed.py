"""Parses each record of a topic once, although each comparison reads all of it."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from shutil import rmtree
from tempfile import mkdtemp
from weakref import finalize

from pyspark.errors import AnalysisException
from pyspark.sql import Column, DataFrame, SparkSession, Window
from pyspark.sql import functions as F
from pyspark.sql.types import DataType

from harness.journals.app import TableCut
from verifiers.facts.results import tables
from verifiers.facts.results.plans import Reads
from verifiers.spark.session import is_short

UNNAMED_COLUMN = "The query reads a column that it does not name."
"""Its error. It must then be executed on the stored rows."""

_SMALL = ("partition", "offset", "time_ms", "is_unknown")
_READ_AS = {
    "key": tables.KEY_COLUMNS,
    "value": ("value", "_value"),
    "ids": ("ids", "_ids"),
}
"""The large columns of the stored rows, with the names by which a query reads each."""
_Step = Callable[[DataFrame], DataFrame]


@dataclass(frozen=True, slots=True)
class _Progress:
    """What has been kept of the rows in `cut`."""

    cut: TableCut
    rows: DataFrame

    def leads_to(self, cut: TableCut) -> bool:
        has_grown = all(end <= cut.ends.get(number, 0) for number, end in self.cut.ends.items())
        return has_grown and cut.starts == self.cut.starts

    def rest_of(self, cut: TableCut) -> TableCut:
        return replace(cut, starts={**(cut.starts or {}), **self.cut.ends})


class ParsedTopics:
    """Each method returns what `tables` would, and processes only the rows that are new to it.

    It keeps the rows of a short history in Spark's memory, and those of a long one in files.
    """

    def __init__(self, spark: SparkSession) -> None:
        self._spark = spark
        self._in_memory: dict[str, _Progress] = {}
        self._typed: dict[str, tuple[str, _Progress]] = {}
        self._last: dict[str, _Progress] = {}
        self._columns: dict[str, list[Column]] = {}

    def last_records(self, file: str, cut: TableCut) -> DataFrame:
        if is_short(self._spark):
            rows = self._remembered(file, file, cut, lambda new: new, _with_next)
            is_last = f"{_is_within(cut)} AND NOT coalesce(next < {_of_partition(cut.ends)}, false)"
            return rows.where(is_last).drop("next")
        before = self._last.get(file)
        if before and not before.leads_to(cut):
            before = None
        if before and before.cut.ends == cut.ends:
            return before.rows
        new = tables.stored_rows(self._spark, file, before.rest_of(cut) if before else cut)
        rows = tables.last_records(new).localCheckpoint()
        if before:
            rows = tables.last_records(before.rows.unionByName(rows).coalesce(1)).localCheckpoint()
        self._last[file] = _Progress(cut, rows)
        return rows

    def typed_rows(self, file: str, cut: TableCut, reads: Reads) -> DataFrame:
        """Return the stored rows with the column `tables.FIELDS`, as far as `reads` needs."""
        fields = {name: known for name, known in cut.fields.items() if reads.has_column(name)}
        if not fields:
            return tables.stored_rows(self._spark, file, cut)
        kept = [*_SMALL, *(name for name, names in _READ_AS.items() if reads.has_column(*names))]
        layout, read = repr((file, fields, kept, cut.starts)), replace(cut, fields=fields)
        parse = partial(_typed, cut=read, kept=kept)
        try:
            if is_short(self._spark):
                rows = self._remembered(layout, file, read, parse).where(_is_within(cut))
            else:
                rows = self._extended(layout, file, read, parse).where(tables.is_within(cut))
        except AnalysisException:
            # Parquet cannot store names that differ only in case.
            return tables.stored_rows(self._spark, file, cut)
        if (key := repr((layout, cut.fields))) not in self._columns:
            self._columns[key] = _as_stored(cut, list(fields), kept)
        return rows.select(*self._columns[key])

    def _remembered(
        self, layout: str, file: str, cut: TableCut, parse: _Step, finish: _Step = lambda rows: rows
    ) -> DataFrame:
        """Return at least the rows of a cut. `parse` gets the new rows, and `finish` all."""
        before = self._in_memory.get(layout)
        if before and _Progress(cut, before.rows).leads_to(before.cut):
            return before.rows
        before = before if before and before.leads_to(cut) else None
        rows = parse(tables.stored_rows(self._spark, file, before.rest_of(cut) if before else cut))
        rows = before.rows.select(*rows.columns).union(rows) if before else rows
        rows = finish(rows.coalesce(1)).localCheckpoint()
        self._in_memory[layout] = _Progress(cut, rows)
        return rows

    def _extended(self, layout: str, file: str, cut: TableCut, parse: _Step) -> DataFrame:
        """Append the rows that the Parquet folder of a layout lacks, and return all of it."""
        path, before = self._typed.get(layout, ("", None))
        if before and _Progress(cut, before.rows).leads_to(before.cut):
            return before.rows
        if before is None or not before.leads_to(cut):
            folder = mkdtemp(prefix="kafka-chaos-")
            finalize(self, rmtree, folder, ignore_errors=True)
            path, before = Path(folder).as_uri(), None
        typed = parse(tables.stored_rows(self._spark, file, before.rest_of(cut) if before else cut))
        # If this fails, the folder may have some of the rows.
        self._typed.pop(layout, None)
        typed.write.mode("append").option("compression", "none").parquet(path)
        rows = self._spark.read.schema(typed.schema).parquet(path)
        self._typed[layout] = path, _Progress(cut, rows)
        return rows


def _typed(rows: DataFrame, cut: TableCut, kept: list[str]) -> DataFrame:
    record = rows.select(*kept, tables.parsed_fields(cut).alias("r"))
    return record.select(
        *kept, *(record["r"][name].alias(f"f{n}") for n, name in enumerate(cut.fields))
    )


def _as_stored(cut: TableCut, fields: list[str], kept: list[str]) -> list[Column]:
    """Return the columns that lead from `_typed` to the stored rows with `tables.FIELDS`."""
    parsed = (
        F.col(f"f{fields.index(name)}") if name in fields else _unread(tables.spark_type(known))
        for name, known in cut.fields.items()
    )
    return [
        *(
            F.col(f.name) if f.name in kept else _unread(f.dataType).alias(f.name)
            for f in tables.STORED
        ),
        F.struct(*(each.alias(name) for each, name in zip(parsed, cut.fields, strict=True))).alias(
            tables.FIELDS
        ),
    ]


def _with_next(rows: DataFrame) -> DataFrame:
    """Add the offset of the `next` row of each key, which shows the last one of any cut."""
    of_key = Window.partitionBy("partition", "key").orderBy("offset")
    return rows.withColumn("next", F.lead("offset").over(of_key))


def _is_within(cut: TableCut) -> str:
    """Spark compiles numbers into its code, but not a map, so all cuts share the same code."""
    return f"offset < {_of_partition(cut.ends)}"


def _of_partition(offsets: Mapping[int, int]) -> str:
    pairs = "".join(f", {number}, {offset}L" for number, offset in offsets.items())
    return f"try_element_at(map(-1, 0L{pairs}), partition)"


def _unread(own: DataType) -> Column:
    """Spark drops a column that no query needs. Should one need it after all, the query fails."""
    return F.raise_error(UNNAMED_COLUMN).cast(own)
