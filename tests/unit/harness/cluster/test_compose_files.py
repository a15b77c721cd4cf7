"""Compose files in the shapes that people publish."""

import json
import shutil
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from random import Random

import pytest
import yaml

from harness.cluster.docker.compose_files.adapt import adapt_compose_file
from harness.cluster.docker.compose_files.broker_config import read_properties
from harness.cluster.docker.compose_files.client_listener import ClientSecurity
from harness.cluster.docker.compose_files.mounts import Copy
from harness.cluster.docker.compose_files.nodes import find_nodes
from harness.cluster.docker.compose_files.preview import planned_changes
from harness.cluster.docker.compose_files.read import read_compose_cluster, read_compose_file
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from kafka_chaos.cli.night_file import read_night
from tests.documented import ROOT
from tests.scenarios import configured

pytestmark = pytest.mark.skipif(not shutil.which("docker"), reason="needs docker compose")

INPUTS = ROOT / "tests" / "unit" / "compose_inputs"
SPLIT = [str(INPUTS / "split-base.yaml"), str(INPUTS / "split-tuning.yaml")]
LABELS = {"kafka-chaos.run": "r"}
ZOOKEEPER = {"zk": {"image": "zookeeper"}}


def read(folder, services, **options):
    (folder / "c.yaml").write_text(yaml.safe_dump({"services": services}))
    return read_compose_file(folder / "c.yaml", **options)


def broker(image="confluentinc/cp-kafka", zookeeper="zk:2181", **environment):
    return {"image": image, "environment": {"KAFKA_ZOOKEEPER_CONNECT": zookeeper, **environment}}


def topology_of(file):
    return adapt_compose_file(
        file,
        {node.service: {} for node in file.nodes},
        labels=LABELS,
        agent_image="a",
        say=print,
        make_copies=lambda sources: {source: Copy(volume="v", root="/v") for source in sources},
    )


def adapted(file):
    """Return the first broker's properties in the run's copy, and its host port."""
    topology = topology_of(file)
    document, node = yaml.safe_load(topology.compose), topology.nodes[0]
    return read_properties(document["services"][node.service], document), node.port


@pytest.mark.parametrize(
    ("name", "zookeeper"),
    [
        ("data-bitnami", []),
        ("data-wurstmeister", ["zookeeper"]),
        ("names-zones", []),
        ("names-zookeeper", ["zookeeper-server"]),
        ("ports-plain-and-tls", []),
    ],
)
def test_nodes_and_client_ports_are_found(name, zookeeper):
    file = read_compose_file(INPUTS / f"{name}.yaml")

    assert [(n.node_id, n.port) for n in file.nodes[:3]] == [(1, 21091), (2, 21092), (3, 21093)]
    assert [node.service for node in file.nodes[3:]] == zookeeper
    assert name.startswith("data") == any("1 is not mounted" in c for c in planned_changes(file))


def test_the_clients_protocol_chooses_the_listener():
    path = INPUTS / "ports-plain-and-tls.yaml"

    assert read_compose_file(path, client=ClientSecurity(protocol="SSL")).nodes[0].port == 22091
    with pytest.raises(UsageError, match=r"OUT \(PLAINTEXT\), SAFE \(SSL\)"):
        read_compose_file(path, client=ClientSecurity(protocol="SASL_SSL"))


def test_a_listener_is_added_if_none_is_reachable():
    properties, port = adapted(read_compose_file(INPUTS / "advertised-inside-only.yaml"))

    expected = f"IN://kafka-1:19092,OUT://kafka-1:9092,CHAOS://localhost:{port}"
    assert properties["advertised.listeners"] == expected


def test_files_are_merged_and_stored_in_order():
    cluster = configured("mixed", cluster={"compose": SPLIT}).cluster

    assert (cluster.compose, cluster.brokers) == (tuple(SPLIT), 3)
    assert read_compose_cluster(cluster).nodes[0].properties["num.replica.fetchers"] == "4"
    assert ClusterSpec(compose=Path("a b.yaml")).compose_files == ("a b.yaml",)


