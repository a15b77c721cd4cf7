"""Naming the libraries that have adapters, and fitting a run to what each supports."""

import re
from dataclasses import replace
from pathlib import Path

import pytest
from confluent_kafka import KafkaError

from harness.core.clients.adapters import ADAPTERS
from harness.core.clients.library import ClientLibrary
from harness.core.clients.producer_settings import GUARANTEE_KEYS
from harness.core.errors import EnvironmentBroken, UsageError
from harness.core.op import OpType
from harness.provision import adapter_builds
from harness.provision.client_packages import ensure_client, reject_unknown_client
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.campaigns.search.sampled_settings import without_unsupported
from kafka_chaos.configuration.configure import configure
from kafka_chaos.configuration.setting_text import read_flags
from tests.documented import ROOT
from tests.scenarios import restored, scenario_of
from workloads.clients.foreign_pipe import differing_settings
from workloads.clients.outcome import outcome_of
from workloads.clients.txn_outcome import txn_outcome

SOURCES = {
    "kafka-python": ("kafka_python.py", "library.py"),
    "aiokafka": ("aio_kafka.py", "library.py"),
    "sarama": ("go/cmd/sarama/settings.go",),
    "franz-go": ("go/franzgo/settings.go",),
    "kafkajs": ("kafkajs/connection.js", "kafkajs/producer.js", "kafkajs/consumer.js"),
}


def source_of(*names):
    return "".join((ROOT / "workloads/clients/adapters" / name).read_text() for name in names)


def producer_config_of(scenario):
    return scenario.workload.clients(scenario.contract)[0].settings["config"]


def guarantees_of(scenario):
    contract = scenario.contract
    return contract.acks, contract.idempotent, contract.retries, contract.max_in_flight


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    folder = tmp_path / "sarama"
    folder.mkdir()
    (folder / "go.mod").write_text("module github.com/IBM/sarama\n")
    return folder


# -- names and builds ------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "stored"),
    [
        ("sarama", f"sarama:{ADAPTERS['sarama'].version}"),
        ("sarama:v1.50.3", "sarama:1.50.3"),
        ("kafkajs:/src/kafkajs", "kafkajs:/src/kafkajs"),
        ("sarama:../sarama", f"sarama:{Path.cwd().parent}/sarama"),
    ],
)
def test_a_library_is_stored_with_its_version_or_absolute_path(text, stored):
    library = ClientLibrary.parse(text)

    assert str(library) == stored
    assert ClientLibrary.parse(stored) == library


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("sarama:latest", "not a release version of sarama: write it in full, as in sarama:1"),
        ("kafka-python:2.0.2", "too old for its adapter: use 2.2.1 or later"),
        ("sarama:/nowhere", "/nowhere is not a checkout of sarama: it has no go.mod"),
    ],
)
def test_an_unusable_version_or_checkout_is_rejected(text, message):
    with pytest.raises(UsageError, match=message):
        scenario_of({"client": text})


def test_a_checkout_of_another_library_is_rejected(checkout):
    with pytest.raises(UsageError, match="not a checkout of franz-go"):
        scenario_of({"client": f"franz-go:{checkout}"})


def test_a_checkout_is_built_again_when_a_source_file_changes(checkout):
    library = ClientLibrary.parse(f"sarama:{checkout}")
    first = adapter_builds.adapter_folder(library, library.adapter)
    (checkout / ".git").mkdir()
    (checkout / ".git" / "index").write_text("changed")
    assert adapter_builds.adapter_folder(library, library.adapter) == first

    (checkout / "patch.go").write_text("package sarama")

    assert adapter_builds.adapter_folder(library, library.adapter) != first


@pytest.mark.parametrize(
    ("name", "advice"), [("sarama", "install Go 1.26"), ("kafkajs", "install Node.js 20")]
)
def test_a_missing_toolchain_is_named(checkout, monkeypatch, name, advice):
    monkeypatch.setenv("PATH", str(checkout))

    with pytest.raises(EnvironmentBroken, match=advice):
        reject_unknown_client(ClientLibrary.parse(name), say=print)


def test_a_built_adapter_needs_neither_go_nor_the_registry(checkout, monkeypatch):
    monkeypatch.setenv("PATH", str(checkout))
    library = ClientLibrary.parse("sarama")
    folder = adapter_builds.adapter_folder(library, library.adapter)
    folder.mkdir(parents=True)

    assert ensure_client(library, say=print).command == (str(folder / "adapter"),)


def test_the_files_of_a_custom_command_are_found_from_any_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in ("client.py", "python"):
        (tmp_path / name).touch()
    library = ClientLibrary(kind="command", command="python client.py --fast")

    command = ensure_client(library, say=print).command

    assert command == ("python", str(tmp_path / "client.py"), "--fast")


