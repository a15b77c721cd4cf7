"""Brokers outside Docker: what is refused, and what a run does to a cluster that is not ours."""

from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import MagicMock

import pytest

from harness.cluster import outside_cluster
from harness.cluster.docker.launch import launch
from harness.cluster.outside_cluster import OutsideCluster, connect
from harness.cluster.pool import ClusterPool
from harness.core.cluster import Broker, TopicSpec
from harness.core.deployment.needs import cluster_to_start
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.view import PartitionState
from harness.journals.run_dir import RunDir
from harness.run.nemesis import plan
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.configuration.stored_run import repeated
from tests.scenarios import configured, scenario_of
from tests.unit.search_fixture import sampled

BOOTSTRAP = "a.example:9092,b.example:9092"
OUTSIDE = ClusterSpec(kafka="unknown", bootstrap=BOOTSTRAP)
COMMANDS = "own_command(./break.sh, ./heal.sh, ./look.sh)"


def _overrides(**more: Any) -> dict:
    cluster = {"bootstrap": BOOTSTRAP, **more.pop("cluster", {})}
    return dict(cluster=cluster, **more)


class _Admin:
    """What an administration client of such a cluster does."""

    def __init__(self, *topics: str) -> None:
        self.topics = list(topics)
        self.deleted: list[str] = []

    def addresses(self) -> dict[int, tuple[str, int]]:
        return {2: ("b.example", 9092), 1: ("a.example", 9092)}

    def broker_config(self, node_id: int) -> dict[str, str]:
        return {"broker.id": str(node_id)}

    def add_topic(self, topic: TopicSpec) -> None:
        self.topics.append(topic.name)

    def check_topic(self, topic: TopicSpec) -> None:
        assert topic.name in self.topics

    def awaited_topic_id(self, topic: str) -> str:
        return f"id-of-{topic}"

    def all_topic_names(self) -> set[str]:
        return set(self.topics)

    def delete_topics(self, names: list[str]) -> None:
        self.deleted += names

    def partitions(self, topic: str) -> dict[tuple[str, int], PartitionState]:
        state = PartitionState(leader=1, isr=(1, 2), replicas=(1, 2))
        return {(topic, 0): state} if topic in self.topics else {}


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> OutsideCluster:
    admin = _Admin("orders")
    monkeypatch.setattr("harness.cluster.kafka_cluster.Admin", lambda *_, **__: admin)
    monkeypatch.setattr(outside_cluster, "Admin", lambda *_, **__: admin)
    monkeypatch.setattr(outside_cluster, "Groups", MagicMock())
    monkeypatch.setattr(outside_cluster, "RecordKeeper", MagicMock())
    monkeypatch.setattr(outside_cluster.own_names, "remove_groups_of", MagicMock())
    monkeypatch.setattr(outside_cluster, "log_in_to", lambda *_, **__: admin.addresses())
    return connect(OUTSIDE, folder=tmp_path, say=lambda _: None)


def test_built_in_faults_are_rejected_in_one_sentence() -> None:
    with pytest.raises(UsageError, match=r"do not support broker_kill, partition, .*own_command"):
        configured("mixed", **_overrides())
    with pytest.raises(UsageError, match="do not support partition, broker_kill"):
        configured("leader_cut_and_kill", **_overrides())

    targets = ("controller", "id(1)", "last_restarted")
    with pytest.raises(UsageError, match="controller, last_restarted cannot be resolved"):
        configured("mixed", **_overrides(faults=(COMMANDS,), targets=targets))


def test_commands_of_the_users_break_whom_clients_know() -> None:
    scenario = configured("mixed", **_overrides(faults=(COMMANDS,)))

    steps = plan(scenario, 7)

    assert steps
    assert {type(step.fault).__name__ for step in steps} == {"OwnCommand"}
    assert "Controller" not in {type(step.target).__name__ for step in steps}


@pytest.mark.parametrize(
    ("cluster", "sentence"),
    [
        (
            {"brokers": 3},
            "uses a cluster with its own settings: leave out --brokers or --bootstrap",
        ),
        ({"security": "ssl"}, "leave out --security or"),
        ({"compose": "compose.yaml"}, "--compose and --bootstrap both choose the cluster"),
        ({"client_config": "nowhere.properties"}, r"nowhere\.properties"),
    ],
)
def test_broker_settings_are_rejected_for_external_brokers(
    cluster: dict[str, Any], sentence: str
) -> None:
    with pytest.raises(UsageError, match=sentence):
        configured("undisturbed", **_overrides(cluster=cluster))


