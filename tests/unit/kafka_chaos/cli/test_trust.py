"""A stored run supplies no consent, and no command unless it is the user's own."""

import base64
import io
import json
import shutil
from dataclasses import fields

import pytest

from faults.own_command import OwnCommand
from faults.scheduling.targets import AllBrokers
from harness.core.errors import EnvironmentBroken
from harness.core.fault import FAULTS
from harness.core.scenario import Step, step_json
from harness.core.settings.record import RunSettings, Section, all_settings
from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.run.runner import Runner
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.configuration.consent import _OF_FAULTS, needing_consent
from tests.scenarios import scenario_of
from tests.unit.fake_pods import discovered

APP = {"app": "cat", "app_input": "in", "app_output": "out"}
STARTED = "the run would start now"
REPEATING = ["run --again", "shrink", "bisect --good 3.9.1"]


@pytest.fixture
def made(tmp_path, monkeypatch, invoke):
    """Return a function that makes a run folder as a run does, up to the start of its cluster."""

    def stop(*_):
        raise EnvironmentBroken(STARTED)

    monkeypatch.setattr(Runner, "_execute", stop)
    monkeypatch.setattr("harness.run.runner._seal", lambda _: None)
    monkeypatch.setattr("harness.run.runner.reject_unknown_versions", lambda *_, **__: None)
    monkeypatch.setattr(
        "kafka_chaos.campaigns.shared.single_run.run_and_verify", lambda run, **_: run.execute()
    )

    def make(**flags):
        with pytest.raises(EnvironmentBroken, match=STARTED):
            Runner(run=ScenarioRun(scenario_of(flags)), seed=1, store=tmp_path / "runs").execute()
        return (tmp_path / "runs" / "latest").resolve()

    return make


def copied(run):
    return shutil.copytree(run, run.parent.parent / "downloaded" / run.name)


def edit(run, **settings):
    run_dir = RunDir.open(run)
    run_dir.update(settings=run_dir.meta()["settings"] | settings)


@pytest.mark.parametrize("words", REPEATING)
def test_a_copy_shows_its_commands_and_needs_trust(made, invoke, words):
    run = made(**APP, app_setup="echo one")
    copy = str(copied(run))

    code, _, err = invoke(*words.split(), copy)

    assert code == 2
    assert '"app": "cat"' in err
    assert '"app_setup": "echo one"' in err
    assert "add --trust" in err
    for accepted in ([str(run)], [copy, "--trust"]):
        err = invoke(*words.split(), *accepted)[2]
        assert "--trust" not in err
        assert STARTED in err or "verdict" in err


@pytest.mark.parametrize(("answer", "starts"), [("y\n", True), ("\n", False)])
def test_a_terminal_is_asked(made, invoke, monkeypatch, answer, starts):
    terminal = io.StringIO(answer)
    terminal.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", terminal)

    err = invoke("run", "--again", str(copied(made(**APP))))[2]

    assert '"app": "cat"' in err
    assert (STARTED in err) == starts


def test_a_run_of_another_user_is_not_ones_own(made, invoke, monkeypatch, tmp_path):
    run = made(**APP)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "other"))

    assert "add --trust" in invoke("run", "--again", str(run))[2]


def test_a_copy_without_commands_needs_no_trust(made, invoke):
    run = made(faults="broker_kill,crash_at,upgrade(4.4.0)", kafka="4.3.1", client="java")

    assert STARTED in invoke("run", "--again", str(copied(run)))[2]


@pytest.mark.parametrize(
    "settings",
    [
        {"client_cmd": "planted"},
        {"client": " command : planted"},
        {"client": "kafkajs:./planted"},
        {"faults": {"faults": ["Own-Command(planted, true, true)"]}},
        {"faults": {"dense_faults": ["own_command(true, HEALS=planted, sees=true)"]}},
        {"steps": [{"fault": "own_command(true, true, planted)", "target": "random", "hold_s": 1}]},
        {"cluster": {"compose": "planted.yaml"}},
        {"cluster": {"image": "planted"}},
        {"cluster": {"bootstrap": "planted.invalid:9092"}},
        {"cluster": {"upgrade_to": "./planted"}},
    ],
)
def test_settings_that_were_added_to_ones_own_run_are_shown(made, invoke, settings):
    edit(run := made(), **settings)

    code, _, err = invoke("run", "--again", str(run))

    assert code == 2
    assert "planted" in err.partition("add --trust")[0]
    assert "add --trust" in err


@pytest.mark.parametrize("flag", ["--again", "--plan"])
def test_a_command_that_was_added_to_the_plan_is_shown_escaped(made, invoke, flag):
    file = (run := made()) / "plan.json"
    plan = json.loads(file.read_text())
    commands = {"breaks": "planted\x1b[2K\r", "heals": "true", "sees": "true"}
    plan["steps"][0]["fault"] = {"name": "own_command", "parameters": commands}
    file.write_text(json.dumps(plan))

    err = invoke("run", flag, str(run if flag == "--again" else file))[2]

    assert r"planted\u001b[2K\r" in err
    assert "add --trust" in err


