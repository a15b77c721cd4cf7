"""Services with their own Compose files, records and dependencies, on real clusters."""

import json
import subprocess
import sys
from contextlib import closing, suppress

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.serialization import SerializationContext

from harness.app_records.registry import Registry
from harness.app_records.render import Renderer
from harness.core.app.formats import AppFormats, InputFormat
from harness.core.errors import ClusterBroken, UsageError
from harness.core.wait import wait_until
from harness.provision.routes import free_ports
from harness.run.app.preparation import register_schemas
from tests.suites.commands import CLI, PROGRAMS, execute, states, verdict_of
from tests.suites.console import console_of
from tests.suites.example_overrides import example_image
from tests.suites.leftovers import labels_of, left_behind
from tests.suites.relay_service import write_relay

pytestmark = pytest.mark.docker


def relay_run(folder, *flags, abandons=""):
    """Write the relay's files, and return the command."""
    write_relay(folder, abandons=abandons)
    return [*CLI, "run", folder / "scenario.yaml", "--store", folder, *flags]


@pytest.mark.program
@pytest.mark.core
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
@pytest.mark.program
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
@pytest.mark.program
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
