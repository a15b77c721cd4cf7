"""`validate` checks adapters against the client protocol, on a mock cluster."""

import json
import shlex
import shutil
import subprocess
import sys
from dataclasses import asdict
from pathlib import Path

import pytest

from harness.core.clients.adapters import ADAPTERS
from harness.core.clients.library import ClientLibrary
from harness.core.errors import UsageError
from harness.core.version import DEFAULT_KAFKA
from harness.provision.adapter_builds import adapter_command, adapter_folder
from harness.provision.client_packages import ensure_client
from harness.provision.java_client import java_command
from tests.scenarios import scenario_of
from workloads.clients.conformance.mock_cluster import MockCluster
from workloads.clients.conformance.session import check_client, needed_ops
from workloads.clients.foreign_pipe import Pipe, identify

REFERENCE = Path(__file__).parents[2] / "examples" / "clients" / "reference.py"


def validate(*flags):
    done = subprocess.run(
        [sys.executable, "-m", "kafka_chaos", "validate", "--json", *flags],
        capture_output=True,
        text=True,
        timeout=1500,
        check=False,
    )
    return done.returncode, json.loads(done.stdout), done.stderr


def not_passed(checks):
    return {each["op"]: each["status"] for each in checks if each["status"] != "passed"}


def checked(command, tmp_path, needed=()):
    with (tmp_path / "stderr").open("wb") as log:
        return list(check_client(command, needed=needed, log=log, timeout_s=60))


def reference_with(tmp_path, changes):
    text = REFERENCE.read_text()
    for before, after in changes.items():
        assert before in text
        text = text.replace(before, after)
    (tmp_path / "client.py").write_text(text)
    return [sys.executable, str(tmp_path / "client.py")]


def test_the_adapter_of_the_installed_kafka_python_passes_every_check(tmp_path):
    # The folder has no packages, so the adapter imports the harness's own kafka-python.
    checks = checked(adapter_command(ADAPTERS["kafka-python"], tmp_path), tmp_path)

    assert not_passed(map(asdict, checks)) == {}
    assert len(checks) > 25


def test_each_defect_of_a_custom_client_fails_its_own_check(tmp_path):
    command = reference_with(
        tmp_path,
        {
            "offset=message.offset()": "offset=0",
            '"code": error.code(), "name": error.name(), ': "",
            ", headers=headers": "",
            'on_assign=on_rebalance("assigned"), ': "",
        },
    )

    code, document, stderr = validate("--client-cmd", shlex.join(command))

    failed = [
        each["expectation"] for each in document["client_checks"] if each["status"] == "failed"
    ]
    assert failed == [
        "returns the partition and offset",
        "passes a key, headers and a null value",
        "chooses a partition if there is none",
        "reports a broker's error code",
        "reports the assignment first",
    ]
    assert code == 2
    assert "correct produce, subscribe" in stderr


def test_a_program_that_exits_fails_open_and_is_not_checked_further(tmp_path):
    first, *others = checked([sys.executable, "-c", "pass"], tmp_path, needed={"poll"})

    assert (first.op, first.status) == ("open", "failed")
    assert {each.status for each in others} == {"not checked"}
    assert [each.op for each in others if each.is_failure] == ["poll"]


def test_a_workload_needs_only_the_ops_that_it_uses():
    def ops(**flags):
        return needed_ops(scenario_of(flags).workload)

    assert ops().isdisjoint({"commit", "commit_transaction"})
    assert {"commit", "committed"} <= ops(workload="consumer_group")
    assert "send_offsets" in ops(workload="transactional")
    assert "send_offsets" not in ops(workload="transactional", client="franz-go")


def test_the_defaults_of_a_custom_client_are_those_that_it_reports(tmp_path):
    defaults = 'defaults={"acks": "1", "idempotence": False, "retries": 7, "max_in_flight": 2}'
    command = reference_with(tmp_path, {'client="reference"': f'{defaults}, client="reference"'})

    contract = scenario_of({"client_cmd": shlex.join(command), "client_defaults": "on"}).contract

    assert (contract.acks, contract.retries, contract.max_in_flight) == ("1", 7, 2)
    with pytest.raises(UsageError, match="does not report its `defaults`"):
        scenario_of({"client_cmd": f"{sys.executable} {REFERENCE}", "client_defaults": "on"})


