"""Orders the tests: those that failed, then the core, then those that have waited longest."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from harness.core.support.grouping import by_key
from tests.night.results import FAILED, PASSED, Result

_FAILED, _CORE, _WAITING = range(3)
_UNKNOWN_WITH_CLUSTER_S, _UNKNOWN_S = 90.0, 2.0


@dataclass(frozen=True, kw_only=True)
class Candidate:
    """A test outside the gate. `test` is its pytest id."""

    test: str
    is_core: bool = False
    needs_engine: bool = False

    @property
    def file(self) -> str:
        return self.test.partition("::")[0]

    @property
    def process(self) -> str:
        """Tests with the same value run in one process, and share its fixtures."""
        return self.file if self.needs_engine else "/".join(self.file.split("/")[:2])


def expected_s(candidate: Candidate, last: Result) -> float:
    if last.result in (PASSED, FAILED):
        return float(last.seconds)
    return _UNKNOWN_WITH_CLUSTER_S if candidate.needs_engine else _UNKNOWN_S


def next_batch(
    candidates: Sequence[Candidate],
    results: Mapping[str, Result],
    *,
    left_s: float,
    is_current: Callable[[str], bool],
) -> list[Candidate]:
    """Return the tests for the next process; none if no test fits into the time that is left.

    Of the most urgent tests that fit, these are all that can share a process with the first one.
    `is_current` says whether a commit has the present files. A core test that has passed there
    waits like any other, so that a pass which was stopped resumes.
    """

    def stage(candidate: Candidate) -> int:
        last = results[candidate.test]
        if last.result == FAILED:
            return _FAILED
        if candidate.is_core and not (last.result == PASSED and is_current(last.commit)):
            return _CORE
        return _WAITING

    fitting = []
    for candidate in sorted(candidates, key=lambda each: (stage(each), results[each.test].ended)):
        if (needed_s := expected_s(candidate, results[candidate.test])) <= left_s:
            fitting.append(candidate)
            left_s -= needed_s
    batches = by_key(fitting, lambda each: (stage(each), each.process))
    return list(next(iter(batches.values()), []))
