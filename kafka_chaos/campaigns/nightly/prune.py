"""Prune the folders of passing runs down to the files that are read later."""

import os
import shutil
from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from harness.core.errors import HistoryUnreadable
from harness.core.support.input_limits import decode_json
from harness.core.verdict import Verdict
from harness.host.owner import is_owned
from harness.journals.run_dir import RunDir
from harness.journals.run_info import salvage_info
from harness.journals.verdict import stored_verdict_name
from harness.parsers.size import size_text
from kafka_chaos.campaigns.shared.campaign import runs_in

KEPT = frozenset(
    {
        "verdict.json",
        "report.html",
        "plan.json",
        "faults.jsonl",
        "faults.csv",
        "run.json",
        "summary.md",
        "junit.xml",
        "coverage.md",
        # A nightly cluster outlives the run that started it, and this file is needed to remove it.
        "compose.yaml",
    }
)
"""The files that a passing run keeps."""

_LAST_WRITTEN = ("report.html", "summary.md")

# These strings are keys of `left` in the JSON output, so they keep their spelling.
_RUNNING = "that still go on, or were killed"
_UNVERIFIED = "that are not judged"
_NOT_VALID = "that are not VALID"
_SKIP_TEXT = {_RUNNING: "running or killed", _UNVERIFIED: "not verified", _NOT_VALID: "not VALID"}


@dataclass(frozen=True, slots=True, kw_only=True)
class StoredRun:
    """A run folder in a store. `skip_reason` is empty for a passing run, which can be pruned."""

    folder: Path
    began: datetime
    size_bytes: int
    prunable_bytes: int
    skip_reason: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Pruned:
    """The result of pruning a store.

    `runs` names the pruned runs, oldest first, and `size_bytes` is the size of all runs afterwards.
    `left` and `left_bytes` give the number and size of the skipped runs by reason.
    """

    runs: tuple[str, ...]
    freed_bytes: int
    size_bytes: int
    left: Mapping[str, int] = field(default_factory=dict)
    left_bytes: Mapping[str, int] = field(default_factory=dict)
    failures: tuple[str, ...] = ()
    max_bytes: int | None = None

    def lines(self, *, dry_run: bool) -> list[str]:
        plural = "" if len(self.runs) == 1 else "s"
        runs = f"{len(self.runs):,} passing run{plural}"
        freed, size = size_text(self.freed_bytes), size_text(self.size_bytes)
        lines = [
            f"Would prune {runs} and free {freed}. All runs would then take {size}."
            if dry_run
            else f"Pruned {runs} and freed {freed}. All runs now take {size}."
        ]
        lines += [
            f"  skipped: {count:,} {_SKIP_TEXT[reason]}, {size_text(self.left_bytes[reason])}"
            for reason, count in self.left.items()
        ]
        lines += [f"  {failure}" for failure in self.failures]
        if self.max_bytes is not None and self.size_bytes > self.max_bytes:
            lines.append(
                f"  The store is still larger than {size_text(self.max_bytes)}. The remaining "
                "files are needed to investigate findings; delete their folders when you are done."
            )
        return lines

    def document(self) -> dict[str, Any]:
        return {
            "runs": list(self.runs),
            "freed_bytes": self.freed_bytes,
            "size_bytes": self.size_bytes,
            "left": dict(self.left),
            "failures": list(self.failures),
        }


def prune(
    store: Path,
    *,
    older_s: float | None = None,
    max_bytes: int | None = None,
    now: datetime | None = None,
    dry_run: bool = False,
) -> Pruned:
    """Prune passing runs older than `older_s`, then the oldest until the store fits `max_bytes`.

    Runs that are not VALID, not verified or still running are skipped, as is anything that is not a
    run folder.
    """
    now = now or datetime.now(UTC)
    runs = sorted(_runs_of(store), key=lambda run: (run.began, run.folder.name))
    size_bytes = sum(run.size_bytes for run in runs)
    reduced, failures, freed_bytes = list[str](), list[str](), 0
    left, left_bytes = defaultdict[str, int](int), defaultdict[str, int](int)
    for run in runs:
        is_old = older_s is not None and (now - run.began).total_seconds() >= older_s
        is_over_size = max_bytes is not None and size_bytes - freed_bytes > max_bytes
        if run.skip_reason:
            left[run.skip_reason] += 1
            left_bytes[run.skip_reason] += run.size_bytes
        elif run.prunable_bytes and (is_old or is_over_size):
            failure = "" if dry_run else prune_run(run.folder)
            if failure:
                failures.append(failure)
                continue
            reduced.append(run.folder.name)
            freed_bytes += run.prunable_bytes
    return Pruned(
        runs=tuple(reduced),
        freed_bytes=freed_bytes,
        size_bytes=size_bytes - freed_bytes,
        left=dict(left),
        left_bytes=dict(left_bytes),
        failures=tuple(failures),
        max_bytes=max_bytes,
    )


