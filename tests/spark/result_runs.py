"""Builders for the tables and comparisons of a run with queries."""

import json
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from harness.app_records import rows
from harness.app_records.templates import SAMPLE_RUN
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.app.model import AppSpec
from harness.history.tables import table_file
from harness.journals.app import AppCompared
from harness.run.app.tables import Table
from verifiers.facts.results.queries import ResultQueries

FORMATS = AppFormats(inputs={"orders": InputFormat()})


def write_tables(folder, spec, *states):
    """Return a comparison for each state, which has the records of each table by name.

    A record is a value, or a tuple of a key, a value and further fields of its row. A dictionary
    becomes JSON.
    """
    tables = {
        name: Table(table_file(folder, number), FORMATS, SAMPLE_RUN)
        for number, name in enumerate(spec.tables)
    }
    comparisons = []
    for state in states:
        for name, table in tables.items():
            table.replace(_row(table, record) for record in state.get(name, ()))
        cuts = {name: table.cut() for name, table in tables.items()}
        comparisons.append(AppCompared(time_ns=0, tables=cuts))
        for table in tables.values():
            table.keep()
    return comparisons


def queries_on(spark, folder, queries, *states, **settings):
    """Return the queries of a run whose first table is the input, and its comparisons."""
    source, *outputs = states[0]
    spec = AppSpec(input=source, outputs=tuple(outputs), partitions=1, queries=queries, **settings)
    comparisons = write_tables(folder, spec, *states)
    files = [str(table_file(folder, number)) for number in range(len(spec.tables))]
    return ResultQueries(spark, spec, files), comparisons


def _row(table, record):
    key, value, *more = record if isinstance(record, tuple) else (None, record)
    content = json.dumps(value).encode() if isinstance(value, dict) else value
    row = table.row(key, content and rows.plain(content), table.finder.in_text(content or b""))
    return row._replace(**{"time_ms": 0, **(more[0] if more else {})})


def stored_tables(spec, states):
    """Return the files of a story, and its comparisons. `states` pairs each with their fields."""
    with TemporaryDirectory() as name:
        written = write_tables(Path(name), spec, *(state for state, _ in states))
        files = {str(f.relative_to(name)): f.read_bytes() for f in Path(name).rglob("*.parquet")}
    return files, [replace(c, **fields) for c, (_, fields) in zip(written, states, strict=True)]
