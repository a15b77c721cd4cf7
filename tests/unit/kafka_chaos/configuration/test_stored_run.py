"""`--again`, `shrink`, `bisect` and the bug report start from the steps that a run had."""

import json
from dataclasses import fields, replace
from pathlib import Path

import pytest

from harness.core.contract import Contract
from harness.core.deployment.needs import cluster_to_start
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import FAULTS
from harness.core.schedule import schedule_of
from harness.core.settings.record import FORMAT, all_settings, settings
from harness.core.workload import WORKLOADS
from harness.journals.run_dir import RunDir
from harness.run.nemesis import plan, plan_json
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.campaigns.narrowing.bisect import on_release
from kafka_chaos.cli.report import _whole_scenario
from kafka_chaos.cli.scenario_file import read_scenario_file
from kafka_chaos.configuration.configure import with_topic
from kafka_chaos.configuration.setting_text import read_flags
from kafka_chaos.configuration.stored_run import repeated
from tests import stored_runs
from tests.scenarios import document_of, in_format_1, scenario_of
from tests.unit.fake_pods import discovered

SEED = 5
APP = {"app": "cat", "app_input": "in", "app_output": "out"}
COMPOSE = "services: {worker: {image: worker, depends_on: [db]}, db: {image: postgres}}"
SERVICE = {**APP, "app": None, "app_service": "worker", "compose": "compose.yaml", "brokers": 3}
MIRROR = {"mirror_maker": "4.4.0"}
NEEDS = {
    "own_command": {"faults": "own_command(true, true, true)"},
    "endpoint_error": {**APP, "app_endpoint": "localhost:8080"},
    "upgrade": {"faults": "upgrade(4.4.0)", "kafka": "4.3.1"},
    "voter_change": {"feature": ["kraft.version=1"], "controllers": 3},
    "log_dir_move": {"log_dirs": 2},
    "strimzi_upgrade": {"faults": "strimzi_upgrade(4.4.0)"},
}
"""The settings without which a fault is rejected."""


def stored(scenario, store):
    run_dir = RunDir.create(store, scenario=scenario.name, seed=SEED)
    run_dir.update(seed=SEED, **ScenarioRun(scenario).described())
    (run_dir.path / "plan.json").write_text(plan_json(scenario, SEED))
    return run_dir


def steps_in(text):
    return [{**step, "pattern": None} for step in json.loads(text)["steps"]]


@pytest.mark.parametrize("name", [name for name in FAULTS if FAULTS.is_built_in(FAULTS[name])])
def test_every_fault_is_repeated_with_its_steps(name, invoke, tmp_path, monkeypatch):
    (tmp_path / "compose.yaml").write_text(COMPOSE)
    of_family = {"app": APP, "service": SERVICE, "mirror": MIRROR}.get(name.partition("_")[0], {})
    if FAULTS[name].__module__.startswith("faults.pods."):
        of_family = discovered(monkeypatch, has_operator=True)
    scenario = scenario_of({"faults": name, "duration": "2m", **of_family, **NEEDS.get(name, {})})
    run_dir = stored(scenario, tmp_path)
    original = (run_dir.path / "plan.json").read_text()
    # A later release may sample other steps.
    monkeypatch.setattr("harness.core.pattern.Deck.hold_s_of", lambda *_: 1.0)

    consent = read_flags(of_family)
    again, seed = repeated(run_dir, consent)
    (tmp_path / "report.yaml").write_text(_whole_scenario(run_dir, of_family.get("context")))
    code, reported, err = invoke("plan", "report.yaml", "--json")

    assert f'"{name}"' in original
    assert plan_json(again, seed) == original
    assert cluster_to_start(again) == cluster_to_start(scenario)
    second, _ = repeated(stored(again, tmp_path / "second"), consent)
    assert plan_json(second, seed) == original
    first_of_shrink = replace(again, schedule=schedule_of(plan(again, seed)))
    assert steps_in(plan_json(first_of_shrink, seed)) == steps_in(original)
    assert code == 0, err
    assert steps_in(reported) == steps_in(original)


