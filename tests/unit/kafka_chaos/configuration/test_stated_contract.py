"""The contract takes replication, minimum ISR and unclean election from the user's settings."""

import json
import shutil
from pathlib import Path

import pytest
import yaml

import kafka_chaos
from harness.core.errors import UsageError
from kafka_chaos.configuration.stated_contract import source_lines
from tests.documented import ROOT
from tests.scenarios import restored, scenario_of
from tests.unit.campaign_commands import COMMANDS, run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine  # noqa: F401 (fixtures)

pytestmark = pytest.mark.usefixtures("any_version")

UNSAFE = ROOT / "tests" / "unit" / "compose_inputs" / "compose-unsafe.yaml"
MIN_ISR, UNCLEAN = "min.insync.replicas", "unclean.leader.election.enable"
REPLICATION = "default.replication.factor"
WEAK = ("--broker-config", f"{UNCLEAN}=true", "--broker-config", f"{MIN_ISR}=1")
ONE_FAULT = ("--faults", "broker_kill")
needs_compose = pytest.mark.skipif(not shutil.which("docker"), reason="needs docker compose")


def values(contract):
    return contract.replication_factor, contract.min_isr, contract.unclean_election


@pytest.mark.parametrize(
    ("broker", "flags", "expected", "line"),
    [
        ([f"{UNCLEAN}=TRUE", f"{MIN_ISR}=1"], {}, (3, 1, True), f"{MIN_ISR}=1 in --broker-config"),
        ([f"{UNCLEAN}=true"], {"unclean_election": "off"}, (3, 2, False), f"overrides {UNCLEAN}"),
        (
            [f"{MIN_ISR}=1"],
            {"topic_config": [f"{MIN_ISR}=3"]},
            (3, 3, False),
            "3 in --topic-config",
        ),
        ([], {"topic_config": [f"{MIN_ISR}=3"], "min_isr": 1}, (3, 1, False), "setting --min-isr"),
        ([f"{REPLICATION}=1"], {}, (1, 1, False), "lowered from 2 to the replication factor"),
        (
            [f"{REPLICATION}=5"],
            {"brokers": 3},
            (3, 2, False),
            "lowered from 5 to the number of brokers",
        ),
        ([f"{REPLICATION}=1"], {"min_isr": 2}, (3, 2, False), "raised from 1 to allow"),
        ([f"{MIN_ISR}=4"], {"brokers": 5}, (4, 4, False), "raised from 3 to allow"),
        ([f"{MIN_ISR}=3"], {"replication_factor": 2}, (2, 2, False), "lowered from 3"),
    ],
)
def test_each_value_has_the_source_with_the_highest_precedence(broker, flags, expected, line):
    scenario = scenario_of({"broker_config": broker, **flags})

    assert values(scenario.contract) == expected
    assert line in "\n".join(source_lines(scenario))


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ({"broker_config": [f"{UNCLEAN}=maybe"]}, "maybe in --broker-config is not true or false"),
        ({"topic_config": [f"{MIN_ISR}=0"]}, "is not a positive number"),
        ({"topic_config": [f"{MIN_ISR}=9"]}, "can never be met"),
        ({"topic_config": [f"{MIN_ISR}=1", f"{MIN_ISR}=2"]}, "to both 1 and 2"),
    ],
)
def test_a_statement_that_cannot_be_used_is_rejected(flags, message):
    with pytest.raises(UsageError, match=message):
        scenario_of(flags)


def test_nothing_is_printed_if_the_user_states_nothing():
    assert source_lines(scenario_of({"min_isr": 1})) == []


@needs_compose
def test_the_weakest_setting_of_a_compose_file_counts(invoke):
    document = yaml.safe_load(UNSAFE.read_text())
    first, second = (service["environment"] for service in document["services"].values())
    first |= {"KAFKA_MIN_INSYNC_REPLICAS": 2, "KAFKA_UNCLEAN_LEADER_ELECTION_ENABLE": "false"}
    second["KAFKA_MIN_INSYNC_REPLICAS"] = 1
    Path("c.yaml").write_text(yaml.safe_dump(document))

    code, out, err = invoke("validate", "--compose", "c.yaml", "--json")

    assert code == 0, err
    assert {name: each["value"] for name, each in json.loads(out)["contract"].items()} == {
        "replication_factor": 2,
        "min_isr": 1,
        "unclean_election": True,
    }
    assert f"{MIN_ISR}=1 in c.yaml (k2), which is weaker than {MIN_ISR}=2 in c.yaml (k1)" in err


@needs_compose
def test_a_stored_run_repeats_with_the_contract_that_it_had():
    again = restored(scenario_of({"compose": str(UNSAFE), "unclean_election": "off"}))

    assert not again.contract.unclean_election


def test_plan_prints_the_sources_beside_its_document(invoke):
    code, out, err = invoke("plan", *WEAK, "--json")

    assert (code, json.loads(out)["scenario"]) == (0, "mixed")
    assert f"unclean election on: from {UNCLEAN}=true in --broker-config" in err


@pytest.mark.usefixtures("no_engine")
def test_the_python_api_reports_the_sources(tmp_path):
    lines = []

    with pytest.raises(kafka_chaos.EnvironmentBroken):
        kafka_chaos.run(topic_config={UNCLEAN: True}, store=tmp_path, say=lines.append)

    assert f"unclean election on: from {UNCLEAN}=True in --topic-config" in lines


@pytest.mark.parametrize("name", ["search", "matrix", "night-file"])
def test_campaigns_do_not_vary_what_the_user_states(invoke, machine, monkeypatch, name):  # noqa: F811
    Path("weak.yaml").write_text(yaml.safe_dump({"broker-config": list(WEAK[1::2])}))
    words = ("nightly", "weak.yaml") if name == "night-file" else (name, *WEAK, *ONE_FAULT)
    monkeypatch.setitem(COMMANDS, name, (*words, "--seed", "7"))

    _, err = run_until_interrupted(invoke, machine, name, runs=3)

    runs = machine.runners[1:] if name == "night-file" else machine.runners  # after the control
    assert {values(runner.run.contract)[1:] for runner in runs} == {(1, True)}
    assert f"{MIN_ISR} 1: from {MIN_ISR}=1 in --broker-config" in err


def test_a_search_that_stored_the_stated_values_can_be_resumed(invoke, machine, monkeypatch):  # noqa: F811
    monkeypatch.setitem(COMMANDS, "search", ("search", *WEAK, *ONE_FAULT, "--seed", "7"))
    run_until_interrupted(invoke, machine, "search", runs=1)
    (path,) = Path("runs").glob("*/matrix.json")
    stored = json.loads(path.read_text())
    stored["flags"] |= {"min_isr": "1", "unclean_election": "on"}
    del stored["format"]
    path.write_text(json.dumps(stored))

    run_until_interrupted(invoke, machine, "search", "--resume", runs=1)

    assert len(list(Path("runs").glob("*-search-7"))) == 1
