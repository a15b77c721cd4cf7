"""A search of a client library, with its lanes on one real cluster."""

import json
import math
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import repeat

import pytest

from faults.broker_kill import BrokerKill
from faults.client_faults import ClientFaults
from faults.scheduling.targets import AllBrokers, RandomBroker
from harness.cluster.pool import open_cluster, remove
from harness.core.deployment.needs import cluster_to_start
from harness.core.scenario import Step
from harness.core.settings.record import settings
from harness.core.verdict import Verdict
from harness.core.wait import wait_until
from harness.run.lanes.host import hosting
from kafka_chaos.campaigns.lanes.design import Design, Designer
from kafka_chaos.campaigns.lanes.findings import Lane
from kafka_chaos.campaigns.lanes.verification import Executed, verify_lanes
from kafka_chaos.campaigns.shared.campaign import runs_in
from kafka_chaos.configuration.configure import configure, with_topic
from tests.suites.searches import command

pytestmark = pytest.mark.docker


def search(folder, flags):
    done = command(folder, f"search --json --seed 1 {flags}")
    assert done.returncode in (0, 1, 3), done.stderr
    return json.loads(done.stdout), done.returncode


@pytest.mark.core
def test_lanes_share_a_cluster_and_its_real_faults_and_one_job_verifies_them(tmp_path):
    designer = Designer(configure, settings(duration_s=8.0))
    chain = ClientFaults("drop move@1 error@2 restart:0.5")
    steps = (Step(at_s=1, fault=chain, target=AllBrokers(), hold_s=4),)
    # No transactions, because librdkafka can hang in one when a broker dies (finding 12).
    lanes = [
        Lane(
            number=n,
            seed=n,
            design=Design(workload=name, choices=choices, steps=steps),
            real="some",
        )
        for n, (name, choices) in enumerate(
            [("send_poll", {"security": "ssl"}), ("send_poll", {"await_sends": True})]
        )
    ]
    kill = Step(at_s=0, fault=BrokerKill(), target=RandomBroker(), hold_s=1)
    spec = cluster_to_start(designer.scenario(lanes[1].design))

    def execute(lane):
        scenario = with_topic(designer.scenario(lane.design), f"lane-{lane.number}")
        run_dir = host.execute(scenario, lane.seed, tmp_path, real=lane.real, deadline_s=math.inf)
        return Executed.of(lane, scenario, run_dir, 0.0, tmp_path)

    with ExitStack() as stack:
        cluster = open_cluster(spec, run=tmp_path.name, folder=tmp_path, say=print)
        stack.callback(remove, cluster, print)
        host = stack.enter_context(
            hosting(cluster, tmp_path, repeat([kill]), seed=1, stop=threading.Event(), say=print)
        )
        with ThreadPoolExecutor() as threads:
            executed = list(threads.map(execute, lanes))

    for result in verify_lanes(executed, None):
        assert result.verdict is Verdict.VALID, result.reasons
        assert min(result.settings["faults"], result.settings["real_faults"]) > 0


@pytest.mark.nightly
def test_a_killed_search_is_resumed_and_loses_no_lane(tmp_path):
    flags = "--client librdkafka --jobs 3"
    words = [sys.executable, "-m", "kafka_chaos", "search", "--seed", "1", *flags.split()]

    def executed():
        return {run for folder in tmp_path.glob("runs/*-search-1") for run in runs_in(folder)}

    with subprocess.Popen(words, cwd=tmp_path) as killed:
        try:
            wait_until(executed, timeout_s=300, what="a lane that has ended")
        finally:
            killed.kill()
    earlier = executed()
    summary, _ = search(tmp_path, f"{flags} --budget 2m --resume")

    assert earlier < {lane["run"] for lane in summary["runs"]}
    assert summary["configurations"] > summary["most_at_once"] == 3
    assert summary["faults"] > 30
    assert "VALID" in {lane["verdict"] for lane in summary["runs"]}


@pytest.mark.nightly
def test_a_finding_comes_with_a_command_that_repeats_it(tmp_path):
    # This release reads records again after most leader changes.
    wanted = "nonmonotonic-poll(assign)"
    flags = f"--client librdkafka:2.1.0 --workload send_poll --budget 6m --stop-at {wanted}"

    summary, code = search(tmp_path, flags)

    (finding,) = (each for each in summary["findings"] if each["violation"] == wanted)
    again = command(tmp_path, finding["command"].removeprefix("kafka-chaos "))
    assert (code, again.returncode) == (1, 1), again.stderr
    assert "nonmonotonic-poll" in again.stderr
