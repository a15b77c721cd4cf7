"""Clients that are threads of one process."""

import os
import signal
import sys
from pathlib import Path

import pytest

from harness.core.clients.library import ClientRuntime
from harness.core.contract import Contract
from harness.core.wait import wait_until
from harness.core.workload import ClientSpec
from harness.journals.run_dir import RunDir
from harness.run.client_host import by_process
from harness.run.client_process import start_together, stop_all
from tests.clients.mock_kafka import PARTITIONS, RUN_ID, TOPIC, MockKafka
from workloads.consumer_group import ConsumerGroup
from workloads.send_poll import SendPoll

SPECS = SendPoll(partitions=PARTITIONS, producers=2, consumers=3, subscribers=0, rate_per_s=50)


@pytest.fixture
def start(tmp_path):
    kafka, run_dir, clients = MockKafka(), RunDir.create(tmp_path, scenario="short", seed=1), []

    def started(specs, runtime=None):
        shared = {"run_id": RUN_ID, "seed": 1, "bootstrap": kafka.bootstrap, "interval_s": 0.05}
        with_settings = [
            (
                spec,
                {"topic": TOPIC, **spec.settings, **shared, "process": spec.process}
                | {"role": spec.role, "history": str(tmp_path / f"{spec.process}.arrows")},
            )
            for spec in specs
        ]
        clients.extend(new := start_together(with_settings, run_dir, runtime or ClientRuntime()))
        return new

    yield started
    for client in clients:
        client.kill()


def is_alive(pid):
    try:
        return "State:\tZ" not in Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False


def await_counts(clients, name):
    wait_until(lambda: all(c.counts.get(name) for c in clients), timeout_s=120, what=name)


def test_each_thread_is_a_client_with_its_own_counts_and_exit(start):
    producers, consumers = map(start, by_process(SPECS.clients(Contract()), 8))
    await_counts(producers, "ok")
    await_counts(consumers, "polled")
    assert [len({c._process.pid for c in own}) for own in (producers, consumers)] == [1, 1]

    assert stop_all(producers, timeout_s=30) == []
    assert stop_all(consumers[:1], timeout_s=30) == []

    sent = sum(client.counts["ok"] for client in producers)
    wait_until(lambda: consumers[1].counts["polled"] == sent, timeout_s=30, what="every record")
    assert [client.exit_code for client in consumers] == [0, None, None]
    assert not is_alive(producers[0]._process.pid)


def test_a_stuck_thread_is_killed_with_its_process_after_the_last_other_client(start):
    stuck = ClientSpec(process=1, role="consumer", module="tests.clients.stuck_thread")
    blocked, working = start([stuck, SPECS.clients(Contract())[-1]])
    await_counts([blocked], "blocked")

    blocked.kill()
    assert (blocked.exit_code, working.is_running) == (-signal.SIGKILL, True)

    assert stop_all([working], timeout_s=30) == []
    assert not is_alive(blocked._process.pid)


def test_a_crash_of_the_process_is_a_failure_of_each_client(start):
    consumers = start(SPECS.clients(Contract())[-2:])

    os.kill(consumers[0]._process.pid, signal.SIGKILL)

    for client in consumers:
        assert "exited unexpectedly with exit code -9" in wait_until(
            client.failure, timeout_s=30, what="the exit"
        )


def test_only_clients_of_one_role_that_the_run_never_kills_share_a_process():
    specs = ConsumerGroup(producers=3, consumers=1, subscribers=2).clients(Contract())

    processes = [[spec.process for spec in own] for own in by_process(specs, 2)]

    assert processes == [[0, 1], [2], [100], [200], [201]]


IGNORES_THE_END = """
import json, os, sys, time
for request in map(json.loads, sys.stdin):
    if request.get("kind") == "consumer":
        print(os.getpid(), file=sys.stderr, flush=True)
    print(json.dumps({"id": request["id"], "records": []}), flush=True)
time.sleep(600)
"""


@pytest.mark.parametrize("is_killed", [False, True])
def test_an_adapter_that_ignores_the_end_of_its_input_ends_with_its_client(start, is_killed):
    runtime = ClientRuntime(command=(sys.executable, "-c", IGNORES_THE_END))
    (client,) = start(SPECS.clients(Contract())[-1:], runtime)
    pid = int(wait_until(client.log_file.read_text, timeout_s=60, what="the adapter").split()[0])

    client.kill() if is_killed else stop_all([client], timeout_s=30)

    wait_until(lambda: not is_alive(pid), timeout_s=30, what="the adapter to end")