@pytest.mark.nightly
@pytest.mark.parametrize(("workload", "expected"), [("send_poll", 0), ("transactional", 2)])
def test_the_reference_client_suits_only_workloads_without_transactions(workload, expected):
    code, document, _ = validate(
        "--client-cmd", f"{sys.executable} {REFERENCE}", "--workload", workload
    )

    assert code == expected
    assert "failed" not in not_passed(document["client_checks"]).values()


@pytest.mark.nightly
@pytest.mark.parametrize("is_oldest", [False, True], ids=["default", "oldest"])
@pytest.mark.parametrize("name", ADAPTERS)
def test_every_built_in_adapter_passes_the_check(name, is_oldest):
    adapter = ADAPTERS[name]
    version = ".".join(map(str, adapter.oldest)) if is_oldest else adapter.version
    if (name, is_oldest) == ("sarama", True):
        version = "1.46.1"  # Older ones do not negotiate the mock cluster's API versions.

    code, document, stderr = validate(
        "--client", f"{name}:{version}", "--workload", "transactional"
    )

    lacking = {} if adapter.offsets_in_transactions else {"send_offsets": "not implemented"}
    assert not_passed(document["client_checks"]) == lacking, stderr
    assert code == 0


@pytest.mark.nightly
def test_a_sarama_whose_default_version_is_2_1_opens_a_static_member():
    command = ensure_client(ClientLibrary.parse("sarama:1.46.1"), say=print).command
    cluster = MockCluster(brokers=1)
    config = {"bootstrap.servers": cluster.bootstrap, "group.id": "g", "group.instance.id": "a"}

    pipe = Pipe("consumer", config, command=command)
    pipe.kill()

    assert pipe.hello["version"] == "1.46.1"


@pytest.mark.nightly
@pytest.mark.docker
def test_the_java_client_passes_the_check(tmp_path):
    checks = checked(java_command(DEFAULT_KAFKA, say=print), tmp_path)

    assert not_passed(map(asdict, checks)) == {}


@pytest.mark.nightly
@pytest.mark.parametrize("name", ADAPTERS)
def test_the_declared_version_and_defaults_are_those_of_the_library(name):
    adapter = ADAPTERS[name]

    hello = identify(ensure_client(ClientLibrary.parse(name), say=print).command)

    assert (hello["client"], hello["version"]) == (name, adapter.version)
    assert hello["defaults"] == asdict(adapter.defaults)


@pytest.mark.nightly
@pytest.mark.parametrize("name", ADAPTERS)
def test_a_release_that_does_not_exist_is_rejected(name):
    code, document, _ = validate("--client", f"{name}:3.99.0")

    assert code == 2
    assert "There is no release 3.99.0" in json.dumps(document)


def copy_of_release(name, folder):
    """Copy the library's source from where the build of its default version has put it."""
    library = ClientLibrary.parse(name)
    ensure_client(library, say=print)
    built = adapter_folder(library, library.adapter)
    if name == "sarama":
        command = [
            "go",
            "-C",
            built / "module",
            "list",
            "-m",
            "-f",
            "{{.Dir}}",
            library.adapter.package,
        ]
        source = subprocess.check_output(command, text=True).strip()
    elif name == "kafkajs":
        source = built / "node_modules" / "kafkajs"
    else:
        source, package = built / "packages" / "kafka", folder / "kafka"
        shutil.copytree(source, package)
        (folder / "pyproject.toml").write_text(
            '[project]\nname = "kafka-python"\nversion = "9"\n'
            '[tool.setuptools.package-data]\n"*" = ["*.json"]\n'
        )
        return
    shutil.copytree(source, folder, copy_function=shutil.copyfile)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("name", "file", "before", "after"),
    [
        ("sarama", "config.go", "c.Producer.Retry.Max = 3", "c.Producer.Retry.Max = 11"),
        ("kafkajs", "src/retry/defaults.js", "retries: 5", "retries: 11"),
        ("kafka-python", "kafka/producer/kafka.py", "'retries': float('inf')", "'retries': 11"),
    ],
)
def test_a_patch_in_a_checkout_reaches_the_contract(tmp_path, name, file, before, after):
    checkout = tmp_path / "checkout"
    copy_of_release(name, checkout)
    (checkout / file).write_text((checkout / file).read_text().replace(before, after))

    scenario = scenario_of({"client": f"{name}:{checkout}", "client_defaults": "on"})

    assert scenario.contract.retries == 11
