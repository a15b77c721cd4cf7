"""Services that look like a part of Kafka, but belong to the program."""

import pytest
import yaml

from harness.cluster.docker.compose_files.app_service import AppService
from harness.cluster.docker.compose_files.read import read_compose_file

LISTENER = {"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092"}
KRAFT = {"image": "apache/kafka", "environment": {**LISTENER, "KAFKA_PROCESS_ROLES": "broker"}}
ZOOKEEPER = {"image": "zookeeper"}


def on_zookeeper(host):
    environment = {**LISTENER, "KAFKA_ZOOKEEPER_CONNECT": f"{host}:2181"}
    return {"image": "confluentinc/cp-kafka", "environment": environment}


def read(folder, services, *, program="worker", replaces_kafka=True, **variables):
    environment = {"BROKERS": "kafka:9092", **variables}
    own = {"image": "example/own", "depends_on": list(services), "environment": environment}
    (folder / "c.yaml").write_text(yaml.safe_dump({"services": {**services, program: own}}))
    app = AppService(program, 1)
    return read_compose_file(folder / "c.yaml", app=app, replaces_kafka=replaces_kafka)


@pytest.mark.parametrize(
    "services",
    [
        {"kafka": KRAFT},
        {"kafka": {"image": "apache/kafka:4.0.0"}},
        {"kafka": on_zookeeper("zk"), "zk": ZOOKEEPER},
        {"kafka": on_zookeeper("zookeeper")},
    ],
    ids=["kraft", "kraft-by-default", "second-zookeeper", "shared"],
)
def test_the_programs_zookeeper_is_started(services, tmp_path):
    file = read(tmp_path, {**services, "zookeeper": ZOOKEEPER}, LOCKS="zookeeper:2181")

    assert (set(file.other_services), file.warnings) == ({"worker", "zookeeper"}, ())


def test_it_is_no_node_of_the_files_own_cluster(tmp_path):
    services = {"kafka": {"image": "apache/kafka", "environment": LISTENER}, "zookeeper": ZOOKEEPER}

    file = read(tmp_path, services, replaces_kafka=False, LOCKS="zookeeper:2181")

    assert set(file.other_services) == {"worker", "zookeeper"}


def test_a_zookeeper_that_is_named_for_kafkas_metadata_is_removed(tmp_path):
    services = {"kafka": on_zookeeper("zookeeper"), "zookeeper": ZOOKEEPER}

    file = read(tmp_path, services, KAFKA_ZOOKEEPER="zookeeper:2181")

    assert set(file.other_services) == {"worker"}
    assert "disappears with the file's Kafka" in file.warnings[0]


@pytest.mark.parametrize(
    ("name", "image"), [("controller", "example/api"), ("broker", "nats"), ("broker", "emqx/emqx")]
)
def test_a_service_is_not_kafka_because_of_its_name(name, image, tmp_path):
    assert set(read(tmp_path, {name: {"image": image}}).other_services) == {"worker", name}


@pytest.mark.parametrize("name", ["broker", "controller"])
def test_nor_is_the_program(name, tmp_path):
    assert set(read(tmp_path, {}, program=name).other_services) == {name}