def test_a_bisection_has_the_steps_on_another_release_and_topic(tmp_path):
    scenario = scenario_of({"faults": "cpu_limit,packet_loss,crash_at,broker_kill"})
    again, seed = repeated(stored(scenario, tmp_path))

    bisected = with_topic(on_release(again, "3.9.1"), "bisect-1")

    assert plan_json(bisected, seed) == plan_json(scenario, SEED).replace('"orders"', '"bisect-1"')


def test_a_bisection_rejects_a_release_that_lacks_a_stored_failpoint(tmp_path):
    flags = {"faults": "crash_at", "workload": "transactional", "duration": "10m"}
    again, _ = repeated(stored(scenario_of(flags), tmp_path))

    with pytest.raises(UsageError, match=r"Kafka 2\.8\.2 lacks the failpoint"):
        on_release(again, "2.8.2")


@pytest.mark.parametrize("flags", [{}, {"duration": "2m"}, {"duration": "1h"}])
def test_a_checklist_keeps_the_cases_that_it_had_in_their_order(flags, tmp_path):
    scenario = scenario_of(APP | flags)
    cases = scenario.schedule.cases[:0:-1]
    scenario = replace(scenario, schedule=replace(scenario.schedule, cases=cases))
    run_dir = stored(scenario, tmp_path)

    again, seed = repeated(run_dir)

    assert plan_json(again, seed) == plan_json(scenario, SEED)
    assert type(again.schedule.rest) is type(scenario.schedule.rest)
    assert [step.case.name for step in plan(*repeated(run_dir, settings(app_cases="sigterm")))] == [
        "sigterm"
    ]


@pytest.mark.parametrize(
    "name", [*stored_runs.NAMES[1:], stored_runs.DUAL_WRITE, stored_runs.CHECKLIST]
)
def test_a_run_of_an_earlier_release_keeps_its_steps_and_its_pacing(name, tmp_path):
    run_dir = RunDir(stored_runs.unpack(name, tmp_path))

    def outline(text):
        steps = json.loads(text)["steps"]
        return [(s["at_s"], s["hold_s"], s["fault"]["name"], s["target"]["name"]) for s in steps]

    again, seed = repeated(run_dir)

    assert outline(plan_json(again, seed)) == outline((run_dir.path / "plan.json").read_text())
    assert getattr(again.workload, "tick_s", 0) == 0
    (tmp_path / "report.yaml").write_text(_whole_scenario(run_dir))
    file = read_scenario_file(tmp_path / "report.yaml")
    assert scenario_of({**file.settings, "steps": file.steps}).workload == again.workload


