"""The self-test: injects anomalies into copies of a run, and removes evidence from others.

Verifying a copy must find the injected violations and otherwise only those of the run itself.
Removed evidence must break the adequacy rule that requires it, and the verdict must not be VALID.
"""

import tempfile
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from harness.core.app.model import FEED
from harness.core.errors import KafkaChaosError, UsageError
from harness.core.support.grouping import by_key
from harness.core.verdict import Verdict
from harness.history.seal import seal
from harness.journals.machine import MACHINE, ClockStep
from harness.journals.run_dir import SCHEMA, RunDir
from verifiers.checks.checker import checkers_of_runs
from verifiers.facts.features.feature import FEATURES
from verifiers.run_folder.folder import RunInput, read_run
from verifiers.run_folder.retention import compacted_topics, expiring_topics
from verifiers.self_test.injection import INJECTIONS, InjectedChange, Injection
from verifiers.self_test.run_contents import (
    VIOLATION_COLUMNS,
    AnomalyRow,
    NotInjectable,
    RunContents,
    read_violations,
)
from verifiers.self_test.run_copy import RunCopy, copy_run
from verifiers.verdict.adequacy.rule import RULES
from verifiers.verdict.job import Report, verify_all

MAX_EXAMPLES = 8
"""The maximum number of examples in each list of the JSON output."""


@dataclass(frozen=True, slots=True, kw_only=True)
class InjectionOutcome:
    """The result of one injection.

    `description` says what was changed, or why nothing could be. `injected` counts the direct
    violations, and `implied` gives the count and reason of those that follow from them, by anomaly.
    `missed` violations were injected but not found, `raised` ones were found but not injected, and
    `gone` ones are in the run but were not found in its copy.
    """

    name: str
    checker: str
    description: str
    skipped: bool = False
    injected: int = 0
    implied: Mapping[str, tuple[int, str]] = field(default_factory=dict)
    missed: tuple[AnomalyRow, ...] = ()
    raised: tuple[AnomalyRow, ...] = ()
    gone: tuple[AnomalyRow, ...] = ()
    crashes: tuple[str, ...] = ()

    @property
    def passed(self) -> bool:
        """Whether exactly the injected violations were found. A skipped injection passes."""
        return not (self.missed or self.raised or self.gone or self.crashes)

    def to_json(self) -> dict[str, Any]:
        return {
            "plant": self.name,
            "checker": self.checker,
            "outcome": self.outcome,
            "told": self.description,
            "planted": self.injected,
            "implied": {
                name: {"count": count, "because": why}
                for name, (count, why) in self.implied.items()
            },
            "missed": _shown(self.missed),
            "raised": _shown(self.raised),
            "gone": _shown(self.gone),
            "crashes": list(self.crashes),
        }

    @property
    def outcome(self) -> str:
        if self.skipped:
            return "not planted"
        return "found" if self.passed else "failed"


@dataclass(frozen=True, slots=True, kw_only=True)
class SelfTest:
    """The results of all injections. `baseline` counts the unchanged run's anomalies."""

    run: str
    baseline: Mapping[str, int]
    injections: tuple[InjectionOutcome, ...]
    seconds: float

    @property
    def passed(self) -> bool:
        """Whether at least one injection was possible and all of them passed."""
        any_injected = any(not injection.skipped for injection in self.injections)
        return any_injected and all(injection.passed for injection in self.injections)

    def to_json(self) -> dict[str, Any]:
        """Return the document of `kafka-chaos verify --self-test --json`."""
        return {
            "schema": SCHEMA,
            "run": self.run,
            "passed": self.passed,
            "baseline": dict(self.baseline),
            "plants": [injection.to_json() for injection in self.injections],
            "seconds": self.seconds,
        }


def self_test(
    run_dir: Path,
    *,
    master: str | None = None,
    exact: bool = False,
    only: Collection[str] = (),
    say: Callable[[str], None] = lambda _: None,
) -> SelfTest:
    """Apply each injection to a temporary copy of a run, verify the copies, and compare.

    The run is only read. `only` selects injections by name; the other arguments and the errors are
    those of `verify`. A run without sends is a UsageError.
    """
    begin_ns = time.monotonic_ns()
    source = RunDir.open(run_dir)
    source.reject_pruned()
    with tempfile.TemporaryDirectory(prefix="kafka-chaos-self-test-") as folder:
        # Spark reports files by their real paths.
        scratch = Path(folder).resolve()
        base = scratch / "unchanged"
        copy_run(source.path, base, raw=True)
        if (base / "history" / "raw").is_dir():
            seal(base)
        # The machine's delays would leave an injected timeout undecided.
        steps = [event for event in MACHINE.read(base) if isinstance(event, ClockStep)]
        (base / MACHINE.name).unlink(missing_ok=True)
        MACHINE.append(base, steps)
        say(f"Verifying {source.name} unchanged.")
        (report,) = verify_each([base], master=master, exact=exact)
        before = read_violations(base / "anomalies")
        contents = RunContents(base, before)
        if not contents.has("send"):
            raise UsageError(f"{run_dir} has no send in its history, so nothing can be injected.")
        broken = {
            name
            for name, rule_result in report.adequacy.items()
            if rule_result["state"] == "broken"
        }
        injected, skipped = _inject_all(scratch, base, contents, only, broken)
        say(
            f"Verifying {len(injected)} copies, each with one anomaly injected or some "
            "evidence removed."
        )
        paths = [scratch / _folder(injection) for injection, _ in injected]
        reports = verify_each(paths, master=master, exact=exact)
        outcomes = [
            _check_rule_broken(injection, result, report)
            if injection.rule
            else _check_violations(
                injection, result, report, before, read_violations(path / "anomalies")
            )
            for (injection, result), report, path in zip(injected, reports, paths, strict=True)
        ]
    return SelfTest(
        run=source.name,
        baseline={name: finding.count for name, finding in report.anomalies.items()},
        injections=tuple(sorted([*outcomes, *skipped], key=lambda outcome: outcome.name)),
        seconds=round((time.monotonic_ns() - begin_ns) / 1e9, 3),
    )


