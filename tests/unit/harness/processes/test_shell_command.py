"""No process of a user's command outlives it, or the harness."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from harness.core.wait import wait_until
from harness.processes.command import ShellCommand

DAEMON = "($DETACH sh -c 'echo $$ > pid.new; mv pid.new pid; exec sleep 600' &)"
"""Leaves its parent, and on Linux its session, and writes its pid to a file."""
WITHOUT_PROC = Path(__file__).parents[3] / "hosts" / "without_proc"


@pytest.fixture(autouse=True, params=["linux", "without-proc-and-prctl"])
def system(request, monkeypatch):
    if request.param != "linux":
        monkeypatch.setenv("PYTHONPATH", str(WITHOUT_PROC))
    elif sys.platform == "linux":
        monkeypatch.setenv("DETACH", "setsid")
    else:
        pytest.skip("only Linux has prctl")
    return request.param


def has_exited(pid):
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def daemon_in(folder):
    wait_until((folder / "pid").is_file, timeout_s=60, what="the daemon")
    return int((folder / "pid").read_text())


def await_exit(pid):
    wait_until(lambda: has_exited(pid), timeout_s=60, what="the daemon's end")


def test_closing_a_command_kills_even_its_daemons(tmp_path):
    command = ShellCommand(f"{DAEMON}; sleep 600", {}, cwd=str(tmp_path))
    daemon = daemon_in(tmp_path)
    assert daemon in command.states()

    command.close()

    assert has_exited(daemon)
    assert command.process.returncode == 128 + signal.SIGKILL


def test_a_command_that_exits_takes_its_daemons_with_it(tmp_path):
    text = f"{DAEMON}; until [ -e pid ]; do sleep 0.01; done; exit $STATUS"
    command = ShellCommand(text, {"STATUS": "3"}, cwd=str(tmp_path))

    assert command.process.wait(60) == 3
    assert has_exited(daemon_in(tmp_path))
    command.close()


@pytest.mark.parametrize("is_frozen", [False, True])
def test_sigkill_of_the_harness_kills_the_command(tmp_path, is_frozen):
    program = (
        "import sys; from harness.processes.command import ShellCommand; "
        "command = ShellCommand(sys.argv[1], {}, cwd=sys.argv[2]); sys.stdin.read()"
    )
    arguments = [sys.executable, "-c", program, f"{DAEMON}; sleep 600", tmp_path]
    with subprocess.Popen(arguments, stdin=subprocess.PIPE) as harness:
        daemon = daemon_in(tmp_path)
        if is_frozen:
            os.kill(daemon, signal.SIGSTOP)
        harness.kill()

    await_exit(daemon)


def test_after_sigterm_a_program_may_outlast_its_shell(tmp_path):
    program = "trap 'sleep 0.3; touch flushed; exit' TERM; echo 1 > pid; while :; do sleep 1; done"
    command = ShellCommand(f'sh -c "{program}"; true', {}, cwd=str(tmp_path))
    wait_until((tmp_path / "pid").is_file, timeout_s=60, what="the program")

    command.signal(signal.SIGTERM)

    command.process.wait(60)
    assert (tmp_path / "flushed").is_file()
    command.close()


def test_a_stopped_command_shows_it(tmp_path, system):
    has_both = "os.path.exists('/proc/1') == hasattr(ctypes.CDLL(None), 'prctl')"
    check = f"import ctypes, os; assert {has_both} == {system == 'linux'}"
    text = f'{sys.executable} -c "{check}" && {DAEMON}; sleep 600'
    command = ShellCommand(text, {}, cwd=str(tmp_path))
    daemon_in(tmp_path)

    def is_stopped():
        command.signal(signal.SIGSTOP)
        return set(command.states().values()) == {psutil.STATUS_STOPPED}

    assert wait_until(is_stopped, timeout_s=60, what="all of its processes to stop")
    command.close()
