"""Flags, templates and files as people write them for their applications."""

import json
from contextlib import suppress
from dataclasses import fields, replace
from pathlib import Path
from typing import get_type_hints
from unittest.mock import Mock

import pytest

from faults.own_command import OwnCommand
from harness.core.errors import UsageError
from harness.core.fault import FAULTS, brief, describe
from harness.core.settings.record import RunSettings
from harness.journals.run_dir import RunDir
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.cli.file_kinds import kind_of_file
from kafka_chaos.cli.night_file import read_night
from kafka_chaos.cli.settings import as_given
from kafka_chaos.configuration.descriptions import parse_fault, split_calls
from kafka_chaos.configuration.field_values import choices_of
from kafka_chaos.configuration.stored_run import repeated
from tests.scenarios import scenario_of

APP = {"app": "./worker", "app_input": "in", "app_output": "out"}
FLAGS = ("--app", "./worker", "--app-input", "in", "--app-output", "out")
TOPICS = "app-input: in\napp-output: [out, out.DLT]\n"


@pytest.mark.parametrize("name", list(FAULTS))
def test_every_fault_can_be_typed_as_it_is_printed(name):
    base = OwnCommand("a", "b", "c") if name == "own_command" else FAULTS[name]()
    faults = [base]
    others = ["0", "2", "0.5", "100", "Produce", "1+2/3", "x --a=b", 'f("a", b)', '"a b"']
    for entry in fields(base):
        for value in choices_of(get_type_hints(type(base))[entry.name]) or others:
            for earlier in (base, faults[-1]):
                parameters = {**describe(earlier)["parameters"], entry.name: value}
                with suppress(UsageError):
                    faults.append(parse_fault({"name": name, "parameters": parameters}))

    for fault in faults:
        typed = split_calls(f"{brief(fault)},{brief(fault)}")
        assert list(map(parse_fault, typed)) == [fault, fault]


def test_plan_prints_a_long_fault_whole(invoke):
    fault = f"own_command(./{'a' * 250}, ./b, ./c, partition)"

    assert fault in invoke("plan", "--faults", fault)[1]


@pytest.mark.parametrize(
    "more", ["--app-key=a --app-key=b", "--app ./b", "--app-dump a --app-dump b"]
)
def test_a_second_value_is_refused_by_the_name_of_its_flag(invoke, more):
    code, _, err = invoke("plan", *FLAGS, *more.split())

    assert code == 2
    assert f"{more.replace('=', ' ').split()[0]} has several values" in err


@pytest.mark.parametrize(
    ("template", "message"),
    [
        ('{"a": "{guid}", "id": "{id}", "t": {time}}', "not valid JSON"),
        ("{guid}", "must contain {id}"),
        ("{key}", "must contain {id}"),
        ("order{number}", "inside a word"),
        ("{number},1234567890", "could be taken for a {number}"),
        ('{"id": {id}}', "not valid JSON"),
        ("{'id': '{id}'}", "not valid JSON"),
        ('{id: "{id}"}', "not valid JSON"),
        ('[{"id": "{id}",}]', "not valid JSON"),
        ('{{"id": "{id}"}}', "not valid JSON"),
    ],
)
def test_a_mistake_in_a_template_is_named(invoke, template, message):
    code, _, err = invoke("validate", *FLAGS, "--app-record", template)

    assert code == 2
    assert message in err


@pytest.mark.parametrize(
    "template", ["{id},{key}", "[{key}] {id}", "<a>{id}</a>", '{"i": "{id}", "k": {key}, "m": {}}']
)
def test_other_templates_are_unchanged(template):
    assert scenario_of({**APP, "app_record": template}).workload.app_record == template


