"""Hits: their record in evidence, and the event that steps can follow."""

from dataclasses import dataclass, field

import pytest

from faults.broker_kill import BrokerKill
from faults.response_drop import ResponseDrop
from faults.scheduling.events import FaultHit
from faults.scheduling.targets import RandomBroker
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.evidence import format_details
from harness.core.fault import Evidence
from harness.core.hit import Hit, hit_details, recorded_hits
from harness.core.scenario import SCENARIOS, After, Step
from harness.core.schedule import Script
from harness.core.wait import wait_until
from harness.journals.fault_table import FaultJournal
from harness.journals.faults import read_faults
from harness.journals.run_dir import read_lines
from harness.run.cluster_watch import ClusterWatch
from harness.run.injector import Header, Injector
from kafka_chaos.campaigns.narrowing.shrink import _with_steps, steps_of
from kafka_chaos.configuration.fault_requirements import with_supported_faults
from tests.unit.fake_cluster import FakeCluster
from tests.unit.harness.run.test_cluster_watch import Watched

FIRST = Hit(node=2, at_ns=5, what="held EndTxn request of app", details={"api": "EndTxn"})
SECOND = Hit(node=1, at_ns=9, what="held EndTxn request of other")


@dataclass(frozen=True)
class Hitting:
    so_far: list = field(default_factory=list, repr=False)
    is_down: bool = False

    def inject(self, cluster, victims):
        return Evidence("inject", observed=True)

    def hits(self, cluster, victims):
        if self.is_down:
            raise ClusterBroken("The victim is down.")
        return list(self.so_far)

    def heal(self, cluster, victims):
        return Evidence("heal", observed=bool(self.so_far), details=hit_details(self.so_far))


@pytest.fixture
def messages():
    return []


@pytest.fixture
def injector(tmp_path, messages):
    journal = FaultJournal(tmp_path)
    yield Injector(cluster=FakeCluster(), journal=journal, report=messages.append)
    journal.close()


def inject(injector, fault):
    header = Header(fault_id="1", fault=fault, target="all", at_s=0.0, hold_s=1.0)
    return injector.inject(header, injector.cluster.brokers[:1])


def test_hits_are_stored_in_time_order_and_only_in_the_journal(injector, tmp_path):
    fault = Hitting()
    active = inject(injector, fault)
    fault.so_far.extend([SECOND, FIRST])
    injector.heal(active)

    (recorded,) = read_faults(tmp_path)

    assert recorded.hits == (FIRST, SECOND)
    assert recorded.verdict_entry(0).evidence["heal"]["details"] == {"hit_count": 2}
    assert FIRST.what not in (tmp_path / "faults.csv").read_text()
    assert format_details(recorded.details("heal")) == f"2 hits, first hit: {FIRST.what}"


@pytest.mark.parametrize("value", [3, "many", [1, 2], [{"node": "a", "at_ns": 1, "what": "x"}]])
def test_another_meaning_of_the_key_is_not_read_as_hits(value):
    assert recorded_hits({"hits": value}) == ()


def test_a_fault_without_hits_is_reported_as_such(injector, messages, tmp_path):
    injector.heal(inject(injector, Hitting()))

    assert messages[-1].endswith("on broker 1 hit nothing: 0 hits")
    assert not list(read_lines(tmp_path / "faults.jsonl"))[-1]["evidence"]["observed"]


def test_a_hit_that_only_the_heal_reports_is_counted(injector):
    fault = Hitting(is_down=True)
    active = inject(injector, fault)
    fault.so_far.append(FIRST)
    assert not injector.count_hits()

    injector.heal(active)

    assert list(injector.count_hits().values()) == [1]


def test_a_step_follows_only_a_hit_after_it_began_to_listen(injector):
    fault, cluster = Hitting(), Watched()
    inject(injector, fault)
    fault.so_far.append(FIRST)
    watch = ClusterWatch(cluster, events=[FaultHit()], topics=[], count_hits=injector.count_hits)
    watch.start()
    try:
        awaited = watch.listen(FaultHit())
        cluster.wait(1)
        assert awaited.came_ns is None

        fault.so_far.append(SECOND)

        wait_until(lambda: awaited.came_ns, timeout_s=20, interval_s=0.01, what="the event")
    finally:
        watch.stop()


@pytest.mark.parametrize(
    ("first", "named", "is_accepted"),
    [
        (ResponseDrop("Produce"), None, True),
        (ResponseDrop("Produce"), "response_drop", True),
        (ResponseDrop("Produce"), "request_hold", False),
        (BrokerKill(), None, False),
    ],
)
def test_a_step_can_wait_only_for_a_hit_of_an_earlier_step(first, named, is_accepted):
    timing = {"at_s": 1, "target": RandomBroker(), "hold_s": 5}
    follower = Step(fault=BrokerKill(), after=After(event=FaultHit(named)), **timing)
    script = Script(script=(Step(fault=first, **timing), follower))

    if is_accepted:
        assert with_supported_faults(script, ClusterSpec(), is_requested=False) == script
    else:
        with pytest.raises(UsageError, match="Step 2 waits for a hit"):
            with_supported_faults(script, ClusterSpec(), is_requested=False)


def test_shrinking_away_the_fault_with_the_hits_leaves_a_script_that_can_run():
    timing = {"at_s": 1, "target": RandomBroker(), "hold_s": 5}
    hitting = Step(fault=ResponseDrop("Produce"), **timing)
    follower = Step(fault=BrokerKill(), after=After(event=FaultHit()), **timing)

    both, alone = (
        steps_of(_with_steps(SCENARIOS["mixed"](), steps))
        for steps in ([hitting, follower], [follower])
    )

    assert (both[-1].after, alone[-1].after) == (follower.after, None)
