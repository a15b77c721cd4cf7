"""junit.xml for a nightly campaign, with test case names that are stable across nights."""

from collections.abc import Iterable, Sequence
from pathlib import Path

from junitparser import Error, Failure, JUnitXml, Properties, Property, Skipped, TestCase, TestSuite

from harness.core.support.grouping import by_key
from harness.core.verdict import Verdict
from kafka_chaos.campaigns.nightly.known_findings import KnownFindings
from kafka_chaos.campaigns.nightly.run_log import NightRun
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from verifiers.report import units

_MAX_LENGTH = 4000


def write_junit(
    runs: Sequence[NightRun], known: KnownFindings, path: Path, *, gaps: Sequence[str] = ()
) -> None:
    """Write one test case per scenario, workload, contract and Kafka version.

    The number of runs depends on the budget, so a case takes the worst result of its runs, and
    lists each run in its properties. A case with only known findings is skipped. `gaps` become the
    error of an extra case, `campaign`.
    """
    cases = by_key(runs, lambda run: case_name(run.result))
    suite = TestSuite("kafka-chaos nightly")
    for name, case_runs in cases.items():
        suite.add_testcase(_case(name, case_runs, known))
    if gaps:
        campaign = TestCase("campaign", classname="kafka_chaos.nightly")
        campaign.result = [Error(units.visible(" ".join(gaps), _MAX_LENGTH), Verdict.UNKNOWN.name)]
        suite.add_testcase(campaign)
    document = JUnitXml()
    document.add_testsuite(suite)
    document.write(str(path), pretty=True)


def case_name(result: ScenarioResult) -> str:
    """Return a run's test case name. CI servers track it, so the format must not change."""
    parts = (
        result.settings.get("scenario"),
        result.workload,
        str(result.contract),
        f"Kafka {result.kafka}" if result.kafka else "",
    )
    return units.visible(" / ".join(str(part) for part in parts if part), _MAX_LENGTH)


def _case(name: str, runs: Sequence[NightRun], known: KnownFindings) -> TestCase:
    seconds = round(sum(run.result.seconds for run in runs), 1)
    case = TestCase(name, classname="kafka_chaos.nightly", time=seconds)
    worst = Verdict.merge(known.verdict(run.result) for run in runs)
    deciding = [run for run in runs if known.verdict(run.result) is worst]
    if worst is Verdict.VALID and all(run.result.stopped for run in runs):
        case.result = [Error(_message(runs, "stopped"), Verdict.UNKNOWN.name)]
    elif worst is Verdict.VALID:
        invalid = [run for run in runs if run.result.verdict is Verdict.INVALID]
        case.result = [Skipped(_message(invalid, "known"))] if invalid else []
    else:
        kind = Failure if worst is Verdict.INVALID else Error
        case.result = [kind(_message(deciding, worst.name), worst.name)]
    case.append(_properties(runs))  # type: ignore[no-untyped-call]  # the library has no types
    return case


def _message(runs: Iterable[NightRun], default: str) -> str:
    """Return the reasons why the runs are not VALID, each prefixed with its folder name."""
    lines = []
    for run in runs:
        label = f"{run.result.run} (control run)".strip() if run.result.control else run.result.run
        lines.append(": ".join(filter(None, (label, " ".join(run.result.reasons) or default))))
    return units.visible(" | ".join(lines), _MAX_LENGTH)


def _properties(runs: Sequence[NightRun]) -> Properties:
    properties = Properties()  # type: ignore[no-untyped-call]  # the library has no types
    for run in runs:
        facts = [
            ("seed", run.result.settings.get("seed")),
            ("run", run.result.run),
            ("report", run.report),
            ("stopped", "true" if run.result.stopped else None),
            ("control", "true" if run.result.control else None),
            *(("anomaly", text) for text in run.result.anomaly_texts),
            *(("fingerprint", each.id) for each in run.result.fingerprints),
        ]
        for name, value in facts:
            if value not in (None, ""):
                properties.add_property(Property(name, units.visible(str(value), _MAX_LENGTH)))
    return properties