@pytest.mark.parametrize("source", ["flags", "environment", "file"])
def test_validate_describes_merged_files_without_an_engine(invoke, monkeypatch, source):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{Path.cwd()}/no.sock")
    Path("s.yaml").write_text(yaml.safe_dump({"compose": SPLIT}))
    if source == "environment":
        monkeypatch.setenv("KAFKA_CHAOS_COMPOSE", ":".join(SPLIT))
    words = {"flags": [f"--compose={file}" for file in SPLIT], "file": ["s.yaml"]}.get(source, [])

    code, out, err = invoke("validate", *words, "--json")

    assert code == 0, err
    assert json.loads(out)["compose"]["files"] == SPLIT


def test_a_night_varies_a_flat_list_and_merges_a_nested_one(tmp_path):
    (tmp_path / "n.yaml").write_text(yaml.safe_dump({"compose": [SPLIT[0], SPLIT]}))

    night = read_night(tmp_path / "n.yaml", below=RunSettings(), seed=1)

    assert [choice.written["compose"] for choice in night.choices["compose"]] == [SPLIT[0], SPLIT]


START = "bin/kafka-server-start.sh config/server.properties"
SHAPES = {
    "wurstmeister": broker("wurstmeister/kafka", KAFKA_ADVERTISED_HOST_NAME="192.168.99.100"),
    "command": broker("wurstmeister/kafka", HOSTNAME_COMMAND="docker info"),
    "scaled": broker("bitnami/kafka") | {"deploy": {"replicas": 3}, "ports": ["9092"]},
    "debezium": {
        "image": "quay.io/debezium/kafka",
        "environment": {"ZOOKEEPER_CONNECT": "zk:2181"},
    },
    "apache": {"image": "apache/kafka:4.1.0"},
    "profile": broker() | {"profiles": ["kafka"]},
    "mounted": {"image": "mine", "volumes": ["./b.properties:/etc/kafka/server.properties:ro"]},
    "strimzi": {
        "image": "quay.io/strimzi/kafka",
        "command": ["sh", "-c", f"{START} --override zookeeper.connect=$${{ZK}} 2>&1"],
        "environment": {"ZK": "zk:2181"},
    },
}


@pytest.mark.parametrize("shape", SHAPES)
def test_each_image_gets_a_listener_where_it_reads_its_settings(tmp_path, shape):
    (tmp_path / "b.properties").write_text("zookeeper.connect=zk\nlisteners=PLAINTEXT://:9092\n")

    file = read(tmp_path, {"log": SHAPES[shape], **ZOOKEEPER})
    properties, port = adapted(file)

    assert file.brokers == (3 if shape == "scaled" else 1)
    inside, added = properties["advertised.listeners"].split(",")
    assert inside in ("PLAINTEXT://log:9092", "PLAINTEXT://:9092", "PLAINTEXT://localhost:9092")
    assert added == f"CHAOS://localhost:{port}"


def test_other_services_start_only_if_needed_or_requested(tmp_path):
    services = ZOOKEEPER | {
        "log": broker(KAFKA_BROKER_ID=1) | {"volumes": ["./id:/id"]},
        "make-id": {"image": "busybox", "volumes": ["./id:/id"]},
        "topics": broker(KAFKA_BROKER_ID=1) | {"command": "kafka-topics --list"},
        "connect": broker("confluentinc/cp-kafka-connect", KAFKA_BROKER_ID=1),
        "ui": broker("kafbat/kafka-ui") | {"profiles": ["tools"]},
    }

    assert read(tmp_path, services).skipped == ("connect", "topics")
    assert "ui" in read(tmp_path, services, extra_services=["ui"]).document["services"]


def test_one_of_two_clusters_must_be_chosen(tmp_path):
    services = ZOOKEEPER | {"a": broker(zookeeper="zk:2181/a"), "b": broker(zookeeper="zk:2181/b")}

    with pytest.raises(UsageError, match="2 clusters; choose --compose-cluster a"):
        read(tmp_path, services)
    assert read(tmp_path, services, cluster="b").skipped == ("a",)


def test_a_zookeeper_outside_the_file_is_rejected(tmp_path):
    with pytest.raises(UsageError, match="not a ZooKeeper service"):
        read(tmp_path, {"log": broker()})