def prune_run(folder: Path) -> str:
    """Delete the files that a passing run does not keep. Return an error message, or ""."""
    # Mark the run first, so that a kill in between cannot leave a folder that looks complete.
    try:
        RunDir(folder).update(pruned=True)
        for path in _prunable_paths(folder):
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()
    except OSError as error:
        return f"{error.filename or folder} could not be removed ({error.strerror})."
    return ""


def is_passing(folder: Path) -> bool:
    """Return whether a folder holds a complete, VALID run whose report is written."""
    return not _skip_reason(folder, frozenset())


def _runs_of(store: Path) -> Iterator[StoredRun]:
    if not store.is_dir():
        return
    busy = frozenset(_runs_of_live_campaigns(store))
    lanes = (each for each in store.resolve().glob("*-search-*/lanes/*") if each == each.resolve())
    for folder in (*store.iterdir(), *lanes):
        began = None if folder.is_symlink() or not folder.is_dir() else _start_time(folder)
        if began is not None:
            yield StoredRun(
                folder=folder,
                began=began,
                size_bytes=_size_bytes(folder),
                prunable_bytes=sum(map(_size_bytes, _prunable_paths(folder))),
                skip_reason=_skip_reason(folder, busy),
            )


def _start_time(folder: Path) -> datetime | None:
    """Return the run's start time, or None if the folder is not a kafka-chaos run."""
    run, _ = salvage_info(_read(folder / "run.json"))
    if run.run_id is None or run.state is None:
        return None
    try:
        return datetime.strptime(run.started_utc, "%Y-%m-%dT%H:%M:%SZ").replace(tzinfo=UTC)
    except ValueError:
        return None


def _skip_reason(folder: Path, busy: frozenset[str]) -> str:
    state = salvage_info(_read(folder / "run.json"))[0].state
    verdict = stored_verdict_name(folder)
    if folder.name in busy or state == "running":
        return _RUNNING
    if verdict is None:
        return _UNVERIFIED
    if verdict != Verdict.VALID.name or state != "complete":
        return _NOT_VALID
    # The report is written after the verdict, from files that pruning deletes.
    if not all((folder / name).is_file() for name in _LAST_WRITTEN):
        return _UNVERIFIED
    return ""


def _runs_of_live_campaigns(store: Path) -> Iterator[str]:
    """Yield the runs of campaigns that are still running, which may be verifying them now."""
    for owner_file in store.glob("*/owner"):
        if is_owned(owner_file):
            try:
                yield from (Path(name).name for name in runs_in(owner_file.parent))
            except HistoryUnreadable:
                continue


def _prunable_paths(folder: Path) -> list[Path]:
    return [path for path in folder.iterdir() if path.name not in KEPT]


def _size_bytes(path: Path) -> int:
    """Return the size of a file or a directory tree, without following links."""
    if path.is_symlink() or not path.is_dir():
        return path.lstat().st_size
    size_bytes = 0
    for root, _, names in os.walk(path):
        for name in names:
            try:
                size_bytes += (Path(root) / name).lstat().st_size
            except FileNotFoundError:
                # An active run replaces its files.
                continue
    return size_bytes


def _read(path: Path) -> dict[str, Any]:
    """Return the JSON object in a file, or {} if it is missing or corrupt."""
    try:
        document = decode_json(path.read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return {}
    return document if isinstance(document, dict) else {}
