"""The healing of network and host faults after the harness is killed."""

import json
import subprocess
import sys

import docker
import pytest

from harness.cluster.container_agent import ContainerAgent
from harness.core.wait import wait_until
from tests.suites.leftovers import labels_of, left_behind
from tests.suites.network_checks import cpu_quota, is_unimpaired

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

CLI = [sys.executable, "-m", "kafka_chaos"]

STEPS = [
    ("address_change", 1),
    ("latency", 2),
    ("packet_loss", 2),
    ("clock_jump", 2),
    ("bandwidth", 3),
    ("cpu_limit(1)", 3),
    ("host_vanish(crash=on)", 4),
]


@pytest.fixture
def killed_run(tmp_path):
    """The folder of a run under ZooKeeper whose harness was killed with all faults active."""
    steps = [
        {"at": f"{1 + number / 10:g}s", "fault": fault, "target": f"id({node})", "hold": "25s"}
        for number, (fault, node) in enumerate(STEPS)
    ]
    (tmp_path / "steps.yaml").write_text(json.dumps({"steps": steps}))
    flags = [
        "--kafka",
        "2.8.2",
        "--brokers",
        "4",
        "--max-at-once",
        "7",
        "--lease-margin",
        "5s",
        "--producers",
        "1",
        "--consumers",
        "1",
    ]
    journal = tmp_path / "latest" / "faults.jsonl"
    with subprocess.Popen(
        [*CLI, "run", tmp_path / "steps.yaml", *flags, "--store", tmp_path]
    ) as run:

        def are_injected():
            assert run.poll() is None
            return journal.exists() and journal.read_text().count('"injected"') == len(STEPS)

        try:
            wait_until(are_injected, timeout_s=180, what="all faults to be active")
            run.kill()
            yield journal.resolve().parent
        finally:
            run.kill()
            for leftover in left_behind(journal.parent):
                is_container = hasattr(leftover, "exec_run")
                leftover.remove(**({"force": True, "v": True} if is_container else {}))


def test_leases_heal_every_fault_after_the_harness_is_killed(killed_run):
    events = [json.loads(line) for line in (killed_run / "faults.jsonl").read_text().splitlines()]
    assert all(event["evidence"]["observed"] for event in events if event["event"] == "injected")
    assert "healed" not in {event["event"] for event in events}
    containers = docker.from_env().containers.list(filters={"label": labels_of(killed_run)})
    by_service = {each.labels["com.docker.compose.service"]: each for each in containers}
    agent = ContainerAgent(by_service["agent"])
    pids = {n: by_service[f"broker-{n}"].attrs["State"]["Pid"] for n in range(1, 5)}

    wait_until(lambda: not agent.ask("leases")["leases"], timeout_s=120, what="the leases to end")

    for pid in pids.values():
        show = [
            "nsenter",
            f"--net=/proc/{pid}/ns/net",
            "sh",
            "-c",
            "iptables-save; tc qdisc; ip link",
        ]
        assert is_unimpaired(b"".join(agent.stream(show)).decode())
    assert cpu_quota(by_service["broker-3"].name) in ("max", "-1")
    wait_until(
        lambda: abs(agent.ask("clock_offset", container_pid=pids[2])["max_s"]) < 2,
        timeout_s=30,
        what="the clock of broker 2 to be right",
    )

    def all_respond_by_name():
        probes = []
        for node in pids:
            found = agent.ask("resolve_host", host=f"broker-{node}", node_pids=[pids[2]])
            probes.append({"container_pid": pids[2], "host": found["addresses"][0], "port": 9092})
        return set(agent.ask("probe", probes=probes, timeout_ms=2000)["answers"]) == {"answered"}

    wait_until(all_respond_by_name, timeout_s=120, interval_s=1, what="every broker to respond")
    agent.close()
