"""Services with their own Compose files, records and dependencies, on real clusters."""

import json
import shutil
import subprocess
import sys
from contextlib import closing, suppress
from importlib.util import find_spec
from pathlib import Path

import pytest
import yaml
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.serialization import SerializationContext

from harness.app_records.registry import Registry
from harness.app_records.render import Renderer
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.errors import ClusterBroken, UsageError
from harness.core.wait import wait_until
from harness.provision.images import ensure_agent_image
from harness.provision.routes import free_ports
from harness.run.app.preparation import register_schemas
from tests.suites.commands import CLI, EXAMPLES, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.example_overrides import example_image, write_override
from tests.suites.leftovers import labels_of, left_behind
from tests.suites.verdicts import kinds_ruled

pytestmark = pytest.mark.docker

PROGRAMS = Path(__file__).with_name("programs")


def states(report):
    return {case["name"]: case["state"] for case in report.app["cases"]}


def relay_run(folder, *flags, abandons="", broker_image="apache/kafka:4.1.0"):
    """Write the relay's files, and return the command. Its listener has our controller's port."""
    shutil.copytree(Path(find_spec("kafka").origin).parent, folder / "relay" / "kafka")
    shutil.copy(PROGRAMS / "relay.py", folder / "relay")
    (folder / "relay" / "Dockerfile").write_text(
        f"FROM {ensure_agent_image(say=print)}\nCOPY . /app\n"
        'ENTRYPOINT ["python3", "/app/relay.py"]'
    )
    (port,), started = free_ports(1), {"condition": "service_started"}
    broker = {
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qg",
        "KAFKA_LISTENERS": "PLAINTEXT://:9093,CONTROLLER://:9099",
        "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9093",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "4@localhost:9099",
        "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR": "1",
    }
    image = "kafka-chaos-test-relay"
    services = {
        "kafka": {"image": broker_image, "environment": broker},
        "topics": {"image": image, "command": ["topics"], "depends_on": ["kafka"]},
        "store": {"image": image, "command": ["store"], "ports": [f"127.0.0.1:{port}:8000"]},
        "mailer": {"image": "replaced-by-the-endpoint"},
        "relay": {
            "image": image,
            "build": "relay",
            "command": ["relay"],
            "init": True,
            "environment": {"ABANDONS": abandons},
            "depends_on": {
                "topics": {"condition": "service_completed_successfully"},
                "store": started,
                "mailer": started,
            },
        },
    }
    fetch = (
        f"import urllib.request as r; print(r.urlopen('http://127.0.0.1:{port}').read().decode())"
    )
    scenario = {
        "compose": "services.yaml",
        "app-service": "relay",
        "app-instances": 1,
        "rate": 40,
        "topic-partitions": 2,
        "app-input": ["orders", "refunds"],
        "app-record": "order {{uuid}}",
        "app-topic-record": {"refunds": '{"refund": {number}, "at": {now_ms}}'},
        "app-dump": f'{sys.executable} -S -c "{fetch}"',
        "app-endpoint": "mailer:8000",
        "app-require": "all",
        "app-outage": "3s",
        "app-stuck-after": "12s",
    }
    (folder / "services.yaml").write_text(yaml.safe_dump({"services": services}))
    (folder / "scenario.yaml").write_text(yaml.safe_dump(scenario))
    return [*CLI, "run", folder / "scenario.yaml", "--store", folder, *flags]


def test_a_service_fails_only_the_outage_that_it_does_not_retry(tmp_path):
    cases = ("--app-cases", "endpoint-fails,dependency-reset")

    done = execute(*relay_run(tmp_path, "--brokers", "3", *cases, abandons="store"))

    report = verdict_of(done, tmp_path, "app-missing")
    assert states(report) == {"endpoint-fails": "passed", "dependency-reset": "failed"}
    assert all(fault.proven for fault in report.faults)
    console = console_of(done)
    for text in (
        "never reached the dump",
        "reset (store)",
        "records): audit.",
        "settings): orders.",
    ):
        assert text in console
    assert "-6b63-4c05-" in (tmp_path / "latest" / "report.html").read_text(), "no id is a UUID"
    assert left_behind((tmp_path / "latest").resolve()) == []


