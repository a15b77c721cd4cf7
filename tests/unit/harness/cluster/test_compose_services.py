"""The services of a Compose file beside its nodes, and nodes that would spoil a run."""

import json
import shutil

import pytest
import yaml

from harness.cluster.docker.compose_files.app_service import AppService
from harness.cluster.docker.compose_files.egress import filter_script
from harness.cluster.docker.compose_files.preview import planned_changes
from harness.cluster.docker.compose_files.redaction import without_variables
from harness.cluster.docker.compose_files.stages import DEPENDENCIES
from harness.core.errors import UsageError
from tests.unit.harness.cluster.test_compose_files import (
    ZOOKEEPER,
    adapted,
    broker,
    read,
    topology_of,
)

pytestmark = pytest.mark.skipif(not shutil.which("docker"), reason="needs docker compose")


def with_app(folder, program, others=None, **options):
    services = ZOOKEEPER | {"log": broker(), "app": {"image": "app", **program}} | (others or {})
    return read(folder, services, app=AppService("app", 1), **options)


def started(file):
    return yaml.safe_load(topology_of(file).compose)["services"]


def test_outside_brokers_are_replaced_and_other_addresses_are_kept(tmp_path):
    replaced = {
        "KAFKA_BOOTSTRAP_SERVERS": ("log:9092,b.invalid:9092", "log:9092"),
        "Kafka__BootstrapServers": ("localhost:1234", "log:9092"),
        "KAFKA_BROKERS": ('["a.invalid:1", "b.invalid:1"]', '["log:9092"]'),
        "BUS": ("kafka://a.invalid:1", "kafka://log:9092"),
        "EVENTS": ("a.invalid:9092", "log:9092"),
        "OPTS": ("-Dbootstrap.servers=a.invalid:1 -Dx", "-Dbootstrap.servers=log:9092 -Dx"),
    }
    kept = {
        "KAFKA_URL": "log:29092",
        "CELERY_BROKER_URL": "redis://a.invalid:6379",
        "USE_KAFKA": "y",
        "MQTT_BROKER": "a.invalid:1883",
        "LISTEN": "0.0.0.0:9092",
        "KAFKA_HOST": "log",
        "DB_BOOTSTRAP": "auto",
    }
    environment = kept | {name: given for name, (given, _) in replaced.items()}
    command = ["run", "--bootstrap-server", "a.invalid:1", "x"]
    file = with_app(tmp_path, {"environment": environment, "command": command})

    instance = started(file)["app-instance-0"]

    expected = kept | {name: result for name, (_, result) in replaced.items()}
    assert {name: instance["environment"][name] for name in expected} == expected
    assert instance["command"] == ["run", "--bootstrap-server", "log:9092", "x"]
    changes = " ".join(planned_changes(file))
    assert "BUS of app names a broker outside" in changes
    assert "invalid" not in changes


def test_an_outside_broker_without_a_port_is_rejected(tmp_path):
    with pytest.raises(UsageError, match="KAFKA_HOST of app names a broker"):
        with_app(tmp_path, {"environment": {"KAFKA_HOST": "a.invalid"}})


@pytest.mark.parametrize(
    "advertised", ["PLAINTEXT://log:7000,DESK://localhost:7001", "PLAINTEXT://localhost:7000"]
)
def test_the_program_gets_a_listener_that_a_container_can_use(tmp_path, advertised):
    node = broker(KAFKA_ADVERTISED_LISTENERS=advertised) | {"ports": ["7000:7000", "7001:7001"]}
    file = with_app(tmp_path, {"environment": {"KAFKA_BOOTSTRAP_SERVERS": ""}}, {"log": node})

    assert started(file)["app-instance-0"]["environment"]["KAFKA_BOOTSTRAP_SERVERS"] == "log:7000"
    assert "PLAINTEXT://log:7000" in adapted(file)[0]["advertised.listeners"]


