"""What a run and `clean` do after an earlier run has left a node cordoned."""

import json
from types import SimpleNamespace

import pytest

from harness.cluster.kubernetes import cleanup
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