def test_truncated_or_arbitrary_input_gives_a_result_or_a_usage_error(tmp_path):
    random, results = Random(1), 0
    text = (INPUTS / "ports-plain-and-tls.yaml").read_bytes()
    for content in (b"", random.randbytes(99), *(text[: random.randrange(999)] for _ in range(6))):
        (tmp_path / "c.yaml").write_bytes(content)
        with suppress(UsageError):
            planned_changes(read_compose_file(tmp_path / "c.yaml"))
    valid = json.dumps(read_compose_file(INPUTS / "ports-plain-and-tls.yaml").document)
    for _ in range(300):
        document = json.loads(valid)
        environment = document["services"]["kafka-1"]["environment"]
        for key in random.sample(sorted(environment), 2):
            noise = "".join(random.choices(":/,@$1a ²", k=random.randrange(4)))
            environment[key] = environment[key][: random.randrange(60)] + noise
        with suppress(UsageError):
            results += bool(find_nodes(document))

    assert 0 < results < 300


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("host-network", "n1 shares a network namespace .network_mode: host."),
        ("profile", "names zk, which Compose starts only with the profile legacy"),
        ("voters", "names k2, k3, .* profile ha.* add --compose-service k2,"),
        ("unset", "'apache/kafka:', is incomplete.* not set: FIELD_UNSET_VALUE"),
    ],
)
def test_a_refusal_names_its_cause(name, message):
    with pytest.raises(UsageError, match=message):
        read_compose_file(INPUTS / f"compose-{name}.yaml")


def test_one_service_of_a_profile_brings_the_other_voters():
    assert read_compose_file(INPUTS / "compose-voters.yaml", extra_services=["k2"]).brokers == 3


def test_an_unset_variable_is_named_if_the_file_is_usable(tmp_path):
    file = read(tmp_path, {"log": broker(KAFKA_BROKER_RACK="${NO_SUCH_RACK}"), **ZOOKEEPER})

    assert any("NO_SUCH_RACK is not set" in change for change in planned_changes(file))


def test_custom_images_are_read_by_their_variables(tmp_path):
    own = read_compose_file(INPUTS / "compose-own-image.yaml")
    hidden = read(tmp_path, {"kafka-1": {"image": "mine", "ports": ["21091:9092"]}, **ZOOKEEPER})

    assert [(n.node_id, n.port) for n in own.nodes] == [(1, 21091), (2, 21092), (201, None)]
    assert hidden.has_zookeeper
    assert read_compose_file(INPUTS / "compose-id-is-set.yaml").nodes[0].node_id == 1


@pytest.mark.parametrize("fault", ["gc_pause", "crash_at"])
def test_the_native_image_has_no_jvm(fault):
    cluster = {"compose": str(INPUTS / "compose-native.yaml")}

    with pytest.raises(UsageError, match="native image has no JVM"):
        configured("mixed", cluster=cluster, faults=(fault,))
    assert "GcPause" not in str(configured("mixed", cluster=cluster).schedule.faults)


def test_the_programs_service_becomes_instances_that_start_later(tmp_path):
    program = {
        "image": "billing",
        "depends_on": ["log", "db"],
        "ports": ["8080:8080"],
        "restart": "always",
        "environment": {"MODE": "fast"},
    }
    services = ZOOKEEPER | {"log": broker(), "billing": program, "db": {"image": "postgres"}}
    (tmp_path / "c.yaml").write_text(yaml.safe_dump({"services": services}))
    spec = ClusterSpec(compose=str(tmp_path / "c.yaml"), app_service="billing", app_instances=2)

    document = yaml.safe_load(topology_of(read_compose_cluster(spec)).compose)["services"]

    instances = [document[f"billing-instance-{number}"] for number in range(3)]
    assert "billing" not in document
    assert [each["environment"]["APP_INSTANCE"] for each in instances] == ["0", "1", "2"]
    gates = [document[each["network_mode"].removeprefix("service:")] for each in instances]
    assert ["ports" in each for each in gates] == [True, False, False]
    for each in instances:
        assert (each["restart"], each["environment"]["MODE"]) == ("no", "fast")
        assert each["environment"]["KAFKA_BOOTSTRAP_SERVERS"] == "log:9092"
        assert each["profiles"] == document["db"]["profiles"] == ["kafka-chaos-app"]
    for name, problem in (("log", "part of the Kafka cluster"), ("biling", "not a service")):
        with pytest.raises(UsageError, match=f"{problem}; choose your program .billing, db."):
            read_compose_cluster(replace(spec, app_service=name))
