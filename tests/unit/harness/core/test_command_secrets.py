"""Passwords in commands reach the command, and neither a file nor the console."""

import json
import re
from pathlib import Path

import pytest

from harness.cli.night_file import read_night
from harness.cli.scenario_file import scenario_text
from harness.cli.settings import scenario_of
from harness.configuration.descriptions import parse_fault
from harness.configuration.secret_flags import hidden
from harness.core import command_secrets
from harness.core.command_secrets import hide_passwords, with_passwords
from harness.core.errors import UsageError
from harness.core.masking import MASKS, Masks
from harness.core.wait import wait_until
from harness.journals.run_dir import RunDir
from harness.run.app.command_runtime import CommandRuntime
from harness.run.scenario_run import ScenarioRun

DUMP = "PGPASSWORD=tiger42 psql -c 'select 1'"
APP = {"app": "./worker", "app_input": "in", "app_dump": DUMP}
FAULT = "own_command(./break --token tiger42, heals=./heal --password=tiger42, sees=./look)"


@pytest.fixture(autouse=True)
def passwords(monkeypatch):
    """The passwords that this process knows. Clearing them stands for a new process."""
    known = {}
    monkeypatch.setattr(command_secrets, "_passwords", known)
    monkeypatch.setattr(MASKS, "_names", {})
    monkeypatch.setattr(MASKS, "_compiled", None)
    return known


@pytest.mark.parametrize(
    "command",
    [
        DUMP,
        "DB_PASS='a tiger; b' MYSQL_PWD=\"tiger\" STRIPE_KEY=tiger ./run",
        "sh -c 'API_TOKEN=tiger' && echo 'x'",
        "psql postgresql://shop:ti@tiger@db/shop",
        "psql 'host=db password=tiger user=shop'",
        "redis-cli -u redis://:tiger@db",
        "redis-cli -h db -a tiger keys '*'",
        "mysql -u root -ptiger shop",
        "mongosh -u root -p 'tiger'",
        "sqlcmd -U sa -P tiger",
        "sqlplus -s scott/tiger@db",
        "sshpass -p tiger ssh db",
        "curl -su elastic:tiger db",
        "curl --user 'elastic:a tiger' db",
        "curl -H 'Authorization: Bearer tiger' -H \"X-Api-Key: tiger\" db",
        "curl 'db/rows?access_token=tiger&n=1' -d '{\"password\": \"tiger\"}'",
        "java -Dspring.datasource.password=tiger -jar a.jar --client-secret tiger",
        './run --jaas "PlainLoginModule required password=\\"tiger\\";"',
        "./run --dsn 'root:tiger@tcp(db)/shop'",
        "PGPASSWORD=${PGPASSWORD:-tiger} psql",
    ],
)
def test_a_password_is_replaced_and_restored(command):
    stored = hide_passwords(command)

    assert "tiger" not in stored
    assert hide_passwords(stored) == stored
    assert with_passwords(stored) == command


@pytest.mark.parametrize(
    "command",
    [
        'PGPASSWORD="$DB_PASSWORD" psql -p 5432 --no-password shop',
        "psql postgresql://shop:${DB_PASSWORD}@db:5432/shop",
        "TOKEN=$(cat token) ./run --password-file secret.txt --key id --bypass cache",
        'curl -H "Authorization: Bearer $TOKEN" http://db:80/users/a@b',
        "./run --partition_key id SORT_KEY=time",
    ],
)
def test_a_command_without_a_literal_password_is_unchanged(command):
    assert hide_passwords(command) == command


def test_commands_that_differ_only_in_the_password_keep_their_own():
    commands = ["./run --token first", "./run --token second"]

    assert [with_passwords(each) for each in list(map(hide_passwords, commands))] == commands


