"""A hung program leaves its stacks, and gets no chance to shut down."""

import shutil
import subprocess
import sys

import pytest

from harness.core.wait import wait_until
from harness.run.app.command_runtime import CommandRuntime, log_file
from harness.run.app.instances import InstanceSet

PYTHON = """
import signal, threading
for number in (signal.SIGQUIT, signal.SIGTERM):
    signal.signal(number, lambda *_: print("reacted"))
def block_for_ever():
    print("ready")
    threading.Event().wait()
block_for_ever()
"""
GO = """package main
import ("os"; "os/signal"; "syscall")
func main() {
    signals := make(chan os.Signal, 1)
    signal.Notify(signals, syscall.SIGQUIT, syscall.SIGTERM)
    println("ready"); <-signals; println("reacted")
}"""
JAVA = """class Hung { public static void main(String[] a) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> System.out.println("reacted")));
    System.out.println("ready"); Thread.sleep(600_000); } }"""
NODE = """process.on('SIGQUIT', () => console.log('reacted'))
console.log('ready'); setInterval(() => {}, 1000)"""


def restarted(folder, command):
    """Return the saved stacks. Neither the program nor its shell may have reacted."""
    (app := folder / "app").mkdir()
    runtime = CommandRuntime(f"cd {folder}; {command}; echo reacted", {"APP_STATE_ROOT": "."}, app)
    runtime._state_folder = lambda _: folder
    instances, log = InstanceSet(runtime, lambda _: None, print), log_file(app, 0)
    try:
        instances.start(0)
        wait_until(lambda: "ready" in log.read_text(), timeout_s=120, what="the program")
        instances.restart(stacks="hang-1.stacks")
        assert (instances.starts(0), instances.unexpected_exits) == (2, [])
    finally:
        runtime.close()
    assert "reacted" not in log.read_text().splitlines()
    assert not list(folder.glob("core*"))
    return (app / "hang-1.stacks").read_text()


def test_a_python_program_prints_its_threads(tmp_path):
    (tmp_path / "hung.py").write_text(PYTHON)

    assert "in block_for_ever" in restarted(tmp_path, f"{sys.executable} hung.py")


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("tool", "file", "source", "command", "expected"),
    [
        ("go", "hung.go", GO, "./hung", "main.main()"),
        ("javac", "Hung.java", JAVA, "java Hung.java", "at Hung.main"),
        ("node", "hung.js", NODE, "node hung.js", "(node"),
    ],
    ids=["go", "java", "node"],
)
def test_the_stacks_of_other_runtimes_are_saved(tmp_path, tool, file, source, command, expected):
    if shutil.which(tool) is None:
        pytest.skip(f"{tool} is not installed")
    (tmp_path / file).write_text(source)
    if tool == "go":
        subprocess.run(["go", "build", file], cwd=tmp_path, check=True, timeout=300)

    assert expected in restarted(tmp_path, command)


@pytest.mark.nightly
def test_no_stacks_are_printed_into_a_pipe_of_the_program(tmp_path):
    (tmp_path / "hung.py").write_text(PYTHON)

    stacks = restarted(tmp_path, f"{sys.executable} hung.py 2>&1 | cat")

    assert "(python" in stacks
    assert "Fatal Python error" not in stacks
