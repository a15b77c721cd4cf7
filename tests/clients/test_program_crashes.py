"""A crash of a program is journaled, and an exit that it has chosen is not."""

import shutil
import subprocess
import sys

import pytest

from harness.core.wait import wait_until
from harness.processes.crashes import crash_of
from harness.run.app.command_runtime import CommandRuntime
from harness.run.app.instances import InstanceSet

GO = """package main
import ("errors"; "os"; "sync"; "runtime/debug"; "fmt")
func dereference() { var p *int; println(*p) }
func main() {
    switch os.Args[1] {
    case "nil": dereference()
    case "group": new(sync.WaitGroup).Done()
    case "channel": c := make(chan int); close(c); c <- 1
    case "chosen": panic(errors.New("the write failed"))
    case "recovered":
        defer func() { fmt.Printf("panic: %v\\n%s", recover(), debug.Stack()); os.Exit(1) }()
        dereference()
    }
}"""


def crashes(folder, *commands):
    """Run the commands as the starts of one instance, and return the `crash` of each exit."""
    events, script = [], folder / "start.sh"
    variables = {"APP_STATE_ROOT": str(folder)}
    runtime = CommandRuntime(f"cd {folder}; ulimit -c 0; . {script}", variables, folder)
    instances = InstanceSet(runtime, events.append, print)
    try:
        for command in commands:
            script.write_text(command)
            instances.start(0)
            wait_until(lambda: instances.state(0) == "exited", timeout_s=60, what="its exit")
    finally:
        runtime.close()
    found = [event.crash for event in events if event.event == "exited"]
    assert instances.crashes == sum(map(bool, found))
    return found


def python(code):
    return f"{sys.executable} -c 'import ctypes, os; {code}'"


def test_a_memory_fault_and_a_failed_assertion_are_crashes(tmp_path):
    assertion = python('getattr(ctypes.CDLL(None), "__assert_fail")(b"n > 0", b"q.c", 7, b"pop")')

    fault, failed = crashes(tmp_path, python("ctypes.string_at(0)"), assertion)

    assert fault == "SIGSEGV"
    assert failed.endswith("q.c:7: pop: Assertion `n > 0' failed.")


def test_an_exit_that_a_program_chooses_is_no_crash(tmp_path):
    chosen = [python(code) for code in ("1 / 0", "os._exit(2)", "os.abort()")]

    assert crashes(tmp_path, *chosen) == [None] * 3


@pytest.mark.parametrize(
    ("exit_code", "output", "is_crash"),
    [
        (2, "SIGSEGV: segmentation violation\nPC=0x7f m=3\nsignal arrived during cgo\n", True),
        (134, "Assertion failed: n > 0 (q.c: pop: 7)\n", True),
        (139, "A write failed.\n", True),
        (139, "Unhandled exception. ProduceException\n   at Main()\n", False),
        (139, "terminate called after throwing an instance of 'error'\n", False),
        (139, "Unhandled exception, ignored\nFatal Python error: Segmentation fault\n", True),
    ],
    ids=["cgo", "musl", "fault", "dotnet-in-a-container", "c++-in-a-container", "reported"],
)
def test_the_last_output_tells_a_crash_from_an_abort(exit_code, output, is_crash):
    assert bool(crash_of(exit_code, output, is_first_process=True)) is is_crash


@pytest.mark.parametrize("line", ["Unhandled exception in a handler", "cache: out of memory"])
def test_no_log_line_excuses_a_memory_fault_outside_a_container(tmp_path, line):
    assert crashes(tmp_path, f"echo {line}; kill -SEGV $$") == ["SIGSEGV"]


@pytest.mark.parametrize(
    "line",
    [
        "munmap_chunk(): invalid pointer",
        "malloc_consolidate(): invalid chunk size",
        "tcache_thread_shutdown(): unaligned tcache chunk detected",
        "*** stack smashing detected ***: terminated",
        "*** buffer overflow detected ***: terminated",
        "Fatal glibc error: malloc.c:2599 (sysmalloc): assertion failed: (old_top == 0)",
    ],
)
def test_an_abort_by_the_c_library_is_a_crash(line):
    assert crash_of(134, f"{line}\n")
    assert crash_of(139, f"Unhandled exception, ignored\n{line}\n", is_first_process=True)


@pytest.mark.parametrize(
    ("handler", "stop", "ends"),
    [
        ("ctypes.string_at(0)", "close", (139, "SIGSEGV")),
        ("ctypes.string_at(0)", "restart", (137, None)),
        ("os._exit(0)", "close", (0, None)),
        ("os.abort()", "close", (134, None)),
    ],
)
@pytest.mark.parametrize("wrapper", ["{}; true", "bash -c '{}; true'; true"], ids=["sh", "nested"])
def test_a_stop_shows_how_the_program_behind_a_shell_ended(tmp_path, wrapper, handler, stop, ends):
    (tmp_path / "app.py").write_text(
        f"import ctypes, os, signal, time\nsignal.signal(signal.SIGTERM, lambda *_: {handler})\n"
        "open('ready', 'w').close()\ntime.sleep(600)"
    )
    command = f"cd {tmp_path}; ulimit -c 0; " + wrapper.format(f"{sys.executable} app.py")
    events, runtime = [], CommandRuntime(command, {"APP_STATE_ROOT": str(tmp_path)}, tmp_path)
    instances = InstanceSet(runtime, events.append, print)
    try:
        instances.start(0)
        wait_until((tmp_path / "ready").is_file, timeout_s=60, what="the program")
        getattr(instances, stop)()
    finally:
        runtime.close()

    assert [(each.exit_code, each.crash) for each in events if each.event == "exited"] == [ends]


def test_the_signal_that_saves_the_stacks_is_no_crash(tmp_path):
    command = "exec " + python(f'open("{tmp_path}/ready", "w"); __import__("time").sleep(600)')
    events, runtime = [], CommandRuntime(command, {"APP_STATE_ROOT": str(tmp_path)}, tmp_path)
    instances = InstanceSet(runtime, events.append, print)
    try:
        instances.start(0)
        wait_until((tmp_path / "ready").is_file, timeout_s=60, what="the program")
        instances.restart(stacks="hang.stacks")
    finally:
        runtime.close()

    exits = [(each.exit_code, each.crash) for each in events if each.event == "exited"]
    assert exits == [(132, None)]


def test_the_log_of_an_earlier_start_is_no_evidence(tmp_path):
    logged = "printf 'panic: sync: negative WaitGroup counter\\n\\ngoroutine 1 [running]:\\n'"

    first, second = crashes(tmp_path, f"{logged}; exit 2", "exit 2")

    assert (first, second) == ("panic: sync: negative WaitGroup counter", None)


@pytest.mark.nightly
@pytest.mark.skipif(not shutil.which("go"), reason="needs Go")
def test_only_the_panics_of_the_go_runtime_are_crashes(tmp_path):
    (tmp_path / "main.go").write_text(GO)
    subprocess.run(["go", "build", "-o", "main", "main.go"], cwd=tmp_path, check=True)
    commands = [f"./main {each}" for each in ("nil", "group", "channel", "chosen", "recovered")]

    assert crashes(tmp_path, *commands, "go run main.go channel") == [
        "panic: runtime error: invalid memory address or nil pointer dereference",
        "panic: sync: negative WaitGroup counter",
        "panic: send on closed channel",
        None,
        None,
        "panic: send on closed channel",
    ]
