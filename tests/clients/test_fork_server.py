"""Clients that one server has forked behave as those that are started on their own."""

import signal
from contextlib import closing

import psutil

from harness.core.clients.library import ClientRuntime
from harness.core.contract import Contract
from harness.core.wait import wait_until
from harness.journals.run_dir import RunDir
from harness.run.client_process import start_together, stop_all
from harness.run.forks import Forks
from tests.clients.mock_kafka import PARTITIONS, RUN_ID, MockKafka
from workloads.send_poll import SendPoll


def test_each_forked_client_is_stopped_or_killed_alone(tmp_path):
    kafka, run_dir = MockKafka(1), RunDir.create(tmp_path, scenario="lane", seed=1)
    workload = SendPoll(partitions=PARTITIONS, producers=2, consumers=0, subscribers=0)

    def start(spec):
        own = {
            "run_id": RUN_ID,
            "seed": 1,
            "bootstrap": kafka.bootstrap,
            "process": spec.process,
            "history": str(tmp_path / f"{spec.process}.frames"),
        }
        return start_together([(spec, {**spec.settings, **own})], run_dir, ClientRuntime(), forks)[
            0
        ]

    with closing(Forks()) as forks:
        killed, stopped = map(start, workload.clients(Contract()))
        servers = {psutil.Process(each.pid).parent().ppid() for each in (killed, stopped)}
        psutil.Process(killed.pid).kill()
        wait_until(lambda: not killed.is_running, timeout_s=60, what="the kill")
        wait_until(lambda: stopped.counts.get("ok"), timeout_s=60, what="an acknowledgement")

        (failure,) = stop_all([killed, stopped], timeout_s=60)

    assert failure.startswith("Client 0 ")
    assert (killed.exit_code, stopped.exit_code) == (-signal.SIGKILL, 0)
    assert not psutil.pid_exists(*servers)
