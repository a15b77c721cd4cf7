"""A row: the settings of one whole run, and the result that it expects."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode
from harness.journals.run_dir import RunDir
from harness.journals.verdict import Report
from tests.suites.verdicts import assert_forbids, assert_nothing_new


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """A verified run. `console` is what it printed, in one line, and `folder` where it started."""

    run_dir: RunDir
    report: Report
    console: str
    folder: Path


Check = Callable[[Outcome], None]


def valid(outcome: Outcome) -> None:
    assert outcome.report.verdict is Verdict.VALID, outcome.report.reasons


def is_invalid(outcome: Outcome) -> None:
    """Expect INVALID, for any anomaly."""
    assert outcome.report.verdict is Verdict.INVALID, outcome.report.reasons


def is_unknown(outcome: Outcome) -> None:
    """Expect UNKNOWN, for any reason."""
    assert outcome.report.verdict is Verdict.UNKNOWN, outcome.report.reasons


def invalid(*forbidden: str, possible: Collection[str] = ()) -> Check:
    """Expect INVALID for these anomalies, and for no others but the `possible` ones."""

    def check(outcome: Outcome) -> None:
        assert_forbids(outcome.report, forbidden, possible)
        is_invalid(outcome)

    return check


def unknown(*reasons: ReasonCode) -> Check:
    """Expect UNKNOWN for exactly these reasons."""

    def check(outcome: Outcome) -> None:
        report = outcome.report
        assert [each.code for each in report.reason_details] == list(reasons), report.reasons
        assert report.verdict is Verdict.UNKNOWN

    return check


def nothing_new(**accepted: Any) -> Check:
    """Expect VALID but for known defects. The arguments are those of `assert_nothing_new`."""

    def check(outcome: Outcome) -> None:
        assert assert_nothing_new(outcome.run_dir.path, **accepted) is outcome.report.verdict

    return check


@dataclass(frozen=True, kw_only=True)
class Experiment:
    """One run. It has either `flags` or `arguments`, and starts in an empty folder.

    Attributes:
        flags: what follows `kafka-chaos run`, without `--store`, as a shell would split it.
        arguments: those of `kafka_chaos.run`, without `store`.
        files: contents by file name, written into the folder. `prepare` may replace them.
        variables: added to the environment.
        prepare: builds or installs what the run needs. The gate plans the run without it.
        expects: `valid`, `invalid(…)`, `unknown(…)`, `nothing_new(…)` or a check of the verdict.
        shows, hides: texts that the console must and must not have.
        checks: further assertions.
        is_alone: the run needs a new cluster, which it must remove.
        is_core: it belongs to the core, which `make night-test` runs for every commit.
    """

    flags: str | None = None
    arguments: Mapping[str, Any] | None = None
    files: Mapping[str, str | bytes] = field(default_factory=dict)
    variables: Mapping[str, str] = field(default_factory=dict)
    prepare: Callable[[Path], object] = lambda _: None
    expects: Check
    shows: Sequence[str] = ()
    hides: Sequence[str] = ()
    checks: Sequence[Check] = ()
    is_alone: bool = False
    is_core: bool = False

    def __post_init__(self) -> None:
        if (self.flags is None) == (self.arguments is None):
            raise TypeError("An experiment has either flags or arguments.")

    def check(self, outcome: Outcome) -> None:
        self.expects(outcome)
        assert [text for text in self.shows if text not in outcome.console] == []
        assert [text for text in self.hides if text in outcome.console] == []
        for check in self.checks:
            check(outcome)
