"""How operations are planned, rejected, and run beside other faults."""

import json
import threading
from dataclasses import dataclass, replace
from itertools import pairwise
from types import SimpleNamespace
from typing import ClassVar

import pytest

from faults.broker_kill import BrokerKill
from faults.operations.add_partitions import AddPartitions
from faults.operations.broker_replace import BrokerReplace
from faults.operations.reassign import Reassign
from faults.scheduling.targets import AllBrokers, BrokerOfId, LeaderOf
from harness.cluster.docker.security import make_security
from harness.cluster.docker.topology import render
from harness.cluster.operation_undo import BrokerProcess, UndoRequest, undo
from harness.cluster.operations_admin import ClusterState, OperationsAdmin
from harness.cluster.protocol.admin import CLIENT_CONFIG
from harness.cluster.protocol.kafka_python import client_config, conflicting
from harness.core.changes import Change
from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import FaultTraits
from harness.core.scenario import Step
from harness.core.schedule import Mix
from harness.core.workload import ClientSpec
from harness.journals.run_dir import Journal
from harness.operations.operation import Operation
from harness.run.injector import Injector
from harness.run.nemesis import Nemesis, plan
from harness.run.operation_hosting import host_operations
from harness.run.runner import with_added_partitions
from harness.security.access import Access
from tests.scenarios import configured
from tests.unit.fake_operations import operated

KILLS = Mix(faults=(BrokerKill(),), targets=(LeaderOf("orders"),))


def test_operations_overlap_the_faults_and_leave_their_plan_unchanged():
    steps = replace(KILLS, faults=(Reassign(), BrokerKill(), AddPartitions())).steps(7, 120)

    kills = [step for step in steps if step.fault == BrokerKill()]
    operations = [step for step in steps if step not in kills]
    assert kills == list(KILLS.steps(7, 120))
    assert [step.at_s for step in steps] == sorted(step.at_s for step in steps)
    assert all(a.at_s + a.hold_s < b.at_s for a, b in pairwise(operations))
    assert any(o.at_s < k.at_s < o.at_s + o.hold_s for o in operations for k in kills)
    assert {step.target for step in steps if step.fault == AddPartitions()} == {AllBrokers()}


def test_an_operation_that_runs_once_gets_most_of_the_run():
    (step,) = replace(KILLS, faults=(BrokerReplace(),)).steps(7, 60)

    assert (step.at_s, step.hold_s) == (3, 57)


OUTSIDE = {"bootstrap": "127.0.0.1:1"}


@pytest.mark.parametrize(
    ("fault", "settings", "message"),
    [
        ("reassign", {"cluster": {"kafka": "0.11.0.3"}}, "Kafka 2.4 or later"),
        ("reassign(how=add)", {"cluster": {"brokers": 3}}, "use --brokers 4"),
        ("reassign", {"cluster": {"brokers": 3}, "contract": {"min_isr": 3}}, "use --brokers 4"),
        ("reassign(throttle_kib=1)", {"cluster": OUTSIDE}, "the run did not create"),
        ("reassign(how=cancel)", {"cluster": OUTSIDE}, "the run did not create"),
        ("config_change(num.io.threads)", {"cluster": OUTSIDE}, "the run did not create"),
        ("config_change(retention.ms,1)", {}, "cannot change retention.ms"),
        ("config_change(value=1)", {}, "needs a setting"),
        ("add_partitions(0)", {}, "count=0 is invalid"),
        ("leader_election", {"contract": {"replication_factor": 1, "min_isr": 1}}, "a follower"),
        ("broker_replace", {"cluster": {"brokers": 3}}, "not a KRaft voter"),
        ("broker_replace", {"cluster": OUTSIDE}, "outside Docker"),
    ],
)
def test_an_impossible_operation_is_rejected_before_the_start(fault, settings, message):
    with pytest.raises(UsageError, match=message):
        plan(configured("mixed", faults=(fault,), **settings), 1)


@dataclass(frozen=True)
class Restarts(Operation):
    traits: ClassVar[FaultTraits] = FaultTraits(is_operation=True, once_per_run=True)

    def perform(self, run):
        run.begun()
        run.finished(observed=all([run.inject(BrokerKill(), [b]) for b in run.cluster.brokers]))


