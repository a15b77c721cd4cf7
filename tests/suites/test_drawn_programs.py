"""A real program with the switches of the simulated one, so that the model stays true."""

import json
import os
import shlex
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path

import psutil
import pytest

from harness.core.wait import occurs, pause
from tests.drawn_programs import draw
from tests.suites.commands import CLI

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.program]

PROGRAM = Path(__file__).with_name("programs") / "switched.py"
SEEDS = os.environ.get("DRAWN_PROGRAMS", ",".join(map(str, range(16))))
AT_ONCE = 4
"""The runs mostly wait for commits, and each has a single broker."""
ONE_BROKER = ("--brokers", "1", "--replication-factor", "1", "--min-isr", "1")
MODULES = {"observer": "workloads.clients.app_observer", "producer": "workloads.clients.producer"}


def freeze_client(run, console, switches):
    """Stop a client of the run for good, during the first case after the baseline."""

    def has_begun():
        return run.poll() is not None or " of cases left" in console.read_text()

    occurs(has_begun, timeout_s=1800, interval_s=0.5, what="the first case")
    pause(switches.stalls_after_s)
    for child in psutil.Process(run.pid).children() if run.poll() is None else ():
        if MODULES[switches.stalls] in child.cmdline():
            child.send_signal(signal.SIGSTOP)


def exit_code_of(switches, store):
    store.mkdir()
    console = store / "console.log"
    program = shlex.join([sys.executable, str(PROGRAM), json.dumps(asdict(switches))])
    words = (
        "run",
        "--app",
        program,
        "--app-input",
        "in",
        "--app-output",
        "out",
        *ONE_BROKER,
        "--app-instances",
        str(switches.instances),
        "--app-cases",
        ",".join(switches.cases),
        "--seed",
        "1",
        "--store",
        store,
    )
    with console.open("w") as log, subprocess.Popen([*CLI, *words], stdout=log, stderr=log) as run:
        if switches.stalls:
            freeze_client(run, console, switches)
    if switches.stalls and not switches.bug:
        assert f"own {switches.stalls} has stopped, and is replaced" in console.read_text(), console
    return run.returncode


@pytest.mark.timeout(5400)
def test_a_program_is_invalid_if_it_has_a_bug_and_otherwise_valid(tmp_path):
    # The longest runs begin first.
    seeds = sorted(map(int, SEEDS.split(",")), key=lambda seed: -draw(seed).commit_s)
    drawn = {f"{seed}-{draw(seed)}": draw(seed) for seed in seeds}

    with ThreadPoolExecutor(AT_ONCE) as executor:
        codes = list(executor.map(exit_code_of, drawn.values(), map(tmp_path.joinpath, drawn)))

    assert dict(zip(drawn, codes, strict=True)) == {n: int(bool(s.bug)) for n, s in drawn.items()}