def test_every_service_is_behind_a_gate_unless_it_is_allowed_out(tmp_path):
    others = {
        "db": {"image": "db", "ports": ["5432:5432"], "container_name": "shop"},
        "tap": {"image": "tap", "network_mode": "service:db"},
        "cache": {"image": "cache", "scale": 2},
        "mail": {"image": "mail"},
    }
    program = {"depends_on": list(others), "links": ["db:sql"]}

    services = started(with_app(tmp_path, program, others, egress=["mail"]))

    connected = {name for name, each in services.items() if "network_mode" not in each}
    assert {name for name in connected if not name.endswith("-network")} == {"log", "zk", "mail"}
    assert services["tap"]["network_mode"] == services["db"]["network_mode"] == "service:db-network"
    gate = services["db-network"]
    assert gate["networks"]["default"]["aliases"] == ["db", "shop", "sql"]
    assert (gate["ports"][0]["published"], gate["dns"]) == ("5432", ["127.0.0.1"])
    assert "cache-replica-2" in services[DEPENDENCIES]["depends_on"]


def test_a_gate_rejects_the_host_although_it_is_in_the_subnet():
    script = filter_script(
        {"n": {"IPAddress": "10.1.0.5", "IPPrefixLen": 24, "Gateway": "10.1.0.1"}}
    )

    rules = [command.partition("OUTPUT ")[2] for command in script.split(" && ")]
    assert script.startswith("if grep -qx 'nameserver 10.1.0.1' ")
    assert rules[0] == "-d 10.1.0.1 -p udp --dport 53 -j ACCEPT; fi"
    assert rules[3:] == ["-d 10.1.0.1 -j REJECT", "-d 10.1.0.5/24 -j ACCEPT", "-j REJECT"]


def test_a_route_that_cannot_be_given_or_withheld_is_rejected(tmp_path):
    with pytest.raises(UsageError, match="--compose-egress ap: choose a service"):
        with_app(tmp_path, {}, egress=["ap"])
    with pytest.raises(UsageError, match="add --compose-egress app"):
        with_app(tmp_path, {"network_mode": "service:log"})


@pytest.mark.parametrize("source", ["environment", "override", "file"])
def test_a_nodes_setting_is_stored_only_if_its_key_is_harmless(tmp_path, source):
    (tmp_path / "server.properties").write_text("acme.handshake=hush-1234\n")
    start = ["kafka-server-start.sh", "/k.properties", "--override", "acme.handshake=hush-1234"]
    node = {
        "environment": broker(KAFKA_ACME_HANDSHAKE="hush-1234"),
        "override": broker() | {"command": start},
        "file": broker() | {"volumes": ["./server.properties:/etc/kafka/server.properties"]},
    }[source]

    topology = topology_of(read(tmp_path, ZOOKEEPER | {"log": node}))

    assert "hush" not in topology.shown
    assert "zk:2181" in topology.shown
    log = b"\tacme.handshake = hush-1234\n\tzookeeper.connect = zk:2181\n"
    masked = without_variables(log, topology.nodes[0].private_variables)
    assert masked == log.replace(b"hush-1234", b"{hidden}")


def test_the_saved_copy_has_no_value_of_an_environment(tmp_path):
    (tmp_path / "app.env").write_text("URL=pg://u:hush1@db\nTENANT=hush2\nKAFKA_API_KEY=hush3\n")
    program = {
        "env_file": "app.env",
        "command": ["run", "--token", "hush4", "--tenant=hush2"],
        "healthcheck": {"test": ["CMD", "mysqladmin", "ping", "-phush5"]},
        "build": {"context": ".", "args": {"NPM": "hush6"}},
    }

    topology = topology_of(with_app(tmp_path, program, {"log": broker() | {"env_file": "app.env"}}))

    assert all(f"hush{number}" in topology.compose for number in range(1, 7))
    assert "hush" not in topology.shown
    assert "zk:2181" in topology.shown
    log = without_variables(b"TENANT=hush2\n", topology.nodes[0].private_variables)
    assert log == b"TENANT={hidden}\n"