def verify_each(paths: Sequence[Path], *, master: str | None, exact: bool) -> list[Report]:
    """Return the verdicts of run folders in order, or raise the first error."""
    reports = []
    for report in verify_all(paths, master=master, exact=exact):
        if isinstance(report, KafkaChaosError):
            raise report
        reports.append(report)
    return reports


def _inject_all(
    scratch: Path,
    base: Path,
    contents: RunContents,
    only: Collection[str],
    broken: Collection[str],
) -> tuple[list[tuple[Injection, InjectedChange]], list[InjectionOutcome]]:
    """Make the copies. Return the applied injections, and the outcomes of the skipped ones."""
    injected: list[tuple[Injection, InjectedChange]] = []
    without_injection = {*checkers_of_runs(), *RULES} - {
        injection.subject for injection in INJECTIONS.values()
    }
    unknown = "it has no injection: register one (verifiers/self_test/injection.py)"
    skipped = [_skipped(name, name, unknown) for name in without_injection if not only]
    run = read_run(base)
    for injection in INJECTIONS.values():
        if only and injection.name not in only:
            continue
        if why_not := _why_unsuitable(injection, run):
            skipped.append(_skipped(injection.name, injection.subject, why_not))
            continue
        if injection.rule in broken:
            why_not = "the unchanged run already breaks this rule"
            skipped.append(_skipped(injection.name, injection.rule, why_not))
            continue
        path = scratch / _folder(injection)
        copy_run(base, path, raw=False)
        copy = RunCopy(path, contents)
        try:
            result = injection.apply(copy)
        except NotInjectable as why:
            skipped.append(_skipped(injection.name, injection.subject, str(why)))
            continue
        copy.finish()
        injected.append((injection, result))
    return injected, skipped


def _why_unsuitable(injection: Injection, run: RunInput) -> str | None:
    if injection.feature and not FEATURES[injection.feature].applies(run):
        return FEATURES[injection.feature].absent
    if not injection.feature and (compacted_topics(run) or expiring_topics(run)):
        return "it needs a topic that keeps every record"
    if not injection.feature and run.app and run.app.spec.input == FEED:
        return "it needs inputs that were sent to Kafka"
    return None


def _skipped(name: str, checker: str, why: str) -> InjectionOutcome:
    return InjectionOutcome(name=name, checker=checker, description=why, skipped=True)


def _folder(injection: Injection) -> str:
    return "".join(char if char.isalnum() else "-" for char in injection.name)


def _outcome(injection: Injection, injected: InjectedChange, report: Report) -> InjectionOutcome:
    crashed = sorted(name for name, state in report.checkers.items() if state == "crashed")
    return InjectionOutcome(
        name=injection.name,
        checker=injection.subject,
        description=injected.description,
        crashes=tuple(f"The checker {name} crashed." for name in crashed),
    )


def _check_rule_broken(
    injection: Injection, injected: InjectedChange, report: Report
) -> InjectionOutcome:
    """Check that verification reported the missing evidence as a reason."""
    rule_result = report.adequacy[injection.rule]
    is_noticed = (
        report.verdict is not Verdict.VALID
        and rule_result["state"] == "broken"
        and set(rule_result["reasons"]) <= set(report.reasons)
    )
    missed = () if is_noticed else (AnomalyRow(anomaly=injection.rule),)
    return replace(_outcome(injection, injected, report), injected=1, missed=missed)


def _check_violations(
    injection: Injection,
    injected: InjectedChange,
    report: Report,
    before: Sequence[AnomalyRow],
    after: Sequence[AnomalyRow],
) -> InjectionOutcome:
    """Check that verification found the injected violations and no other new ones."""
    new_violations = Counter(after) - Counter(before)
    found = by_key(after, lambda violation: violation)
    missed: list[AnomalyRow] = []
    for violation in injected.violations:
        facts = violation.detail.items()
        if new_violations[violation] and any(
            facts <= row.detail.items() for row in found[violation]
        ):
            new_violations[violation] -= 1
        else:
            missed.append(violation)
    following = [violation for violation in injected.violations if violation.because]
    implied = by_key(following, lambda violation: violation.anomaly)
    return replace(
        _outcome(injection, injected, report),
        injected=len(injected.violations) - len(following),
        implied={name: (len(of), of[-1].because) for name, of in implied.items()},
        missed=tuple(missed),
        raised=tuple(new_violations.elements()),
        gone=tuple((Counter(before) - Counter(after)).elements()),
    )


def _shown(violations: Sequence[AnomalyRow]) -> dict[str, Any]:
    examples = [
        {name: getattr(violation, name) for name in VIOLATION_COLUMNS}
        for violation in violations[:MAX_EXAMPLES]
    ]
    return {"count": len(violations), "examples": examples}
