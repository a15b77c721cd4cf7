"""What the settings of a Compose file's services name: brokers, other services and hosts."""

import shutil

import pytest
import yaml

from harness.cluster.docker.compose_files.app_service import AppService
from harness.cluster.docker.compose_files.preview import planned_changes
from harness.cluster.docker.compose_files.read import read_compose_cluster, read_compose_file
from harness.cluster.docker.compose_files.service_settings import settings_of
from harness.core.app.exec_targets import exec_targets
from harness.core.deployment.needs import cluster_to_start
from harness.core.errors import UsageError
from harness.core.secrets.commands import hide_passwords
from kafka_chaos.cli.dump_hints import dump_command
from kafka_chaos.cli.service_scenario import compose_scenario
from tests.scenarios import scenario_of

pytestmark = pytest.mark.skipif(not shutil.which("docker"), reason="needs docker compose")

KAFKA = {"kafka": {"image": "apache/kafka"}}
SECURED = {
    "image": "apache/kafka",
    "environment": {"KAFKA_LISTENERS": "PLAINTEXT://:9092,SSL://:9093"},
}
PANDA = {"image": "docker.redpanda.com/redpandadata/redpanda:v24"}


def write(folder, services, **program):
    services = {**services, "app": {"image": "app", **program}}
    (folder / "c.yaml").write_text(yaml.safe_dump({"services": services}))
    return folder / "c.yaml"


def replaced(folder, services, **program):
    path = write(folder, services, **program)
    return read_compose_file(path, app=AppService("app", 1), replaces_kafka=True)


@pytest.mark.parametrize(
    ("services", "address", "stubs"),
    [
        ({"bus": {"image": "unheard-of"}}, "bus:7000", ["bus"]),
        (KAFKA | {"bus": PANDA}, "bus:9092", ["kafka", "bus"]),
        (KAFKA | {"bus": {"image": "proxy", "command": "to kafka:9092"}}, "bus:9092", ["kafka"]),
        (KAFKA | {"bus": {"image": "h2"}}, "kafka:9092 --db bus:9092", ["kafka"]),
        ({"bus": {"image": "rabbitmq"}}, "bus:5672", ["kafka"]),
    ],
)
def test_the_broker_that_the_program_names_is_replaced(tmp_path, services, address, stubs):
    file = replaced(tmp_path, services, depends_on=["bus"], command=["--brokers", address])

    assert [node.service for node in file.nodes] == stubs
    assert "bus" not in stubs or int(address[-4:]) in file.replaced.ports


def test_redpanda_keeps_its_kafka_ports_and_its_jobs_but_not_its_registry(tmp_path):
    services = {
        "bus": PANDA | {"command": ["redpanda", "start", "--kafka-addr=a://:7000,b://:7001"]},
        "job": PANDA | {"command": "topic create start -X brokers=bus:7000"},
    }

    file = replaced(tmp_path, services, depends_on=["job"], environment={"R": "http://bus:18081"})

    assert (file.replaced.ports, sorted(file.other_services)) == ((7000, 7001), ["app", "job"])
    (warning,) = file.warnings
    assert "app names bus:18081 in R, but that schema registry disappears" in warning


def test_another_broker_beside_the_tested_ones_is_named(tmp_path):
    path = write(tmp_path, KAFKA | {"bus": PANDA}, depends_on=["bus"], command="--brokers bus:9092")

    assert "uses bus as its broker" in read_compose_file(path, app=AppService("app", 1)).warnings[0]


def test_a_secured_listener_matters_only_to_services_that_start(tmp_path):
    (tmp_path / "app.yml").write_text("# old: kafka:9094\nservers:\n  - kafka:9093\n")
    services = {"kafka": SECURED, "ui": {"image": "ui", "environment": {"BROKERS": "kafka:9093"}}}

    (warning,) = replaced(tmp_path, services, volumes=[".:/config"]).warnings

    assert "app names kafka:9093 in /config/app.yml, a listener with SSL" in warning
    with pytest.raises(UsageError, match="ui names kafka:9093 in BROKERS"):
        replaced(tmp_path, services, depends_on=["ui"])


@pytest.mark.parametrize(
    ("text", "is_host"),
    [
        ("# db:5432", False),
        ("a = 1  // see http://db", False),
        ("<!--\nhost: db\n-->", False),
        ("/*\n host=db */", False),
        ("; host=db", False),
        ("CREATE TABLE db (n int);", False),
        ("host = db  # the store", True),
        ("url: jdbc:pg://db/x", True),
        ("- db:5432", True),
        ("<host>db</host>", True),
        ("host: ${DB_HOST:db}", True),
        ("psql -h db", True),
    ],
)
def test_comments_and_prose_in_a_file_name_no_host(text, is_host):
    document = {"configs": {"c": {"content": text}}}

    settings = settings_of({"configs": [{"source": "c"}]}, document)

    assert any("db" in setting.hosts() for setting in settings) == is_host


def test_a_host_behind_the_gate_is_reported(tmp_path):
    variables = {
        "DB": "pg://u:p@host.docker.internal/x",
        "API_URL": "https://a.invalid/x",
        "V": "1.2",
        "KAFKA_BROKERS": "host.docker.internal:9092",
        "OWN_URL": "http://127.0.0.1:1",
    }

    changes = " ".join(planned_changes(replaced(tmp_path, KAFKA, environment=variables)))

    assert "app cannot reach the host in API_URL, DB (host.docker.internal): " in changes


