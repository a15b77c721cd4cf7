"""Helpers for tests that compare verifications in which different checkers were skipped."""

from dataclasses import replace

import pyarrow.parquet as pq


def comparable(report):
    """Return a report without timings, and without the difference between ran and skipped."""
    states = {name: state.replace("skipped", "ran") for name, state in report.checkers.items()}
    rule = {**report.adequacy["checkers-ran"], "figures": {}}
    return replace(
        report, timing_s={}, checkers=states, adequacy={**report.adequacy, "checkers-ran": rule}
    )


def violations(run):
    return sorted(pq.read_table(run / "anomalies").to_pylist(), key=str)


def column_types(schema):
    return {field.name: field.dataType.simpleString() for field in schema}
