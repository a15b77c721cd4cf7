"""The console: one clock, one number format, safe log messages and grouped help."""

import logging
import re
import threading
from types import SimpleNamespace

import pytest
from typer.main import get_command
from typer.testing import CliRunner

from harness.journals.run_dir import RunDir
from harness.run.context import Phases, RunContext
from kafka_chaos.cli import console
from kafka_chaos.cli.main import app


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now_s=100)
    fake = SimpleNamespace(monotonic=lambda: clock.now_s, monotonic_ns=lambda: clock.now_s * 10**9)
    monkeypatch.setattr("kafka_chaos.cli.console.time", fake)
    monkeypatch.setattr("harness.run.context.time", fake)
    return clock


def test_console_times_count_from_the_origin_in_run_json(tmp_path, clock, capsys):
    run_dir = RunDir.create(tmp_path, scenario="mixed", seed=1)
    with console.live_progress() as progress:
        context = RunContext(
            cluster=None,
            run_dir=run_dir,
            run_id="0",
            seed=1,
            topics=(),
            phase=Phases(run_dir, progress),
            progress=progress,
            stop=threading.Event(),
        )
        progress.phase("start")
        clock.now_s = 119
        progress.say("brokers are up")
        context.start_clock()
        clock.now_s = 126
        progress.say("fault 1")
        progress.phase("start")
    assert run_dir.meta()["origin_ns"] == 119 * 10**9
    assert capsys.readouterr().err.splitlines() == [
        "           — starting the cluster",
        "           brokers are up",
        "    0.0 s  load started; times are seconds since this point, as in the report",
        "    7.0 s  fault 1",
        "           — starting the cluster",
    ]


def test_counters_have_commas(clock, capsys):
    with console.live_progress() as progress:
        clock.now_s += 10
        progress.counts({"ok": 4602, "fail": 1000, "polled": 1234567})
    assert capsys.readouterr().err.strip() == "4,602 acknowledged · 1,000 failed · 1,234,567 polled"


def test_live_progress_reports_long_waits():
    with console.live_progress():
        assert "long waits" in [thread.name for thread in threading.enumerate()]


def test_log_messages_have_no_control_characters_and_no_wall_clock(monkeypatch, capsys):
    monkeypatch.setattr(logging.root, "handlers", [])
    monkeypatch.setattr(logging.root, "level", logging.root.level)
    console.configure_logging("warning")
    text = "a\x1b[2Jb\x9b\u202ec"
    logging.getLogger("test").error("topic %s\nnext", text, exc_info=ValueError(text))
    printed = capsys.readouterr().err
    assert "topic a\ufffd[2Jb\ufffd\ufffdc next" in printed
    assert "ValueError: a\ufffd[2Jb\ufffd\ufffdc" in printed
    assert printed.startswith("ERROR")


def test_help_groups_every_command_by_task():
    text = CliRunner().invoke(app, ["--help"], env={"NO_COLOR": "1"}).output
    text = re.sub(r"\x1b\[[0-9;]*m", "", text)
    groups = {
        title: re.findall(r"^│ ([a-z]+) ", body, re.MULTILINE)
        for title, body in re.findall(r"╭─ (.+?) ─+╮(.+?)╰", text, re.DOTALL)
        if title != "Options"
    }
    assert list(groups.items()) == [
        ("Run one experiment", ["run", "plan", "validate", "up"]),
        ("Analyse results", ["verify", "report", "compare", "shrink", "bisect"]),
        ("Run many experiments", ["matrix", "search", "nightly", "claims"]),
        ("Manage stored runs", ["index", "prune", "archive"]),
        ("Set up and clean up", ["init", "doctor", "heal", "clean"]),
        ("Explore the tool", ["list", "bench"]),
    ]
    assert {name for names in groups.values() for name in names} == set(get_command(app).commands)


def test_a_long_table_has_the_columns_of_a_short_one(capsys):
    def lines(count):
        console.print_table(["", "fault"], [["17", "[red]kill"]] * count, to_stdout=True)
        return capsys.readouterr().out.splitlines()

    short, long = lines(2), lines(501)

    assert (long[:3], len(long)) == (short, 502)


def test_a_flag_that_lacks_its_first_word_is_suggested(invoke):
    code, _, err = invoke("plan", "--partitions", "4")

    assert code == 2
    assert "--topic-partitions" in err
