"""Passwords in commands reach the command, and neither a file nor the console."""

import json
import re
from pathlib import Path

import pytest

from harness.app_records.render import Renderer
from harness.app_records.templates import SAMPLE_RUN, stored_header
from harness.core.errors import UsageError
from harness.core.secrets import commands as command_secrets
from harness.core.secrets.commands import hide_passwords, with_passwords
from harness.core.secrets.masking import MASKS, Masks
from harness.core.settings.record import RunSettings
from harness.core.wait import wait_until
from harness.journals.run_dir import RunDir
from harness.run.app.command_runtime import CommandRuntime
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.cli.night_file import read_night
from kafka_chaos.cli.scenario_file import scenario_text
from kafka_chaos.configuration.descriptions import parse_fault
from kafka_chaos.configuration.secret_flags import hidden
from tests.scenarios import scenario_of

DUMP = "PGPASSWORD=tiger42 psql -c 'select 1'"
APP = {"app": "./worker", "app_input": "in", "app_dump": DUMP}
HEADER = "Authorization=Bearer tiger42"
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
        {**APP, "app_dump": "./dump", "app_header": ["Authorization=Bearer tiger42"]},
        {**APP, "app_dump": "./dump", "app_topic_header": ["in/X-Api-Key=tiger42"]},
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
    (tmp_path / "n.yaml").write_text(
        json.dumps({**APP, "faults": [FAULT, "app_kill"], "app_header": [HEADER]})
    )

    assert "tiger" not in repr(read_night(tmp_path / "n.yaml", below=RunSettings(), seed=1))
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
    code, _, err = invoke(*words.split(), stored_run, "--trust", *given)

    assert code == 2
    assert "give --app-dump again, with the same command" in err


@pytest.mark.parametrize("source", ["flag", "setting", "project", "variable"])
def test_the_password_is_read_from_its_source(invoke, stored_run, monkeypatch, passwords, source):
    stored = RunDir(Path(stored_run)).meta()["settings"]["program"]["app_dump"]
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
    assert "verdict" in invoke("shrink", stored_run, "--trust", *given)[2]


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


@pytest.mark.parametrize(
    "spelling",
    [
        "a%2Fb%2Bc%20%26d%C3%A9%21",
        "a%2fb%2bc+%26d%c3%a9!",
        "a/b%2Bc%20%26d%C3%A9!",
        r"a\/b+c &d\u00e9!",
        r"a/b\u002Bc \u0026d\u00E9!",
        r"a/b+c \u0026dé!",
    ],
)
def test_a_secret_is_masked_whichever_characters_a_library_escapes(spelling):
    masks = Masks()
    masks.add_environment({"OTHER": "something else", "TOKEN": "a/b+c &dé!", "PW": "abc"})

    assert masks.apply(f"x={spelling}&y%3Dabc") == "x={hidden:TOKEN}&y%3D{hidden:PW}"
    assert masks.apply("a/b-c &dé! A/B+C &Dé! abcd") == "a/b-c &dé! A/B+C &Dé! abcd"


@pytest.mark.parametrize(
    "value",
    ["-Xmx1g -Djavax.net.ssl.keyStorePassword=tiger42", "Host=db;Password=tiger42;Port=1"],
)
def test_a_password_inside_any_variable_of_the_shell_is_masked(monkeypatch, value):
    monkeypatch.setenv("SHOP_OPTIONS", value)

    hide_passwords("./worker")

    assert MASKS.apply(value) == value.replace("tiger42", "{hidden:password}")


@pytest.mark.parametrize(
    ("name", "template"),
    [
        ("authorization", "Bearer tiger4242"),
        ("Proxy-Authorization", "Basic tiger4242=="),
        ("in/X-API-Key", "tiger4242"),
        ("Ocp-Apim-Subscription-Key", "tiger4242"),
        ("Cookie", "theme=dark; session=tiger4242"),
        ("Cookie", "session=tiger4242; order={id}"),
        ("X-Auth-Token", "{id}.tiger4242"),
        ("Reply-To", "http://shop:tiger4242@host/{id}"),
    ],
)
def test_a_secret_header_is_stored_as_a_placeholder_and_keeps_its_id(name, template):
    stored = stored_header(name, template)

    assert "tiger" not in stored + MASKS.apply(template)
    assert ("{id}" in stored) == ("{id}" in template)
    assert stored_header(name, stored) == stored
    assert hidden("app_header", [f"{name} = {template}"]) == [f"{name}={stored}"]
    assert with_passwords(stored) == template


@pytest.mark.parametrize(
    "header",
    [
        "Idempotency-Key=order-{id}",
        "Partition-Key=customers",
        "X-Token=t-{uuid}",
        "Author=tiger",
        "Reply-To=http://host/?token={id}",
        "Authorization=",
        "Session-Id=1",
        "no template",
    ],
)
def test_other_headers_are_stored_unchanged(header):
    assert hidden("app_header", [header]) == [header]


def test_a_secret_header_is_sent_but_not_printed(invoke):
    formats = scenario_of({**APP, "app_header": [HEADER]}).workload.formats
    flags = ("--app=a", "--app-input=in", "--app-output=out", "--app-header", HEADER)

    code, out, err = invoke("validate", *flags, "--json")

    assert Renderer(formats, "in", SAMPLE_RUN)(0).headers["Authorization"] == b"Bearer tiger42"
    assert code == 0
    assert "Authorization: Bearer {KC_SECRET_" in err
    assert not re.search("tiger|Warning", out + err)


@pytest.mark.parametrize("flag", ["--app-header", "--app-topic-header"])
def test_a_run_with_a_secret_header_is_repeated_with_it(invoke, tmp_path, passwords, flag):
    header = f"in/{HEADER}" if "topic" in flag else HEADER
    scenario = scenario_of({**APP, "app_dump": "./dump", flag[2:].replace("-", "_"): [header]})
    run_dir = RunDir.create(tmp_path / "runs", scenario="app", seed=1)
    run_dir.update(seed=1, **ScenarioRun(scenario).described())
    path = str(run_dir.path)
    passwords.clear()

    assert f"give {flag} again, with the same header" in invoke("plan", "--again", path)[2]
    assert invoke("plan", "--again", path, flag, header)[0] == 0
    assert list(passwords.values()) == ["tiger42"]
    passwords.clear()
    assert "verdict" in invoke("shrink", path, "--trust", flag, header)[2]

    # Earlier releases stored the header itself.
    file = run_dir.path / "run.json"
    file.write_text(with_passwords(file.read_text()))
    passwords.clear()
    assert invoke("plan", "--again", path)[0] == 0
