"""`matrix --guarantees`, on a machine that stands in for containers and Spark."""

import json
from dataclasses import replace
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from harness.core.settings.record import RunSettings
from harness.core.verdict import Verdict
from harness.journals.machine import MachineStall
from harness.journals.verdict import DefectMatch
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.campaigns.matrix.clients import LIBRARIES, row_name, scenario_for
from kafka_chaos.campaigns.matrix.guarantee_run import Recovery, recovery_of
from kafka_chaos.campaigns.matrix.guarantees import GUARANTEES
from kafka_chaos.configuration.configure import configure
from tests.documented import ROOT
from tests.unit.campaign_fixture import any_version, machine, report

__all__ = ["any_version", "machine"]

ROLES = {0: "producer", 1: "producer", 100: "consumer", 300: "reader"}
SECOND = 10**9


@pytest.fixture
def table(invoke, machine, any_version, monkeypatch):
    """Run the command; return its exit code, its outcomes by cell, and its Markdown page."""
    monkeypatch.setattr("harness.provision.versions.reject_unknown_client", lambda *_, **__: None)

    def run(*flags):
        code, out, err = invoke("matrix", "--json", "--guarantees", *flags)
        document = json.loads(out)
        assert "cells" in document, err
        outcomes = {
            (cell["client"].partition(":")[0], cell["guarantee"]): cell["outcome"]
            for cell in document["cells"]
            if cell["outcome"] != "not run"
        }
        return code, outcomes, Path("runs", document["folder"], "matrix.md").read_text()

    return run


@pytest.mark.parametrize("name", GUARANTEES)
def test_every_library_gets_the_same_plan(name):
    plans = {
        ScenarioRun(
            scenario_for(row_name(each), GUARANTEES[name], RunSettings(), configure)
        ).plan_json(1)
        for each in LIBRARIES
    }

    assert len(plans) == 1
    assert json.loads(plans.pop())["steps"]


def test_every_anomaly_of_a_guarantee_exists():
    manual = (ROOT / "docs/reference/anomalies.md").read_text()

    names = {name for guarantee in GUARANTEES.values() for name in guarantee.anomalies}

    assert [name for name in names if f"\n## {name}\n" not in manual] == []


def test_a_cell_is_decided_by_the_anomalies_of_its_own_guarantee(table, machine):
    def verdict_of(runner):
        if runner.run.client is None:
            return report(runner, Verdict.UNKNOWN, reasons=("A fault was not confirmed.",))
        if runner.run.client.kind == "sarama" and runner.seed == 2:
            return report(runner, Verdict.INVALID, duplicate=(3, False))
        return report(runner)

    machine.report = verdict_of

    code, outcomes, page = table("durability,idempotence", "--client", "sarama,java,librdkafka")

    assert outcomes == {
        ("sarama", "durability"): "held",
        ("sarama", "idempotence"): "violated",
        ("java", "durability"): "held",
        ("java", "idempotence"): "held",
        ("librdkafka", "durability"): "unknown",
        ("librdkafka", "idempotence"): "unknown",
    }
    assert code == 1
    assert "held (2 runs); also found duplicate · [report](../" in page
    assert "violated (1 of 2 runs); duplicate · [report](../" in page
    assert "librdkafka, durability, seed 1: A fault was not confirmed." in page


def test_a_resumed_table_grows_and_repeats_no_run(table, machine):
    table("durability", "--client", "sarama", "--runs", "1")
    table("groups", "--client", "kafkajs", "--runs", "1", "--resume")

    code, outcomes, page = table("durability", "--client", "sarama", "--resume")

    assert [(runner.run.client.kind, runner.seed) for runner in machine.runners] == [
        ("sarama", 1),
        ("kafkajs", 1),
        ("sarama", 2),
    ]
    assert outcomes == {("sarama", "durability"): "held", ("kafkajs", "groups"): "held"}
    assert "| sarama 1.62.0 | held (2 runs) | not run |" in page
    assert code == 0


def test_a_table_with_other_settings_is_not_resumed(table, invoke):
    table("durability", "--client", "sarama", "--runs", "1")

    code, _, err = invoke("matrix", "--guarantees", "durability", "--rate", "10", "--resume")

    assert (code, "Cannot resume" in err) == (2, True)


def test_defaults_that_promise_less_are_not_supported_and_not_run(table, machine):
    _, outcomes, page = table(
        "durability,idempotence", "--client", "sarama,kafkajs", "--client-defaults", "on"
    )

    assert [cell for cell, outcome in outcomes.items() if outcome != "not supported"] == [
        ("kafkajs", "durability")
    ]
    assert {runner.run.client.kind for runner in machine.runners} == {"kafkajs"}
    assert "durability: It needs acks=all, and the contract is acks=1" in page


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (("--guarantees", "speed"), "choose all, or from durability, idempotence"),
        (("--guarantees", "all", "--client", "pykafka"), "There is no client 'pykafka'"),
        (("--guarantees", "all", "--duration", "5s"), "own plan: leave out --duration"),
        (("--guarantees", "all", "--min-isr", "9"), "can never be met"),
        (("--guarantees", "durability", "--client", "librdkafka", "--acks", "1"), "None of these"),
        (("--runs", "3"), "--runs applies only to --guarantees"),
    ],
)
def test_bad_input_is_rejected_before_any_run(invoke, machine, any_version, flags, message):
    code, _, err = invoke("matrix", *flags)

    assert (code, machine.runners) == (2, [])
    assert message in err


