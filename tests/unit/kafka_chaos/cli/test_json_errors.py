"""With --json, a command that fails still prints exactly one document."""

import json
from pathlib import Path

import pytest
import typer

from harness.core.errors import HealFailed
from kafka_chaos.cli.main import app


def commands_with_json(words=(), command=None):
    command = command or typer.main.get_command(app)
    if any("--json" in parameter.opts for parameter in command.params):
        yield words
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from commands_with_json((*words, name), subcommand)


def failure(invoke, *words):
    """Return the document, after checking that --json changes neither exit code nor message."""
    code, out, err = invoke(*words, "--json")
    document = json.loads(out)
    assert document["exit_code"] == code
    assert invoke(*words)[:2] == (code, "")
    assert document["error"].split()[-1] in err
    return document


@pytest.mark.parametrize("command", list(commands_with_json()), ids=" ".join)
def test_every_command_reports_a_parser_error(invoke, command):
    document = failure(invoke, *command, "--no-such-flag")

    assert (document["exit_code"], document["error_type"]) == (2, "UsageError")
    assert document["verdict"] is None


def test_an_invalid_setting_is_reported(invoke):
    assert "broker_kil" in failure(invoke, "plan", "--faults", "broker_kil")["error"]


@pytest.mark.usefixtures("no_engine")
def test_a_missing_engine_is_reported(invoke):
    assert failure(invoke, "run", "--seed", "1")["exit_code"] == 4


def test_unreadable_evidence_is_unknown(invoke):
    Path("run").mkdir()
    Path("run/run.json").write_text("{")

    document = failure(invoke, "verify", "run")

    assert (document["exit_code"], document["verdict"]) == (3, "UNKNOWN")


@pytest.mark.parametrize(
    ("error", "code", "kind"),
    [
        (HealFailed("The partition is still active."), 5, "HealFailed"),
        (KeyboardInterrupt(), 130, "Interrupted"),
        (ZeroDivisionError("by zero"), 70, "InternalError"),
    ],
)
def test_a_run_that_is_cut_short_is_reported(invoke, monkeypatch, error, code, kind):
    def fail(*_, **__):
        raise error

    monkeypatch.setattr("kafka_chaos.campaigns.shared.single_run.run_and_verify", fail)

    document = failure(invoke, "run")

    assert (document["exit_code"], document["error_type"]) == (code, kind)
