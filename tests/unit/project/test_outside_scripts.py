"""The example scripts, run against a local process that looks like a broker.

See docs/reference/clusters.md.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import textwrap

import psutil
import pytest

from tests.documented import ROOT

PAGE = ROOT / "docs/reference/clusters.md"

pytestmark = pytest.mark.skipif(not shutil.which("pgrep"), reason="needs procps")


def documented(name):
    script = re.search(rf"    #!/bin/sh\n    # {name}\b.*\n(?:    .+\n)+", PAGE.read_text())
    return textwrap.dedent(script[0])


def idle(program, *arguments, group):
    command = [program, "-c", "import signal; signal.pause()", *arguments]
    return subprocess.Popen(command, executable=sys.executable, process_group=group)


def is_stopped(process):
    return psutil.Process(process.pid).status() == psutil.STATUS_STOPPED


@pytest.fixture
def processes():
    """A broker, and a process that only mentions Kafka's main class, in a new process group."""
    broker = idle("/usr/bin/java", "kafka.Kafka", "server.properties", group=0)
    bystander = idle("grep", "kafka.Kafka", "server.log", group=broker.pid)
    yield broker, bystander
    os.killpg(broker.pid, signal.SIGKILL)
    broker.wait()
    bystander.wait()


def test_the_scripts_freeze_and_resume_the_broker_and_nothing_else(tmp_path, processes):
    broker, bystander = processes
    # Only these programs are on the PATH, and pgrep sees only the test's process group, so a real
    # broker on this machine is never signalled.
    programs = {
        "ssh": '/bin/sh -c "$2"',
        "pgrep": f'exec {shutil.which("pgrep")} -g {broker.pid} "$@"',
        **{name: f'exec {shutil.which(name)} "$@"' for name in ("ps", "grep")},
    }
    for name, command in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{command}\n")
        (tmp_path / name).chmod(0o755)

    def exit_code(name):
        (tmp_path / name).write_text(documented(name))
        return subprocess.run(
            ["/bin/sh", tmp_path / name, "1"],
            env={"PATH": str(tmp_path)},
            process_group=broker.pid,
            timeout=30,
            check=False,
        ).returncode

    assert exit_code("look.sh") == 1
    assert exit_code("break.sh") == 0
    os.waitid(os.P_PID, broker.pid, os.WSTOPPED)
    assert exit_code("look.sh") == 0
    assert not is_stopped(bystander)
    assert exit_code("heal.sh") == 0
    assert exit_code("look.sh") == 1
