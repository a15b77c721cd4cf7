"""A service's Compose file: the replacement of its Kafka, the order of starts, and `init`."""

import re

import pytest
import yaml

from harness.cluster.docker.compose_files.adapt import adapt_services
from harness.cluster.docker.compose_files.read import read_compose_cluster
from harness.cluster.docker.compose_files.stages import DEPENDENCIES, JOBS
from harness.cluster.docker.topology import render
from harness.core.deployment.needs import cluster_to_start
from harness.core.errors import UsageError
from harness.journals.run_dir import RunDir
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.configuration.stored_run import repeated
from tests.scenarios import scenario_of

FILE = """
services:
  zookeeper: {image: zookeeper}
  kafka:
    image: confluentinc/cp-kafka
    container_name: shop-kafka
    command: [sh, -c, "rm -rf /var/lib/kafka/data/*; /etc/confluent/docker/run"]
    ports: ["39094:9094"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://localhost:9094
      KAFKA_DEFAULT_REPLICATION_FACTOR: 1
  db: {image: postgres, environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: hunter2hunter2}}
  migrate: {image: flyway, depends_on: {db: {condition: service_healthy}}}
  schema-registry: {image: confluentinc/cp-schema-registry, depends_on: [zookeeper, kafka]}
  worker:
    build: .
    links: ["kafka:queue"]
    environment:
      BROKERS: shop-kafka:9092
      INPUT_TOPIC: orders
      OUTPUT_TOPIC: invoices
      REGISTRY: http://schema-registry:8085
    depends_on:
      kafka: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}
"""


def scenario(folder, text=FILE, **flags):
    (folder / "shop.yaml").write_text(text)
    app = {"app_service": "worker", "app_input": "in", "app_output": "out"}
    return scenario_of({"compose": str(folder / "shop.yaml"), "brokers": 3, **app, **flags})


def adapted(scenario):
    file = read_compose_cluster(spec := cluster_to_start(scenario))
    own = render(
        spec, run="r", owner="o", image="b", agent_image="a", service_ports=file.replaced.ports
    )
    topology = adapt_services(file, own, labels={}, agent_image="a", make_copies=dict, say=print)
    return topology, yaml.safe_load(topology.compose)["services"]


def test_three_brokers_have_the_old_names_and_ports(tmp_path):
    topology, services = adapted(own := scenario(tmp_path))

    assert own.contract.replication_factor == 3
    assert not {"kafka", "zookeeper"} & set(services)
    assert "127.0.0.1:39094:9194" in services["broker-1"]["ports"]
    assert "hunter2" not in topology.shown
    for node in topology.nodes:
        assert services[node.service]["networks"]["default"]["aliases"] == [
            "kafka",
            "queue",
            "shop-kafka",
        ]
        assert f"SERVICES9092://{node.service}:9092" in node.properties
        assert "listeners=REPLICATION://:9192,CLIENT://:9194," in node.properties


def test_a_file_without_kafka_gets_brokers(tmp_path):
    _, services = adapted(scenario(tmp_path, "services: {worker: {image: w}}"))

    assert services["worker-instance-0"]["environment"]["KAFKA_BOOTSTRAP_SERVERS"] == "kafka:9092"


def test_a_job_runs_once_and_before_the_other_services(tmp_path):
    _, services = adapted(scenario(tmp_path, app_registry="schema-registry"))

    assert services[JOBS]["depends_on"] == {
        "db": {"condition": "service_healthy"},
        "migrate": {"condition": "service_completed_successfully"},
    }
    assert list(services[DEPENDENCIES]["depends_on"]) == ["schema-registry"]
    assert list(services["worker-instance-0"]["depends_on"]) == ["worker-instance-0-network"]


def test_a_stored_run_replaces_the_brokers_again(tmp_path):
    own, run_dir = (
        scenario(tmp_path, kafka="3.9.1"),
        RunDir.create(tmp_path, scenario="app", seed=1),
    )
    run_dir.update(seed=1, **ScenarioRun(own).described())

    again, _ = repeated(run_dir)

    assert (again.cluster, again.schedule) == (own.cluster, own.schedule)


