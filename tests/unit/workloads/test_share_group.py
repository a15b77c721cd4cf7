"""The share_group workload, its target, and the harness's view of a share group."""

import struct
from random import Random
from types import SimpleNamespace

import pytest

from faults.scheduling.targets import ShareCoordinatorOf
from harness.cluster.protocol.share_groups import describe_share_group
from harness.core.coordinators import SHARE_TOPIC, coordinating_partition
from harness.core.errors import UsageError
from harness.history.recorder import Identity, RawRecorder
from harness.journals.run_dir import RunDir
from harness.run import share_progress
from harness.run.scenario_run import ScenarioRun
from harness.run.share_progress import ShareProgress, configure_share_group
from tests import scenarios
from tests.unit.fake_cluster import FakeCluster
from tests.unit.harness.cluster.test_broker_metadata import CORRELATION
from tests.unit.harness.cluster.test_broker_metadata import broker as scripted_broker
from workloads.share_group import ShareGroup


def configured(name="mixed", **overrides):
    return scenarios.configured(name, **{"workload_name": "share_group", **overrides})


def test_members_outnumber_the_partitions_unless_the_user_chooses():
    assert configured().workload.subscribers > configured().workload.partitions
    assert configured(workload={"partitions": 9}).workload.partitions == 9


def test_the_cluster_gets_the_limits_and_a_state_topic_that_fits():
    scenario = configured(
        workload={"lock_s": 5},
        cluster={"brokers": 2, "config": (("group.share.delivery.count.limit", "7"),)},
        contract={"replication_factor": 2},
    )

    config = dict(ScenarioRun(scenario).cluster.config)

    assert config["group.share.record.lock.duration.ms"] == "5000"
    assert config["group.share.delivery.count.limit"] == "7"
    assert config["share.coordinator.state.topic.replication.factor"] == "2"
    assert config["share.coordinator.state.topic.min.isr"] == "1"


@pytest.mark.parametrize(
    ("overrides", "message"),
    [
        ({"cluster": {"kafka": "4.1.0"}}, "does not enable share groups"),
        ({"client": "java:4.4.0"}, "needs the share consumer of librdkafka"),
        ({"client": "librdkafka:2.13.0"}, "needs the share consumer of librdkafka"),
        ({"workload": {"lock_s": 0.5}}, "choose 1s to 30s"),
        ({"workload": {"delivery_limit": 1}}, "choose 2 to 10"),
        ({"workload": {"rate_per_s": 0}}, "cannot keep up"),
        ({"workload": {"transactions": True}, "contract": {"acks": "1"}}, "idempotent producer"),
        ({"consumer_config": {"session.timeout.ms": "9000"}}, "has no session.timeout.ms"),
        ({"targets": ("transaction_coordinator_of",)}, "has none"),
        (
            {"workload_name": "consumer_group", "targets": ("share_coordinator_of",)},
            "needs a share group",
        ),
    ],
)
def test_invalid_settings_are_rejected(overrides, message):
    with pytest.raises(UsageError, match=message):
        configured(**overrides)


@pytest.mark.parametrize("workload", ["share_group", "consumer_group", "send_poll"])
def test_the_search_targets_the_share_coordinator_only_with_a_share_group(workload):
    targets = configured("search", workload_name=workload).schedule.targets

    own = [target for target in targets if isinstance(target, ShareCoordinatorOf)]
    assert own == [ShareCoordinatorOf("orders", 0, "orders-group")] * (workload == "share_group")


def test_the_share_coordinator_leads_the_state_partition_of_group_topic_id_and_partition():
    number = coordinating_partition("g:vOidknGNRMqogaBuJzNgNA:1", 50)
    cluster = FakeCluster(partition_counts={SHARE_TOPIC: 50}, leaders={(SHARE_TOPIC, number): 3})
    target = ShareCoordinatorOf("orders", 1, "g")
    assert target.choose(cluster, Random(0)) == ()

    cluster.topic_ids["orders"] = "vOidknGNRMqogaBuJzNgNA"

    assert [broker.node_id for broker in target.choose(cluster, Random(0))] == [3]


def text(value):
    return bytes([len(value) + 1]) + value.encode()


def description(error=0):
    tagged = b"\x01\x05\x02ab"
    topic = bytes(16) + text("orders") + b"\x03" + struct.pack(">ii", 1, 0) + tagged
    member = text("id") + b"\0" + bytes(4) + text("member-200") + text("/host")
    member += b"\x02" + text("orders") + b"\x02" + topic + b"\0\0"
    group = (
        struct.pack(">h", error) + b"\0" + text("g") + text("Stable") + bytes(8) + text("simple")
    )
    return b"\0" + bytes(4) + b"\x02" + group + b"\x02" + member + bytes(4) + b"\0\0"


def parse_description(body):
    with scripted_broker(struct.pack(">ii", 4 + len(body), CORRELATION) + body) as port:
        return describe_share_group(("127.0.0.1", port), {}, "g", timeout_s=10)


def test_a_description_has_the_partitions_of_each_client():
    described = parse_description(description())

    assert (described.state, described.members) == ("STABLE", {"member-200": [0, 1]})
    assert parse_description(description(error=16)) is None
    assert parse_description(description()[:-9]) is None


def test_the_run_records_the_limits_that_the_cluster_really_has(tmp_path):
    broker = {
        "group.share.record.lock.duration.ms": "30000",
        "group.share.delivery.count.limit": "5",
        "group.share.session.timeout.ms": "45000",
    }
    group, said = {"share.delivery.count.limit": "3"}, []
    admin = SimpleNamespace(
        alter_group_config=lambda _, settings: group.update(settings),
        broker_config=lambda _: broker,
        group_config=lambda _: group,
    )
    context = SimpleNamespace(
        cluster=SimpleNamespace(admin=admin, brokers=[SimpleNamespace(node_id=1)]),
        run_dir=RunDir.create(tmp_path, scenario="mixed", seed=1),
        progress=SimpleNamespace(say=said.append),
    )

    configure_share_group(ShareGroup(), context)

    limits = {"lock_s": 30, "delivery_limit": 3, "session_s": 45}
    assert context.run_dir.meta()["group"]["share"] == limits
    assert group["share.isolation.level"] == "read_committed"
    assert "a lock of 30 s" in said[0]


def test_a_released_record_holds_the_position_until_its_last_delivery(tmp_path, monkeypatch):
    monkeypatch.setattr(share_progress, "_QUIET_S", 0)
    run_dir, workload = RunDir.create(tmp_path, scenario="mixed", seed=1), ShareGroup()
    member = SimpleNamespace(spec=workload.member(0), counts={})
    identity = Identity(process=200, role="consumer", run_id="0" * 16)
    recorder = RawRecorder(run_dir.raw_history / "process-200.arrows", identity)
    watch = SimpleNamespace(view=SimpleNamespace(answered_ns=1 << 62))
    context = SimpleNamespace(clients=[member], run_dir=run_dir)
    progress = ShareProgress(context, watch, workload.share_limits, transactional=False)

    def position_after(f, offset, detail):
        recorder.event(f, partition=0, offset=offset, detail=detail)
        recorder.flush()
        member.counts["processed"] = member.counts.get("processed", 0) + 1
        progress.positions({0: 3})
        return progress.positions({0: 3})[0]

    assert position_after("acknowledge", 0, "reject") == 1
    assert position_after("acknowledge", 1, "release") == 1
    assert position_after("acknowledge", 2, "accept") == 1
    assert position_after("acquired", 1, "4") == 1
    assert position_after("acquired", 1, "5") == 3
    watch.view = None
    assert progress.positions({0: 3}) == {}
