"""Programs that take too long are ended, and so are their children."""

import os
import signal
import stat
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psutil
import pytest

from harness.cluster.docker.containers import Compose
from harness.core.errors import ClusterBroken, EnvironmentBroken
from harness.core.wait import wait_until
from harness.provision import programs
from harness.provision.programs import in_parallel, run
from kafka_chaos.cli.process import stoppable


def slow_program(folder: Path) -> Path:
    """Return a program that leaves its work to a child, as `docker compose` does."""
    program = folder / "docker"
    program.write_text(f"#!/bin/sh\nsleep 300 &\necho $! > {folder}/child\nwait\n")
    program.chmod(program.stat().st_mode | stat.S_IEXEC)
    return program


def assert_no_child(folder: Path) -> None:
    pid = int((folder / "child").read_text())
    wait_until(lambda: not _is_alive(pid), timeout_s=30, what="the child to end", interval_s=0.01)


def _is_alive(pid: int) -> bool:
    try:
        # In a container without an init nobody may reap it.
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def test_a_program_that_takes_too_long_is_killed_with_its_children(tmp_path: Path) -> None:
    with pytest.raises(EnvironmentBroken, match=r"did not finish within 0\.3 s and was killed"):
        run([str(slow_program(tmp_path))], timeout_s=0.3)

    assert_no_child(tmp_path)


def test_compose_is_killed_at_its_timeout(tmp_path: Path) -> None:
    compose = Compose(
        tmp_path,
        compose_file_name="compose.yaml",
        pull=False,
        wait=False,
        limit_s=0.3,
        docker_command_path=str(slow_program(tmp_path)),
    )

    with pytest.raises(ClusterBroken, match="up --detach` did not finish within"):
        compose.start()

    assert_no_child(tmp_path)


def test_compose_errors_are_explained(tmp_path: Path) -> None:
    program = tmp_path / "docker"
    words = 'The container name "/kafka-1" is already in use by container 4f'
    program.write_text(f"#!/bin/sh\necho '{words}' >&2\nexit 1\n")
    program.chmod(0o755)
    compose = Compose(tmp_path, compose_file_name="c.yaml", docker_command_path=str(program))

    with pytest.raises(ClusterBroken, match="The container name kafka-1 in the Compose file"):
        compose.stop()


def test_a_programs_output_and_exit_code_are_returned(tmp_path: Path) -> None:
    done = run(["sh", "-c", "pwd; echo no >&2; exit 3"], timeout_s=30, folder=tmp_path)

    assert (done.returncode, done.stderr) == (3, "no\n")
    assert os.path.samefile(done.stdout.strip(), tmp_path)


def test_a_program_that_is_not_there_is_named() -> None:
    with pytest.raises(EnvironmentBroken, match="no-such-program is not installed"):
        run(["no-such-program"], timeout_s=1)


@pytest.fixture
def ctrl_c():
    """A process that a shell starts in the background ignores SIGINT."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    assert signal.signal(signal.SIGINT, before) is signal.default_int_handler


def interrupt_after_start(folder):
    """Send SIGINT to the calling thread once the slow program has started its child."""
    pid = folder / "child"
    wait_until(lambda: pid.exists() and pid.read_text(), timeout_s=30, what="the child to start")
    signal.raise_signal(signal.SIGINT)


def assert_is_interrupted(folder, *other_tasks):
    program, errors = slow_program(folder), []

    def task():
        try:
            run([str(program)], timeout_s=30)
        except (KeyboardInterrupt, EnvironmentBroken) as error:
            errors.append(type(error))

    with pytest.raises(KeyboardInterrupt):
        in_parallel([task, *other_tasks])

    assert errors == [KeyboardInterrupt]
    assert_no_child(folder)
    assert run(["true"], timeout_s=30).returncode == 0


@pytest.mark.usefixtures("ctrl_c")
def test_ctrl_c_kills_parallel_programs_even_if_it_does_not_wake_the_main_thread(tmp_path):
    assert_is_interrupted(tmp_path, lambda: interrupt_after_start(tmp_path))


@pytest.mark.usefixtures("ctrl_c")
def test_ctrl_c_kills_the_program_of_a_task_that_is_still_being_submitted(tmp_path, monkeypatch):
    submit = ThreadPoolExecutor.submit

    def interrupted_submit(executor, task):
        future = submit(executor, task)
        interrupt_after_start(tmp_path)
        return future

    monkeypatch.setattr(ThreadPoolExecutor, "submit", interrupted_submit)

    assert_is_interrupted(tmp_path)


@pytest.mark.usefixtures("ctrl_c")
def test_a_second_ctrl_c_right_after_the_first_still_kills_the_programs(tmp_path, monkeypatch):
    def interrupted_wait(*_, **__):
        wait_until(lambda: programs._running, timeout_s=30, what="the program to be registered")
        interrupt_after_start(tmp_path)
        signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(programs, "wait", interrupted_wait)

    assert_is_interrupted(tmp_path)


def test_a_signal_that_only_requests_a_stop_lets_parallel_programs_finish():
    command = ["sh", "-c", "kill -TERM $PPID; sleep 0.3; echo finished"]

    with stoppable() as stop:
        (result,) = in_parallel([lambda: run(command, timeout_s=30)])

    assert stop.is_set()
    assert result.stdout == "finished\n"


def test_a_parallel_task_can_run_parallel_tasks():
    assert in_parallel([lambda: in_parallel([lambda: 1, lambda: 2])]) == [[1, 2]]
