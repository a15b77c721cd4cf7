"""Input over a limit is rejected with exit code 2 and one sentence."""

import json
import re
from pathlib import Path

import pytest

from harness.cluster.docker.compose_files.read import read_compose_file
from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from harness.core.support import input_limits as limits
from harness.security.client_properties import read_client_properties
from kafka_chaos.cli.known_file import known_findings
from kafka_chaos.cli.night_file import read_night
from kafka_chaos.cli.scenario_file import read_scenario_file
from tests import stored_runs
from tests.documented import ROOT

ALIAS_BOMB = "a0: &a0 [x, x]\n" + "".join(
    f"a{n}: &a{n} [{', '.join([f'*a{n - 1}'] * 9)}]\n" for n in range(1, 10)
)
BAD_YAML = {
    "deep": ("steps: " + "[" * 600 + "]" * 600, "64 levels"),
    "deep-by-alias": (
        "a0: &a0 x\n" + "".join(f"a{n}: &a{n} [*a{n - 1}]\n" for n in range(1, 99)),
        "64 levels",
    ),
    "recursive": ("steps: &s [*s]", "contains itself"),
    "alias-bomb": (ALIAS_BOMB, "50,000"),
    "merge-bomb": (
        "a0: &a0 {x: 1}\n"
        + "".join(f"a{n}: &a{n} {{<<: [*a{n - 1}, *a{n - 1}]}}\n" for n in range(1, 25)),
        "50,000",
    ),
    "repeated-text": (f"a: &a {'x' * 9000}\nb: [{'*a, ' * 200}]", "1 MiB"),
    "long-value": ("a: " + "x" * 10_001, "10,000 characters"),
    "large": ("#" * (limits.MIB + 1), "1 MiB"),
    "long-number": ("seed: 0x" + "f" * 5000, "is not YAML"),
    "wrong-tag": ("a: !!bool maybe", "is not YAML"),
}
READERS = [
    read_scenario_file,
    known_findings,
    lambda path: read_night(path, below=RunSettings(), seed=1),
]
# The first release wrote an integer duration, and steps without a pattern.
FIRST_PLAN = {
    "duration_s": 60, "max_at_once": 1, "scenario": "mixed", "schema": 1, "seed": 7,
    "steps": [{
        "at_s": 4.1, "hold_s": 6.6, "id": "1",
        "fault": {"name": "gc_pause", "parameters": {"nodes": 0, "share": 0.8}},
        "target": {"name": "leader_of", "parameters": {"partition": 0, "topic": "orders"}},
    }],
}  # fmt: skip


def plan_with(**step):
    return json.dumps(FIRST_PLAN | {"steps": [FIRST_PLAN["steps"][0] | step]})


@pytest.mark.parametrize("read", READERS, ids=["scenario", "known", "night"])
@pytest.mark.parametrize("name", BAD_YAML)
def test_yaml_over_a_limit_is_rejected(tmp_path, read, name):
    text, expected = BAD_YAML[name]
    (tmp_path / "a.yaml").write_text(text)

    with pytest.raises(UsageError, match=expected):
        read(tmp_path / "a.yaml")


def test_a_compose_file_is_checked_before_compose_reads_it(tmp_path):
    (tmp_path / "compose.yaml").write_text(f"x-script: {'x' * 20_000}\n{ALIAS_BOMB}")

    with pytest.raises(UsageError, match="50,000"):
        read_compose_file(tmp_path / "compose.yaml")


def test_aliases_and_merge_keys_still_work(tmp_path):
    path = tmp_path / "a.yaml"
    path.write_text(
        "steps:\n- &a {at: 1s, fault: broker_kill, target: random, hold: 2s}\n- {<<: *a, at: 9s}\n"
    )

    assert [(s["at_s"], s["hold_s"]) for s in read_scenario_file(path).steps] == [(1, 2), (9, 2)]


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("plan --duration 100000d", "3650d"),
        ("plan --duration 8d", "limit of 7d"),
        ("plan --duration 1d --hold 1ms --gap 1ms", "100,000"),
        ("plan --rate nan", "finite"),
        ("plan --rate 1e30", "100,000,000"),
        ("plan --heap-mib 99999999", "1,048,576"),
        ("plan --delivery-timeout 30d", "2,147,483,647"),
        ("plan --faults " + "a," * 6000, "10,000 characters"),
        ("prune --store . --max " + "9" * 400 + "TB", "1000000TB"),
    ],
    ids=lambda text: text[:40],
)
def test_a_flag_over_its_limit_is_rejected(invoke, command, expected):
    code, out, err = invoke(*command.split())

    assert (code, out) == (2, "")
    assert expected in err


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("[" * 100_000 + "]" * 100_000, "64 levels"),
        (plan_with(pattern=json.loads("[" * 70 + "]" * 70)), "64 levels"),
        (json.dumps(FIRST_PLAN | {"schema": 99}), "schema 99"),
        (json.dumps(FIRST_PLAN | {"schema": "1"}), "schema '1'"),
        (json.dumps(FIRST_PLAN | {"duration_s": 10**400}), "duration_s"),
        (json.dumps(FIRST_PLAN | {"steps": [{}] * 100_001}), "100,000"),
        (plan_with(hold_s=float("nan")), "number of seconds"),
        (plan_with(at_s=10**400), "number of seconds"),
        (plan_with(fault=[1]), "is not a valid fault"),
        (plan_with(fault={"name": "broker_kill"}), "is not a valid fault"),
    ],
    ids=lambda text: text[:16],
)
def test_a_bad_plan_is_rejected(invoke, text, expected):
    Path("plan.json").write_text(text)

    code, _, err = invoke("plan", "--plan", "plan.json")

    assert code == 2
    assert expected in err


