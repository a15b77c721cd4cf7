"""Parameters, planning and evidence of the request faults."""

import json
import time
from contextlib import closing
from types import SimpleNamespace

import pytest

from faults.response_delay import ResponseDelay
from faults.response_drop import ResponseDrop
from faults.scheduling.targets import Receivers
from harness.cluster.docker.compose_files.nodes import ServiceNode
from harness.cluster.docker.compose_files.read import ComposeFile
from harness.core.cluster import Broker
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import Evidence
from harness.core.kafka.apis import api_key
from harness.core.proxy_rule import AgentRule
from harness.journals.run_dir import Journal, RunDir
from harness.run.injector import Active, Header, Injector
from harness.run.nemesis import plan
from kafka_chaos.campaigns.narrowing.shrink import _with_steps
from kafka_chaos.cli.scenario_file import read_scenario_file, scenario_text
from kafka_chaos.configuration.stored_run import repeated
from tests import scenarios
from tests.scenarios import document_of


def configured(*faults, **overrides):
    return scenarios.configured("mixed", faults=faults, **overrides)


def armed(ask_agent):
    """Return a cluster whose fault has a rule in the agent."""
    cluster = SimpleNamespace(ask_agent=ask_agent)
    cluster.fault_state = {"rule": AgentRule(cluster, [(Broker(1, "broker-1"), 9092)])}
    return cluster


def test_api_keys_are_kafkas():
    names = ("Produce", "EndTxn", "AlterPartition", "BrokerHeartbeat", "ConsumerGroupHeartbeat")
    assert [api_key(name) for name in names] == [0, 26, 56, 63, 68]


@pytest.mark.parametrize(
    ("fault", "cluster", "message"),
    [
        ("request_hold(endtxn)", {}, "did you mean EndTxn"),
        ("response_drop(every=2, share=0.5)", {}, "leave one out"),
        ("response_delay(ms=0)", {}, "ms must be"),
        ("connection_reset(controller)", {"kafka": "2.8.2"}, "no controller listener"),
    ],
)
def test_bad_input_is_rejected_before_the_start(fault, cluster, message):
    with pytest.raises(UsageError, match=message):
        configured(fault, cluster=cluster)


def test_the_seed_chooses_an_api_of_the_workload_and_only_request_faults_hit_all_nodes():
    scenario = configured("response_drop", "broker_kill", duration_s=600)

    steps = plan(scenario, 1)

    assert steps == plan(scenario, 1)
    assert {getattr(step.fault, "api", "") for step in steps} == {"Produce", "Fetch", ""}
    assert all((s.target == Receivers()) == isinstance(s.fault, ResponseDrop) for s in steps)


@pytest.mark.parametrize(
    ("reaction", "changes", "is_confirmed"),
    [
        ({"reconnected_ns": 2}, {}, True),
        ({}, {}, False),
        ({}, {"hits": [], "hit_count": 0}, False),
        ({"reconnected_ns": 2}, {"nodes": [1]}, False),
        ({"reconnected_ns": 2}, {"pending": 1}, False),
    ],
)
def test_a_heal_needs_a_hit_a_reaction_and_an_idle_proxy(
    monkeypatch, reaction, changes, is_confirmed
):
    monkeypatch.setattr("faults.support.request_proxy._REACTION_S", 0.01)
    hit = {"node": 1, "client_id": "app", "api_key": 0, "hit_ns": 1, **reaction}
    journal = {"nodes": [], "matched": 1, "hit_count": 1, "pending": 0, "unanswered": 0}
    cluster = armed(lambda *_, **__: {"journal": {**journal, "hits": [hit], **changes}})

    assert ResponseDrop("Produce").heal(cluster, ["victim"]).observed is is_confirmed


@pytest.mark.usefixtures("instant_time")
def test_a_heal_lets_the_only_delay_run_until_it_can_be_observed():
    hit = {"node": 1, "client_id": "app", "api_key": 0, "hit_ns": 1}
    journal = {"nodes": [], "matched": 1, "hit_count": 1, "pending": 0, "unanswered": 0}
    begin_s = time.monotonic()

    def ask_agent(_, command, **__):
        elapsed_ms = 1000 * (time.monotonic() - begin_s)
        if command == "proxy_disarm" or elapsed_ms >= 500:
            hit.setdefault("silent_ms", elapsed_ms)
        return {"journal": {**journal, "hits": [hit]}}

    cluster = armed(ask_agent)

    assert ResponseDelay("Produce").heal(cluster, ["victim"]).observed


