"""A closed pipe or terminal stops a real process in order, with an exit code of its own."""

import json
import os
import signal
import subprocess
import sys

import pytest

from tests.documented import ROOT

RUN_WITHOUT_CLUSTER = """
import signal, sys
from kafka_chaos.campaigns.shared import early_spark, single_run
from harness.core.errors import HealFailed
from harness.run import runner
from kafka_chaos.__main__ import main

def execute(self, *_):
    while not self.stop.wait(0.02):
        self.progress.say("working")
    if is_hung_up_twice:
        signal.raise_signal(signal.SIGHUP)
    self.progress.say("healing")
    if "--keep-cluster" in sys.argv:
        raise HealFailed("A fault is still active.")

def verify(*_, **__):
    raise ConnectionResetError("The JVM has gone.")

is_hung_up_twice = sys.argv.pop() == "twice"
signal.signal(signal.SIGINT, signal.default_int_handler)
signal.signal(signal.SIGHUP, signal.SIG_DFL)
runner.Runner._execute, runner.reject_unknown_versions = execute, lambda *_, **__: None
early_spark.EarlySpark = lambda _: None
single_run.verify_and_report = verify
main()
"""


@pytest.fixture
def start(tmp_path):
    def start(*words, **streams):
        variables = {"PYTHONPATH": str(ROOT), "XDG_STATE_HOME": str(tmp_path)}
        command = [sys.executable, *words]
        return subprocess.Popen(command, cwd=tmp_path, env=os.environ | variables, **streams)

    return start


def await_work(stream):
    assert any(b"working" in line for line in stream)


def stored_run(folder):
    return json.loads((folder / "runs" / "latest" / "run.json").read_text())


@pytest.mark.parametrize(
    ("words", "closed"),
    [("validate mixed", "stderr"), ("list faults", "stdout"), ("--help", "stdout")],
)
def test_a_closed_pipe_is_exit_code_141(words, closed, start):
    reader, writer = os.pipe()
    os.close(reader)
    streams = {"stderr": subprocess.PIPE, closed: writer}

    with start("-m", "kafka_chaos", *words.split(), **streams) as process:
        os.close(writer)
        _, err = process.communicate()

    assert process.returncode == 141
    if closed == "stdout":
        assert err == b"The command was stopped, because the reader of its output has exited.\n"


@pytest.mark.parametrize(("flags", "code"), [((), 141), (("--keep-cluster", "failed"), 5)])
def test_a_run_whose_reader_exits_is_sealed_with_the_reason(flags, code, start, tmp_path):
    with start("-c", RUN_WITHOUT_CLUSTER, "run", *flags, "once", stderr=subprocess.PIPE) as process:
        await_work(process.stderr)
        process.stderr.close()

    assert process.returncode == code
    assert "the reader of its output has exited" in stored_run(tmp_path)["reasons"][-1]


def test_a_closed_terminal_stops_a_run_even_if_its_signal_comes_twice(start, tmp_path):
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with start("-c", RUN_WITHOUT_CLUSTER, "run", "--json", "twice", **streams) as process:
        await_work(process.stderr)
        process.send_signal(signal.SIGHUP)
        out, err = process.communicate()

    assert process.returncode == json.loads(out)["exit_code"] == 129
    assert b"healing" in err
    assert b"Traceback" not in err
    assert "terminal was closed" in stored_run(tmp_path)["reasons"][-1]


def test_a_run_writes_on_to_a_terminal_that_is_gone(start, tmp_path):
    outer, inner = os.openpty()
    with start("-c", RUN_WITHOUT_CLUSTER, "run", "once", stdout=inner, stderr=inner) as process:
        os.close(inner)
        with open(outer, "rb") as terminal:
            await_work(terminal)
        process.send_signal(signal.SIGHUP)

    assert process.returncode == 129
    assert stored_run(tmp_path)["stopped"]
