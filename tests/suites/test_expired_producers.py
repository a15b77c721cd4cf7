"""The replica sampler on Kafka's own log class, without a broker."""

import subprocess

import pytest

from harness.journals.replica_states import ReplicaStatesFile
from tests.documented import ROOT
from tests.suites.hadoop import _jars

pytestmark = pytest.mark.nightly

KAFKA = "4.4.0"
HOUR_NS = 3_600 * 10**9


@pytest.fixture(scope="module")
def class_path(tmp_path_factory):
    jars = _jars(f"kafka-storage-{KAFKA}", {"org.apache.kafka:kafka-storage": KAFKA})
    classes, sampler = tmp_path_factory.mktemp("classes"), ROOT / "compose/agent/replicas"
    sources = [*sampler.glob("*.java"), ROOT / "tests/suites/programs/RestartedReplica.java"]
    subprocess.run(["javac", "-nowarn", "-cp", f"{jars}/*", "-d", classes, *sources], check=True)
    return f"{classes}:{jars}/*"


@pytest.mark.parametrize(
    ("expiration_h", "producers", "left_h"),
    [(24, "1:0:0:-1,3:0:0:2", 24), (50, "1:0:0:-1,2:0:0:-1,3:0:0:2", 2)],
)
def test_only_producers_that_kafka_may_have_expired_are_left_out(
    tmp_path, class_path, expiration_h, producers, left_h
):
    command = [
        "java",
        "-cp",
        class_path,
        "kafkachaos.RestartedReplica",
        tmp_path,
        str(expiration_h),
    ]
    (file := tmp_path / "states").write_bytes(subprocess.check_output(command))

    running, restarted = ReplicaStatesFile(file, 1).states_of("orders-0").derived

    assert running.parts == restarted.parts
    assert running.parts[0] == producers
    assert left_h - 0.1 < (running.expiry_ns - running.time_ns) / HOUR_NS < left_h