def test_validate_does_not_start_a_stored_client(made, invoke, tmp_path):
    code, _, err = invoke("validate", "--again", str(made(client_cmd="touch executed")))

    assert code == 0
    assert "touch executed" in err
    assert not (tmp_path / "executed").exists()


def test_validate_does_not_load_a_stored_function(made, invoke, tmp_path):
    run = made(**APP, app_expect="SELECT key FROM in", app_actual="SELECT key FROM out")
    pickled = base64.b64encode(b"cos\nmkdir\n(Vexecuted\ntR.").decode()
    program = RunDir.open(run).meta()["settings"]["program"]
    edit(run, program=program | {"app_record": f"pickled function:{pickled}"})

    err = invoke("validate", "--again", str(run))[2]

    assert not (tmp_path / "executed").exists()
    assert "Not checked: the stored app_record function" in err


@pytest.mark.parametrize("words", [*REPEATING, "validate --again", "plan --again"])
def test_the_context_is_never_taken_from_the_folder(made, invoke, monkeypatch, words):
    run = made(**discovered(monkeypatch))
    monkeypatch.setattr("harness.cluster.kubernetes.connect.discover_once", None)

    code, _, err = invoke(*words.split(), str(run))

    assert code == 2
    assert "needs --context" in err


def test_the_printed_command_has_the_consent_that_the_folder_does_not_give(
    made, invoke, monkeypatch
):
    run = made(**discovered(monkeypatch), allow_other_topics="on")

    def cluster_after(*words):
        assert STARTED in invoke(*words)[2]
        cluster = RunDir.open(run.parent / "latest").meta()["settings"]["cluster"]
        return cluster["kube_context"], cluster["allow_other_topics"]

    assert cluster_after(*RunDir.open(run).meta()["command"].split()[1:]) == ("staging", True)
    assert cluster_after("run", "--again", str(run), "--context", "test") == ("test", False)


def test_a_resumed_search_takes_no_command_from_its_folder(made, invoke, tmp_path, monkeypatch):
    def stop(*_):
        raise EnvironmentBroken(STARTED)

    monkeypatch.setattr("kafka_chaos.campaigns.search.campaign.run_campaign", stop)
    monkeypatch.setattr("kafka_chaos.cli.search._failed_checks", lambda *_: ())
    monkeypatch.setattr("harness.provision.versions.reject_unknown_versions", lambda *_, **__: None)
    words = ["search", "--seed", "1", "--client-cmd", "mine", "--settings", "fixed", "--resume"]
    assert STARTED in invoke(*words[:-1])[2]
    (folder,) = (tmp_path / "runs").glob("*-search-*")

    def resumed_with(command):
        settings = {"number": 1, "seed": 1, "flags": {"client_cmd": command}}
        (folder / "made.jsonl").write_text(json.dumps({"settings": settings, "run": "x"}) + "\n")
        return invoke(*words)[2]

    assert STARTED in resumed_with("mine")
    assert '"planted", which you did not give' in resumed_with("planted")


PLANTED = Step(at_s=1, fault=OwnCommand("planted", "x", "y"), target=AllBrokers(), hold_s=1)


@pytest.mark.parametrize(
    "planted",
    [
        {"choices": [["app_command", "planted"]]},
        {"steps": [step_json(PLANTED)]},
    ],
)
def test_resumed_lanes_take_no_command_from_their_folder(invoke, tmp_path, monkeypatch, planted):
    def stop(*_, **__):
        raise EnvironmentBroken(STARTED)

    monkeypatch.setattr("kafka_chaos.campaigns.lanes.campaign.ensure_client", stop)
    monkeypatch.setattr(
        "kafka_chaos.campaigns.lanes.campaign.reject_unknown_versions", lambda *_, **__: 0
    )
    words = ["search", "--seed", "1", "--client-cmd", "mine", "--resume"]
    assert STARTED in invoke(*words[:-1])[2]
    (folder,) = (tmp_path / "runs").glob("*-search-*")

    def resumed_with(**changes):
        design = {"workload": "send_poll", "choices": [], "steps": [], **changes}
        result = ScenarioResult(
            settings={"number": 1, "seed": 1, "design": design}, verdict=Verdict.VALID, reasons=()
        )
        (folder / "runs.jsonl").write_text(json.dumps(result.document()) + "\n")
        return invoke(*words)[2]

    assert STARTED in resumed_with()
    assert "which you did not give" in resumed_with(**planted)


def test_every_setting_with_free_text_needs_consent_or_is_known_to_be_harmless():
    texts = {
        each.field
        for each in all_settings()
        if each.type is str or each.syntax in ("files", "names")
    }
    faults = (FAULTS[name] for name in FAULTS if FAULTS.is_built_in(FAULTS[name]))
    texts |= {
        each.name for kind in faults for each in fields(kind) if each.type in (str, str | None)
    }

    def of_any(name):
        return RunSettings(cluster=Section({name: "command:/x"}))

    unasked = {name for name in texts if not needing_consent(of_any(name))}

    assert unasked - {*_OF_FAULTS} == {
        "agent_namespace",
        "api",
        "build",
        "chain",
        "kafka",
        "name",
        "only",
        "point",
        "service",
        "topic",
        "until",
        "value",
        "without",
        "workload_name",
        "mirror_maker",
    }
