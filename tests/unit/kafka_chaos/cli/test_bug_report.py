"""`report --bug-report`: what the draft contains, and what it must not."""

import json
import re

import pytest

from harness.run.scenario_run import ScenarioRun
from tests.scenarios import scenario_of
from tests.unit import report_fixture
from verifiers.report.bug_report import without_secrets

HIDDEN = "hunter2"


@pytest.fixture
def run(tmp_path):
    """An INVALID run with a password among its broker properties."""
    scenario = ScenarioRun(scenario_of({"broker_config": [f"ssl.key.password={HIDDEN}"]}))
    folder = report_fixture.invalid(tmp_path / "runs" / "20261121T104300-mixed-7")
    stored = json.loads((folder / "run.json").read_text())
    report_fixture.write_json(folder / "run.json", stored | dict(scenario.described()))
    (folder / "plan.json").write_text(scenario.plan_json(7))
    return folder


def draft(invoke, run):
    code, _, err = invoke("report", str(run), "--bug-report")
    assert code == 0, err
    return (run / "bug-report.md").read_text()


def test_the_draft_has_every_part_and_no_secret(invoke, run):
    text = draft(invoke, run)

    assert text.startswith("# 3 acknowledged records were lost on Kafka 4.")
    assert re.findall("^## (.*)", text, re.MULTILINE) == [
        "Versions",
        "Settings",
        "What went wrong",
        "How to reproduce it",
        "Broker logs",
    ]
    assert "ssl.key.password=[removed]" in text
    assert HIDDEN not in text


def test_its_scenario_file_gives_the_plan_of_the_run(invoke, run, tmp_path):
    (scenario,) = re.findall("```yaml\n(.*?)```", draft(invoke, run), re.DOTALL)
    (tmp_path / "scenario.yaml").write_text(scenario)

    code, out, err = invoke("plan", "scenario.yaml", "--json")

    def steps(plan):
        return [(s["at_s"], s["fault"], s["hold_s"]) for s in json.loads(plan)["steps"]]

    assert code == 0, err
    assert steps(out) == steps((run / "plan.json").read_text())


def test_a_shrunk_scenario_is_preferred_and_cannot_end_its_block(invoke, run):
    shrunk = run.parent / f"20261122T000000-shrink-{run.name}" / "shrunk.yaml"
    shrunk.parent.mkdir()
    shrunk.write_text("# ```\nseed: 99\n")

    assert "````yaml\n# ```\nseed: 99\n````" in draft(invoke, run)


def test_a_run_without_a_violation_is_rejected(invoke, tmp_path):
    folder = report_fixture.valid(tmp_path / "run")

    code, _, err = invoke("report", str(folder), "--bug-report")

    assert (code, (folder / "bug-report.md").exists()) == (2, False)
    assert "is VALID, so there is no violation" in err


@pytest.mark.parametrize(
    "line",
    [
        f"sasl.password={HIDDEN}",
        f'listener.name.a.plain.sasl.jaas.config = PlainLoginModule required user_a="{HIDDEN}";',
        f'"sasl.oauthbearer.client.secret": "{HIDDEN}"',
        f"rsm.config.aws.access.key.id={HIDDEN}",
        f"GET https://admin:{HIDDEN}@registry.example/schemas",
    ],
)
def test_secrets_are_removed(line):
    assert HIDDEN not in without_secrets(f"before\n{line}\nafter")
    assert without_secrets(f"{line}\nafter").endswith("\nafter")
