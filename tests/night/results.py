"""The last result of every test outside the gate, and the commits that it refers to."""

import csv
import io
import subprocess
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, fields
from functools import cache
from pathlib import Path

from harness.journals.run_dir import write_atomically

ROOT = Path(__file__).resolve().parents[2]
RESULTS = Path(__file__).with_name("results.tsv")
PASSED, FAILED, SKIPPED, NOT_RUN = "passed", "failed", "skipped", "not run"
_ALL_BUT_RESULTS = ("--", ".", f":!{RESULTS.relative_to(ROOT)}")


@dataclass(frozen=True, kw_only=True)
class Result:
    """`ended` is in UTC. `reason` is the first line of a failure, or why the test was skipped."""

    result: str = NOT_RUN
    commit: str = ""
    ended: str = ""
    seconds: str = ""
    test: str
    reason: str = ""


def read_results(path: Path) -> dict[str, Result]:
    if not path.is_file():
        return {}
    with path.open(encoding="utf-8", newline="") as file:
        rows = csv.DictReader(file, dialect="excel-tab")
        return {row["test"]: Result(**row) for row in rows}


def write_results(path: Path, results: Mapping[str, Result]) -> None:
    text = io.StringIO()
    names = [field.name for field in fields(Result)]
    writer = csv.DictWriter(text, names, dialect="excel-tab", lineterminator="\n")
    writer.writeheader()
    writer.writerows(asdict(results[test]) for test in sorted(results))
    write_atomically(path, text.getvalue())


def record(path: Path, result: Result) -> None:
    """Replace a test's result. A skip on this machine does not replace what another one found."""
    results = read_results(path)
    earlier = results.get(result.test, Result(test=result.test))
    if result.result != SKIPPED or earlier.result in (SKIPPED, NOT_RUN):
        write_results(path, results | {result.test: result})


def results_of(tests: Iterable[str], known: Mapping[str, Result]) -> dict[str, Result]:
    """Return an entry for each of the tests, and for no other."""
    return {test: known.get(test, Result(test=test)) for test in tests}


def _git(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True, check=False)


def is_checked_out(commit: str) -> bool:
    """Return whether the files are exactly those of a commit, apart from the results."""
    new_files = _git("ls-files", "--others", "--exclude-standard", *_ALL_BUT_RESULTS).stdout
    return not new_files and _git("diff", "--quiet", commit, *_ALL_BUT_RESULTS).returncode == 0


def commit_on_main() -> str | None:
    """Return the commit that is being tested; None if files differ from it, or main lacks it."""
    commit = _git("rev-parse", "--short=8", "HEAD").stdout.strip()
    checks = (_git("merge-base", "--is-ancestor", commit, each) for each in ("main", "origin/main"))
    is_on_main = any(check.returncode == 0 for check in checks)
    return commit if is_on_main and is_checked_out(commit) else None


@cache
def is_since_release(commit: str) -> bool:
    """Return whether a commit has the one that set the project's present version."""
    release = _git("log", "-1", "--format=%H", "-G^version = ", "pyproject.toml").stdout.strip()
    return _git("merge-base", "--is-ancestor", release, commit).returncode == 0