# -- declarations ----------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ADAPTERS)
def test_an_adapter_reads_every_setting_that_it_declares(name):
    source = source_of(*SOURCES[name])

    unread = [key for key in ADAPTERS[name].keys if not re.search(f"['\"]{key}['\"]", source)]

    assert unread == []


@pytest.mark.parametrize("name", ["sarama", "franz-go"])
def test_the_default_version_of_a_go_library_is_that_of_the_module(name):
    assert f"{ADAPTERS[name].package} v{ADAPTERS[name].version}\n" in source_of("go/go.mod")


@pytest.mark.parametrize("name", ADAPTERS)
def test_the_manual_has_the_declared_versions_and_settings(name):
    adapter = ADAPTERS[name]
    lines = (ROOT / "docs/reference/clients.md").read_text().splitlines()
    rows = "".join(line for line in lines if line.startswith((f"| `{name}`", "| all five")))

    oldest = ".".join(map(str, adapter.oldest))
    assert f"| {adapter.version} | {oldest} |" in rows
    assert [key for key in adapter.keys if f"`{key}`" not in rows] == []


# -- the contract ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ({"client": "kafka-python"}, ("all", True, None, 5)),
        ({"client": "kafka-python:2.2.15"}, ("all", True, None, 1)),
        ({"client": "aiokafka", "acks": "1"}, ("1", False, None, 1)),
        ({"client": "sarama"}, ("all", True, 3, 1)),
        ({"client": "sarama", "retries": 9, "idempotence": "off"}, ("all", False, 9, 5)),
        ({"client": "kafkajs"}, ("all", True, None, 1)),
        ({"client": "kafkajs", "acks": "1"}, ("1", False, 5, 5)),
    ],
)
def test_the_contract_has_the_settings_that_the_library_decides(flags, expected):
    scenario = scenario_of(flags)

    assert guarantees_of(scenario) == expected
    assert producer_config_of(scenario)["max.in.flight.requests.per.connection"] == expected[3]


@pytest.mark.parametrize(
    ("client", "expected"),
    [
        (None, ("all", False, None, 1_000_000)),
        ("java:2.8.2", ("1", False, None, 5)),
        ("java:3.9.1", ("all", True, None, 5)),
        ("kafka-python", ("all", True, None, 5)),
        ("aiokafka", ("1", False, None, 1)),
        ("sarama", ("1", False, 3, 5)),
        ("franz-go", ("all", True, None, 5)),
        ("kafkajs", ("all", False, 5, 1_000_000)),
    ],
)
@pytest.mark.parametrize("workload", ["send_poll", "consumer_group"])
def test_client_defaults_set_the_contract_and_are_not_passed(client, expected, workload):
    scenario = scenario_of({"client": client, "client_defaults": "on", "workload": workload})

    assert guarantees_of(scenario) == expected
    assert producer_config_of(scenario).keys().isdisjoint(GUARANTEE_KEYS.values())
    assert ScenarioRun(scenario).contract == scenario.contract


def test_a_scenario_built_in_python_cannot_claim_more_than_the_defaults():
    scenario = scenario_of({"client": "sarama"})
    scenario = replace(scenario, workload=replace(scenario.workload, client_defaults=True))

    with pytest.raises(UsageError, match="contract must have acks='1', idempotence=False"):
        ScenarioRun(scenario)


@pytest.mark.parametrize("name", ADAPTERS)
@pytest.mark.parametrize(
    "flags",
    [{"workload": "transactional"}, {"workload": "consumer_group", "client_defaults": "on"}],
)
def test_a_fitted_run_can_be_repeated_from_its_stored_settings(name, flags):
    scenario = scenario_of({"client": name, **flags})

    again = restored(scenario)

    assert (again.contract, again.workload) == (scenario.contract, scenario.workload)


def test_a_producer_with_other_settings_than_the_contract_is_detected():
    config = {"acks": "all", "enable.idempotence": True, "linger.ms": 5}
    hello = {"settings": {"acks": "all", "idempotence": False, "retries": 3}}

    assert differing_settings(config, hello) == ["enable.idempotence=false instead of true"]
    assert differing_settings(config, {}) == []


# -- capabilities ----------------------------------------------------------------------------------


def test_the_defaults_of_a_workload_follow_the_library():
    group = scenario_of({"client": "kafkajs", "workload": "consumer_group"}).workload
    transactional = scenario_of({"client": "franz-go", "workload": "transactional"}).workload

    assert (group.assignor, transactional.transformers) == ("roundrobin", 0)
    assert scenario_of({"client": "sarama", "workload": "transactional"}).workload.transformers == 1


