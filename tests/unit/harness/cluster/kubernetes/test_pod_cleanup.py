"""What a run and `clean` do after an earlier run has left a node cordoned."""

import json
from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from harness.cluster.kubernetes import cleanup, connect
from harness.cluster.kubernetes.ledger import RUN_LABEL, Ledger
from harness.core.errors import ClusterBroken


def test_cleaning_waits_for_the_listeners_of_a_broker_that_has_just_started(monkeypatch):
    attempts = []

    class Access:
        def __init__(self, *_):
            attempts.append(self)
            if len(attempts) < 3:
                raise ClusterBroken("No listener responds.")

    monkeypatch.setattr(cleanup, "ClientAccess", Access)
    monkeypatch.setattr(cleanup, "_RETRY_S", 0)

    assert cleanup._await_access(None, None) is attempts[2]


@pytest.mark.parametrize(
    ("annotations", "expected"),
    [({RUN_LABEL: "ours"}, True), ({RUN_LABEL: "other"}, False), ({}, False)],
)
def test_a_run_drains_a_node_only_while_that_has_its_annotation(annotations, expected):
    api = SimpleNamespace(get=lambda _: {"metadata": {"annotations": annotations}})
    changes = {"kafka-chaos/changes": json.dumps({"token": "ours", "cordons": ["node-1"]})}
    found = SimpleNamespace(api=api, namespace="kafka", name="main")

    assert Ledger(found, {"metadata": {"annotations": changes}}).is_draining() == expected


@pytest.mark.parametrize(("age_s", "is_undone"), [(3600, True), (0, False)])
def test_planning_undoes_only_a_cordon_whose_run_has_ended(monkeypatch, age_s, is_undone):
    changes = {"kafka-chaos/changes": json.dumps({"token": "ours", "cordons": ["node-1"]})}
    renewed = (datetime.now(UTC) - timedelta(seconds=age_s)).isoformat()
    spec = {"holderIdentity": "other", "leaseDurationSeconds": 60, "renewTime": renewed}
    lease = {"metadata": {"annotations": changes}, "spec": spec}
    node, patches = {"metadata": {"annotations": {RUN_LABEL: "ours"}}}, []
    api = SimpleNamespace(
        get=lambda path: lease if "leases" in path else node,
        close=lambda: None,
        send=lambda _, path, body: patches.append((path, body["spec"])),
    )
    found = SimpleNamespace(api=api, namespace="kafka", name="main")
    monkeypatch.setattr(connect, "Api", lambda _: api)
    monkeypatch.setattr(connect, "find_resource", lambda *_: found)
    monkeypatch.setattr(connect, "discover", lambda *_: list(patches))
    monkeypatch.setattr("harness.cluster.kubernetes.ledger.is_foreign", lambda _: True)

    with nullcontext() if is_undone else pytest.raises(ClusterBroken, match="Another run"):
        assert connect.discover_once.__wrapped__("staging", "kafka/main") == patches

    assert patches == [("/api/v1/nodes/node-1", {"unschedulable": None})] * is_undone
