"""The plan, the evidence and the classes of thread_delay."""

import json
import re
import threading
from dataclasses import dataclass, field
from typing import get_args

import pytest

from faults.broker_kill import BrokerKill
from faults.scheduling.targets import BrokerOfId, Receivers
from faults.thread_delay import Area, ThreadDelay
from harness.core.cluster import Lease
from harness.core.errors import UsageError
from harness.core.hit import has_missed
from harness.core.scenario import Step
from harness.journals.faults import read_faults
from harness.journals.run_dir import Journal
from harness.run.injector import Header, Injector
from harness.run.nemesis import Nemesis, plan
from kafka_chaos.configuration.descriptions import parse_fault
from tests.scenarios import scenario_of
from tests.unit.fake_cluster import FakeCluster
from tests.unit.harness.run.test_nemesis import Inline
from verifiers.facts.timeline.explanations import explanations

pytestmark = pytest.mark.usefixtures("instant_time")

POINT = "Partition.makeLeader:7:lock"
REPORT = {"hits": {POINT: 2}, "delayed_s": 0.1, "jvms": 1, "state": "ended", "rule_error": ""}


@dataclass
class Brokers(FakeCluster):
    report: dict = field(default_factory=dict)

    def __post_init__(self):
        super().__post_init__()
        self.leased(Lease(fault_id="1", hold_s=5, limit_s=35))
        self.answers |= {
            "delay_threads": {},
            "failpoint_disarm": {},
            "thread_delays": REPORT | self.report,
        }


def healed(cluster):
    assert ThreadDelay().inject(cluster, cluster.brokers).observed
    return ThreadDelay().heal(cluster, cluster.brokers)


def test_the_hits_of_all_nodes_are_added_up_by_point():
    evidence = healed(Brokers())

    assert evidence.observed
    assert (evidence.details["hit_count"], evidence.details["point_hits"]) == (6, {POINT: 6})


@pytest.mark.parametrize("report", [{"hits": {}}, {"state": "active"}, {"rule_error": "bad class"}])
def test_delays_that_miss_continue_or_fail_are_not_confirmed(report):
    evidence = healed(Brokers(report=report))

    assert not evidence.observed
    assert has_missed(evidence.details) == ("hits" in report)


def test_a_mix_holds_it_on_all_nodes_throughout_and_keeps_its_other_steps():
    flags = {"duration": "60s", "gap": "1s"}
    mixed = scenario_of({**flags, "faults": "broker_kill,thread_delay"})

    delay, *others = plan(mixed, 7)

    assert (delay.at_s, delay.hold_s, delay.target) == (1, 59, Receivers())
    assert tuple(others) == plan(scenario_of({**flags, "faults": "broker_kill"}), 7)
    assert plan(mixed, 7)[0].fault.seed == delay.fault.seed != plan(mixed, 8)[0].fault.seed


def test_it_neither_blocks_a_kill_nor_explains_an_error(tmp_path):
    cluster, journal = Brokers(), Journal(tmp_path / "faults.jsonl")
    injector = Injector(cluster=cluster, journal=journal, executor=Inline())
    header = Header(fault_id="0", fault=ThreadDelay(), target="all", at_s=0, hold_s=60)
    delay = injector.inject(header, cluster.brokers)

    Nemesis(injector=injector, seed=1, max_at_once=1, has_full_isr=lambda: True).run(
        [Step(at_s=1, fault=BrokerKill(), target=BrokerOfId(1), hold_s=2)], threading.Event()
    )
    injector.heal(delay)
    journal.close()

    lines = map(json.loads, (tmp_path / "faults.jsonl").read_text().splitlines())
    assert [line["id"] for line in lines if line["event"] == "healed"] == ["1", "0"]
    recorded = read_faults(tmp_path)[0]
    assert not recorded.victims
    assert not any(row["begins_ns"] for row in explanations([recorded], [1]))


@pytest.mark.parametrize(
    ("name", "area"),
    [
        ("kafka.server.AbstractFetcherThread", "replication"),
        ("kafka.log.UnifiedLog$", "storage"),
        ("org.apache.kafka.storage.internals.log.LogSegment", "storage"),
        ("kafka.log.remote.RemoteLogManager", "tiered_storage"),
        ("kafka.server.share.SharePartition", "share_coordinator"),
        ("kafka.utils.KafkaScheduler", "server"),
        ("org.apache.kafka.server.purgatory.DelayedOperation", "server"),
        ("kafka.server.KafkaConfig", None),
        ("org.apache.kafka.controller.metrics.Gauges", None),
        ("org.apache.kafka.common.utils.Utils", None),
    ],
)
def test_a_class_belongs_to_at_most_one_area(name, area):
    areas = [a for a in get_args(Area) if re.search(ThreadDelay(a).class_pattern, f".{name}")]

    assert areas == (["all", area] if area else [])


@pytest.mark.parametrize(
    "wrong",
    ["disk", "classes=0", "max_ms=0", "max_ms=201", "seed=-1", "only=kafka.log.Log", "only=A+"],
)
def test_bad_parameters_are_rejected(wrong):
    with pytest.raises(UsageError, match=wrong.partition("=")[0]):
        parse_fault(f"thread_delay({wrong})")
