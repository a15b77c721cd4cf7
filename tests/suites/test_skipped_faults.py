"""A cluster that a program launched without preparing it for its faults."""

from contextlib import closing

import pytest

from harness.core.wait import wait_until
from harness.journals.faults import read_faults
from harness.journals.run_dir import Journal
from harness.run.injector import Header, Injector
from kafka_chaos import ClockJump, ClusterSpec, DiskSlow, launch

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with launch(ClusterSpec(brokers=1), folder=tmp_path_factory.mktemp("cluster")) as started:
        yield started


def test_faults_that_need_another_cluster_are_skipped(cluster, tmp_path):
    with closing(Journal(tmp_path / "faults.jsonl")) as journal:
        injector = Injector(cluster=cluster, journal=journal)
        for number, fault in enumerate((ClockJump(), DiskSlow())):
            header = Header(fault_id=f"skip-{number}", fault=fault, target="", at_s=0, hold_s=5)
            assert injector.inject(header, cluster.brokers) is None

    clock, disk = read_faults(tmp_path)
    assert "fake_clock" in clock.skip_reason or "libfaketime" in clock.skip_reason
    assert "loop devices" in disk.skip_reason
    assert cluster.agent.ask("leases")["leases"] == []


def test_a_starting_broker_gets_more_cpu_and_then_its_weight_back(cluster):
    (broker,) = cluster.brokers

    def weight():
        return cluster.agent.ask("cpu_weight", container_pid=cluster.pid(broker))["weight"]

    usual = weight()
    # The broker runs, so this only raises its weight.
    cluster.start(broker)

    assert weight() == 8 * usual
    wait_until(lambda: weight() == usual, timeout_s=60, what="the usual CPU weight")
