"""The settings of a user's application, from flags, files, searches and stored runs."""

import json
from dataclasses import replace
from itertools import islice

import pytest
import yaml

from harness.core.app.model import DUMP, FEED
from harness.core.fault import describe, fault_traits
from harness.core.schedule import schedule_of
from harness.core.settings.record import RunSettings
from harness.run.nemesis import plan
from kafka_chaos.campaigns.search.campaign import Search
from kafka_chaos.cli.night_file import describe_night, read_night
from kafka_chaos.cli.scenario_file import read_scenario_file, scenario_text
from kafka_chaos.configuration.configure import with_topic
from kafka_chaos.configuration.setting_text import read_flags
from tests.scenarios import scenario_of

FLAGS = {"app": "./billing {bootstrap}", "app_input": "requests", "app_output": "invoices,dead"}
WORDS = ("--app", "./billing", "--app-input", "orders", "--app-output", "invoices")


def fault_names(scenario, seed=1):
    return [describe(step.fault)["name"] for step in plan(scenario, seed) if not step.dense]


def test_the_flags_of_a_program_choose_its_workload_and_its_topics():
    scenario = scenario_of(FLAGS)

    app = scenario.workload.application
    assert (app.input, app.outputs, app.instances) == ("requests", ("invoices", "dead"), 2)
    assert (app.guarantee, app.ordered) == ("at-least-once", False)
    topics = [topic.name for topic in scenario.workload.topics(scenario.contract)]
    assert topics == ["requests", "invoices", "dead"]
    assert with_topic(scenario, "other").workload.application == app


def test_a_feed_and_a_dump_need_no_topic_of_the_program():
    scenario = scenario_of({"app": "./ship", "app_feed": "cat", "app_dump": "cat out"})

    app = scenario.workload.application
    assert (app.input, app.outputs) == (FEED, (DUMP,))


@pytest.mark.parametrize("seed", range(10))
def test_by_default_the_program_and_the_brokers_are_hit(seed):
    names = set(fault_names(scenario_of(FLAGS), seed))

    assert "app_kill" in names
    assert names & {"broker_kill", "partition"}
    assert "app_wipe" not in names


def test_named_faults_replace_the_default():
    scenario = scenario_of(FLAGS | {"faults": "app_kill,broker_kill"})

    assert set(fault_names(scenario)) == {"app_kill", "broker_kill"}


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (WORDS[2:], "give either --app COMMAND or --app-service NAME"),
        ((*WORDS, "--app-service", "x"), "give either --app COMMAND or --app-service NAME"),
        ((*WORDS[2:], "--app", " "), "give either --app COMMAND"),
        ((*WORDS[2:], "--app-service", "x"), "add --compose FILE"),
        ((*WORDS[:2], *WORDS[4:]), "give either --app-input TOPIC or --app-feed COMMAND"),
        ((*WORDS, "--app-feed", "cat"), "give either --app-input TOPIC or --app-feed COMMAND"),
        (WORDS[:4], "give --app-output TOPIC or --app-dump COMMAND"),
        ((*WORDS[:5], "orders"), "cannot be both the input and an output"),
        ((*WORDS[:5], "a b"), "'a b' is not a name"),
        ((*WORDS[:5], "__consumer_offsets"), "is not a name"),
        ((*WORDS, "--app-instances", "0"), "instances"),
        ((*WORDS, "--guarantee", "twice"), "at-least-once"),
        ((*WORDS, "--app-record", "{}"), "must contain {id}"),
        ((*WORDS, "--app-ready-within", "0s"), "0"),
        ((*WORDS, "--client", "java:4.3.1"), "brings its own client library"),
        ((*WORDS, "--faults", "app_stop(instance=2)"), "the instances are 0 to 1, not 2"),
        ((*WORDS, "--faults", "app_kill(after=Fetch)"), "OffsetCommit"),
        (("--faults", "app_kill"), "app_kill needs a program to hit"),
    ],
)
def test_wrong_settings_start_nothing(invoke, no_engine, tmp_path, words, message):
    code, _, error = invoke("run", *words)

    assert code == 2
    assert message in error
    assert not (tmp_path / "runs").exists()


def test_a_scenario_file_keeps_the_program_and_its_faults(tmp_path):
    given = {"guarantee": "exactly-once", "app_ordered": "on", "app_record": '{"a": "{id}"}'}
    scenario = scenario_of(FLAGS | given)
    steps = plan(scenario, 1)
    scripted = replace(scenario, schedule=schedule_of(steps))
    (tmp_path / "s.yaml").write_text(scenario_text(scripted, 1))

    file = read_scenario_file(tmp_path / "s.yaml")
    again = scenario_of({**file.settings, "steps": file.steps})

    assert again.workload == scenario.workload
    assert [step.words() for step in plan(again, 1)] == [step.words() for step in steps]


def test_plan_shows_the_faults_without_running_the_program(invoke, no_engine, tmp_path):
    code, out, _ = invoke("plan", *WORDS[2:], "--app", "touch ran", "--seed", "1", "--json")

    assert code == 0
    assert "app_kill" in json.dumps(json.loads(out))
    assert not (tmp_path / "ran").exists()


def test_a_night_may_test_a_program(tmp_path):
    night = {
        "app": "./billing",
        "app-input": "a",
        "app-output": "b,c",
        "kafka": ["4.3.1", "4.4.0"],
        "guarantee": ["at-least-once", "exactly-once"],
    }
    (tmp_path / "night.yaml").write_text(yaml.safe_dump(night))

    assert describe_night(read_night(tmp_path / "night.yaml", below=RunSettings(), seed=1)) == (
        4,
        [],
        False,
    )


def test_every_run_of_a_search_kills_the_program_and_keeps_its_records_safe():
    flags = {"scenario": "search", "workload": "app", **FLAGS}
    search = Search(settings=read_flags(flags), kafka="4.4.0", seed=7)

    scenarios = [cell.run.scenario for cell in islice(search.cells(), 3)]

    names = [set(fault_names(scenario)) for scenario in scenarios]
    assert all("app_kill" in each for each in names)
    assert set().union(*names) >= {"app_stop", "app_pause", "app_scale", "broker_kill"}
    for scenario in scenarios:
        assert scenario.workload.application.input == "requests"
        assert not scenario.contract.unclean_election
        assert not any(fault_traits(fault).destroys_data for fault in scenario.schedule.faults)
        assert dict(scenario.cluster.config)["log.segment.bytes"] == "1048576"