@pytest.mark.parametrize(
    ("flags", "release", "nodes"),
    [
        ({"faults": "gc_pause"}, "1.1.0", 2_000_000),
        ({"faults": "gc_pause(nodes=7)"}, "1.1.0", 7),
        ({"faults": "gc_pause"}, "1.2.0", 0),
        ({"faults": "gc_pause", "compose": "compose.yaml"}, "1.1.0", 2_000_000),
        ({"faults": "gc_pause", "compose": "compose.yaml"}, "1.2.0", 0),
    ],
)
def test_gc_pauses_are_those_of_the_runs_release(flags, release, nodes, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    brokers = {f"kafka-{n}": {"image": "apache/kafka", "environment": kraft(n)} for n in (1, 2, 3)}
    (tmp_path / "compose.yaml").write_text(json.dumps({"services": brokers}))
    run_dir = stored(scenario_of(flags), tmp_path)
    old = in_format_1(run_dir.meta()["settings"])
    if release == "1.1.0":
        old["cluster"].pop("coverage", None)
    run_dir.update(settings=old, versions={"kafka-chaos": release})

    again, seed = repeated(run_dir)
    twice, _ = repeated(stored(again, tmp_path / "second"))

    assert {step.fault.nodes for each in (again, twice) for step in plan(each, seed)} == {nodes}


@pytest.mark.parametrize("name", [stored_runs.DUPLICATE, stored_runs.LOST_ORDERS])
def test_a_run_of_format_1_is_repeated_with_the_settings_that_it_stored(name, tmp_path):
    run_dir = RunDir(stored_runs.unpack(name, tmp_path))
    old = run_dir.meta()["settings"]

    again, seed = repeated(run_dir)

    new = in_format_1(document_of(again))
    for part in ("cluster", "contract", "workload"):
        assert new[part].items() >= {
            (key, value)
            for key, value in old[part].items()
            if isinstance(value, str | int | float) and key != "cgroup_access"
        }
    assert steps_in(plan_json(again, seed)) == steps_in((run_dir.path / "plan.json").read_text())


def test_the_format_number_rises_if_a_stored_name_is_removed_or_changes_its_syntax():
    """Raise FORMAT, add the step to `upgrade`, and store the names under the new number."""
    kinds = (ClusterSpec, Contract, *WORKLOADS.values())
    names = {f"{kind.__name__}.{each.name}" for kind in kinds for each in fields(kind)}
    names |= {f"{each.flag} {each.field} {each.syntax}" for each in all_settings()}

    stored = Path(stored_runs.__file__).with_name(f"settings-format-{FORMAT}.txt")

    assert set(stored.read_text().splitlines()) - names == set()


def kraft(number):
    return {
        "KAFKA_NODE_ID": number,
        "KAFKA_PROCESS_ROLES": "broker,controller",
        "KAFKA_LISTENERS": "PLAINTEXT://:9092,CONTROLLER://:9093",
        "KAFKA_ADVERTISED_LISTENERS": f"PLAINTEXT://kafka-{number}:9092",
        "KAFKA_CONTROLLER_LISTENER_NAMES": "CONTROLLER",
        "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093",
    }


@pytest.mark.parametrize(
    "flag", ["--seed=6", "--duration=9m", "--faults=partition", "--brokers=3", "--kafka=3.9.1"]
)
def test_another_setting_cannot_change_a_repetition(flag, invoke, tmp_path):
    run_dir = stored(scenario_of({}), tmp_path)

    code, out, err = invoke("plan", "--again", str(run_dir.path), flag)

    assert (code, out) == (2, "")
    assert f"leave out {flag.partition('=')[0]}" in err


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ('"steps"', "steps", "is not a readable plan"),
        ("broker_kill", "broker_melt", "cannot be repeated"),
        (f'"seed": {SEED}', '"seed": 6', "is the plan of another run"),
    ],
)
def test_a_damaged_plan_is_not_sampled_again(old, new, message, invoke, tmp_path):
    path = stored(scenario_of({"faults": "broker_kill"}), tmp_path).path / "plan.json"
    path.write_text(path.read_text().replace(old, new))

    code, _, err = invoke("plan", "--again", str(path.parent))

    assert code == 2
    assert message in err


def test_a_missing_plan_is_sampled_again_with_a_warning(tmp_path, caplog):
    run_dir = stored(scenario := scenario_of({}), tmp_path)
    (run_dir.path / "plan.json").unlink()

    assert repeated(run_dir) == (scenario, SEED)
    assert "the steps are sampled again" in caplog.text


@pytest.mark.parametrize("damage", [{"cluster": 5}, {"workload_name": None}, {"faults": [1]}])
def test_damaged_settings_are_a_usage_error(damage, tmp_path):
    run_dir = stored(scenario_of({}), tmp_path)
    run_dir.update(settings=run_dir.meta()["settings"] | damage)

    with pytest.raises(UsageError, match="are damaged"):
        repeated(run_dir)


@pytest.mark.parametrize(
    "flags", [{"faults": "none"}, {"bootstrap": "localhost:1", "faults": "none"}]
)
def test_the_scenario_file_of_a_run_has_only_what_applies_and_can_be_read(flags, invoke, tmp_path):
    text = _whole_scenario(stored(scenario_of(flags), tmp_path))
    (tmp_path / "report.yaml").write_text(text)

    code, out, err = invoke("plan", "report.yaml", "--json")

    assert code == 0, err
    assert json.loads(out)["steps"] == []
    assert not any(word in text for word in ("agent-namespace", "unknown", "[]"))


def test_a_plan_has_the_limits_of_the_flags(invoke, tmp_path):
    document = json.loads(plan_json(scenario_of({}), SEED)) | {"max_at_once": 10**12}
    (tmp_path / "plan.json").write_text(json.dumps(document))

    code, _, err = invoke("plan", "--plan", "plan.json")

    assert code == 2
    assert "the limit is 1,000" in err
