"""Which changes repeat a run with --watch, and which commands it rejects."""

import sys

import pytest

from harness.core.errors import UsageError
from kafka_chaos.cli import main, program_files
from kafka_chaos.cli.program_files import ProgramFiles

APP = ["--app", "true", "--app-input", "in", "--app-output", "out"]


@pytest.mark.parametrize(
    ("name", "counts_during_run", "counts_afterwards"),
    [
        ("src/deep/billing.py", True, True),
        ("settings.yaml", True, True),
        ("target/app.jar", False, True),
        ("target/generated/Order.java", False, True),
        ("binary", False, True),
        ("state.json", False, True),
        ("output.log", False, False),
        ("runs/1/compose.yaml", False, False),
        (".venv/lib.py", False, False),
        ("node_modules/lib.js", False, False),
    ],
)
def test_which_changes_repeat_the_run(tmp_path, name, counts_during_run, counts_afterwards):
    (tmp_path / "binary").touch()
    files = ProgramFiles(f"{tmp_path}/binary --fast", [tmp_path], tmp_path / "runs")
    before, file = files.versions(), tmp_path / name

    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("changed")

    assert files.changed(before, files.versions()) == [file] * counts_during_run
    assert files.changed(before, before) == [file] * counts_afterwards


def test_a_folder_with_too_many_files_is_rejected(tmp_path, monkeypatch):
    monkeypatch.setattr(program_files, "_MAX_FILES", 0)
    (tmp_path / "a").touch()

    with pytest.raises(UsageError, match="run it in the program's own folder"):
        ProgramFiles("true", [tmp_path], tmp_path / "runs")


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ([], "add --app"),
        ([*APP, "--json"], "cannot be combined"),
        ([*APP, "--keep-cluster", "always"], "cannot be combined"),
        ([*APP, "--bootstrap", "127.0.0.1:1"], "cannot be used with --bootstrap"),
    ],
)
def test_a_wrong_command_starts_nothing(flags, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "argv", ["kafka-chaos", "run", "--watch", *flags])

    with pytest.raises(SystemExit, match="2"):
        main.main()

    assert message in capsys.readouterr().err
    assert not list(tmp_path.iterdir())
