"""Every contract that passes validation creates a real librdkafka producer."""

from dataclasses import replace
from itertools import product

import pytest
from confluent_kafka import KafkaError, Producer

from harness.core.contract import Contract
from harness.core.errors import UsageError
from harness.run.scenario_run import ScenarioRun
from tests.clients.mock_kafka import PRODUCE, TOPIC, MockKafka
from tests.scenarios import configured, scenario_of
from verifiers.oracle.circumstances import Circumstances
from verifiers.oracle.table import rule
from workloads.clients.client_config import producer_config
from workloads.clients.foreign_pipe import kafka_config
from workloads.clients.librdkafka import settings_of

INT32_MAX = 2**31 - 1
# Settings constrain each other only within a group. Each has values on both sides of every limit.
GUARANTEES = {
    "acks": ("0", "1", "all"),
    "idempotence": (None, False, True),
    "retries": (None, 0, 1, INT32_MAX, INT32_MAX + 1),
    "max_in_flight": (1, 5, 6, 1_000_000, 1_000_001),
}
TIMEOUTS = {
    "linger_ms": (0, 0.6, 999, 1000, 900_000, 900_001, float("nan")),
    "delivery_timeout_ms": (1, 2, 1001, 120_000, INT32_MAX, INT32_MAX + 1),
    "request_timeout_ms": (None, 1, 900_000, 900_001),
}
SIZES = {"batch_size_bytes": (1, 1.5, INT32_MAX, INT32_MAX + 1)}
WORKLOADS = [
    ("send_poll", {}),
    ("consumer_group", {}),
    ("transactional", {"timeout_s": 1.0}),
    ("transactional", {"timeout_s": 900.0}),
]


def accepted_producers(workload_name, workload):
    """Yield each contract that passes validation, and the configuration of its producer."""
    for group in (GUARANTEES, TIMEOUTS, SIZES):
        for values in product(*group.values()):
            contract = dict(zip(group, values, strict=True))
            overrides = dict(contract=contract, workload_name=workload_name, workload=workload)
            try:
                scenario = configured("mixed", **overrides)
            except UsageError:
                continue
            clients = scenario.workload.clients(scenario.contract)
            config = next(c for c in clients if c.role == "producer").settings["config"]
            if workload_name == "transactional":
                timeout_ms = int(workload["timeout_s"] * 1000)
                config = {**config, "transactional.id": "t", "transaction.timeout.ms": timeout_ms}
            yield scenario.contract, config


@pytest.mark.parametrize(("workload_name", "workload"), WORKLOADS)
def test_every_accepted_contract_creates_a_producer(workload_name, workload):
    accepted = list(accepted_producers(workload_name, workload))

    assert len(accepted) > 30
    for contract, config in accepted:
        producer = Producer({**config, "log_level": 0})
        real = settings_of(producer)
        assert (real.acks, real.idempotence) == (contract.acks, contract.idempotent)
        java = kafka_config(config)
        waits_ms = int(java["linger.ms"]) + int(java["request.timeout.ms"])
        assert int(java["linger.ms"]) < waits_ms <= int(java["delivery.timeout.ms"]), contract


@pytest.mark.parametrize("flags", [{"retries": 0}, {"max_in_flight": 6}])
def test_settings_that_rule_out_idempotence_turn_its_default_off(flags):
    assert not scenario_of(flags).contract.idempotent
    with pytest.raises(UsageError, match="Idempotence"):
        scenario_of({**flags, "idempotence": "on"})
    with pytest.raises(UsageError, match="idempotent producer"):
        scenario_of({**flags, "workload": "transactional"})


def test_a_scenario_built_in_python_is_rejected_before_it_runs():
    scenario = replace(scenario_of({}), contract=Contract(idempotence=True, retries=0))

    with pytest.raises(UsageError, match="at least 1 retry"):
        ScenarioRun(scenario)


def test_the_contract_of_a_stored_run_that_could_not_start_still_loads():
    assert Contract(idempotence=True, retries=0).idempotent


def test_librdkafka_retries_after_not_leader_with_retries_0():
    kafka, contract, errors = MockKafka(), Contract(retries=0), []
    config = {**producer_config(contract), "bootstrap.servers": kafka.bootstrap, "log_level": 0}
    producer = Producer(config)
    kafka.fail_next(PRODUCE, KafkaError.NOT_LEADER_FOR_PARTITION)

    producer.produce(TOPIC, b"x", partition=0, on_delivery=lambda error, _: errors.append(error))

    assert producer.flush(120) == 0
    assert errors == [None]
    assert rule("duplicate", "log", Circumstances(contract=contract, kafka="4.3.1")).permitted


@pytest.mark.parametrize(
    ("settings", "is_java", "duplicates", "reorders"),
    [
        ({}, False, True, True),
        ({}, True, False, False),
        ({"acks": "1"}, False, False, True),
        ({"max_in_flight": 1}, False, True, False),
    ],
)
def test_the_anomalies_that_retries_0_permits_depend_on_the_client(
    settings, is_java, duplicates, reorders
):
    contract = Contract(retries=0, **settings)
    at = Circumstances(contract=contract, kafka="4.3.1", clients_obey_retries=is_java)

    assert rule("duplicate", "log", at).permitted is duplicates
    assert rule("nonmonotonic-send", "order", at).permitted is reorders


def test_an_unsupported_feature_is_explained_by_versions():
    ruling = rule("client-gave-up", "refused", Circumstances(contract=Contract(), kafka="4.3.1"))

    assert "_UNSUPPORTED_FEATURE, the brokers lack a feature" in str(ruling.why)
