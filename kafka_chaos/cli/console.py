"""Console output: a live status line on a terminal, plain lines elsewhere."""

import logging
import os
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from typing import Any

from rich.console import Console
from rich.live import Live
from rich.spinner import Spinner
from rich.table import Table
from rich.text import Text

from harness.core.errors import UsageError
from harness.core.support.progress import Progress
from harness.core.support.text import LONGEST_TEXT, VisibleFormatter, visible, visible_lines
from harness.core.wait import report_long_waits
from kafka_chaos.cli.manual import with_installed_pages

_PHASE_LABELS = {
    "start": "starting the cluster",
    "steady": "waiting for steady load",
    "faults": "injecting faults",
    "lanes": "running lanes",
    "heal": "healing",
    "recover": "waiting for full in-sync replicas",
    "final": "reading every partition from beginning to end",
    "stop": "collecting logs and cleaning up",
    "verify": "verifying with Spark",
}
_COUNT_LABELS = {"ok": "acknowledged", "info": "unknown", "fail": "failed", "polled": "polled"}
_COUNTS_EVERY_S = 10.0
_PIPE_WIDTH = 200
_TIME_WIDTH = 9
_MAX_STYLED_ROWS = 500
"""Rich takes a minute for the plan of a week."""
_STYLES = {"FORBIDDEN": "red", "INVALID": "red", "UNKNOWN": "yellow", "VALID": "green"}
"""A table cell takes the colour of the first of these words that it contains."""


class _Messages(Console):
    """Clean-up goes on if stderr is a file on a full disk."""

    def print(self, *objects: Any, **options: Any) -> None:  # noqa: ANN401 (as in rich)
        with suppress(OSError):
            super().print(*objects, **options)


err = _Messages(stderr=True, highlight=False, soft_wrap=True)
"""Messages go to stderr; stdout is reserved for the requested document."""


is_cluster_starting = threading.Event()


def say(sentence: str) -> None:
    """Print a message."""
    err.print(_literal(sentence))


def configure_logging(level: str) -> None:
    """Send log messages to the console, without control characters."""
    from rich.logging import RichHandler

    if level.upper() not in logging.getLevelNamesMapping():
        raise UsageError(f"KAFKA_CHAOS_LOG={level}: choose DEBUG, INFO, WARNING or ERROR.")
    # Py4J logs every message between Python and Spark's JVM.
    logging.getLogger("py4j").setLevel(logging.WARNING)
    # No wall-clock time: the console shows only seconds since the start of the load.
    handler = RichHandler(console=err, show_path=False, show_time=False)
    handler.setFormatter(VisibleFormatter())
    logging.basicConfig(level=level.upper(), handlers=[handler])


@contextmanager
def live_progress() -> Iterator[Progress]:
    """Yield a `Progress` that prints to the console, and report long waits.

    On a terminal, the last line shows the phase and counters in place. In CI or a pipe, each phase
    is a line and the counters are printed every ten seconds.
    """
    is_live = err.is_terminal and not os.environ.get("CI")
    status = Live(console=err, refresh_per_second=8, transient=True) if is_live else nullcontext()
    with status as live:
        progress = _ProgressPrinter(live).progress()
        try:
            with report_long_waits(progress.say):
                yield progress
        finally:
            is_cluster_starting.clear()


class _ProgressPrinter:
    """Prefixes each line with the seconds since the load started; earlier lines have no time."""

    def __init__(self, live: Live | None) -> None:
        self._live = live
        self._origin_ns: int | None = None
        self._phase = "start"
        self._counts_suffix = ""
        self._counts_printed_s = time.monotonic()

    def progress(self) -> Progress:
        return Progress(
            phase=self._enter, say=self._say, counts=self._count, load_started=self._start_clock
        )

    def _start_clock(self, origin_ns: int) -> None:
        self._origin_ns = origin_ns
        self._counts_printed_s = time.monotonic()
        self._say("load started; times are seconds since this point, as in the report")

    def _enter(self, phase: str) -> None:
        if phase == "start":
            # Each run of a campaign has its own clock and counters.
            self._origin_ns, self._counts_suffix = None, ""
            is_cluster_starting.set()
        else:
            is_cluster_starting.clear()
        self._phase = _PHASE_LABELS.get(phase, phase)
        if self._live is None:
            self._say(f"— {self._phase}")
        else:
            self._live.update(Spinner("dots", text=self._phase + self._counts_suffix))

    def _say(self, sentence: str) -> None:
        origin_ns = self._origin_ns
        at = "" if origin_ns is None else f"{(time.monotonic_ns() - origin_ns) / 1e9:,.1f} s"
        err.print(Text.assemble((at.rjust(_TIME_WIDTH), "dim"), "  ", _literal(sentence)))

    def _count(self, counts: dict[str, int]) -> None:
        now_s = time.monotonic()
        self._counts_suffix = f" · {_counts(counts)}" if counts else ""
        if self._live is not None:
            self._live.update(Spinner("dots", text=self._phase + self._counts_suffix))
        elif counts and now_s - self._counts_printed_s >= _COUNTS_EVERY_S:
            self._counts_printed_s = now_s
            self._say(_counts(counts))


def _counts(counts: dict[str, int]) -> str:
    return " · ".join(
        f"{counts.get(key, 0):,} {label}"
        for key, label in _COUNT_LABELS.items()
        if counts.get(key) or key == "ok"
    )


def print_lines(lines: Sequence[str]) -> None:
    for line in lines:
        err.print(Text(with_installed_pages(visible(line, LONGEST_TEXT))))


def print_table(
    heads: Sequence[str], rows: Sequence[Sequence[str]], *, to_stdout: bool = False
) -> None:
    """Print a table, unwrapped unless on a terminal. Use `to_stdout` if it is the main output."""
    if to_stdout and len(rows) > _MAX_STYLED_ROWS:
        _print_plain([heads, *rows])
        return
    table = Table(box=None, pad_edge=False, header_style="bold")
    for head in heads:
        table.add_column(_literal(head), no_wrap=not err.is_terminal)
    for row in rows:
        table.add_row(*map(_coloured, row))
    if err.is_terminal and not to_stdout:
        err.print(table)
    else:
        # The main output is never abbreviated, because users copy from it.
        width = LONGEST_TEXT if to_stdout else _PIPE_WIDTH
        Console(stderr=not to_stdout, highlight=False, width=width).print(table)


def _print_plain(rows: Sequence[Sequence[str]]) -> None:
    cells = [[visible(text, LONGEST_TEXT) for text in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    sys.stdout.write("".join("  ".join(map(str.ljust, row, widths)) + "\n" for row in cells))


def _coloured(text: str) -> Text:
    return _literal(text, next((style for word, style in _STYLES.items() if word in text), ""))


def _literal(text: str, style: str = "") -> Text:
    """Return text in which Rich reads no markup or emoji codes, without control characters."""
    return Text(with_installed_pages(visible_lines(text)), style=style)