def test_recovery_takes_as_long_as_the_slowest_client():
    acks = [(0, 19 * SECOND), (0, 12 * SECOND), (1, 15 * SECOND), (1, 16 * SECOND)]

    recovery = recovery_of(acks, [(100, 17 * SECOND)], roles=ROLES, restart_ns=10 * SECOND)

    assert recovery == Recovery(first_ack_s=5.0, first_read_s=7.0)


@pytest.mark.parametrize(("last_ack_s", "has_stalled"), [(34, False), (35, True)])
def test_a_silent_consumer_has_stalled_only_after_30_s_of_acknowledgements(last_ack_s, has_stalled):
    acks = [(0, 2 * SECOND), (1, 5 * SECOND), (1, last_ack_s * SECOND)]

    recovery = recovery_of(acks, [], roles=ROLES, restart_ns=0)

    assert recovery == Recovery(first_ack_s=5, first_read_s=None, has_stalled_consumer=has_stalled)


@pytest.mark.parametrize(("last_ack_s", "has_stalled"), [(34, False), (35, True)])
def test_a_producer_has_stalled_only_after_30_s_of_acknowledgements_to_another(
    last_ack_s, has_stalled
):
    acks = [(1, 5 * SECOND), (1, last_ack_s * SECOND)]

    assert recovery_of(acks, [], roles=ROLES, restart_ns=0).has_stalled_producer is has_stalled


@pytest.mark.parametrize(
    ("read_s", "outcome", "remark"),
    [(71, "held", "first ack after 5.0 s; first read after 8.0 s"), (2, "unknown", "Not every")],
)
def test_recovery_is_measured_in_the_history(table, machine, monkeypatch, read_s, outcome, remark):
    record_run = machine.record_run

    def with_history(runner):
        run_dir = record_run(runner)
        clients = [{"process": 0, "role": "producer"}, {"process": 100, "role": "consumer"}]
        run_dir.update(origin_ns=SECOND, clients=clients, client_versions={"sarama": "1.61.0"})
        # The fault begins at 3 s, so the restart is at 63 s.
        sends = {"type": ["ok", "info", "ok"], "complete_ns": [n * SECOND for n in (2, 65, 69)]}
        polls = {"process": [100], "time_ns": [(read_s + 1) * SECOND]}
        for name, columns in (("send", {"process": [0] * 3, **sends}), ("poll", polls)):
            folder = run_dir.path / "history" / name
            folder.mkdir(parents=True)
            pq.write_table(pa.table(columns), folder / "part-0.parquet")
        return run_dir

    monkeypatch.setattr(machine, "record_run", with_history)

    _, outcomes, page = table("recovery", "--client", "sarama", "--runs", "1")

    assert outcomes == {("sarama", "recovery"): outcome}
    assert remark in page
    assert "| sarama 1.61.0 |" in page


def test_recovery_is_unknown_if_the_outage_was_not_confirmed(table, machine):
    machine.report = lambda runner: replace(report(runner), faults=())

    code, outcomes, _ = table("recovery", "--client", "sarama", "--runs", "1")

    assert (code, outcomes) == (3, {("sarama", "recovery"): "unknown"})


@pytest.mark.parametrize(("stall_s", "has_stalled"), [(2, True), (10, False)])
def test_time_that_the_machine_lost_does_not_count_against_a_client(stall_s, has_stalled):
    stall = MachineStall(from_ns=10 * SECOND, to_ns=(10 + stall_s) * SECOND)
    acks = [(0, 2 * SECOND), (0, 42 * SECOND)]

    recovery = recovery_of(acks, [], roles=ROLES, restart_ns=0, machine=[stall])

    assert recovery.has_stalled_producer == has_stalled


@pytest.mark.parametrize(
    ("defects", "label"),
    [
        ({"G1a": "KAFKA-17754", "duplicate": "KAFKA-17754"}, "Kafka's old protocol"),
        ({"G1a": "KAFKA-17754", "duplicate": "librdkafka-4953"}, "violated"),
        ({"G1a": "KAFKA-17754"}, "violated"),
    ],
)
def test_a_cell_names_the_old_protocol_if_it_explains_all(table, machine, defects, label):
    def verdict_of(runner):
        found = report(runner, Verdict.INVALID, G1a=(3, False), duplicate=(1, False))
        matches = tuple(
            DefectMatch(id=defect, title="", link="", advice="", anomaly=name, kind=kind)
            for name, defect in defects.items()
            for kind in found.anomalies[name].kinds_forbidden
        )
        return replace(found, known_defects=matches)

    machine.report = verdict_of

    code, outcomes, page = table("transactions", "--client", "sarama", "--runs", "1")

    assert f"| {label} (1 of 1 run); G1a" in page
    assert (code, outcomes) == (1, {("sarama", "transactions"): "violated"})
