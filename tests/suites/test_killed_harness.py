"""SIGKILL of the harness at seeded moments of a run."""

import json
import os
import random
import subprocess
from contextlib import closing, suppress

import docker
import psutil
import pytest

from harness.cluster.container_agent import ContainerAgent
from harness.cluster.docker.cleanup import AGENT_LABEL
from harness.core.verdict import Verdict
from harness.core.wait import occurs, pause, wait_until
from tests.suites.commands import BILLING, CLI, TOPICS, execute
from tests.suites.leftovers import labels_of, left_behind
from tests.suites.witnesses import java_states

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

OF_KAFKA = (
    "--brokers",
    "3",
    "--faults",
    "broker_kill,broker_pause,partition",
    "--duration",
    "20s",
    "--hold",
    "4s-5s",
    "--gap",
    "1s",
)
OF_PROGRAM = ("--app", BILLING, *TOPICS, "--app-cases", "frozen,leader-deposed")
NEXT_RUN = ("--app", BILLING, *TOPICS, "--app-cases", "kill-before-produce")
# The harness is killed at a random time within this many seconds after it prints the text.
START, LOAD, FAULT = ("— starting the cluster", 6), ("load started", 3), ("fault 1: ", 4)
RECOVERY, READ = ("— waiting for full in-sync", 2), ("— reading every partition", 0.5)
COPY, VERIFY = ("— collecting logs", 0.5), ("— verifying", 2)
FIRST_CASE, SECOND_CASE = ("case 1 of", 4), ("case 2 of", 4)
MOMENTS = [
    *((OF_KAFKA, each) for each in (*[START] * 3, LOAD, *[FAULT] * 6, RECOVERY, READ, COPY)),
    *((OF_KAFKA, each) for each in (VERIFY, VERIFY)),
    *((OF_PROGRAM, each) for each in (LOAD, FIRST_CASE, SECOND_CASE, RECOVERY, COPY)),
]


def kill_run(flags, text, delay_s):
    """Return the processes that the harness had started."""
    environment = {**os.environ, "CI": "1"}
    with subprocess.Popen(
        [*CLI, "run", *flags], stderr=subprocess.PIPE, text=True, env=environment
    ) as harness:
        try:
            assert any(text in line for line in harness.stderr), f"{text!r} was not printed"
            pause(delay_s)
            assert harness.poll() is None
            return psutil.Process(harness.pid).children(recursive=True)
        finally:
            harness.kill()


def survivors(processes):
    commands = []
    for process in processes:
        with suppress(psutil.NoSuchProcess):
            if process.is_running() and process.status() != psutil.STATUS_ZOMBIE:
                commands.append(process.cmdline())
    return commands


def await_healed(run):
    with closing(docker.from_env()) as engine:
        containers = engine.containers.list(filters={"label": labels_of(run)})
        (agent,) = (each for each in containers if AGENT_LABEL in each.labels)
        brokers = [each for each in containers if each is not agent]

        def is_healed(broker):
            pid = str(broker.attrs["State"]["Pid"])
            rules = b"".join(client.stream(["nsenter", "-t", pid, "-n", "iptables", "-S"]))
            return java_states(broker.name) == ["S"] and b"DROP" not in rules

        with closing(ContainerAgent(agent)) as client:
            wait_until(
                lambda: all(map(is_healed, brokers)),
                timeout_s=300,
                interval_s=1,
                what="the leases to heal the faults",
            )
        assert len(brokers) == 3


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(seed, marks=[pytest.mark.program] if flags == OF_PROGRAM else [])
        for seed, (flags, _) in enumerate(MOMENTS)
    ],
)
def test_a_killed_run_heals_leaves_nothing_and_is_not_falsely_valid(seed, tmp_path):
    flags, moment = MOMENTS[seed]
    flags += ("--seed", str(seed), "--store", str(tmp_path))

    children = kill_run(flags, moment[0], random.Random(seed).uniform(0, moment[1]))

    run = (tmp_path / "latest").resolve()
    try:
        occurs(lambda: not survivors(children), timeout_s=90, what="the harness's children to exit")
        assert survivors(children) == []
        if moment not in (START, COPY, VERIFY):
            await_healed(run)
    finally:
        assert execute(*CLI, "clean").returncode == 0
    assert not (run / "compose.yaml").exists() or left_behind(run) == []
    is_complete = json.loads((run / "run.json").read_text())["state"] == "complete"
    assert is_complete or not (run / "verdict.json").exists()
    verified = execute(*CLI, "verify", run)
    allowed = {Verdict.UNKNOWN.exit_code, *[Verdict.VALID.exit_code] * is_complete}
    assert verified.returncode in allowed, verified.stderr
    # One further run is enough, since every kill must leave nothing.
    if moment == SECOND_CASE:
        following = execute(*CLI, "run", *NEXT_RUN, "--store", tmp_path)
        assert following.returncode == 0, following.stderr
