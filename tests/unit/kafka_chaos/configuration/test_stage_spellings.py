"""A stage, and a setting with a keyword, accept the spellings that the manual promises."""

from pathlib import Path

import pytest

from harness.core.app.model import AUTO_LANES
from harness.core.errors import UsageError
from harness.core.workload_hooks import workload_hooks
from tests.scenarios import scenario_of

PROGRAM = {"app": "./billing", "app_input": "orders", "app_output": "invoices"}


def program_of(flags):
    return workload_hooks(scenario_of(flags).workload).application


def stage_of(**given):
    (stage,) = program_of({"stages": {"a": {"input": "x", "output": "y", **given}}}).stages
    return stage


@pytest.mark.parametrize(
    ("words", "command"),
    [(["python", "my stage.py", 3], "python 'my stage.py' 3"), (["./a | ./b"], "./a | ./b")],
)
def test_the_command_of_a_stage_may_be_a_list_of_its_words(words, command):
    assert stage_of(command=words).command == command


@pytest.mark.parametrize("words", [["./old", "./new"], ["./a", "|", "tee"], ["a", ["b"]]])
def test_a_list_that_is_not_one_plain_command_is_rejected(words):
    with pytest.raises(UsageError, match="the command of the stage a as one string"):
        stage_of(command=words)


def test_a_password_among_the_words_is_not_stored():
    assert "hunter2" not in stage_of(command=["psql", "--password", "hunter2"]).command


def test_a_file_may_have_a_list_and_a_guarantee_in_capitals(invoke):
    stage = "{input: x, output: y, command: [python, a.py], guarantee: EXACTLY_ONCE}"
    Path("a.yaml").write_text(f"stages: {{a: {stage}}}")

    assert invoke("validate", "a.yaml")[0] == 0
    assert stage_of(command="./a", guarantee="EXACTLY_ONCE").guarantee == "exactly-once"


def test_keywords_may_be_in_capitals():
    assert program_of(PROGRAM | {"app_lanes": "AUTO"}).lanes == AUTO_LANES
    for name, text in {
        "app_endpoint": "Auto",
        "app_cases": "DEFAULT,Idle_Input",
        "app_require": "ALL",
        "skip": "SIGTERM",
    }.items():
        scenarios = [scenario_of(PROGRAM | {name: each}) for each in (text, text.lower())]
        upper, lower = (
            (workload_hooks(each.workload).application, each.schedule, each.skip)
            for each in scenarios
        )
        assert upper == lower
