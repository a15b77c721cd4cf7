"""Adds the results of a run's lanes to its own. A lane can pass a case, but never fail one."""

from collections.abc import Mapping
from dataclasses import replace

from harness.core.verdict import Verdict
from harness.journals.app import IN_LANE, LANES
from harness.journals.reasons import ReasonCode, VerdictReason
from harness.journals.verdict import Report
from harness.journals.verdict_sections import CaseResult, LaneTotals
from verifiers.verdict.decision import verdict_of

_OF_CASES = "app-cases-reached"


def with_lanes(report: Report, lanes: Mapping[int, Report]) -> Report:
    """Return the report of the whole run. It is INVALID only for what the run has seen alone."""
    cases = [_result(case, lanes) for case in report.app["cases"]]
    totals = LaneTotals(
        inputs=sum(lane.app.get("inputs", 0) for lane in lanes.values()),
        arrived=sum(lane.app.get("arrived", 0) for lane in lanes.values()),
        faults=sum(fault.proven for lane in lanes.values() for fault in lane.faults),
    )
    # The lanes may have left no case to the run.
    reasons = [
        r
        for r in report.reason_details
        if r.code is not ReasonCode.NO_FAULT or not totals["faults"]
    ]
    if report.verdict is not Verdict.INVALID:
        alone = {case["name"] for case in report.app["cases"] if case["state"] != IN_LANE}
        reasons += [
            VerdictReason(code=ReasonCode.LANE, text=text)
            for number, lane in lanes.items()
            for text in _doubts(lane, f"{LANES}/{number}", alone)
        ]
        reasons += [
            VerdictReason(
                code=ReasonCode.LANE, text=f"Case {c['name']} has no result: {c['reason']}."
            )
            for c in cases
            if c["name"] not in alone and c["state"] != "passed"
        ]
    cells = {
        (cell.api, cell.error, cell.is_performed, cell.kind): cell
        for each in (*lanes.values(), report)
        for cell in each.error_table
    }
    return replace(
        report,
        error_table=tuple(cells[key] for key in sorted(cells)),
        app={**report.app, "cases": cases, "lanes": totals},
        verdict=verdict_of(report.anomalies, reasons),
        reason_details=tuple(reasons),
        reasons=tuple(reason.text for reason in reasons),
    )


def _result(case: CaseResult, lanes: Mapping[int, Report]) -> CaseResult:
    if "lane" not in case:
        return case
    own = (each for each in lanes[case["lane"]].app["cases"] if each["name"] == case["name"])
    there, folder = next(own, None), f"{LANES}/{case['lane']}"
    if there and there["state"] == "failed" and case["state"] in ("passed", IN_LANE):
        how = "passed alone" if case["state"] == "passed" else "was not tried alone"
        return {**case, "state": "not reached", "reason": f"it failed in {folder}, but {how}"}
    if case["state"] != IN_LANE:
        return case
    if there is None:
        return {**case, "state": "not reached", "reason": f"{folder} does not have it"}
    # The ids of its faults are those of the lane.
    return {**there, "lane": case["lane"], "faults": ()}


def _doubts(lane: Report, folder: str, alone: set[str]) -> list[str]:
    """Return a lane's reasons, without the missed attempts at cases that were repeated alone."""
    cases = lane.app.get("cases", ())
    repeated = {fault for case in cases if case["name"] in alone for fault in case["faults"]}
    failed = ",".join(case["name"] for case in cases if case["state"] == "failed")
    doubts = []
    for reason in lane.reason_details:
        if reason.code is ReasonCode.FORBIDDEN_ANOMALY:
            flags = f"--app-lanes 1{f' --app-cases {failed}' if failed else ''}"
            doubts.append(
                f"{reason.anomaly} was found in {folder}. The copies may disturb each other, so it "
                f"counts only if the program shows it alone: repeat the run with {flags}."
            )
        elif reason.rule != _OF_CASES and reason.fault_id not in repeated:
            doubts.append(f"In {folder}: {reason.text}")
    return doubts
