"""A client that is killed because it does not finish leaves the stacks of its threads."""

import json
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.core.clients.library import ClientLibrary
from harness.core.wait import wait_until
from harness.core.workload import ClientSpec
from harness.journals.run_dir import RunDir
from harness.processes import stacks
from harness.provision.client_packages import ensure_client
from harness.provision.java_client import _FLAGS
from harness.run.client_process import ClientProcess, stop_all
from workloads.clients.foreign_pipe import Pipe

JAVA = """class Stuck { public static void main(String[] a) throws Exception {
    System.out.println("ready"); System.in.read(); } }"""
GO = """package main
import "os"
func main() { os.Stdout.WriteString("ready\\n"); os.Stdin.Read(make([]byte, 1)) }"""
NEVER_CLOSES = """
import faulthandler, json, signal, sys
faulthandler.register(signal.SIGQUIT)
def serve():
    for request in map(json.loads, sys.stdin):
        if request["op"] in sys.argv:
            print(json.dumps({"id": request["id"]}), flush=True)
serve()
"""


def needs(program: str) -> pytest.MarkDecorator:
    return pytest.mark.skipif(shutil.which(program) is None, reason=f"{program} is not installed")


@pytest.fixture
def without_gdb(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stacks.shutil, "which", lambda _: None)


def started(folder: Path, module: str) -> ClientProcess:
    settings = {"run_id": "0" * 16, "seed": 1, "process": 1, "bootstrap": "", "topic": "t"}
    return ClientProcess(
        ClientSpec(process=1, role="consumer", module=module, settings={}),
        settings | {"history": str(folder / "history")},
        RunDir.create(folder, scenario="short", seed=1),
    )


def stopped_while_stuck(folder: Path) -> tuple[str, str]:
    """Return the log and the native stacks of a stuck client, whose exit must be a plain kill."""
    client = started(folder, "tests.clients.stuck_client")
    try:
        wait_until(lambda: client.counts.get("blocked"), timeout_s=120, what="a blocked client")
    finally:
        (failure,) = stop_all([client], timeout_s=0.1)
    assert "did not end within 0.1 s and was killed" in failure
    assert (client.exit_code, client.was_killed) == (-signal.SIGKILL, True)
    return client.log_file.read_text(), client.log_file.with_suffix(".stacks").read_text()


@needs("gdb")
def test_a_stuck_client_leaves_its_python_and_native_stacks(tmp_path):
    log, native = stopped_while_stuck(tmp_path)

    assert "in block_for_ever" in log
    assert "in _read_stdin" in log
    if "ptrace: Operation not permitted" in native:
        pytest.skip("gdb may not attach on this machine")
    assert "pause ()" in native or "pause (...)" in native


@pytest.mark.usefixtures("without_gdb")
def test_a_missing_gdb_is_only_noted(tmp_path):
    log, native = stopped_while_stuck(tmp_path)

    assert "in block_for_ever" in log
    assert "No native stacks: gdb is not installed." in native


def test_a_gdb_that_hangs_is_only_noted(tmp_path, monkeypatch):
    (gdb := tmp_path / "gdb").write_text("#!/bin/sh\nexec sleep 60\n")
    gdb.chmod(0o755)
    monkeypatch.setattr(stacks.shutil, "which", lambda _: str(gdb))
    monkeypatch.setattr(stacks, "_GDB_S", 0.2)

    log, native = stopped_while_stuck(tmp_path)

    assert "in block_for_ever" in log
    assert "timed out" in native


@needs("javac")
@pytest.mark.usefixtures("without_gdb")
def test_the_thread_dump_of_a_java_adapter_is_in_the_log(tmp_path, monkeypatch):
    (source := tmp_path / "Stuck.java").write_text(JAVA)
    monkeypatch.setenv("STUCK_CHILD", json.dumps(["java", *_FLAGS, str(source)]))

    log, _ = stopped_while_stuck(tmp_path)

    assert "Full thread dump" in log
    assert "at Stuck.main" in log


@needs("go")
@pytest.mark.usefixtures("without_gdb")
def test_the_client_does_not_see_that_a_go_adapter_exits_after_its_dump(tmp_path, monkeypatch):
    (tmp_path / "stuck.go").write_text(GO)
    subprocess.run(["go", "build", "stuck.go"], cwd=tmp_path, check=True, timeout=300)
    monkeypatch.setenv("STUCK_CHILD", json.dumps([str(tmp_path / "stuck")]))

    log, _ = stopped_while_stuck(tmp_path)

    assert "main.main()" in log
    assert "the child has exited" not in log


def test_a_process_without_a_handler_gets_no_signal():
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        assert not stacks.request_dump(process.pid)

    assert process.returncode == 0


def test_a_client_that_finishes_leaves_no_stacks(tmp_path):
    client = started(tmp_path, "tests.unit.idle_client")

    assert stop_all([client], timeout_s=60) == []
    assert not client.log_file.with_suffix(".stacks").exists()


@pytest.mark.parametrize(("answered", "limit_s"), [(("open",), 0.2), (("open", "close"), 60)])
def test_an_adapter_prints_its_threads_only_if_close_does_not_return(tmp_path, answered, limit_s):
    command = [sys.executable, "-c", NEVER_CLOSES, *answered]

    with (tmp_path / "log").open("wb") as log:
        Pipe("consumer", {}, command=command, log=log).close(limit_s)

    assert ("in serve" in (tmp_path / "log").read_text()) is ("close" not in answered)


@needs("node")
@pytest.mark.nightly
def test_the_node_adapter_prints_its_event_loop_and_continues(tmp_path):
    command = ensure_client(ClientLibrary.parse("kafkajs:2.2.4"), say=print).command
    with (log := tmp_path / "log").open("wb") as stream:
        pipe = Pipe("none", {}, command=command, log=stream)

    printed = stacks.printed_on(signal.SIGQUIT, pipe._process.pid, log)

    assert "Node.js event loop" in printed
    assert "PATH" not in printed
    assert pipe.end_input(60)
    pipe.kill()