GROUP = {"workload": "consumer_group"}


@pytest.mark.parametrize(
    ("client", "flags", "message"),
    [
        ("kafkajs", {**GROUP, "assignor": "range"}, "--assignor range: choose one of roundrobin"),
        ("kafkajs", {**GROUP, "static_members": "on"}, "does not support --static-members"),
        ("kafka-python:2.2.15", {**GROUP, "static_members": "on"}, "support --static-members"),
        ("kafkajs", {"compression": "lz4"}, "lz4 compression: choose one of none, gzip"),
        ("kafkajs", {"linger_ms": 50}, "has no linger.ms: leave out --linger-ms"),
        ("sarama", {**GROUP, "assignor": "consumer"}, "--assignor consumer"),
        ("sarama:1.50.3", {**GROUP, "assignor": "cooperative-sticky"}, "one of range, roundrobin"),
        ("sarama", {**GROUP, "mixed_protocols": "on"}, "does not support --mixed-protocols"),
        ("sarama", {**GROUP, "commits": "before-processing"}, "--commits before-processing"),
        ("sarama", {"max_in_flight": 5}, "With idempotence, .* leave out --max-in-flight"),
        ("sarama", {"workload": "share_group"}, "needs the share consumer of librdkafka"),
        ("sarama", {"producer_config": ["max.block.ms=2000"]}, "cannot be passed to sarama"),
        ("aiokafka", {"retries": 0}, "has retries=unlimited: leave out --retries"),
        ("sarama", {"client_defaults": "on", "acks": "all"}, "has acks=1: leave out --acks"),
        ("sarama", {"client_defaults": "on", "workload": "transactional"}, "library's default"),
    ],
)
def test_an_unsupported_combination_is_rejected_before_the_start(client, flags, message):
    with pytest.raises(UsageError, match=message):
        scenario_of({"client": client, **flags})


@pytest.mark.parametrize(
    ("lacking", "flags", "message"),
    [
        ({"idempotent": None}, {}, "has no idempotence"),
        ({"transactions": False}, {"workload": "transactional"}, "does not support transactions"),
        ({"tls": False}, {"security": "ssl"}, "does not support TLS"),
        ({"sasl": ("PLAIN",)}, {"security": "sasl_plaintext"}, "SASL with SCRAM-SHA-512"),
    ],
)
def test_every_declared_capability_is_enforced(monkeypatch, lacking, flags, message):
    scenario_of({"client": "sarama", **flags})
    monkeypatch.setitem(ADAPTERS, "sarama", replace(ADAPTERS["sarama"], **lacking))

    with pytest.raises(UsageError, match=message):
        scenario_of({"client": "sarama", **flags})


def test_a_search_drops_an_unsupported_setting_unless_the_user_gave_it():
    sampled = {"client": "kafkajs", "linger_ms": 100, "compression": "lz4", "rate": 60}

    scenario = without_unsupported(configure, read_flags({}))(read_flags(sampled))

    assert (scenario.workload.compression, scenario.workload.rate_per_s) == ("none", 60)
    with pytest.raises(UsageError, match="lz4 compression"):
        without_unsupported(configure, read_flags({"compression": "lz4"}))(read_flags(sampled))


# -- outcomes --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("library", "error", "expected"),
    [
        ("sarama", "NOT_ENOUGH_REPLICAS", OpType.FAIL),
        ("kafkajs", "NOT_ENOUGH_REPLICAS", OpType.FAIL),
        ("franz-go", "NOT_ENOUGH_REPLICAS", OpType.INFO),
        ("aiokafka", "NOT_ENOUGH_REPLICAS", OpType.INFO),
        ("kafkajs", "TOPIC_AUTHORIZATION_FAILED", OpType.INFO),
        ("kafka-python", "_INVALID_ARG", OpType.INFO),
        ("librdkafka", "_INVALID_ARG", OpType.FAIL),
    ],
)
def test_a_send_is_certainly_not_written_only_with_a_source_in_its_library(
    library, error, expected
):
    code = getattr(KafkaError, error)

    assert outcome_of(code, single=True, library=library) is expected
    assert outcome_of(code, single=False, library=library) is OpType.INFO


@pytest.mark.parametrize(
    ("library", "expected"), [("sarama", OpType.FAIL), ("kafka-python", OpType.INFO)]
)
def test_a_failed_send_aborts_a_transaction_only_if_the_library_says_so(library, expected):
    outcome = txn_outcome(
        committed=False, commit_tried=True, send_failed=True, taken_over=False, library=library
    )

    assert outcome is expected