@pytest.mark.parametrize(
    ("command", "targets"),
    [
        ("docker compose -f a.yml exec -T -e 'A=b c' -u me db psql | sort", ["db"]),
        ("docker-compose exec --user=me db x && docker exec -i shop-db y", ["db", "shop-db"]),
        ("docker compose -p other exec db x", []),
        ("docker compose exec -u me $DB x", []),
    ],
)
def test_the_containers_of_a_command_are_found(command, targets):
    assert exec_targets(command) == targets


def scenario(folder, **flags):
    path = write(folder, {"bus": PANDA, "db": {"image": "db"}, "mail": {"image": "mail"}})
    own = {"app_service": "app", "app_input": "in", "app_output": "out", "brokers": 3}
    return scenario_of({"compose": str(path), **own, **flags})


def test_the_service_of_a_dump_starts_and_that_of_the_endpoint_does_not(tmp_path):
    own = scenario(
        tmp_path,
        app_dump="docker compose exec -T db dump",
        app_endpoint="mail:80",
        compose_service=["mail"],
    )

    assert sorted(read_compose_cluster(cluster_to_start(own)).other_services) == ["app", "db"]


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"app_dump": "docker compose exec dbb x"}, "runs in dbb, which is not a service"),
        ({"app_setup": "docker compose exec bus rpk"}, "built-in brokers replace it"),
        ({"app_registry": "http://bus:8081"}, "schema registry disappears"),
    ],
)
def test_a_call_of_what_does_not_start_is_rejected(tmp_path, flags, message):
    with pytest.raises(UsageError, match=message):
        scenario(tmp_path, **flags)


def test_init_marks_its_guesses_and_shows_the_other_topics(tmp_path):
    variables = {
        "ORDERS_TOPIC": "orders",
        "CHECK_IN_TOPIC": "check-ins",
        "CONSUMER_DLQ_TOPIC": "dead",
        "TOPIC_OUT": "bills",
        "SEARCH": "http://search:9200",
        "REGISTRY": "http://bus:8081",
    }
    services = {
        "bus": PANDA,
        "search": {"image": "elasticsearch:8"},
        "reader": {"image": "r"},
        "metrics": {"image": "m", "command": "--target reader:80"},
    }
    path = write(tmp_path, services, environment=variables, depends_on=["metrics"])

    text = compose_scenario([path], ["app"], tmp_path / "s.yaml")

    for line in (
        "app-input: FILL_IN  # the topics that it reads; its variables name check-ins, dead",
        "app-output: dead,bills  # guess: from CONSUMER_DLQ_TOPIC, TOPIC_OUT; its other variables",
        "compose-service: [search]  # guess: app names",
        "# Not started: reader, which metrics may need.",
        "docker compose exec -T search sh -c",
    ):
        assert line in text
    assert "app-endpoint" not in text


def test_init_suggests_dumps_of_the_program_itself_and_of_an_unnamed_store(tmp_path):
    path = write(tmp_path, KAFKA | {"search": {"image": "elasticsearch"}}, image="clickhouse")

    text = compose_scenario([path], ["app"], tmp_path / "s.yaml")

    for part in ("-T app-instance-0 clickhouse-client", "# app-instances: 1", "-T search sh"):
        assert part in text


@pytest.mark.parametrize(
    ("service", "part"),
    [
        ({"image": "clickhouse/clickhouse-server"}, "SELECT * FROM default.FILL_IN"),
        ({"image": "mysql", "environment": {"MYSQL_DATABASE": "shop"}}, "mysql -u root -D shop"),
        ({"image": "docker.elastic.co/elasticsearch/elasticsearch:9"}, "_search/scroll"),
        ({"image": "opensearchproject/opensearch"}, "-u admin:"),
        ({"build": {"dockerfile_inline": "FROM go AS a\nFROM postgres:15"}}, "psql -U postgres"),
        ({"image": "prometheuscommunity/postgres-exporter"}, None),
        ({"image": "mariadb"}, "mariadb -u root -D FILL_IN"),
        ({"image": "mongo-express"}, None),
    ],
)
def test_init_suggests_a_dump_only_for_a_database(service, part):
    command = dump_command("db", service)

    assert (part in command and hide_passwords(command) == command) if part else command is None


def test_init_offers_a_dump_of_each_store_that_the_program_needs(tmp_path):
    services = {"graph": {"image": "neo4j"}, "db": {"image": "postgres"}, "seed": {"image": "s"}}
    awaited = {name: {"condition": "service_started"} for name in services}
    awaited["seed"] = {"condition": "service_completed_successfully"}
    variables = {"URL": "postgres://db/ledger"}
    path = write(tmp_path, KAFKA | services, depends_on=awaited, environment=variables)

    text = compose_scenario([path], ["app"], tmp_path / "s.yaml")

    assert "# app-dump: docker compose exec -T graph FILL_IN" in text
    assert "-d ledger" in text
    assert text.count("app-dump") == 2
