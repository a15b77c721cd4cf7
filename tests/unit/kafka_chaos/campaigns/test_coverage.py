"""From JaCoCo's report to the areas of Kafka."""

import json

import pytest

from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import EnvironmentBroken, UsageError
from harness.journals.coverage import COVERED_BUILDS, CoveredBuilds
from harness.journals.run_info import ClusterInfo
from harness.provision.jacoco import Method, methods_in
from kafka_chaos.campaigns.shared import coverage
from kafka_chaos.campaigns.shared.code_areas import area_of

KRAFT, ZOOKEEPER, TIERED = (
    ClusterInfo(),
    ClusterInfo(metadata="zookeeper"),
    ClusterInfo(tiered=True),
)


def method(name, size=50, executed=0, **more):
    owner, _, own = name.rpartition(".")
    return Method(owner=owner, name=own, line=7, size=size, executed=executed, **more)


@pytest.mark.parametrize(
    ("name", "clusters", "area"),
    [
        ("kafka.cluster.Partition.makeLeader", [KRAFT], "replication"),
        ("kafka.server.ReplicaFetcherThread.truncate", [ZOOKEEPER], "replication"),
        ("org.apache.kafka.storage.internals.log.UnifiedLog.roll", [KRAFT], "storage"),
        ("org.apache.kafka.raft.KafkaRaftClient.poll", [KRAFT], "quorum"),
        ("org.apache.kafka.raft.KafkaRaftClient.poll", [ZOOKEEPER], None),
        ("kafka.controller.KafkaController.elect", [KRAFT], None),
        ("kafka.controller.KafkaController.elect", [KRAFT, ZOOKEEPER], "controller"),
        ("kafka.server.share.SharePartition.acquire", [KRAFT], "share coordinator"),
        ("kafka.log.remote.RemoteLogManager.read", [KRAFT], None),
        ("kafka.log.remote.RemoteLogManager.read", [KRAFT, TIERED], "tiered storage"),
        ("org.apache.kafka.controller.AclControlManager.replay", [KRAFT], None),
        ("kafka.cluster.Partition.toString", [KRAFT], None),
        ("kafka.network.SocketServer.startup", [KRAFT], None),
    ],
)
def test_a_method_counts_only_in_an_area_that_a_cluster_enables(name, clusters, area):
    assert area_of(method(name), clusters) == area


def test_the_methods_of_a_report_are_read(tmp_path):
    (report := tmp_path / "report.xml").write_text(
        '<report><package name="a"><class name="a/B"><method name="c" line="7">'
        '<counter type="INSTRUCTION" missed="3" covered="2"/><counter type="LINE" missed="1" '
        'covered="1"/></method></class></package></report>'
    )

    assert list(methods_in(report, {"a/B"})) == [method("a.B.c", 5, 2, is_patched=True)]


@pytest.fixture
def runs(tmp_path):
    for name in "ab":
        (node := tmp_path / name / "cluster" / "broker-1").mkdir(parents=True)
        (node / "coverage.exec").touch()
        (tmp_path / name / "run.json").write_text("{}")
        COVERED_BUILDS.write(tmp_path / name, CoveredBuilds(images={"4.4.0": "image"}))
    return [tmp_path / "a", tmp_path / "b", tmp_path / "without-coverage"]


def test_runs_are_merged_and_the_largest_unentered_methods_come_first(tmp_path, runs, monkeypatch):
    def covered_methods(_, files):
        assert len(files) == 2
        sizes = {"small": 20, "$anonfun$large": 90, "tiny": 3}
        unentered = [method(f"kafka.log.Log.{name}", size) for name, size in sizes.items()]
        return [*unentered, method("kafka.log.Log.roll", executed=1, is_patched=True)]

    monkeypatch.setattr(coverage, "covered_methods", covered_methods)

    lines = coverage.write_coverage(tmp_path, runs)

    assert lines[:2] == [
        "  methods entered in Kafka 4.4.0: storage 33%; never entered: 2",
        "  methods entered in the patched classes: 1 of 1",
    ]
    (build,) = json.loads((tmp_path / "coverage.json").read_text())["builds"]
    assert [each["size"] for each in build["areas"][0]["unentered"]] == [90, 20]
    assert "| `kafka.log.Log.$anonfun$large` | 7 | 90 |" in (tmp_path / "coverage.md").read_text()


def test_a_failed_report_does_not_hide_the_verdict(tmp_path, runs, monkeypatch):
    def no_image(*_):
        raise EnvironmentBroken("The image is gone.")

    monkeypatch.setattr(coverage, "covered_methods", no_image)

    assert coverage.coverage_lines(tmp_path, runs) == ["  no coverage: The image is gone."]
    assert coverage.coverage_lines(tmp_path, runs[2:]) == []


def test_coverage_needs_the_built_in_image_and_its_data(tmp_path):
    with pytest.raises(UsageError, match="--coverage needs the built-in image"):
        ClusterSpec(coverage=True, image="mine")
    with pytest.raises(UsageError, match="repeat it with --coverage"):
        coverage.write_coverage(tmp_path, [tmp_path])
