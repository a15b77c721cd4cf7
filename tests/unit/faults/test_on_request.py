"""Faults that start on the broker that received a request."""

from dataclasses import dataclass
from typing import ClassVar

import pytest

from faults.scheduling.events import FaultHit
from faults.scheduling.targets import AllBrokers, LastHit
from harness.core.errors import UsageError
from harness.core.event import Awaited
from harness.core.fault import Evidence, FaultTraits, brief
from harness.core.hit import Hit, hit_details
from harness.core.scenario import After, Step
from harness.run.nemesis import plan
from tests.scenarios import scenario_of
from tests.unit.fake_cluster import FakeCluster
from tests.unit.harness.run.test_nemesis import Recorded, _journal, run

__all__ = ["run"]

pytestmark = pytest.mark.usefixtures("instant_time")


def planned(faults):
    return plan(scenario_of({"scenario": "search", "faults": faults, "patterns": "on_request"}), 1)


def test_one_request_is_hit_and_then_its_receiver_without_delay():
    steps = planned("request_hold(api=Produce),partition,crash_at,latency,address_change")

    assert len(steps) >= 4
    for first, second in zip(steps[::2], steps[1::2], strict=True):
        assert (first.fault.api, first.fault.limit, first.fault.ms) == ("Produce", 1, 3000)
        assert (brief(second.fault), second.target) == ("partition", LastHit())
        assert (second.after.event, second.after.delay_s) == (FaultHit("request_hold"), 0)


@pytest.mark.parametrize("faults", ["partition", "request_hold,latency"])
def test_the_pattern_needs_a_request_fault_and_an_outage(faults):
    with pytest.raises(UsageError, match=r"No pattern \(on_request\) can be built"):
        planned(faults)


@dataclass(frozen=True)
class Hitting:
    """A request fault that hits on these nodes, in order. Only its heal tells, unless `is_live`."""

    traits: ClassVar[FaultTraits] = FaultTraits(hits_requests=True)

    nodes: tuple[int, ...]
    is_live: bool = True

    def _hits(self):
        return [Hit(node=node, at_ns=n, what="a request") for n, node in enumerate(self.nodes)]

    def inject(self, cluster, victims):
        return Evidence("inject", observed=True)

    def hits(self, cluster, victims):
        return self._hits() if self.is_live else []

    def heal(self, cluster, victims):
        return Evidence("heal", observed=True, details=hit_details(self._hits(), len(self.nodes)))


@pytest.mark.parametrize(
    ("fault", "victims"),
    [(Hitting((3, 1)), [3]), (Hitting((3, 1), is_live=False), [3]), (Hitting(()), [])],
    ids=["while it is active", "after its heal", "no hit, and not that of an earlier fault"],
)
def test_the_victim_is_the_node_of_the_latest_request_faults_first_hit(
    run, tmp_path, fault, victims
):
    after = After(event=FaultHit())
    steps = [
        Step(at_s=0, fault=Hitting((2,)), target=AllBrokers(), hold_s=1),
        Step(at_s=2, fault=fault, target=AllBrokers(), hold_s=3),
        Step(at_s=2, fault=Recorded("outage", []), target=LastHit(), hold_s=1, after=after),
    ]

    # The event comes at once, as it does if a dense fault hits first.
    run(FakeCluster(), steps, max_at_once=2, listen=lambda event: Awaited(event=event, came_ns=0))

    decided = [line for line in _journal(tmp_path) if line["event"] == "decided"]
    assert decided[-1]["victims"] == victims
