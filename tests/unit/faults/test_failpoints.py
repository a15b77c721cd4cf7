"""The evidence of crash_at, pause_at and io_error_at, and how they overlap with other faults."""

import json
import threading
from dataclasses import dataclass, field

import pytest

from faults.broker_kill import BrokerKill
from faults.broker_stop import BrokerStop
from faults.crash_at import CrashAt
from faults.io_error_at import IoErrorAt
from faults.pause_at import PauseAt
from faults.scheduling.targets import BrokerOfId
from harness.core.cluster import Answer, Broker, Lease, NodeLayout
from harness.core.deployment.spec import ClusterSpec
from harness.core.fault import fault_traits
from harness.core.scenario import Step
from harness.journals.run_dir import Journal
from harness.run.injector import Injector
from harness.run.nemesis import Nemesis
from harness.run.overlaps import can_overlap
from tests.unit.fake_cluster import FakeCluster
from tests.unit.harness.run.test_nemesis import Inline

pytestmark = pytest.mark.usefixtures("instant_time")

ONE = (Broker(1, "broker-1"),)
KINDS = [CrashAt, PauseAt, IoErrorAt]


@dataclass
class Brokers(FakeCluster):
    """The nodes in `reaching` hit a point as soon as it is armed."""

    reaching: tuple[int, ...] = (1,)
    has_effect: bool = True
    stays_stalled: bool = False
    log_dirs: int = 1
    rule_error: str = ""
    armed: dict[int, dict] = field(default_factory=dict)
    stalled: set[int] = field(default_factory=set)
    offline: set[int] = field(default_factory=set)

    def __post_init__(self):
        super().__post_init__()
        self.leased(Lease(fault_id="1", hold_s=5, limit_s=35))

    def layout_of(self, broker):
        return NodeLayout(log_dirs=("/data",) * self.log_dirs)

    def _failpoint_arm(self, broker, *, action, at_start, **arguments):
        node = broker.node_id
        self.armed[node] = arguments
        if at_start:
            self.start(broker)
        if node not in self.reaching or not self.has_effect:
            return {}
        if action == "pause":
            self.stalled.add(node)
        elif action == "io_error" and self.log_dirs > 1:
            self.offline.add(node)
        else:
            self.processes[node] = None
            self.exits.setdefault(node, []).append(137 if action == "crash" else 1)
        return {}

    def _failpoint_hit(self, broker, *, name):
        is_hit = broker.node_id in self.reaching and broker.node_id in self.armed
        hit = {"at_ns": 5, "partition": "orders-0", "thread": "handler"} if is_hit else None
        return {"hit": hit, "rule_error": self.rule_error}

    def _failpoint_stack(self, broker, *, name):
        return {"frames": ["kafka.Log.append"] * (broker.node_id in self.stalled)}

    def _failpoint_disarm(self, broker):
        if not self.stays_stalled:
            self.stalled.discard(broker.node_id)
        return {}

    def _mbeans(self, broker, *, names):
        return {"values": [{"value": float(broker.node_id in self.offline)}]}


def healed(fault, cluster, victims=ONE):
    assert fault.inject(cluster, victims).observed
    return fault.heal(cluster, victims)


@pytest.mark.parametrize(
    ("kind", "point"),
    [
        *((kind, "log_append") for kind in KINDS),
        (CrashAt, "log_recovery"),
        (PauseAt, "log_recovery"),
    ],
)
def test_a_hit_with_its_effect_is_confirmed_and_the_broker_runs_again(kind, point):
    cluster = Brokers()

    evidence = healed(kind(point), cluster)

    assert evidence.observed
    (hit,) = evidence.details["hits"]
    assert (hit["node"], hit["thread"]) == (1, "handler")
    assert hit["what"].endswith(f" at {point} on orders-0")
    assert evidence.details.get("ended", []) == [1] * cluster.exits.get(1, []).count(137)
    assert cluster.processes[1] is not None


def test_a_slow_start_reaches_log_recovery_within_the_lease(tmp_path, instant_time):
    start_s = instant_time[0]

    class SlowStart(Brokers):
        def _answer(self, source, target):
            return super()._answer(source, target) if self.has_started else Answer.REFUSED

        @property
        def has_started(self):
            return instant_time[0] - start_s >= 45

        def _failpoint_hit(self, broker, *, name):
            response = super()._failpoint_hit(broker, name=name)
            return response if self.has_started else {**response, "hit": None}

    journal = Journal(tmp_path / "faults.jsonl")
    injector = Injector(cluster=SlowStart(), journal=journal, executor=Inline())
    step = Step(at_s=0, fault=PauseAt("log_recovery"), target=BrokerOfId(1), hold_s=5)

    Nemesis(injector=injector, seed=1, max_at_once=1, has_full_isr=lambda: True).run(
        [step], threading.Event()
    )
    journal.close()

    decided, injected, healed = map(
        json.loads, (tmp_path / "faults.jsonl").read_text().splitlines()
    )
    assert injected["evidence"]["details"]["hit_count"] == 1
    assert healed["evidence"]["observed"]
    assert instant_time[0] - start_s < decided["lease_s"]


