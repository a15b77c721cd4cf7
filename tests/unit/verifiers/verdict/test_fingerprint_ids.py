"""Fingerprint ids are stored in users' `known.yaml`, so they never change.

Release 85ad0a0 computed every id in this file. If a test fails, fix the code, not the id.
"""

import json
from dataclasses import replace

import pytest

from harness.core.contract import Contract
from harness.core.verdict import Verdict
from harness.journals.reasons import LossCause, LossCode
from harness.journals.run_dir import RunDir
from harness.journals.verdict import AnomalyFinding, Report, VerifiedFault, ViolationExample
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, stored_result
from tests.documented import ROOT
from tests.stored_runs import FINGERPRINTS, unpack
from verifiers.verdict import fingerprint
from verifiers.verdict.fingerprint import fingerprints

SEARCH_FINDINGS = {
    "kafka5600": (
        "broker-ended-73c202ad client-gave-up-48c4b05d consume-repeat-0339a6c3 "
        "consume-repeat-69abaa12 lost-commit-f8b9fbb4 lost-commit-6507541a "
        "lost-write-3081b91a "
    ),
    "kip101-first": "lost-write-ed7b8a1f replica-divergence-3425b270",
    "kip101-second": "dirty-read-4cd9bde5 inconsistent-offsets-ec98f5df lost-write-ed7b8a1f",
    "kip279-first": "epoch-disorder-1f7236fd replica-divergence-039d2235",
    "kip279-second": "broker-ended-d00caaab epoch-disorder-1f7236fd",
    "kip966": (
        "dirty-read-18ddd977 duplicate-94f8b331 inconsistent-offsets-36784692 "
        "lost-write-9476911a nonmonotonic-send-e07f30fb nonmonotonic-send-51bfc191 "
    ),
    "lead-kept-without-log-1.1.1": (
        "epoch-disorder-0e00b3d3 replica-divergence-039d2235 replica-gap-02bf2dce "
    ),
    "lead-kept-without-log-2.0.1": (
        "epoch-disorder-0e00b3d3 replica-divergence-039d2235 replica-gap-02bf2dce "
    ),
}


def lost_write(contract=None, kind="explained", cause=None, faults=(), control=""):
    example = ViolationExample(kind=kind, detail={"cause_id": "1"})
    finding = AnomalyFinding(count=1, forbidden_kinds=(kind,), examples=(example,))
    report = Report(
        verdict=Verdict.INVALID,
        anomalies={"lost-write": finding},
        loss_causes=(replace(cause, id=1, text="any wording"),) if cause else (),
        faults=tuple(
            VerifiedFault(
                id=name,
                name=name,
                target="",
                victims=(),
                injected_at_s=1,
                healed_at_s=2,
                proven=True,
            )
            for name in faults
        ),
    )
    (only,) = fingerprints(
        report, contract=Contract(**contract or {}), workload="send_poll", control=control
    )
    return only


@pytest.mark.parametrize(
    ("digits", "arguments"),
    [
        ("191957a9", {}),
        ("01bfe98e", {"contract": {"min_isr": 1}}),
        ("e5e6c41d", {"contract": {"acks": "1"}}),
        ("77d975c9", {"contract": {"acks": "0"}}),
        ("bebac30e", {"contract": {"idempotence": False}}),
        ("b73d27eb", {"contract": {"unclean_election": True}}),
        ("7486eaa9", {"contract": {"replication_factor": 1, "min_isr": 1}}),
        ("fb6d547e", {"cause": LossCause(code=LossCode.LEADER_CHANGE, fault="broker_kill")}),
        ("e7a5d428", {"cause": LossCause(code=LossCode.LEADER_CHANGE)}),
        ("e7a5d428", {"cause": LossCause(code=LossCode.LEADER_CHANGE, fault="my-fault")}),
        ("32aa200d", {"cause": LossCause(code=LossCode.LAST_KNOWN_LEADER)}),
        ("fa180fda", {"cause": LossCause(code=LossCode.TRUNCATION, fault="power_loss")}),
        ("d034023a", {"cause": LossCause(code=LossCode.TRUNCATION)}),
        ("649f9902", {"cause": LossCause(code=LossCode.ACKS_0, fault="partition")}),
        ("cd356ada", {"kind": "unexplained"}),
        ("3bd52176", {"kind": ""}),
        ("649f9902", {"faults": ["partition"]}),
        ("6698076a", {"faults": ["partition", "gc_pause"]}),
    ],
)
def test_every_hashed_key_gives_its_released_id(digits, arguments):
    assert lost_write(**arguments).id == f"lost-write-{digits}"


def test_a_control_has_its_released_id():
    assert lost_write(control="leader_cut_and_kill").id == "control-lost-write-a6c962db"


def test_rewording_a_label_changes_the_text_but_not_the_id(monkeypatch):
    monkeypatch.setitem(fingerprint._LABELS, "nothing known", "reworded")

    assert lost_write().text.endswith(" · reworded")
    assert lost_write().id == "lost-write-191957a9"


@pytest.mark.parametrize("name", FINGERPRINTS)
def test_stored_runs_have_their_released_ids(name, tmp_path):
    result = stored_result(RunDir(unpack(name, tmp_path)))
    reread = ScenarioResult.read(json.loads(json.dumps(result.document())))

    assert {each.id for each in result.fingerprints} == FINGERPRINTS[name]
    assert {each.id for each in reread.fingerprints} == FINGERPRINTS[name]
    assert result.doubts == reread.doubts == ()


@pytest.mark.parametrize("name", SEARCH_FINDINGS)
def test_stored_search_findings_have_their_released_ids(name):
    stored = json.loads(((ROOT / "tests/unit/findings") / f"{name}.json").read_text("utf-8"))

    found = fingerprints(
        Report.read(stored["report"]),
        contract=Contract(**stored["contract"]),
        workload=stored["workload"],
        origin_ns=stored["origin_ns"],
    )

    released = SEARCH_FINDINGS[name].split()
    assert all(each.has_id(listed) for each, listed in zip(found, released, strict=True))
    # Only the failure of a node has a narrower id than the released one, which still accepts it.
    assert {each.anomaly for each in found if each.id not in released} <= {"broker-ended"}
