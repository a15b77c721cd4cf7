"""A lane can pass a case, but never fail one."""

import pytest

from harness.core.verdict import Verdict
from harness.journals.reasons import ReasonCode, VerdictReason
from harness.journals.verdict import Report
from verifiers.verdict.app_lanes import with_lanes

FORBIDDEN = VerdictReason(code=ReasonCode.FORBIDDEN_ANOMALY, text="lost", anomaly="app-missing")
MISSED = VerdictReason(code=ReasonCode.RULE_BROKEN, text="missed", rule="app-cases-reached")
UNCONFIRMED = VerdictReason(code=ReasonCode.INJECTION_UNCONFIRMED, text="no hit", fault_id="1")
UNREAD = VerdictReason(code=ReasonCode.RULE_BROKEN, text="unread", rule="app-output-read")


def report(state, *reasons, name="sigterm", **more):
    case = {"name": name, "what": "", "state": state, "reason": "", "faults": ["1"], **more}
    return Report(
        run="r",
        verdict=Verdict.UNKNOWN if reasons else Verdict.VALID,
        reason_details=reasons,
        app={"cases": [case | {"violations": {}}]},
    )


@pytest.mark.parametrize(
    ("alone", "lane", "verdict", "state"),
    [
        ("in lane", report("passed"), Verdict.VALID, "passed"),
        ("in lane", report("passed", UNREAD), Verdict.UNKNOWN, "passed"),
        ("in lane", report("passed", FORBIDDEN), Verdict.UNKNOWN, "passed"),
        ("in lane", report("passed", name="another"), Verdict.UNKNOWN, "not reached"),
        ("in lane", report("not reached", MISSED), Verdict.UNKNOWN, "not reached"),
        ("in lane", report("left out"), Verdict.UNKNOWN, "left out"),
        ("in lane", report("failed", FORBIDDEN), Verdict.UNKNOWN, "not reached"),
        ("passed", report("failed", FORBIDDEN), Verdict.UNKNOWN, "not reached"),
        ("passed", report("not reached", MISSED, UNCONFIRMED), Verdict.VALID, "passed"),
        ("passed", report("passed"), Verdict.VALID, "passed"),
    ],
)
def test_the_verdict_and_the_state_of_a_case(alone, lane, verdict, state):
    whole = with_lanes(report(alone, lane=2), {2: lane})

    assert (whole.verdict, whole.app["cases"][0]["state"]) == (verdict, state)
    assert bool(whole.reasons) == (verdict is not Verdict.VALID)