def test_the_wait_for_log_recovery_ends_when_the_broker_has_started(instant_time):
    start_s = instant_time[0]

    evidence = healed(CrashAt("log_recovery"), Brokers(reaching=()))

    assert not evidence.observed
    assert instant_time[0] - start_s < 1


@pytest.mark.parametrize("kind", KINDS)
def test_a_point_that_never_fires_is_not_confirmed_and_restarts_nothing(kind):
    cluster = Brokers(reaching=())

    evidence = healed(kind("leader_epoch_checkpoint"), cluster)

    assert not evidence.observed
    assert evidence.question == "did another step cause a change of leader?"
    assert cluster.log == []


@pytest.mark.parametrize("kind", KINDS)
def test_the_rule_s_own_record_does_not_confirm_a_hit(kind):
    assert not healed(kind("log_append"), Brokers(has_effect=False)).observed


@pytest.mark.parametrize("kind", [CrashAt, IoErrorAt])
def test_an_exit_with_another_status_does_not_confirm_a_hit(kind):
    cluster, fault = Brokers(), kind("log_append")
    fault.inject(cluster, ONE)
    cluster.exits[1] = [139]

    evidence = fault.heal(cluster, ONE)

    assert not evidence.observed
    assert "ended" not in evidence.details


def test_a_thread_that_stays_stalled_is_not_healed():
    assert not healed(PauseAt("log_append"), Brokers(stays_stalled=True)).observed


def test_a_pause_stays_confirmed_if_the_next_step_kills_the_broker():
    cluster, fault = Brokers(), PauseAt("becoming_leader")
    fault.inject(cluster, ONE)
    assert fault.hits(cluster, ONE)
    cluster.signal(ONE[0], "SIGKILL")

    assert fault.heal(cluster, ONE).observed
    assert cluster.processes[1] is None


def test_only_the_victims_with_a_hit_are_restarted():
    cluster = Brokers(reaching=(2,))

    assert healed(CrashAt("log_append"), cluster, cluster.brokers).observed
    assert cluster.log == ["start 2"]


def test_a_broker_with_an_offline_log_directory_is_restarted():
    cluster = Brokers(log_dirs=2)

    evidence = healed(IoErrorAt("log_append"), cluster)

    assert evidence.observed
    assert cluster.log == ["hold_down 1", "SIGKILL 1", "start 1"]


@pytest.mark.parametrize("is_idle", [False, True])
def test_a_power_loss_truncates_once_and_must_lose_records(is_idle):
    cluster, fault = Brokers(is_idle=is_idle), CrashAt("log_append", power_loss=True)

    first, second = healed(fault, cluster), fault.heal(cluster, ONE)

    assert first.observed is second.observed is not is_idle
    assert cluster.log[:2] == ["cut_tail 1 None None None", "start 1"]
    assert sum(line.startswith("cut_tail") for line in cluster.log) == 1


@pytest.mark.parametrize("kind", KINDS)
def test_healing_before_injecting_changes_nothing(kind):
    cluster = Brokers()

    assert not kind("log_append").heal(cluster, ONE).observed
    assert cluster.log == []


def test_a_rule_that_byteman_rejects_is_named():
    cluster = Brokers(reaching=(), rule_error="Byteman rejected the rule: invalid method")

    assert "invalid method" in healed(PauseAt("log_append"), cluster).question


def test_the_agent_gets_the_sites_of_the_version_and_the_partition_filter():
    cluster = Brokers(spec=ClusterSpec(kafka="2.8.2"))

    PauseAt("log_append", topic="a.b", partition=2, skip=4).inject(cluster, ONE)

    arguments = cluster.armed[1]
    assert [site["class"] for site in arguments["sites"]] == ["kafka.log.LogSegment"]
    assert (arguments["partitions"], arguments["skip"]) == (r"a\.b-2", 4)


def test_a_stalled_broker_can_be_killed_but_not_shut_down():
    paused = fault_traits(PauseAt("log_append"))

    assert can_overlap(paused, fault_traits(BrokerKill()), shares_victim=True)
    assert not can_overlap(paused, fault_traits(BrokerStop()), shares_victim=True)


@pytest.mark.parametrize(("point", "overlaps"), [("becoming_leader", True), ("log_append", False)])
def test_another_fault_may_hit_a_broker_until_its_crash_point_has_fired(tmp_path, point, overlaps):
    cluster = Brokers(reaching=() if overlaps else (1,))
    steps = [
        Step(at_s=0, fault=CrashAt(point), target=BrokerOfId(1), hold_s=20),
        Step(at_s=1, fault=BrokerKill(), target=BrokerOfId(1), hold_s=2),
    ]
    journal = Journal(tmp_path / "faults.jsonl")
    injector = Injector(cluster=cluster, journal=journal, executor=Inline())

    Nemesis(injector=injector, seed=1, max_at_once=2, has_full_isr=lambda: True).run(
        steps, threading.Event()
    )
    journal.close()

    lines = map(json.loads, (tmp_path / "faults.jsonl").read_text().splitlines())
    order = [line["id"] for line in lines if line["event"] == "healed"]
    assert order == (["2", "1"] if overlaps else ["1", "2"])