def test_a_run_on_it_can_be_repeated(tmp_path: Path) -> None:
    scenario = configured("undisturbed", **_overrides(cluster={"kafka": "3.9.1"}))
    run_dir = RunDir.create(tmp_path, scenario="undisturbed", seed=7)
    run_dir.update(seed=7, **ScenarioRun(scenario).described())

    again, seed = repeated(run_dir)

    assert (again, seed) == (scenario, 7)
    assert scenario.cluster.bootstrap == BOOTSTRAP
    assert not plan(scenario, 7)


def test_the_gateway_takes_a_fixed_port_for_a_program_only():
    flags = {"bootstrap": BOOTSTRAP, "port": 9092}
    program = {"app": "true", "app_input": "in", "app_output": "out"}

    assert cluster_to_start(scenario_of(flags | program)).gateway_port == 9092
    with pytest.raises(UsageError, match="--port needs a built-in cluster, or a program"):
        scenario_of(flags | {"scenario": "undisturbed"})


def test_a_programs_topics_fit_the_brokers_and_reading_its_run_connects_nowhere(
    tmp_path, monkeypatch
):
    asked = []
    monkeypatch.setattr(outside_cluster, "count_brokers", lambda access: asked.append(access) or 1)
    flags = {"app": "true", "app_input": "in", "app_output": "out", "bootstrap": BOOTSTRAP}
    scenario = scenario_of(flags)
    run_dir = RunDir.create(tmp_path, scenario="app", seed=7)
    run_dir.update(seed=7, **ScenarioRun(scenario).described())

    again, _ = repeated(run_dir)

    assert (again.contract.replication_factor, again.contract.min_isr) == (1, 1)
    assert len(asked) == 1


def test_topics_are_called_so_that_others_do_not_meet_them() -> None:
    workload: Any = configured("undisturbed", **_overrides()).workload
    named: Any = configured("undisturbed", **_overrides(workload={"topic": "mine"})).workload

    assert workload.topic == "kafka-chaos-orders"
    assert named.topic == "mine"


def test_a_search_draws_no_settings_of_its_brokers() -> None:
    given = {"bootstrap": BOOTSTRAP, "faults": COMMANDS, "scenario": "search"}

    flags = sampled(given, 7, kafka="unknown")

    assert not {"broker_config", "controllers"} & flags.keys()
    assert scenario_of(flags).cluster.bootstrap == BOOTSTRAP


def test_it_is_not_started() -> None:
    with pytest.raises(UsageError, match="are external"):
        launch(OUTSIDE, run="r", folder=Path(), say=lambda _: None)


def test_the_brokers_come_from_kafkas_metadata(cluster: OutsideCluster, tmp_path: Path) -> None:
    assert cluster.brokers == (Broker(1, "a.example:9092"), Broker(2, "b.example:9092"))
    assert cluster.address_of(cluster.brokers[1]) == ("b.example", 9092)
    assert cluster.spec.brokers == 2
    assert (tmp_path / "cluster" / "broker-2" / "effective.json").is_file()
    assert cluster.controller() is None


def test_an_existing_topic_is_neither_used_nor_deleted(cluster: OutsideCluster) -> None:
    admin: Any = cluster.admin
    mine = TopicSpec(name="mine", partitions=1, replication_factor=2)

    cluster.create_topic(mine)
    with pytest.raises(UsageError, match="has a topic 'orders' already"):
        cluster.create_topic(TopicSpec(name="orders", partitions=1, replication_factor=2))
    ClusterPool(keeps=True).release(cluster, ["orders", "mine"], is_sound=True, say=print)

    assert admin.deleted == ["mine"]


def test_operations_that_need_a_container_are_rejected(cluster: OutsideCluster) -> None:
    broker = cluster.brokers[0]
    for name in ("process_of", "layout_of", "writable_log_dirs"):
        with pytest.raises(ClusterBroken, match=f"outside Docker, so {name} cannot be used"):
            getattr(cluster, name)(broker)


def test_a_log_ends_for_clients_where_it_is_committed(
    cluster: OutsideCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        cluster,
        "high_watermarks",
        lambda places: {place: SimpleNamespace(offset=42) for place in places},
    )

    assert cluster.log_ends("orders") == {0: 42}
    assert cluster.log_ends("none") == {}


def test_a_running_watch_replaces_metadata_requests(cluster: OutsideCluster) -> None:
    first, second = cluster.brokers
    seen = {("orders", 0): PartitionState(leader=2, isr=(2,), replicas=(1, 2))}

    with cluster.watched(lambda: seen):
        leader, isr = cluster.leader_of("orders", 0), cluster.isr_of("orders", 0)
        seen.clear()
        # Nobody has looked at it yet: Kafka is asked.
        unseen = cluster.leader_of("orders", 0)

    assert (leader, isr) == (second, (second,))
    assert unseen == cluster.leader_of("orders", 0) == first