@pytest.mark.parametrize(
    ("literal", "shown"),
    [
        ("{name}", "has {name}, which is sent unchanged"),
        ("{guid}", "{guid} (did you mean {uuid}?)"),
        ("${KEY} {key:03d}", "{KEY} (did you mean {key}?), {key:03d} (did you mean {key}?)"),
        ("{{ random.int(1, 5) }}", "{ random.int(1, 5) },"),
        ("{$}", "{$},"),
    ],
)
def test_a_literal_in_braces_is_sent_unchanged_with_one_warning(invoke, literal, shown):
    code, _, err = invoke("validate", *FLAGS, "--app-input=b", "--app-record", f"{{id}} {literal}")

    assert code == 0
    assert f"n0000000000 {literal}" in err
    assert (err.count("Warning"), err.count(shown)) == (1, 1)


@pytest.mark.parametrize(("header", "warnings"), [("a=Dear {name}", 1), ("a={{ key }} {}", 0)])
def test_run_warns_before_it_starts_anything(invoke, monkeypatch, header, warnings):
    monkeypatch.setattr(
        "kafka_chaos.cli.main.stoppable", Mock(side_effect=UsageError("not started"))
    )

    _, _, err = invoke("run", *FLAGS, "--app-header", header)

    assert "not started" in err
    assert err.count("Warning: --app-header a has") == warnings


def test_a_stored_run_with_an_unknown_placeholder_opens(tmp_path):
    scenario = scenario_of(APP)
    workload = replace(scenario.workload, app_record='{"a": {guid}, "id": {id}}')
    run_dir = RunDir.create(tmp_path, scenario="app", seed=1)
    run_dir.update(seed=1, **ScenarioRun(replace(scenario, workload=workload)).described())

    assert repeated(run_dir)[0].workload == workload


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize(
    ("text", "line"),
    [
        ('{\r\n\t"id": "{id}  x"\r\n}\r\n\r\n', '{ "id": "{id}  x" }'),
        ("<a>\n  <b>{id}</b>\n</a>\n", "<a><b>{id}</b></a>"),
        ("\n{id}\t\n \n\n", "{id}\t"),
    ],
)
def test_layout_is_not_content_for_a_feed(tmp_path, encoding, text, line):
    (tmp_path / "r").write_bytes(text.encode(encoding))
    flags = {**APP, "app_input": None, "app_feed": "cat", "app_record": f"@{tmp_path}/r"}

    assert scenario_of(flags).workload.app_record == line


def test_a_list_is_the_words_of_a_command(tmp_path):
    path = tmp_path / "s.yaml"
    path.write_text(f"app: [python, my worker.py, 2]\n{TOPICS}")

    assert kind_of_file(path) == "scenario"
    assert (
        read_night(path, below=RunSettings(), seed=1).common.get("app") == "python 'my worker.py' 2"
    )
    assert as_given(["psql", "-c", "a, b"], repeatable=False, name="app-dump") == "psql -c 'a, b'"


@pytest.mark.parametrize("commands", [["./old", "./new"], ["python a.py", "python b.py"]])
def test_a_list_of_commands_makes_a_night_file(tmp_path, commands):
    path = tmp_path / "n.yaml"
    path.write_text(json.dumps({**APP, "app": commands}))

    assert kind_of_file(path) == "night"
    assert [
        each.written["app"] for each in read_night(path, below=RunSettings(), seed=1).choices["app"]
    ] == commands


@pytest.mark.parametrize("command", ["plan", "validate"])
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "file is empty"),
        ("---\n# later\n", "file is empty"),
        ("{}", "file is empty"),
        (f'app: w\n{TOPICS}app-record: {{"id": "{{id}}"}}', "quote it"),
        (f"app: w\n{TOPICS}app-record:\n  id: {{id}}", "quote it"),
        (f"app: [cat, a, '|', wc]\n{TOPICS}", "Write app as one string"),
    ],
)
def test_a_mistake_in_a_scenario_file_is_named(invoke, command, text, message):
    Path("s.yaml").write_text(text)

    code, _, err = invoke(command, "s.yaml")

    assert code == 2
    assert message in err