@pytest.mark.nightly
@pytest.mark.parametrize("egress", [(), ("relay", "store")], ids=["confined", "egress"])
def test_data_lost_by_a_killed_store_is_not_the_programs_loss(tmp_path, egress):
    cases = "group-coordinator-killed,endpoint-times-out,dependency-cut,dependency-paused"
    flags = ["--brokers", "3", "--app-cases", f"{cases},dependency-killed"]

    done = execute(*relay_run(tmp_path, *flags, *(f"--compose-egress={name}" for name in egress)))

    report = verdict_of(done, tmp_path)
    assert list(states(report).values()) == ["passed"] * 5
    assert ("app-missing", "vanished") in kinds_ruled(report, "permitted")


@pytest.mark.nightly
def test_a_job_that_depends_on_the_program_starts_after_it(tmp_path):
    command = relay_run(tmp_path, "--brokers", "3", "--app-cases", "sigterm")
    document = yaml.safe_load((tmp_path / "services.yaml").read_text())
    lookup = "import socket; print('found', socket.gethostbyname('relay'))"
    document["services"]["job"] = {
        "image": "kafka-chaos-test-relay",
        "entrypoint": ["python3", "-c", lookup],
        "depends_on": ["relay"],
    }
    (tmp_path / "services.yaml").write_text(yaml.safe_dump(document))

    verdict_of(execute(*command, "--compose-service", "job"), tmp_path)

    assert "found" in (tmp_path / "latest" / "app" / "service-job.log").read_text()


@pytest.mark.nightly
def test_a_lone_broker_without_an_id_runs_and_the_result_names_the_flag(tmp_path, foreign_image):
    cases = ("--app-cases", "group-coordinator-killed,endpoint-fails")

    done = execute(*relay_run(tmp_path, *cases, abandons="mailer", broker_image=foreign_image))

    report = verdict_of(done, tmp_path, "app-missing")
    assert list(states(report).values()) == ["not tried", "failed"]
    assert "use --brokers 3 with replicated topics" in " ".join((done.stdout + done.stderr).split())


@pytest.mark.nightly
@pytest.mark.parametrize("fault", ["service_pause", "service_kill", "service_cut"])
def test_a_service_is_healed_after_the_harness_is_killed(tmp_path, fault):
    flags = (
        "--brokers",
        "1",
        "--replication-factor",
        "1",
        "--min-isr",
        "1",
        "--lease-margin",
        "5s",
    )
    words = relay_run(tmp_path, *flags, "--faults", fault, "--hold", "10s-10s")

    def is_injected():
        return any('"injected"' in path.read_text() for path in tmp_path.glob("*/faults.jsonl"))

    def responds():
        fetch = "import urllib.request as r; r.urlopen('http://store:8000', timeout=1)"
        return not execute("docker", "exec", gate, "python3", "-c", fetch).returncode

    try:
        with subprocess.Popen(words, stderr=subprocess.DEVNULL) as harness:
            wait_until(is_injected, timeout_s=300, what="the fault")
            own = [f"--filter=label={each}" for each in labels_of(next(tmp_path.glob("2*")))]
            gate = execute(
                "docker", "ps", "-q", *own, "--filter=name=instance-0-network"
            ).stdout.strip()
            assert not responds()
            harness.kill()
        wait_until(responds, timeout_s=90, what="the store")
    finally:
        execute(*CLI, "clean")