@pytest.mark.parametrize(
    "flags",
    [
        APP,
        {"app": "./w --token tiger42", "app_feed": "mysql -ptiger42", "app_output": "out"},
        {"faults": FAULT},
        {"client_cmd": "./client --password tiger42"},
    ],
)
def test_a_run_stores_no_password_and_cannot_start_without_it(flags, passwords):
    scenario = scenario_of(flags)
    run = ScenarioRun(scenario)
    scripted = scenario_of(
        {**flags, "faults": None, "steps": json.loads(run.plan_json(1))["steps"]}
    )

    stored = (run.described(), scenario.workload.clients(run.contract), scenario_text(scripted, 1))
    assert "tiger" not in f"{stored} {run.plan_json(1)}"
    passwords.clear()
    with pytest.raises(UsageError, match=r"give --[a-z-]+ again"):
        ScenarioRun(scenario)


def test_a_campaign_gets_no_password(tmp_path):
    (tmp_path / "n.yaml").write_text(json.dumps({**APP, "faults": [FAULT, "app_kill"]}))

    assert "tiger" not in repr(read_night(tmp_path / "n.yaml", below={}, seed=1))
    assert parse_fault(hidden("faults", FAULT)) == parse_fault(FAULT)


@pytest.fixture
def stored_run(tmp_path, passwords):
    run_dir = RunDir.create(tmp_path / "runs", scenario="app", seed=1)
    run_dir.update(seed=1, **ScenarioRun(scenario_of(APP)).described())
    passwords.clear()
    return str(run_dir.path)


@pytest.mark.parametrize("words", ["run --again", "shrink", "bisect --good 3.9.1"])
@pytest.mark.parametrize("given", [(), ("--app-dump", f"{DUMP} -t")])
def test_repeating_a_run_names_the_flag_to_give_again(invoke, stored_run, words, given):
    code, _, err = invoke(*words.split(), stored_run, *given)

    assert code == 2
    assert "give --app-dump again, with the same command" in err


@pytest.mark.parametrize("source", ["flag", "setting", "project", "variable"])
def test_the_password_is_read_from_its_source(invoke, stored_run, monkeypatch, passwords, source):
    stored = RunDir(Path(stored_run)).meta()["settings"]["workload"]["app_dump"]
    given = ["--app-dump", DUMP] if source == "flag" else []
    if source == "setting":
        monkeypatch.setenv("KAFKA_CHAOS_APP_DUMP", DUMP)
    if source == "project":
        Path("pyproject.toml").write_text(f'[tool.kafka-chaos]\napp-dump = "{DUMP}"')
    if source == "variable":
        monkeypatch.setenv(re.search(r"KC_\w+", stored)[0], "tiger42")

    assert invoke("plan", "--again", stored_run, *given)[0] == 0
    assert with_passwords(stored) == DUMP
    passwords.clear()
    assert "verdict" in invoke("shrink", stored_run, *given)[2]


def test_a_program_gets_its_passwords_and_its_log_has_none(tmp_path, monkeypatch):
    monkeypatch.setenv("SHOP_TOKEN", "from-the-shell")
    command = hide_passwords(f"DB_PASS='a tiger' env | grep -E '^(DB|SHOP)_' | tee {tmp_path}/seen")
    runtime = CommandRuntime(command, {"APP_STATE_ROOT": str(tmp_path)}, tmp_path)

    runtime.start(0)
    wait_until(lambda: runtime.exit_code(0) is not None, timeout_s=60, what="its exit")
    runtime.close()

    assert "DB_PASS=a tiger\n" in (tmp_path / "seen").read_text()
    lines = (tmp_path / "instance-0.log").read_text().splitlines()
    assert {"DB_PASS={hidden:password}", "SHOP_TOKEN={hidden:SHOP_TOKEN}"} <= set(lines)


def test_masks_cover_other_spellings_and_spare_commonplace_values():
    masks = Masks()
    masks.add_environment({"URL": "pg://u:a%2Fb@db", "N": "1", "MODE": "fast", "Q": 'say "hush"'})

    masked = masks.apply('1 breakfast fast a/b say \\"hush\\"')

    assert masked == "1 breakfast {hidden:MODE} {hidden:password} {hidden:Q}"


def test_an_error_quotes_no_password(invoke):
    code, out, err = invoke("plan", "--faults", "own_command(./break --token tiger42", "--json")

    assert code == 2
    assert "tiger" not in out + err