@pytest.mark.usefixtures("instant_time")
@pytest.mark.parametrize("dense", [True, False])
def test_a_dense_fault_stays_armed_if_the_sender_of_its_hit_is_killed(tmp_path, dense):
    hits = [{"node": 1, "client_id": "killed", "api_key": 1, "hit_ns": 1}]
    journal = {"nodes": [1], "matched": 1, "hit_count": 1, "pending": 0, "unanswered": 0}
    restarted_s = time.monotonic() + 20

    def ask_agent(_, command, **__):
        if command == "proxy_disarm":
            journal["nodes"] = []
        if journal["nodes"] and time.monotonic() >= restarted_s:
            hits[1:] = [hits[0] | {"client_id": "restarted", "reconnected_ns": 2}]
        return {"journal": {**journal, "hits": hits}}

    cluster = armed(ask_agent)
    active = Active(
        header=Header(
            fault_id="1", fault=ResponseDrop("Fetch"), target="all", at_s=0, hold_s=1, dense=dense
        ),
        cluster=cluster,
        victims=(Broker(1, "broker-1"),),
        due_ns=0,
        evidence=Evidence("inject", observed=True),
    )

    with closing(Journal(tmp_path / "faults.jsonl")) as faults:
        healed = Injector(cluster=cluster, journal=faults, active=[active]).heal_after_hit(active)

    assert healed.observed is dense


EVERY_FAULT = (
    "request_hold(EndTxn, until=Produce, limit=3)",
    "response_drop(share=0.25)",
    "response_delay(ms=70, listener=replication)",
    "connection_reset(every_ms=500)",
)


def test_again_repeats_the_apis_and_seeds_that_the_seed_chose(tmp_path):
    scenario = configured(*EVERY_FAULT, duration_s=300)
    stored = {"schema": 1, "scenario": "mixed", "seed": 5, "settings": document_of(scenario)}
    (tmp_path / "run.json").write_text(json.dumps(stored))

    again, seed = repeated(RunDir(tmp_path))

    assert plan(again, seed) == plan(scenario, 5)


def test_a_shrunk_run_is_a_scenario_file_with_the_same_steps_under_any_seed(tmp_path):
    scenario = configured(*EVERY_FAULT, duration_s=300)
    shrunk = _with_steps(scenario, plan(scenario, 5))
    (tmp_path / "shrunk.yaml").write_text(scenario_text(shrunk, 5))

    steps = read_scenario_file(tmp_path / "shrunk.yaml").steps

    assert len({type(step.fault) for step in plan(shrunk, 5)}) == len(EVERY_FAULT)
    assert plan(scenarios.configured("mixed", steps=steps, duration_s=300), 6) == plan(shrunk, 5)


def test_up_hits_every_api_because_its_clients_are_unknown():
    scenario = scenarios.configured("up", faults=("response_drop",), duration_s=60)

    assert {(s.fault.api, s.target) for s in plan(scenario, 1)} == {(None, Receivers())}


def test_the_requests_of_clients_with_tls_can_be_hit(tmp_path):
    (file := tmp_path / "client.properties").write_text("security.protocol=SSL\n")
    cluster = ClusterSpec(compose=("a.yaml",), client_config=str(file))

    assert ResponseDrop("Produce").unmet_requirement(cluster) is None
    assert plan(configured("response_drop", cluster={"security": "ssl"}), 1)


@pytest.mark.parametrize(
    ("properties", "encrypted"),
    [
        ({}, set()),
        ({"security.inter.broker.protocol": "SASL_SSL"}, {"replication"}),
        (
            {
                "inter.broker.listener.name": "peers",
                "controller.listener.names": "QUORUM",
                "listener.security.protocol.map": "PEERS:SASL_PLAINTEXT,QUORUM:SSL",
            },
            {"controller"},
        ),
    ],
)
def test_a_compose_files_internal_tls_listener_is_rejected(properties, encrypted):
    node = ServiceNode(node_id=1, service="a", kind="broker", port=1, properties=properties)
    file = ComposeFile(paths=(), document={}, nodes=(node,))
    cluster = ClusterSpec(compose=("a.yaml",), internal_tls=file.internal_tls)

    for listener in ("client", "replication", "controller"):
        reason = ResponseDrop(listener=listener).unmet_requirement(cluster)
        assert (reason is not None) is (listener in encrypted)


@pytest.mark.parametrize(
    ("api", "kafka", "listener"),
    [
        ("AlterPartition", "4.4.0", "controller"),
        ("AlterPartition", "2.8.2", "replication"),
        ("LeaderAndIsr", "2.8.2", "replication"),
        ("Produce", "2.8.2", "client"),
    ],
)
def test_the_default_listener_is_the_one_that_receives_the_api(api, kafka, listener):
    assert ResponseDrop(api).listener_on(ClusterSpec(kafka=kafka)) == listener


@pytest.mark.parametrize(("running", "chosen"), [({1, 101}, [1, 2, 101]), ({101}, [])])
def test_receivers_include_stopped_brokers_as_long_as_one_broker_runs(running, chosen):
    nodes = [SimpleNamespace(node_id=number) for number in (1, 2, 101)]
    brokers = nodes[:2]
    cluster = SimpleNamespace(
        nodes=nodes, brokers=brokers, running=lambda: [b for b in brokers if b.node_id in running]
    )

    assert [node.node_id for node in Receivers().choose(cluster, None)] == chosen
