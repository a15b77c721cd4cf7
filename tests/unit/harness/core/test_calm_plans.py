"""Plans leave the checkers time without faults, and tombstones outlast their outages."""

import json
from dataclasses import replace

import pytest

from harness.core.schedule import longest_outage_s
from harness.journals.run_dir import RunDir
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.configuration.stored_run import repeated
from tests.scenarios import configured, in_format_1

WORKLOADS = ("consumer_group", "share_group", "compacted", "retention")
DENSE = {"dense_faults": ("response_drop(api=Produce)",)}


def steps_of(scenario, seed):
    return scenario.schedule.steps(seed, scenario.duration_s)


def tombstones_s(scenario, seed):
    (topic,) = ScenarioRun(scenario).topics(seed)
    return int(dict(topic.config)["delete.retention.ms"]) / 1000


@pytest.mark.parametrize("workload", WORKLOADS)
@pytest.mark.parametrize(("name", "more"), [("mixed", {}), ("search", DENSE)])
def test_no_fault_is_planned_in_the_first_quarter(workload, name, more):
    scenario = configured(name, workload_name=workload, **more)

    steps = [step for seed in range(10) for step in steps_of(scenario, seed)]

    assert min(step.at_s for step in steps) >= scenario.duration_s / 4
    assert max(step.at_s + step.hold_s for step in steps) <= scenario.duration_s


@pytest.mark.parametrize("duration_s", [620, 1000])
def test_a_long_run_has_a_calm_period_every_five_minutes(duration_s):
    overrides = dict(workload_name="share_group", duration_s=duration_s, **DENSE)

    steps = steps_of(configured("mixed", **overrides), 1)

    assert all(step.at_s % 300 >= 75 for step in steps)
    assert {step.at_s // 300 for step in steps if not step.dense} >= {0, 1}
    assert max(step.at_s + step.hold_s for step in steps) <= duration_s


@pytest.mark.parametrize(
    ("operation", "is_calm"), [("reassign(internal=on)", True), ("reassign", False)]
)
def test_only_an_operation_that_moves_coordinators_waits_for_the_calm_period(operation, is_calm):
    scenario = configured("mixed", workload_name="consumer_group", faults=(operation,))

    assert (steps_of(scenario, 1)[0].at_s >= scenario.duration_s / 4) is is_calm


def test_other_workloads_use_the_whole_run():
    scenario = configured("search", **DENSE)

    assert steps_of(scenario, 1)[0].at_s == 0


def test_default_tombstones_outlast_every_outage_and_expire_in_the_run():
    scenario = configured("mixed", workload_name="compacted")

    for seed in range(30):
        longest_s = max(step.hold_s for step in steps_of(scenario, seed))
        assert longest_s + 15 < tombstones_s(scenario, seed) < 0.6 * scenario.duration_s


def test_steps_that_overlap_or_wait_are_one_outage():
    first, second = steps_of(configured("leader_cut_and_kill"), 1)

    assert longest_outage_s([first, second]) == 18
    assert longest_outage_s([first, replace(second, at_s=20)]) == 14


def test_the_user_and_the_scenario_of_the_defect_keep_their_own_time():
    own = dict(workload_name="compacted", topic_config={"delete.retention.ms": 500})

    assert tombstones_s(configured("mixed", **own), 1) == 0.5
    assert tombstones_s(configured("missed_tombstones"), 1) == 2


@pytest.mark.parametrize("is_released", [False, True])
def test_a_stored_run_is_repeated_as_it_was(tmp_path, is_released):
    as_released = {"calm_share": 0, "workload": {"tombstones_s": 2}} if is_released else {}
    scenario = configured("search", workload_name="compacted", **as_released)
    described = json.loads(json.dumps(ScenarioRun(scenario).described()))
    if is_released:
        old = described["settings"] = in_format_1(described["settings"])
        del old["workload"]["tombstones_s"], old["calm_share"]
    run_dir = RunDir.create(tmp_path, scenario="search", seed=7)
    run_dir.update(seed=7, **described)

    again, _ = repeated(run_dir)

    assert ScenarioRun(again).plan_json(7) == ScenarioRun(scenario).plan_json(7)
    assert tombstones_s(again, 7) == tombstones_s(scenario, 7)


def test_a_run_that_is_too_short_for_calm_time_still_has_its_fault():
    overrides = dict(
        workload_name="consumer_group", faults=("broker_kill",), hold_s=(8, 8), duration_s=12
    )

    assert len(configured("mixed", **overrides).schedule.steps(1, 12)) == 1
