"""Writes a run's report from its folder: an HTML page, a JUnit file and two summaries."""

from pathlib import Path

from harness.core.wait import waiting_for
from harness.journals.run_dir import write_atomically
from harness.journals.verdict import Report
from verifiers.report.junit import write_junit
from verifiers.report.page import render
from verifiers.report.record_reading import read_record
from verifiers.report.summary import console_lines, markdown

__all__ = ["write_report"]


@waiting_for("the report to be written")
def write_report(run_dir: Path, *, report: Report | None = None) -> list[str]:
    """Write report.html, junit.xml and summary.md, and return the console summary.

    If `report` is None, it is read from verdict.json. Raises the errors of `read_record`.
    """
    record = read_record(run_dir, report=report)
    write_atomically(run_dir / "report.html", render(record))
    write_junit(record, run_dir / "junit.xml")
    write_atomically(run_dir / "summary.md", markdown(record))
    return console_lines(record)