@pytest.mark.parametrize("step", [{}, {"pattern": "alone"}], ids=["e9631b5", "85ad0a0"])
def test_plans_of_earlier_releases_load(invoke, step):
    Path("plan.json").write_text(plan_with(**step))

    code, out, _ = invoke("plan", "--plan", "plan.json", "--json")

    assert code == 0
    assert json.loads(out)["steps"] == json.loads(plan_with(**step))["steps"]


def test_a_night_with_too_many_combinations_is_rejected(tmp_path):
    values = list(range(1, 31))
    (tmp_path / "a.yaml").write_text(f"retries: {values}\nrate: {values}\nheaders: {values}\n")

    with pytest.raises(UsageError, match="27,000 combinations"):
        read_night(tmp_path / "a.yaml", below=RunSettings(), seed=1)


def test_a_deeply_nested_pyproject_is_rejected(invoke):
    Path("pyproject.toml").write_text("a = " + "[" * 5000 + "]" * 5000)

    code, _, err = invoke("plan")

    assert code == 2
    assert "nested" in err


def test_an_endless_properties_file_is_rejected():
    with pytest.raises(UsageError, match="1 MiB"):
        read_client_properties(Path("/dev/zero"))


def test_the_docs_state_the_limits():
    page = (ROOT / "docs/reference/cli.md").read_text()
    numbers = set(re.findall(r"\d+", page.partition("## Input limits")[2].replace(",", "")))
    units = {"BYTES": limits.MIB, "S": limits.DAY_S}
    stated = {
        value // units.get(name.rpartition("_")[2], 1)
        for name, value in vars(limits).items()
        if name.startswith("MAX_") and name not in ("MAX_BY_FIELD", "MAX_SIZE_BYTES")
    }

    assert {str(value) for value in (*stated, *limits.MAX_BY_FIELD.values())} <= numbers


DEEP = "[" * 5000 + "]" * 5000
PROGRAM = ("--app", "./billing", "--app-input", "orders", "--app-output", "invoices")


@pytest.mark.parametrize(
    "flags",
    [
        ("--stages", DEEP),
        ("--stages", '{"a": {"command": "a", "output": "y", "input": ' + DEEP[4900:-4900] + "}}"),
        ("--compose", DEEP),
        *((*PROGRAM, "--app-schema", f"deep.{kind}") for kind in ("avsc", "json", "yaml")),
        *((flag, "deep.yaml") for flag in ("--plan", "--compose")),
        ("deep.yaml",),
    ],
    ids=lambda flags: " ".join(flags[-2:])[:24],
)
def test_deeply_nested_input_is_rejected(invoke, flags):
    for kind in ("avsc", "json", "yaml"):
        Path(f"deep.{kind}").write_text(DEEP)

    assert invoke("validate", *flags)[0] == 2


@pytest.mark.parametrize(
    "file",
    ["run.json", "plan.json", "lanes.json", "verdict.json", "faults.jsonl", "timeline.jsonl"],
)
def test_a_deeply_nested_file_of_a_run_is_damaged_like_any_other(invoke, file, tmp_path):
    run = str(stored_runs.unpack(stored_runs.PIPELINE, tmp_path))
    commands = [
        ("report", run),
        ("compare", run, run),
        ("prune", "--store", ".", "--dry-run", "--older", "1s"),
    ]

    def exit_codes(text):
        Path(run, file).write_text(f"{text}\n")
        return [invoke(*words)[0] for words in commands]

    codes = exit_codes(DEEP)

    assert codes == exit_codes("{{")
    assert 70 not in codes
