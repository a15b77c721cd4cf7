"""Which errors `error_sweep` arms."""

from collections import defaultdict
from copy import copy
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from faults.error_sweep import ErrorSweep
from harness.core.app.model import APP
from harness.core.app.traffic import ProgramRoutes
from harness.core.cluster import Lease
from harness.core.errors import UsageError

pytestmark = pytest.mark.usefixtures("instant_time")
BROKER = SimpleNamespace(node_id=1)
MESSAGE_TOO_LARGE = 10


class Proxied:
    """A broker whose proxy returns the first `count` errors of each rule."""

    brokers, entrance = (BROKER,), None

    def __init__(self, count):
        self.count, self.armed, self.states = count, [], defaultdict(dict)

    def leased(self, lease):
        own = copy(self)
        own.lease, own.fault_state = lease, self.states[lease.fault_id]
        return own

    def layout_of(self, _):
        return SimpleNamespace(ports={"client": (9092,)})

    def ask_agent(self, _, command, **arguments):
        if command == "proxy_arm":
            self.armed.append([(c["code"], c["words"]) for c in arguments["settings"]["cells"]])
        hit = {"node": 1, "client_id": "a", "hit_ns": 1, "delivered_ns": 2}
        hits = [hit | {"cell": number} for number in range(self.count)]
        journal = {"nodes": [], "matched": 9, "hit_count": len(hits), "pending": 0, "unanswered": 0}
        return {"ports": [9092], "journal": journal | {"hits": hits}}

    def sweep(self, fault, app=None):
        there = self.leased(Lease(fault_id=str(len(self.armed)), hold_s=1, limit_s=9))
        there.fault_state[APP] = app
        fault.inject(there, self.brokers)
        return fault.heal(there, self.brokers)


def program():
    return SimpleNamespace(routes=ProgramRoutes(ports=((1, 9092),)), instances=Mock())


def test_a_later_injection_continues_and_the_seed_chooses_the_start():
    cluster, other = Proxied(3), Proxied(3)

    for _ in range(2):
        assert cluster.sweep(ErrorSweep(api="Produce", seed=1)).observed
    other.sweep(ErrorSweep(api="Produce", seed=2))

    first, second = cluster.armed
    assert second == first[3:] + first[:3]
    assert other.armed[0] != first


def test_a_sweep_that_returns_nothing_is_not_confirmed():
    assert not Proxied(0).sweep(ErrorSweep()).observed


def test_a_program_that_stands_still_after_a_fatal_error_is_not_restarted():
    app, cluster = program(), Proxied(1)

    cluster.sweep(ErrorSweep("fatal"), app)

    assert app.instances.mock_calls == []
    assert MESSAGE_TOO_LARGE not in dict(cluster.armed[0])


def test_errors_can_be_left_out_by_name():
    cluster, names = Proxied(1), "NOT_LEADER_OR_FOLLOWER-after NOT_ENOUGH_REPLICAS"

    cluster.sweep(ErrorSweep("retriable", api="Produce", without=names))

    assert [cell for cell in cluster.armed[0] if cell[0] in (6, 19)] == [(6, [])]


def test_an_api_without_errors_is_rejected():
    with pytest.raises(UsageError, match="choose from Produce"):
        ErrorSweep("sequence", api="Fetch")
