"""Entry point: verifies op history files and returns their verdicts."""

import logging
import os
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from harness.core.errors import UsageError
from verifiers.op_history.checking import check_histories
from verifiers.op_history.formats.origin import HistoryInput, files_of
from verifiers.op_history.reading import read_histories
from verifiers.op_history.verdict import HistoryVerdict, OpOptions, evaluate_history
from verifiers.spark import storage
from verifiers.spark.session import in_service, open_session, tuned

_LOG = logging.getLogger(__name__)
_ROW_BYTES = 25
"""Minimum bytes per value in a history file, used to estimate the row count."""


def verify_histories(
    paths: Sequence[HistoryInput],
    *,
    options: OpOptions | None = None,
    master: str | None = None,
    say: Callable[[str], None] | None = None,
    exact: bool = False,
    plots: Path | None = None,
) -> tuple[HistoryVerdict, ...]:
    """Verify op histories in one Spark job, and return the verdicts in the order of `paths`.

    A malformed file is UNKNOWN, with the line number in the reason. It does not affect other files.

    Args:
        paths: paths or URIs of files in a format of docs/reference/op-history.md, or sets of tool
            logs.
        master: a Spark master; None uses all local cores.
        say: receives progress messages.
        exact: parse each line by itself, skip screening, and run every checker on every key.
        plots: output folder for plots; None draws none.

    Raises:
        UsageError: the folder for plots cannot be created.
        EnvironmentBroken: Java is missing, or Spark did not start.
    """
    log, chosen = say or _LOG.info, options or OpOptions()
    if plots is not None:
        prepare_folder(plots)
    begin_ns = time.monotonic_ns()
    spark = open_session(master)
    started_ns = time.monotonic_ns()
    size = sum(_size_of(file) for path in paths for file in files_of(path))
    with in_service(spark), tuned(spark, rows=size // _ROW_BYTES):
        histories = read_histories(spark, paths, exact=exact)
        read_ns = time.monotonic_ns()
        try:
            checked = check_histories(histories, ww_deps=chosen.ww_deps, exact=exact)
            end_ns = time.monotonic_ns()
            durations_ns = {
                "verify": end_ns - begin_ns,
                "verify: start Spark": started_ns - begin_ns,
                "verify: read": read_ns - started_ns,
                "verify: run checkers": end_ns - read_ns,
            }
            timing_s = {name: round(length / 1e9, 3) for name, length in durations_ns.items()}
            described = enumerate(zip(paths, histories.described, strict=True))
            verdicts = tuple(
                evaluate_history(str(path), run, file, checked, chosen, timing_s)
                for run, (path, file) in described
            )
            if plots is not None:
                # Imported lazily because it is slow.
                from verifiers.op_history.plots.drawing import draw_plots

                draw_plots(plots, histories, checked, verdicts, log)
        finally:
            histories.close()
    if not all(verdict.malformed for verdict in verdicts):
        histories_checked = "1 history" if len(paths) == 1 else f"{len(paths):,} histories"
        counts = [verdict.to_json()["counts"] for verdict in verdicts]
        sends, reads = (sum(count[name] for count in counts) for name in ("sends", "read"))
        log(f"Checked {sends:,} sends and {reads:,} reads in {histories_checked}.")
    return verdicts


def prepare_folder(folder: Path) -> None:
    """Create the folder for plots. Raises UsageError unless it is writable."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        writable = os.access(folder, os.W_OK | os.X_OK)
    except OSError as error:
        raise UsageError(
            f"--plots: cannot create {folder} ({error.strerror}). Choose another folder."
        ) from error
    if not writable:
        raise UsageError(f"--plots: {folder} is not writable. Choose another folder.")


def _size_of(path: Path | str) -> int:
    try:
        return storage.size_bytes(storage.name_of(path))
    except OSError:
        return 0
