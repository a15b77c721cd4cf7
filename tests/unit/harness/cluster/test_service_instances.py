"""What becomes of the program's service: its followers, names and volumes."""

import subprocess

import pytest
import yaml

from harness.cluster.docker.compose_files.adapt import adapt_compose_file, adapt_services
from harness.cluster.docker.compose_files.preview import _planned_copies
from harness.cluster.docker.compose_files.read import read_compose_cluster
from harness.cluster.docker.compose_files.stages import DEPENDENCIES, FOLLOWERS, JOBS, PROFILE
from harness.cluster.docker.topology import labels, render
from harness.core.deployment.needs import cluster_to_start
from tests.scenarios import scenario_of

KAFKA = {
    "image": "apache/kafka:4.1.0",
    "environment": {
        "KAFKA_NODE_ID": 7,
        "KAFKA_PROCESS_ROLES": "controller,broker",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "7@queue:9193",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "QUORUM",
        "KAFKA_LISTENERS": "QUORUM://:9193,PLAINTEXT://:9092",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://queue:9092",
    },
}
HEALTHY, DONE = {"condition": "service_healthy"}, {"condition": "service_completed_successfully"}


@pytest.fixture
def adapt(tmp_path):
    """Return a function that gives the adapted services, which Compose accepts, and messages."""

    def adapted(services, *, queue=KAFKA, **flags):
        given = {name: {"image": name, **each} for name, each in services.items()}
        document = {
            "services": given | ({"queue": queue} if queue else {}),
            "volumes": {"rocks": {}},
        }
        (path := tmp_path / "compose.yaml").write_text(yaml.safe_dump(document))
        app = {"app_service": "sink", "app_input": "in", "app_output": "out", "brokers": 3}
        extra = [name for name in services if name != "sink"]
        spec = cluster_to_start(
            scenario_of({"compose": str(path), "compose_service": extra, **app, **flags})
        )
        file, said = read_compose_cluster(spec), []
        how = {
            "labels": labels("r", "o"),
            "agent_image": "a",
            "make_copies": _planned_copies,
            "say": said.append,
        }
        if file.replaced:
            own = render(spec, run="r", owner="o", image="b", agent_image="a")
            topology = adapt_services(file, own, **how)
        else:
            topology = adapt_compose_file(file, {"queue": {}}, **how)
        path.write_text(topology.compose)
        check = ["docker", "compose", "-f", path, "--profile", PROFILE, "config", "--quiet"]
        subprocess.run(check, check=True)
        return yaml.safe_load(topology.compose)["services"], "\n".join(said)

    return adapted


def conditions(service):
    given = service["depends_on"].items()
    return {name: each["condition"] for name, each in given if not name.endswith("-network")}


@pytest.mark.parametrize("brokers", [3, None])
def test_the_services_that_depend_on_the_program_start_after_it(adapt, brokers):
    services, said = adapt(
        {
            "sink": {"depends_on": ["db"]},
            "db": {},
            "schema": {},
            "submit": {"depends_on": {"sink": HEALTHY, "schema": DONE}},
            "resume": {"depends_on": {"submit": DONE}},
        },
        brokers=brokers,
    )

    assert list(conditions(services[JOBS])) == ["schema"]
    assert list(conditions(services[DEPENDENCIES])) == ["db"]
    assert conditions(services[FOLLOWERS]) == {
        "resume": "service_started",
        "submit": DONE["condition"],
    }
    assert conditions(services["submit"]) == {
        f"sink-instance-{n}": "service_healthy" for n in (0, 1)
    }
    assert services["submit"]["profiles"] == services["resume"]["profiles"] == [PROFILE]
    assert "submit starts after the instances of sink" in said


@pytest.mark.parametrize("brokers", [3, None])
def test_a_service_that_the_setup_needs_starts_before_the_program(adapt, brokers):
    services, said = adapt(
        {"sink": {}, "tools": {"depends_on": ["sink"]}},
        app_setup="docker compose exec tools migrate",
        brokers=brokers,
    )

    assert FOLLOWERS not in services
    assert "tools starts before sink" in said


@pytest.mark.parametrize(
    "reference",
    [{"network_mode": "service:sink"}, {"volumes_from": ["sink:ro"]}, {"links": ["sink:old"]}],
)
def test_a_sidecar_follows_the_program(adapt, reference):
    services, _ = adapt({"sink": {}, "sidecar": reference})

    assert "sink-instance-0" in conditions(services["sidecar"])


def test_the_container_name_leads_to_the_instances(adapt):
    services, _ = adapt({"sink": {"container_name": "depot-sink"}})

    aliases = [
        services[f"sink-instance-{n}-network"]["networks"]["default"]["aliases"] for n in range(3)
    ]
    assert ["depot-sink" in each for each in aliases] == [True, True, False]


@pytest.mark.parametrize(
    ("own", "others", "flags", "volumes", "message"),
    [
        ({}, {}, {}, 3, "a volume of its own in place of rocks"),
        ({"volumes": ["rocks:/db:ro"]}, {}, {}, 1, ""),
        ({"volumes": [".:/db"]}, {}, {}, 1, "share the volume at /db, because it is a copy"),
        ({"deploy": {"replicas": 2}}, {}, {}, 1, "the file's replicas do"),
        ({}, {"seed": {"volumes": ["rocks:/to"]}}, {}, 1, "also mounted in seed"),
        ({}, {}, {"app_dump": "docker compose exec sink-instance-0 ls /db"}, 1, "may read it"),
    ],
)
def test_instances_share_a_volume_only_for_a_reason(adapt, own, others, flags, volumes, message):
    services, said = adapt({"sink": {"volumes": ["rocks:/db"], **own}, **others}, **flags)

    assert (
        len({services[f"sink-instance-{n}"]["volumes"][0]["source"] for n in range(3)}) == volumes
    )
    assert message in said


def test_a_file_without_kafka_has_nothing_replaced(adapt):
    _, said = adapt({"sink": {}}, queue=None)

    assert "No Kafka was found in the file" in said
    assert "replace the file's Kafka" not in said


def test_each_setting_that_the_brokers_cannot_serve_is_named(adapt):
    variables = dict.fromkeys(("READER", "WRITER"), "security.protocol=SSL")
    variables |= dict.fromkeys(("SCHEMAS", "KEY_SCHEMAS"), "http://queue:8081")

    _, said = adapt({"sink": {"environment": variables}})

    assert "SSL in READER, WRITER" in said
    assert "in SCHEMAS" in said
    assert "in KEY_SCHEMAS" in said
