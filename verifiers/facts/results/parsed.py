"""Parses each record of a long topic once, although each comparison reads all of it."""

from dataclasses import dataclass, replace
from pathlib import Path
from shutil import rmtree
from tempfile import mkdtemp
from weakref import finalize

from pyspark.errors import AnalysisException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F
from pyspark.sql.types import DataType

from harness.journals.app import TableCut
from verifiers.facts.results import tables
from verifiers.facts.results.plans import Reads
from verifiers.spark.session import is_local

MIN_ROWS = 200_000
"""Below this, writing a file takes longer than parsing the records again."""

UNNAMED_COLUMN = "The query reads a column that it does not name."
"""Its error. It must then be executed on the stored rows."""

_SMALL = ("partition", "offset", "time_ms", "is_unknown")
_READ_AS = {
    "key": tables.KEY_COLUMNS,
    "value": ("value", "_value"),
    "ids": ("ids", "_ids"),
}
"""The large columns of the stored rows, with the names by which a query reads each."""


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
    """Each method returns what `tables` would, and processes only the rows that are new to it."""

    def __init__(self, spark: SparkSession, min_rows: int = MIN_ROWS) -> None:
        self._spark, self._min_rows = spark, min_rows
        self._typed: dict[str, tuple[str, _Progress]] = {}
        self._last: dict[str, _Progress] = {}

    def applies_to(self, cut: TableCut) -> bool:
        # The workers of a cluster cannot read this machine's files.
        return cut.rows >= self._min_rows and is_local(self._spark)

    def last_records(self, file: str, cut: TableCut) -> DataFrame:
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
        stored = tables.stored_rows(self._spark, file, cut)
        fields = {name: known for name, known in cut.fields.items() if reads.has_column(name)}
        if not fields:
            return stored
        kept = [*_SMALL, *(name for name, names in _READ_AS.items() if reads.has_column(*names))]
        layout = repr((file, fields, kept, cut.starts))
        try:
            rows = self._extended(layout, file, replace(cut, fields=fields), kept)
        except AnalysisException:
            # Parquet cannot store names that differ only in case.
            return stored
        rows = rows.where(tables.is_within(cut))
        parsed = (
            F.col(f"f{list(fields).index(name)}").alias(name)
            if name in fields
            else _unread(tables.spark_type(known)).alias(name)
            for name, known in cut.fields.items()
        )
        return rows.select(
            *(each.name if each.name in kept else _unread(each.dataType).alias(each.name)
              for each in stored.schema),
            F.struct(*parsed).alias(tables.FIELDS),
        )  # fmt: skip

    def _extended(self, layout: str, file: str, cut: TableCut, kept: list[str]) -> DataFrame:
        """Append the rows that the Parquet folder of a layout lacks, and return all of it."""
        path, before = self._typed.get(layout, ("", None))
        if before and _Progress(cut, before.rows).leads_to(before.cut):
            return before.rows
        if before is None or not before.leads_to(cut):
            folder = mkdtemp(prefix="kafka-chaos-")
            finalize(self, rmtree, folder, ignore_errors=True)
            path, before = Path(folder).as_uri(), None
        new = tables.stored_rows(self._spark, file, before.rest_of(cut) if before else cut)
        record = new.select(*kept, tables.parsed_fields(cut).alias("r"))
        typed = record.select(
            *kept, *(record["r"][name].alias(f"f{n}") for n, name in enumerate(cut.fields))
        )
        # If this fails, the folder may have some of the rows.
        self._typed.pop(layout, None)
        typed.write.mode("append").option("compression", "none").parquet(path)
        rows = self._spark.read.schema(typed.schema).parquet(path)
        self._typed[layout] = path, _Progress(cut, rows)
        return rows


def _unread(own: DataType) -> Column:
    """Spark drops a column that no query needs. Should one need it after all, the query fails."""
    return F.raise_error(UNNAMED_COLUMN).cast(own)
