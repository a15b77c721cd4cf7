"""What a fault explains: only one that was injected can have destroyed an acknowledged record."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.unit.check_results import one_violation
from verifiers.oracle.causes import Cause
from verifiers.run_folder.folder import RunInput, read_run
from verifiers.verdict.decision import evaluate_findings
from verifiers.verdict.rulings import circumstances_of

DECIDED = {
    "id": "1",
    "event": "decided",
    "time_ns": 1,
    "fault": "power_loss",
    "victims": [1],
    "target": "all",
    "traits": {"destroys_data": True},
}
INJECTED = {"id": "1", "event": "injected", "time_ns": 2, "evidence": {"observed": True}}
FAILED = {"id": "1", "event": "failed", "error": "The agent did not answer."}
RUN = {
    "schema": 1, "run": "r", "origin_ns": 0, "kafka": "3.9.1", "topics": [], "state": "complete",
    "contract": {"acks": "all", "min_isr": 1, "replication_factor": 3, "idempotence": True},
}  # fmt: skip


@pytest.mark.parametrize(
    ("journal", "is_permitted"),
    [([DECIDED, INJECTED], True), ([DECIDED], False), ([DECIDED, FAILED], False), ([], False)],
    ids=["injected", "decided only", "decided and failed", "no fault"],
)
def test_old_brokers_are_excused_only_if_a_fault_that_destroys_data_was_injected(
    journal, is_permitted, tmp_path
):
    run = folder_with(journal, tmp_path)
    run = replace(run, info=replace(run.info, kafka="3.6.2"))

    findings = evaluate_findings(run, one_violation("dirty-read", None, Cause.BELOW_MIN_ISR))

    assert findings["dirty-read"].permitted is is_permitted


@pytest.mark.parametrize("gone", [True, False])
@pytest.mark.parametrize(("anomaly", "kind"), [("lost-write", "destroyed"), ("dirty-read", None)])
def test_a_loss_is_permitted_if_no_copy_was_left(anomaly, kind, gone, tmp_path):
    run = folder_with([DECIDED, INJECTED], tmp_path)
    found = one_violation(anomaly, kind, Cause.COPIES_DESTROYED)

    findings = evaluate_findings(run, found, (), circumstances_of(run, copies_destroyed=gone))

    assert findings[anomaly].permitted is gone


def folder_with(journal: list[dict[str, Any]], path: Path) -> RunInput:
    (path / "run.json").write_text(json.dumps(RUN), encoding="utf-8")
    lines = "".join(json.dumps(line) + "\n" for line in journal)
    (path / "faults.jsonl").write_text(lines, encoding="utf-8")
    return read_run(path)
