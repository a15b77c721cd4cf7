"""A run that ends during a fault: brokers heal, the history is verified, and nothing is left."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import docker
import pytest

from harness.cluster.container_agent import ContainerAgent
from harness.core.wait import wait_until
from tests.suites.leftovers import labels_of, left_behind

pytestmark = pytest.mark.docker

CLI = [sys.executable, "-m", "kafka_chaos.cli.main"]
QUIET = {**os.environ, "CI": "1"}

Harness = subprocess.Popen[bytes]
StartRun = Callable[..., Harness]


@pytest.fixture
def start_run(tmp_path: Path) -> Iterator[StartRun]:
    """A function that starts a run in `tmp_path` and returns when its first fault is active.

    The run writes its JSON document to `out` and its log to `err`.
    """
    started: list[Harness] = []
    journal = tmp_path / "latest" / "faults.jsonl"

    def fault_is_active() -> bool:
        assert started[-1].poll() is None, (tmp_path / "err").read_text()
        return journal.exists() and '"injected"' in journal.read_text()

    def start(*flags: str) -> Harness:
        with (tmp_path / "out").open("wb") as out, (tmp_path / "err").open("wb") as err:
            started.append(
                subprocess.Popen(
                    [
                        *CLI,
                        "run",
                        *flags,
                        "--brokers",
                        "3",
                        "--producers",
                        "1",
                        "--consumers",
                        "1",
                        "--topic-partitions",
                        "3",
                        "--broker-config",
                        "broker.session.timeout.ms=9000",
                        "--broker-config",
                        "replica.lag.time.max.ms=30000",
                        "--duration",
                        "5m",
                        "--store",
                        str(tmp_path),
                        "--json",
                    ],
                    stdout=out,
                    stderr=err,
                    env=QUIET,
                )
            )
        wait_until(fault_is_active, timeout_s=300, what="an active fault")
        return started[-1]

    yield start
    for harness in started:
        harness.kill()
        harness.wait(timeout=30)
    subprocess.run([*CLI, "clean"], check=False, timeout=300)


@pytest.mark.nightly
def test_leases_heal_the_faults_of_a_killed_harness_and_its_history_is_verified(
    start_run: StartRun, tmp_path: Path
) -> None:
    harness = start_run("--faults", "partition", "--seed", "8", "--lease-margin", "5s")

    harness.kill()
    harness.wait(timeout=30)

    killed_run = (tmp_path / "latest").resolve()
    engine = docker.from_env()
    labels = labels_of(killed_run)
    (its,) = engine.containers.list(filters={"label": [*labels, "kafka-chaos.agent"]})
    agent = ContainerAgent(its)

    def leases() -> list[object]:
        return list(agent.ask("leases")["leases"])

    journal = (killed_run / "faults.jsonl").read_text()
    assert '"healed"' not in journal, "the harness died before it healed"
    clients = [
        int(path.name)
        for path in Path("/proc").iterdir()
        if path.name.isdigit() and str(killed_run).encode() in _command_line(path)
    ]
    wait_until(lambda: not leases(), timeout_s=180, what="the leases to end", interval_s=1)
    healed = b"".join(agent.stream(["cat", "/run/kafka-chaos/healed.jsonl"])).splitlines()
    assert "mend" in {json.loads(line)["action"].split()[0] for line in healed}
    for broker in engine.containers.list(filters={"label": labels}):
        if broker.id != its.id:
            network = f"--net=/proc/{broker.attrs['State']['Pid']}/ns/net"
            rules = b"".join(agent.stream(["nsenter", network, "iptables-save"]))
            assert b"KC-" not in rules, rules
    # `clean` takes a run with a connection to its agent for a live one.
    agent.close()
    wait_until(
        lambda: not any(Path(f"/proc/{pid}").exists() for pid in clients),
        timeout_s=180,
        what="the clients to notice that they are alone",
    )

    verified = subprocess.run(
        [*CLI, "verify", str(killed_run), "--json"],
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
        env=QUIET,
    )
    assert verified.returncode == 3, verified.stderr
    verdict = json.loads(verified.stdout)
    assert verdict["verdict"] == "UNKNOWN"
    assert verdict["counts"]["acked"] > 1000
    assert "phantom" not in verdict["anomalies"]

    assert its in left_behind(killed_run)
    cleaned = subprocess.run([*CLI, "clean"], check=False, timeout=300)
    assert cleaned.returncode == 0
    assert left_behind(killed_run) == []


@pytest.mark.nightly
def test_the_first_ctrl_c_heals_and_verifies_the_partial_history(
    start_run: StartRun, tmp_path: Path
) -> None:
    harness = start_run("--faults", "broker_pause", "--seed", "7")

    harness.send_signal(signal.SIGINT)
    harness.wait(timeout=1200)

    assert harness.returncode == 130, (tmp_path / "err").read_text()
    verdict = json.loads((tmp_path / "out").read_text())
    assert verdict["verdict"] == "UNKNOWN"
    assert any("interrupted" in reason for reason in verdict["reasons"])
    assert verdict["faults"][0]["proven"], "what was injected was healed, and seen to be"
    assert left_behind(tmp_path / "latest") == []


def _command_line(process: Path) -> bytes:
    try:
        return (process / "cmdline").read_bytes()
    except OSError:
        return b""
