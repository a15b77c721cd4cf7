"""The report as a JUnit file, for CI servers."""

from pathlib import Path

from junitparser import Error, Failure, JUnitXml, Skipped, TestCase, TestSuite

from harness.core.verdict import Verdict
from harness.journals.verdict import AnomalyFinding
from harness.journals.verdict_sections import CaseResult
from verifiers.report import app_checklist, sentences, units
from verifiers.report.model import FaultRecord, RunRecord

_RULING_LABELS = {
    "forbidden": "Forbidden by the contract",
    "unknown": "Not known whether the contract permits it",
    "permitted": "Permitted by the contract",
}

_WITHOUT_RESULT = {"not reached", "not tried"}


def write_junit(record: RunRecord, path: Path) -> None:
    """Write a test case for each checker, for each fault's evidence, and for the verdict.

    Forbidden anomalies are failures. A crashed checker, an unconfirmed fault and an UNKNOWN
    verdict are errors, because they also need attention. A checklist has a test for each of its
    cases instead, and one for the verdict only if those do not show it.
    """
    suite = TestSuite(f"kafka-chaos {record.scenario}")
    properties = {
        "run": record.run,
        "seed": record.seed,
        "kafka": record.kafka,
        **({"client": record.client} if record.client else {}),
        "contract": sentences.contract(record),
        "command": record.command,
        **({"program": record.program} if record.program else {}),
    }
    for name, value in properties.items():
        suite.add_property(name, units.visible(value, 4000))
    suite.add_testcases(_checklist_tests(record) or _tests(record))
    document = JUnitXml("kafka-chaos")
    document.add_testsuite(suite)
    document.update_statistics()  # type: ignore[no-untyped-call]  # the library has no types
    document.write(str(path), pretty=True)


def _checklist_tests(record: RunRecord) -> list[TestCase]:
    results, verdict = app_checklist.cases(record), record.report.verdict
    states = {result["state"] for result in results}
    showing = {"failed"} if verdict is Verdict.INVALID else _WITHOUT_RESULT
    is_shown = verdict is Verdict.VALID or not results or states & showing
    own = [] if is_shown else [_verdict_case(record)]
    return [*own, *(_checklist_case(record, result) for result in results)]


def _tests(record: RunRecord) -> list[TestCase]:
    tests, report = [_verdict_case(record)], record.report
    for name in dict.fromkeys([*report.checkers, *report.anomalies]):
        # An anomaly that was ruled out is a passed test.
        state = (
            "ran" if name in report.ruled_out else units.visible(report.checkers.get(name, "ran"))
        )
        tests.append(_checker_case(units.visible(name), state, report.anomalies.get(name)))
    return [*tests, *map(_fault_case, record.faults)]


def _verdict_case(record: RunRecord) -> TestCase:
    case = TestCase("verdict", "kafka-chaos.verdict", sum(record.report.timing_s.values()))
    verdict = record.report.verdict
    lines = [
        sentences.headline(record),
        *sentences.not_checked(record),
        *sentences.reasons(record),
        *sentences.known_defects(record),
        *sentences.possible_defects(record),
        *sentences.missing_evidence(record),
    ]
    headline, *more = [units.visible(line, 4000) for line in lines]
    text = "\n".join([headline, *more])
    if verdict is not Verdict.VALID:
        kind = Failure if verdict is Verdict.INVALID else Error
        case.result = [kind(headline, verdict.name)]
        case.result[0].text = text
    case.system_out = text
    return case


def _checklist_case(record: RunRecord, result: CaseResult) -> TestCase:
    case, state = TestCase(app_checklist.label(result), "kafka-chaos.case"), result["state"]
    text = units.visible(f"{state}: {app_checklist.detail(record, result) or result['what']}", 4000)
    if state == "failed":
        case.result = [Failure(text, state)]
        case.result[0].text = "\n".join(app_checklist.explain(record, result).lines)
    elif state != "passed":
        # An INVALID run has its failures. The cases that they have prevented are no further ones.
        is_open = state in _WITHOUT_RESULT and record.report.verdict is not Verdict.INVALID
        case.result = [(Error if is_open else Skipped)(text, state)]
    case.system_out = text
    return case


def _checker_case(name: str, state: str, anomaly: AnomalyFinding | None) -> TestCase:
    case = TestCase(name, "kafka-chaos.checker")
    if anomaly is not None:
        texts = [
            f"{_RULING_LABELS[part.ruling]}: "
            + units.visible(f"{sentences.finding(name, part)}. {part.why}", 4000)
            for part in anomaly.by_ruling()
        ]
        if anomaly.undecided:
            case.result = [Error(texts.pop(0), "UNKNOWN")]
        elif anomaly.forbidden:
            case.result = [Failure(texts.pop(0), "forbidden")]
        if texts:
            case.system_out = "\n".join(texts)
    elif state == "crashed":
        case.result = [Error(f"The checker {name} {state}.", "crashed")]
    elif state != "ran":
        case.result = [Skipped(state)]
    return case


def _fault_case(fault: FaultRecord) -> TestCase:
    case = TestCase(f"fault {fault.result.id}: {fault.title}", "kafka-chaos.fault")
    if fault.injected_s is not None and fault.healed_s is not None:
        case.time = round(fault.healed_s - fault.injected_s, 3)
    evidence = (
        f"inject: {sentences.fault_evidence(fault, 'inject')}\n"
        f"heal: {sentences.fault_evidence(fault, 'heal')}"
    )
    if not fault.result.proven:
        case.result = [Error(units.visible(sentences.shortcoming(fault), 4000), "not proven")]
        case.result[0].text = evidence
    case.system_out = evidence
    return case
