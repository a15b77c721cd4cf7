"""A mutant breaks one critical line. `mutants.toml` lists them, with the tests that must fail."""

import os
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).parents[2]
MUTANTS = Path(__file__).with_name("mutants.toml")
LIMIT_S = 600
"""For the tests of one mutant."""
_STORY_TEST = "tests/spark/test_stories.py::test_each_case_gives_its_expected_violations"
_FAILED = 1
"""How pytest ends if tests failed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """A dangerous line, broken.

    Attributes:
        what: what goes wrong with it, a sentence.
        file: where the line stands, below the root.
        before: the text, which must stand there once.
        after: what is put in its place.
        tests: what must fail, as arguments for pytest.
        stories: the titles of checker cases that must fail. Verifying all cases takes minutes.
    """

    what: str
    file: str
    before: str
    after: str
    tests: Sequence[str] = ()
    stories: Sequence[str] = ()

    @property
    def pytest_arguments(self) -> list[str]:
        cases = [f"{_STORY_TEST}[{title.replace(' ', '-')}]" for title in self.stories]
        return [*self.tests, *cases]

    def reason_not_to_try(self, tree: Path) -> str | None:
        """Return why it cannot be tried in a tree, or None."""
        path = tree / self.file
        if not path.is_file():
            return f"{self.file} is gone"
        times = path.read_text().count(self.before)
        if times != 1:
            return f"{self.file} has the text {times} times: {self.before.strip()!r}"
        missing = [test for test in self.tests if not (tree / test.partition("::")[0]).exists()]
        return f"{', '.join(missing)} is gone" if missing else None

    @contextmanager
    def broken_in(self, tree: Path) -> Iterator[None]:
        """Break the line for as long as the context lasts."""
        path = tree / self.file
        whole = path.read_text()
        path.write_text(whole.replace(self.before, self.after))
        try:
            yield
        finally:
            path.write_text(whole)


def read_mutants() -> list[Mutant]:
    """Return all mutants.

    Raises:
        TypeError: an entry lacks a field, or has one that is none.
    """
    document = tomllib.loads(MUTANTS.read_text())
    return [Mutant(**entry) for entry in document["mutant"]]


def copy_tree(target: Path) -> Path:
    """Copy what git knows, and what it would take in, to a folder."""
    listed = subprocess.run(
        ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
        cwd=ROOT,
        capture_output=True,
        check=True,
    )
    for name in filter(None, listed.stdout.decode().split("\0")):
        if (source := ROOT / name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(source, target / name)
    return target


def run_tests(
    tree: Path, tests: Sequence[str], limit_s: float
) -> subprocess.CompletedProcess[str] | None:
    """Run tests in a copy until the first fails; None if they came to no end."""
    environment = {
        **os.environ,
        "PYTHONPATH": os.pathsep.join([str(tree), str(tree / "compose" / "agent")]),
        # Two versions of a file within one second have the same bytecode cache.
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    try:
        return subprocess.run(
            [
                sys.executable,
                "-m",
                "pytest",
                "-q",
                "-x",
                "-p",
                "no:cacheprovider",
                "-m",
                "nightly or not nightly",
                *tests,
            ],
            cwd=tree,
            env=environment,
            capture_output=True,
            text=True,
            timeout=limit_s,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return None


def failure_of(tree: Path, mutant: Mutant) -> str | None:
    """Return what noticed the mutant; None if nothing did.

    Raises:
        RuntimeError: pytest could not run the tests, or they did not end in time.
    """
    with mutant.broken_in(tree):
        ended = run_tests(tree, mutant.pytest_arguments, LIMIT_S)
    if ended is None:
        # On a busy machine tests that would pass run out of time too.
        raise RuntimeError(f"the tests did not end within {LIMIT_S} s")
    if ended.returncode == 0:
        return None
    lines = ended.stdout.splitlines()
    failed = [line for line in lines if line.startswith(("FAILED", "ERROR"))]
    if ended.returncode != _FAILED or not failed:
        raise RuntimeError(f"pytest ended with {ended.returncode}: {ended.stdout[-2000:]}")
    return failed[0].partition(" ")[2].partition(" - ")[0]