@pytest.mark.nightly
@pytest.mark.parametrize("seed", ["1", "2"])
@pytest.mark.parametrize(
    ("example", "variant", "case"),
    [
        ("spring", "outbox", None),
        ("spring", "dual-write", "kill-before-produce"),
        ("spring", "default-handler", "dependency-reset"),
        ("intake", "after-delivery", None),
        ("intake", "before-delivery", "kill-before-produce"),
    ],
)
def test_an_example(tmp_path, example, variant, case, seed):
    files = (EXAMPLES / example / "compose.yaml", write_override(example, tmp_path / "images.yaml"))

    done = execute(
        *CLI,
        "run",
        EXAMPLES / example / "scenario.yaml",
        *(f"--compose={f}" for f in files),
        "--seed",
        seed,
        "--store",
        tmp_path,
        VARIANT=variant,
    )

    report = verdict_of(done, tmp_path, *(["app-missing"] if case else []))
    assert states(report)[case or "leader-deposed"] == ("failed" if case else "passed")


@pytest.fixture(scope="module")
def apicurio():
    (port,) = free_ports(1)
    container = execute(
        "docker",
        "run",
        "--detach",
        "--label",
        "kafka-chaos=1",
        f"--publish=127.0.0.1:{port}:8080",
        example_image("registry"),
    ).stdout.strip()
    url = f"http://127.0.0.1:{port}/apis/ccompat/v6"

    def responds():
        with suppress(ClusterBroken), closing(Registry(url)) as registry:
            return registry.check() is None

    try:
        wait_until(responds, timeout_s=120, interval_s=1, what="Apicurio")
        yield url
    finally:
        execute("docker", "rm", "--force", container)


@pytest.mark.nightly
@pytest.mark.parametrize("kind", ["avsc", "json"])
def test_a_deserializer_reads_what_the_run_has_registered(tmp_path, apicurio, kind):
    avro = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "int"}]}
    schema = tmp_path / f"order.{kind}"
    schema.write_text(
        json.dumps(avro if kind == "avsc" else {"type": "object", "required": ["id"]})
    )
    formats = AppFormats(
        inputs={kind: InputFormat(record='{"id": {number}}')}, schemas={kind: str(schema)}
    )

    registered = register_schemas(formats, apicurio, "0" * 16, is_own=True)
    record = Renderer(registered, kind, "0" * 16)(7)

    assert register_schemas(formats, apicurio, "0" * 16) == registered
    with SchemaRegistryClient({"url": apicurio}) as client, closing(Registry(apicurio)) as registry:
        read = (
            AvroDeserializer(client)
            if kind == "avsc"
            else JSONDeserializer(None, schema_registry_client=client)
        )
        assert read(record.value, SerializationContext(kind, "value")) == json.loads(record.text)
        assert registry.decode(record.value) == json.loads(record.text)


@pytest.mark.nightly
def test_a_registry_url_without_its_path_is_an_error(apicurio):
    with (
        closing(Registry(apicurio.partition("/apis")[0])) as registry,
        pytest.raises(UsageError, match="404"),
    ):
        registry.check()


@pytest.mark.nightly
def test_protobuf_with_a_join_reference_data_and_a_setup_command(run_scenario, apicurio):
    protoc = f"{sys.executable} -m grpc_tools.protoc -I{PROGRAMS} shop.proto"

    result = run_scenario(
        app=f"{sys.executable} {PROGRAMS / 'protobuf_billing.py'}",
        app_instances=1,
        app_setup=f'{protoc} --python_out="$APP_STATE_ROOT"',
        app_registry=apicurio,
        app_register_schemas=True,
        app_input="orders,customers",
        app_joined="payments",
        app_output="invoices",
        app_record='{"id": {number}, "customer": {key}, "placedAt": "{now}", '
        '"lines": [{"price": {key}.5}]}',
        app_topic_record={"payments": '{"order": {number}}', "customers": "Customer {key}"},
        app_topic_key={"orders": "int32:{number}"},
        app_topic_schema={"orders": f"{PROGRAMS / 'shop.proto'}#Order"},
        app_cases="kill-before-produce,aborted-input",
    )

    assert result.verdict.name == "VALID", result.report.reasons
    assert list(states(result.report).values()) == ["passed", "passed"]
