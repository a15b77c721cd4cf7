"""During an upgrade, the oracle uses the versions at the time."""

import json
from dataclasses import replace

import pytest

from tests.unit.check_results import one_violation
from verifiers.oracle.causes import Cause
from verifiers.run_folder.folder import read_run
from verifiers.verdict.decision import evaluate_findings


def fault(name, node, at_ns, *, inject=None, heal=None, **decided):
    header = {"fault": name, "victims": [node], "target": "id", "traits": {}, **decided}
    events = [
        {"event": "decided", **header},
        {"event": "injected", "evidence": {"observed": True, "details": inject or {}}},
        {"event": "healed", "evidence": {"observed": True, "details": heal or {}}},
    ]
    return [{"id": f"{name}-{at_ns}", "time_ns": at_ns + n, **e} for n, e in enumerate(events)]


def upgraded_run(path, old, new, *, nodes=(1, 2, 3), power_losses=(), finalized=False):
    """Return a run in which node n is upgraded at 100 × n ns, and the features raised at 400."""
    journal = []
    for node in nodes:
        installed = {"installed_version": {node: new}}
        journal += fault("node_upgrade", node, 100 * node, inject=installed)
    for at_ns in power_losses:
        journal += fault("power_loss", 1, at_ns, traits={"destroys_data": True})
    if finalized:
        journal += fault("upgrade", 1, 400, heal={"protocol_version": new})
    run = {
        "schema": 1,
        "run": "r",
        "origin_ns": 0,
        "kafka": old,
        "topics": [],
        "state": "complete",
        "cluster": {"brokers": 3},
        "contract": {"acks": "all", "min_isr": 2, "replication_factor": 3, "idempotence": True},
    }
    (path / "run.json").write_text(json.dumps(run))
    (path / "faults.jsonl").write_text("".join(f"{json.dumps(line)}\n" for line in journal))
    return read_run(path)


@pytest.mark.parametrize(
    ("nodes", "power_losses", "seen_ns", "expected"),
    [
        ((1, 2, 3), [50], 60, "permitted"),
        ((1, 2, 3), [250], 260, "permitted"),
        ((1, 2, 3), [250], 900, "permitted"),
        ((1, 2, 3), [250, 500], 260, "permitted"),
        ((1, 2), [500], 510, "permitted"),
        ((1, 2, 3), [500], 510, "forbidden"),
        ((1, 2, 3), [250, 500], 510, "UNKNOWN"),
    ],
    ids=["before", "mixed", "seen late", "later fault", "one stays old", "after", "either cause"],
)
def test_a_read_below_min_isr_is_excused_only_while_a_broker_is_before_3_7(
    tmp_path, nodes, power_losses, seen_ns, expected
):
    run = upgraded_run(tmp_path, "3.6.2", "3.9.1", nodes=nodes, power_losses=power_losses)

    read = evaluate_findings(run, one_violation("dirty-read", None, Cause.BELOW_MIN_ISR, seen_ns))[
        "dirty-read"
    ]

    assert (
        "permitted" if read.permitted else "UNKNOWN" if read.undecided else "forbidden"
    ) == expected


@pytest.mark.parametrize(
    ("finalized", "at_ns", "is_permitted"),
    [(False, 510, True), (True, 350, True), (True, 510, False)],
)
def test_a_late_end_txn_must_be_fenced_once_the_feature_is_raised(
    tmp_path, finalized, at_ns, is_permitted
):
    run = upgraded_run(tmp_path, "3.9.1", "4.4.0", power_losses=[50], finalized=finalized)
    run = replace(run, info=replace(run.info, client="java:4.3.1"))

    findings = evaluate_findings(run, one_violation("client-gave-up", "late-end", at_ns=at_ns))

    assert findings["client-gave-up"].permitted is is_permitted