def test_validate_lists_what_starts_and_what_the_program_would_miss(invoke, tmp_path):
    others = {name: {"image": "x"} for name in ("db", "cache", "postgres", "search")}
    others["search"]["profiles"] = ["full"]
    environment = {"A": "postgres://postgres:x@db/postgres", "CACHE_HOST": "cache"}
    program = {"depends_on": ["db"], "environment": environment, "command": "run --es=search:9200"}
    with_app(tmp_path, program, others)

    _, out, err = invoke(
        "validate", "c.yaml", "--app-service=app", "--app-input=a", "--app-output=b", "--json"
    )

    assert json.loads(out)["compose"]["not_started"] == ["cache", "postgres"]
    assert "app names cache in CACHE_HOST" in err
    assert "app names search in its command" in err
    assert "names postgres" not in err


@pytest.mark.parametrize(
    ("second", "name"),
    [
        ("A://localhost:7003", "A"),
        ("B://localhost:7003", "B"),
        ("C://localhost:7003", "CHAOS"),
        ("A://localhost:7999", "CHAOS"),
    ],
)
def test_clients_use_one_listener_name_on_all_brokers(tmp_path, second, name):
    first = "A://localhost:7001,B://localhost:7002"
    brokers = {
        host: broker(KAFKA_ADVERTISED_LISTENERS=f"PLAINTEXT://{host}:9092,{own}")
        | {"ports": [ports]}
        for host, own, ports in (("k1", first, "7001-7002:7001-7002"), ("k2", second, "7003:7003"))
    }

    assert [n.listener.name for n in read(tmp_path, ZOOKEEPER | brokers).nodes[:2]] == [name, name]


def with_script(folder, script):
    (folder / "start.sh").write_text('DIR=/srv/logs\nrm -r "${DIR:?}"/*\n')
    node = broker(KAFKA_LOG_DIRS="/srv/logs") | {
        "command": ["sh", "-c", f"{script}; /etc/confluent/docker/run"],
        "volumes": [".:/scripts"],
    }
    return read(folder, ZOOKEEPER | {"log": node})


@pytest.mark.parametrize(
    "script",
    [
        "rm -rf /srv/logs/*",
        "/bin/rm -fr /srv/l* || true",
        'rm -r "$$KAFKA_LOG_DIRS"',
        "cd /srv && rm -rf logs",
        "find /srv/logs -mindepth 1 -delete",
        "/scripts/start.sh",
    ],
)
def test_a_command_that_deletes_the_log_is_rejected(tmp_path, script):
    with pytest.raises(UsageError, match="command of log deletes /srv/l"):
        with_script(tmp_path, script)


@pytest.mark.parametrize(
    ("script", "warnings"),
    [("[ -f /once ] || rm -rf /srv/logs", 1), ("rm -rf /srv/logs/lost+found /srv/logs2", 0)],
)
def test_only_a_possible_deletion_of_the_log_is_a_warning(tmp_path, script, warnings):
    assert len(with_script(tmp_path, script).warnings) == warnings


@pytest.mark.parametrize(("key", "quorum"), [("VOTERS", "9@n9:1"), ("BOOTSTRAP_SERVERS", "n9:1")])
def test_a_controller_behind_a_profile_is_named(tmp_path, key, quorum):
    services = {
        f"n{number}": {
            "image": "apache/kafka",
            "environment": {"KAFKA_PROCESS_ROLES": role, f"KAFKA_CONTROLLER_QUORUM_{key}": quorum},
        }
        for number, role in ((1, "broker"), (2, "broker"), (9, "controller"))
    }
    services["n9"]["profiles"] = ["quorum"]

    with pytest.raises(UsageError, match=r"the profile quorum.*--compose-service n9"):
        read(tmp_path, services)
    assert read(tmp_path, services, extra_services=["n9"]).controllers == 1
