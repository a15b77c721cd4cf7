"""What the result says about a program that failed under random faults."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.core.app.model import DUMP, AppSpec
from harness.core.app.traffic import AppProfile
from harness.core.verdict import Verdict
from harness.journals.app import AppHang
from harness.journals.run_info import ClusterInfo
from verifiers.report import app_sentences

SPEC = AppSpec(input="orders", outputs=("invoices",), partitions=1)
PROFILE = AppProfile(libraries=("sarama",), acks=("1",))


def record_with(anomaly, kinds, fault_ids, fault="partition"):
    finding = SimpleNamespace(count=sum(kinds.values()), kinds=kinds, ruling="forbidden")
    finding.by_ruling = lambda: [finding]
    causes = [
        {
            "anomaly": anomaly,
            "kind": next(iter(kinds)),
            "count": 1,
            "fault_id": each,
            "fault": f"fault {each}",
            "group": None,
            "was_committed": False,
        }
        for each in fault_ids
    ]
    report = SimpleNamespace(
        app={"causes": causes},
        anomalies={anomaly: finding},
        faults=[SimpleNamespace(id=each, name=fault) for each in fault_ids],
    )
    hangs = [AppHang(time_ns=1, still_s=90)] * kinds.get("hung", 0)
    app = SimpleNamespace(spec=SPEC, profile=PROFILE, cases=(), hangs=hangs)
    app.of_stage = lambda _: app
    return SimpleNamespace(app=app, report=report, command="", ruled=lambda _: [(anomaly, finding)])


def test_a_loss_gets_the_advice_of_the_cases_with_its_fault_in_the_terms_of_its_library():
    first, second = app_sentences.causes(record_with("app-missing", {"dropped": 2}, ["10", "9"]))

    assert [each.text.rpartition("fault ")[2] for each in (first, second)] == ["9.", "10."]
    assert first.details == ()
    cause, fix, *_ = second.details
    assert cause == "likely cause: The program does not wait until its records are replicated."
    assert "Producer.RequiredAcks" in fix


def test_a_fault_that_no_case_has_gets_general_advice():
    (reason,) = app_sentences.causes(record_with("app-missing", {"dropped": 1}, ["1"], "disk_slow"))

    assert "treated inputs as done before their outputs were durable" in reason.details[0]


def test_wrong_rows_are_shown_although_no_case_has_failed():
    record = record_with("app-result", {}, [])
    row = {"row": "key 1", "expected": "2", "actual": "3", "difference": ""}
    record.report.verdict, record.report.app["result"] = Verdict.UNKNOWN, {"rows": [row]}

    (reason,) = app_sentences.causes(record)

    assert reason.lines == ["  key 1: expected 2, actual 3."]


def test_hangs_are_not_counted_as_inputs():
    record = record_with("app-stuck", {"hung": 5, "stalled": 6002}, ["1"])

    assert app_sentences.lead(record, *record.ruled("forbidden")[0]) == (
        "The program stopped working 5 times, without exiting, and never processed 6,002 inputs."
    )


@pytest.mark.parametrize(
    ("case_s", "changes", "cluster", "is_suggested"),
    [
        (20, {}, {}, True),
        (5, {}, {}, False),
        (20, {"outputs": (DUMP,)}, {}, False),
        (20, {"lanes": 4}, {}, False),
        (20, {}, {"gateway_port": 9092}, False),
    ],
)
def test_a_slow_checklist_suggests_lanes_where_they_can_work(
    case_s, changes, cluster, is_suggested
):
    cases = [SimpleNamespace(outcome="reached", time_ns=n * case_s * 10**9) for n in range(20)]
    app = SimpleNamespace(spec=replace(SPEC, **changes), cases=cases, lanes=None, unreplicated=None)
    record = SimpleNamespace(
        app=app, report=SimpleNamespace(app={}), cluster=ClusterInfo(**cluster), faults=()
    )

    assert ("--app-lanes auto" in " ".join(app_sentences.notes(record))) is is_suggested


def test_the_lead_counts_the_inputs_that_met_the_faults_in_lanes():
    lanes = {"inputs": 200, "arrived": 200, "faults": 2}
    section = {"inputs": 30, "arrived": 30, "lanes": lanes}
    record = SimpleNamespace(app=SimpleNamespace(spec=SPEC), report=SimpleNamespace(app=section))

    assert app_sentences.valid_lead(record, "2 confirmed faults").startswith("All 230 ")
