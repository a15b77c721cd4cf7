"""Runs of a program that share a cluster: `run --watch`, `run_scenario` and the reset."""

import os
import signal
import subprocess
import sys

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import ResourceType

from harness.cluster.docker.reset import reset
from harness.cluster.protocol import kafka_python
from harness.core.cluster import TopicSpec
from harness.core.errors import ClusterBroken
from harness.core.verdict import Verdict
from harness.core.wait import wait_until
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.suites.commands import BILLING, CLI, EXAMPLES, TOPICS
from tests.suites.leftovers import labels_of, left_behind

pytestmark = pytest.mark.docker


@pytest.mark.core
def test_a_reset_removes_what_a_program_left_and_refuses_changed_brokers(kafka_cluster):
    cluster, topic = kafka_cluster, TopicSpec(name="left", partitions=1, replication_factor=3)
    config = {**cluster.access.config(), "log_level": 0}
    cluster.create_topic(topic)
    producer = Producer({**config, "transactional.id": "open"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("left", b"uncommitted")
    assert producer.flush(60) == 0
    # A static member stays in its group when it closes.
    member = Consumer({**config, "group.id": "static", "group.instance.id": "a"})
    member.subscribe(["left"])
    wait_until(lambda: member.poll(0.1) or member.assignment(), timeout_s=60, what="a partition")
    member.commit(offsets=[TopicPartition("left", 0, 1)], asynchronous=False)
    member.close()
    assert kafka_python.open_transactions(cluster.access) == ["open"]

    reset(cluster)

    assert kafka_python.open_transactions(cluster.access) == []
    assert kafka_python.group_ids(cluster.access) == []
    cluster.create_topic(topic)
    assert cluster.admin.end_offset("left", 0) == 0

    cluster.admin._set(ResourceType.BROKER, "1", {"message.max.bytes": "2000"}, 30)
    wait_until(cluster.changed_settings, timeout_s=30, what="the new setting")
    with pytest.raises(ClusterBroken, match=r"message\.max\.bytes"):
        reset(cluster)


@pytest.mark.nightly
@pytest.mark.program
def test_watch_repeats_the_run_on_the_same_cluster_with_the_failed_case_first(tmp_path):
    correct, program = (EXAMPLES / "billing" / "billing.py").read_text(), tmp_path / "billing.py"
    program.write_text(correct.replace('"enable.idempotence": True', '"acks": 1'))
    command = [
        *CLI,
        "run",
        "--watch",
        "--app",
        f"{sys.executable} billing.py",
        *TOPICS,
        "--app-cases",
        "kill-before-produce,leader-deposed",
        "--app-stuck-after",
        "20s",
    ]

    with subprocess.Popen(
        command, cwd=tmp_path, stderr=subprocess.PIPE, text=True, env={**os.environ, "CI": "1"}
    ) as watch:

        def next_run():
            for line in watch.stderr:
                sys.stderr.write(line)
                if line.startswith("Watching"):
                    return (tmp_path / "runs" / "latest").resolve()
            pytest.fail("The command has ended.")

        try:
            first = next_run()
            program.write_text(correct)
            second = next_run()
        finally:
            watch.send_signal(signal.SIGTERM)
            watch.communicate(timeout=300)

    before, after = read_verdict(RunDir(first)), read_verdict(RunDir(second))
    assert (before.verdict, after.verdict) == (Verdict.INVALID, Verdict.VALID)
    assert [case["state"] for case in before.app["cases"]] == ["passed", "failed"]
    assert after.app["cases"][0]["name"] == "leader-deposed"
    assert labels_of(second) == labels_of(first)
    assert (watch.returncode, left_behind(second)) == (130, [])


@pytest.mark.nightly
@pytest.mark.program
def test_run_scenario_finds_a_loss_on_the_cluster_of_a_correct_run(run_scenario, tmp_path):
    settings = {
        "app_input": "orders",
        "app_output": "invoices",
        "app_cases": "kill-before-produce",
        "app_stuck_after_s": 20,
        "store": tmp_path,
    }

    runs = [run_scenario(app=BILLING + flag, **settings) for flag in ("", " --auto-commit", "")]

    assert [run.verdict.name for run in runs] == ["VALID", "INVALID", "VALID"]
    assert len({tuple(labels_of(run.run_dir.path)) for run in runs}) == 1