@pytest.mark.parametrize(
    ("text", "flags", "message"),
    [
        (FILE, {"brokers": None}, "--brokers 3 replaces the node"),
        (FILE.replace("PLAINTEXT://", "SASL_SSL://"), {}, "use TLS or SASL"),
        (FILE, {"faults": "service_kill(database)"}, "the run starts db, migrate"),
        (FILE, {"app_endpoint": "kafka:80"}, "cannot replace kafka"),
        (FILE, {"faults": "app_reset"}, "For a service, use connection_reset"),
    ],
    ids=["wipe", "security", "fault", "endpoint", "reset"],
)
def test_an_invalid_service_setup_is_rejected(tmp_path, text, flags, message):
    with pytest.raises(UsageError, match=message):
        scenario(tmp_path, text, **flags)


def test_init_writes_a_file_that_is_valid_once_it_is_filled_in(tmp_path, invoke):
    (tmp_path / "shop.yaml").write_text(FILE)
    path = tmp_path / "scenario.yaml"
    words = ("init", str(path), "--compose", str(tmp_path / "shop.yaml"), "--app-service", "worker")

    assert invoke(*words)[0] == 0

    text = path.read_text()
    assert yaml.safe_load(text) == {
        "compose": "shop.yaml",
        "app-service": "worker",
        "brokers": 3,
        "app-input": "orders",
        "compose-service": ["schema-registry"],
        "app-record": "FILL_IN",
        "app-output": "invoices",
        "app-registry": "schema-registry",
        "guarantee": "at-least-once",
    }
    assert "hunter2" not in text
    assert "Replace FILL_IN by the value of app-record" in invoke("run", str(path))[2]
    path.write_text(text := text.replace(": FILL_IN", ": '{id}'").replace("# app-", "app-"))
    assert "Replace FILL_IN in app-dump" in invoke("validate", str(path))[2]
    path.write_text(text.replace("FILL_IN", "invoices"))
    assert invoke("validate", str(path))[0] == 0
    assert "already exists" in invoke(*words)[2]


def test_init_proposes_a_stage_for_each_service_that_uses_kafka(tmp_path, invoke):
    def service(source, sink, *awaited):
        topics = {"INPUT_TOPIC": source, "OUTPUT_TOPIC": sink}
        return {"image": "relay", "environment": topics, "depends_on": ["kafka", *awaited]}

    services = {
        "kafka": {"image": "apache/kafka:4.1.0"},
        "cache": {"image": "redis"},
        "ship": service("invoices", "parcels", "bill"),
        "bill": service("orders", "invoices"),
    }
    (tmp_path / "shop.yaml").write_text(yaml.safe_dump({"services": services}))
    path = tmp_path / "scenario.yaml"

    assert invoke("init", str(path), "--compose", str(tmp_path / "shop.yaml"))[0] == 0

    text = path.read_text()
    assert yaml.safe_load(text)["stages"] == {
        "bill": {"service": "bill", "input": "orders", "output": "invoices"},
        "ship": {"service": "ship", "input": "invoices", "output": "parcels"},
    }
    path.write_text(text.replace(": FILL_IN", ": '{id}'"))
    assert invoke("validate", str(path))[0] == 0


def test_secrets_that_compose_substitutes_are_not_saved(tmp_path, monkeypatch):
    (tmp_path / ".env").write_text(
        "export S3_SECRET='ti$ger 1' # quoted\nDB_PASS=kafka\nREGION=north\n"
        "OLD_TOKEN=tiger2\nARGUMENTS=use ${OLD_TOKEN}\nLONG_TOKEN=tiger3tiger3tiger3\n"
    )
    monkeypatch.setenv("SHELL_TOKEN", "tiger4")
    seed = """
  seed:
    image: kafka/seed
    entrypoint: [login, "${S3_SECRET}", "$SHELL_TOKEN"]
    command: [sh, -c, "load ${REGION} ${ARGUMENTS} ${UNSET_TOKEN:-tiger5} ${DB_PASS} $$PASS"]
    healthcheck: {test: "check ${S3_SECRET:?}"}
    working_dir: /${LONG_TOKEN}
"""

    topology, started = adapted(scenario(tmp_path, FILE + seed, compose_service=["seed"]))

    saved = yaml.safe_load(topology.shown)["services"]["seed"]
    assert not re.search(r"ti\$*ger", topology.shown)
    assert saved["command"][2].startswith("load north use {hidden:OLD_TOKEN} {hidden:UNSET_TOKEN}")
    assert "{hidden:DB_PASS}" in saved["command"][2]
    assert saved["image"] == "kafka/seed"
    assert started["seed"]["entrypoint"] == ["login", "ti$$ger 1", "tiger4"]