def test_the_faults_of_an_operation_take_turns_with_the_planned_ones(tmp_path):
    cluster, journal = operated(tmp_path, brokers=3), Journal(tmp_path / "faults.jsonl")
    injector = Injector(cluster=cluster, journal=journal)
    nemesis = Nemesis(injector=injector, seed=1, max_at_once=1, has_full_isr=lambda: True)
    steps = [Step(at_s=0, fault=Restarts(), target=AllBrokers(), hold_s=600)]
    steps += [Step(at_s=0, fault=BrokerKill(), target=BrokerOfId(1), hold_s=0)] * 2
    context = SimpleNamespace(cluster=cluster, partitions_added=None)

    host_operations(nemesis, steps, context)
    threads = [
        threading.Thread(target=nemesis.for_track(track).run, args=(steps, injector.stop))
        for track in {step.track for step in steps}
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    journal.close()

    lines = [json.loads(line) for line in (tmp_path / "faults.jsonl").read_text().splitlines()]
    decided = {line["id"]: line for line in lines if line["event"] == "decided"}
    assert {name: line.get("parent") for name, line in decided.items()} == {
        "1": None,
        "1-1": "1",
        "1-2": "1",
        "1-3": "1",
        "2": None,
        "3": None,
    }
    assert decided["1"]["victims"] == []
    assert all(line["evidence"]["observed"] for line in lines if line["event"] != "decided")
    # A heal is journalled just after its fault stops counting as active.
    kills = [entry.split()[0] for entry in cluster.log if entry.startswith(("SIGKILL", "start"))]
    assert kills == ["SIGKILL", "start"] * 5
    assert injector.healed == 2


@pytest.mark.parametrize(
    "change",
    [
        Change(kind="partitions", topic="theirs", value=(9,)),
        Change(kind="broker_config", broker=1, name="num.io.threads", value="6"),
        Change(kind="feature", name="metadata.version", value=(30,)),
    ],
)
def test_on_an_external_cluster_only_the_topics_of_the_run_may_change(tmp_path, change):
    created = {"ours": TopicSpec(name="ours", partitions=1, replication_factor=1)}
    state = ClusterState(created=created, broker_ids=set, process_of=None)
    # Without bootstrap servers, the client opens no connection.
    admin = OperationsAdmin(Access(""), ClusterSpec(**OUTSIDE), tmp_path, state)

    for request in (admin.apply, admin.undo_command):
        with pytest.raises(UsageError, match="the run did not create it"):
            request([change])


def test_filling_a_topic_reports_that_every_send_failed(tmp_path, monkeypatch):
    monkeypatch.setitem(CLIENT_CONFIG, "message.timeout.ms", "10")
    monkeypatch.setattr("harness.cluster.operations_admin._FILL_S", 60.0)
    state = ClusterState(created={}, broker_ids=set, process_of=None)
    admin = OperationsAdmin(Access(""), ClusterSpec(**OUTSIDE), tmp_path, state)

    assert admin.fill("ours", records=3) is False


UNDO = UndoRequest(
    access=Access("127.0.0.1:1"),
    cluster_id="ours",
    is_kraft=True,
    changes=(Change(kind="replicas", topic="orders", partition=0, value=(1, 2)),),
    processes=(BrokerProcess(agent="agent", container_pid=7),),
)


def test_an_undo_request_survives_the_environment():
    _, variables = UNDO.command()

    assert UndoRequest.read(*variables.values()) == UNDO


def test_the_guard_leaves_another_cluster_on_the_same_ports_alone():
    applied = []

    undo(UNDO, SimpleNamespace(cluster_id=lambda: "theirs", apply=applied.append))

    assert applied == []


def test_kafka_python_authenticates_and_verifies_the_broker():
    security = make_security(ClusterSpec(security="sasl_ssl"))
    config = client_config(Access("127.0.0.1:1", str(security.client_properties)))
    security.remove()

    assert config["sasl_mechanism"] == "SCRAM-SHA-512"
    assert config["sasl_plain_password"] == security.password
    assert config["ssl_context"].check_hostname
    assert len(config["ssl_context"].get_ca_certs()) == 1


def test_a_spare_broker_is_neither_voter_nor_bootstrap_server():
    spec = BrokerReplace().adapt_cluster(ClusterSpec(brokers=4))

    topology = render(spec, run="r", owner="o", image="i", agent_image="a")

    spare = topology.nodes[-1]
    assert (spare.node_id, spare.is_spare, spare.controller_port) == (5, True, None)
    assert topology.bootstrap.count(",") == 3


def test_the_final_read_covers_added_partitions():
    readers = [
        ClientSpec(process=n, role="reader", module="m", settings={"topic": "t", "partitions": own})
        for n, own in enumerate(([0, 2], [1]))
    ]

    extended = with_added_partitions(readers, {"t": 5})

    assert [reader.settings["partitions"] for reader in extended] == [[0, 2], [1, 3, 4]]
    assert with_added_partitions(readers, {"t": 3}) == readers


@pytest.mark.parametrize(
    ("target", "is_cancelled_first"), [((1, 2, 3), True), ((4, 2, 3), False), (None, False)]
)
def test_only_a_reassignment_to_another_target_is_cancelled_first(target, is_cancelled_first):
    listed = {("orders", 0): {"replicas": [4, 2, 3, 1], "removing_replicas": [1]}}

    conflicts = conflicting(listed, {("orders", 0): target, ("orders", 1): (1, 2, 3)})

    assert conflicts == [("orders", 0)] * is_cancelled_first
