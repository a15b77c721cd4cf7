"""What the heal of `handshake_failure` records about connections that stay silent."""

from types import SimpleNamespace

import pytest

from faults.handshake_failure import HandshakeFailure
from harness.core.proxy_rule import GatewayRule

pytestmark = pytest.mark.usefixtures("instant_time")


@pytest.mark.parametrize(("silent", "expected"), [(0, None), (3, 3)])
def test_the_heal_counts_the_connections_that_no_client_has_abandoned(silent, expected):
    hit = {"node": 1, "client_id": "a", "hit_ns": 1, "reconnected_ns": 2}
    journal = {"nodes": [], "matched": 3, "hit_count": 1, "pending": 0, "hits": [hit]}
    entrance = SimpleNamespace(ask=lambda *_, **__: journal | {"unanswered": silent})
    cluster = SimpleNamespace(fault_state={"rule": GatewayRule(entrance)})

    evidence = HandshakeFailure(how="silence").heal(cluster, [SimpleNamespace(node_id=1)])

    assert evidence.observed
    assert evidence.details.get("kept_silent") == expected
