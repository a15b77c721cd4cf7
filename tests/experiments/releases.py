"""Other Kafka than the default: old releases, upgrades, builds, patches and their coverage."""

import hashlib
import re
import shutil

from harness.core.version import DEFAULT_KAFKA
from harness.journals.coverage import COVERED_BUILDS
from harness.provision.jacoco import covered_methods
from tests.experiments.report_checks import heal_details, loses_no_record
from tests.experiments.row import Experiment, valid
from tests.experiments.stand_ins import patch_stand_in, tarball_stand_in
from tests.patches.build import build_patch
from tests.patches.edits import Edit
from tests.suites.release_tarball import release_tarball

OLDEST = "0.10.2.2"
SMALL = "--brokers 3 --rate 200 --seed 1"


def announcing_patches(*names):
    """Return the fields of a row that has NAME.jar, with which a node logs NAME when it starts."""

    def build(folder):
        for name in names:
            code = f'org.slf4j.LoggerFactory.getLogger("kafka.Kafka").warn("patched with {name}");'
            edit = Edit(
                owner="kafka.Kafka$", method="main", kind="before", subject="", code=code, matches=1
            )
            build_patch(DEFAULT_KAFKA, [edit], folder / f"{name}.jar")

    return {"files": {f"{name}.jar": patch_stand_in(name) for name in names}, "prepare": build}


def checksum(outcome, name):
    return hashlib.sha512((outcome.folder / name).read_bytes()).hexdigest()


def patch_label(outcome, name):
    return f"{DEFAULT_KAFKA}+patch.{checksum(outcome, name)[:8]}"


def each_broker_announces(*names):
    def check(outcome):
        logs = outcome.run_dir.path.glob("cluster/*/server.log")
        announced = [re.findall(r"patched with (\w+)", log.read_text()) for log in logs]
        assert announced == [list(names)] * 3

    return check


def runs_the_oldest_kafka(outcome):
    log = (outcome.run_dir.path / "cluster" / "broker-1" / "server.log").read_text()
    assert f"Kafka version : {OLDEST}" in log


def sees_the_kill_in_zookeeper(outcome):
    assert any(fault.proven for fault in outcome.report.faults)
    timeline = list(outcome.run_dir.lines("timeline.jsonl"))
    assert {line["topic"] for line in timeline} == {"orders"}
    assert any(len(line["isr"]) < 3 for line in timeline)


def raises_the_protocol_in_a_second_round(outcome):
    upgrade, *restarts = outcome.report.faults
    assert heal_details(upgrade)["protocol_version"] == "3.9.1"
    assert [heal_details(each)["protocol"] for each in restarts] == ["2.8"] * 3 + ["3.9"] * 3


def records_the_build(outcome):
    sha512 = checksum(outcome, "kafka.tgz")
    assert outcome.report.kafka == f"{DEFAULT_KAFKA}+{sha512[:8]}"
    assert outcome.run_dir.meta()["cluster"]["kafka_dist_sha512"] == sha512


def restarts_the_controller_last(outcome):
    assert list(heal_details(outcome.report.faults[0])["restarted"]) == [1, 2, 3, 101]


def records_the_patch(outcome):
    assert outcome.report.kafka == patch_label(outcome, "old.jar")
    assert outcome.run_dir.meta()["cluster"]["kafka_patch_sha512"] == checksum(outcome, "old.jar")


def ends_with_the_new_patch(outcome):
    versions = heal_details(outcome.report.faults[0])["versions"]
    assert set(versions.values()) == {patch_label(outcome, "new.jar")}


def reports_the_coverage_of_kafka_and_the_patch(outcome):
    (build,) = outcome.run_dir.read_json("coverage.json")["builds"]
    entered = {area["name"]: area["entered"] / area["methods"] for area in build["areas"]}
    assert all(0.2 < entered[name] < 0.9 for name in ("replication", "storage", "quorum")), entered
    assert build["patch"]["entered"] > 0
    assert "main" not in [method["name"] for method in build["patch"]["unentered"]]


def storage_methods_by_jvm(outcome, node):
    """Yield the names of the storage methods that each JVM of a node has executed."""
    run, one_jvm = outcome.run_dir.path, outcome.folder / "one.exec"
    (image,), header = COVERED_BUILDS.read(run).images.values(), b"\x01\xc0\xc0\x10\x07"
    for data in (run / f"cluster/broker-{node}/coverage.exec").read_bytes().split(header)[1:]:
        one_jvm.write_bytes(header + data)
        methods = covered_methods(image, [one_jvm])
        yield {each.name for each in methods if each.executed and ".storage." in each.owner}


def keeps_the_coverage_of_the_killed_jvm(outcome):
    victim = outcome.report.faults[0].victims[0]
    assert ["append" in names for names in storage_methods_by_jvm(outcome, victim)] == [True, True]


EXPERIMENTS = {
    "a short run on the oldest Kafka is valid": Experiment(
        flags=f"--kafka {OLDEST} --faults broker_kill --duration 25s --seed 3",
        expects=valid,
        checks=[runs_the_oldest_kafka, sees_the_kill_in_zookeeper, loses_no_record],
    ),
    "an upgrade in ZooKeeper mode is valid": Experiment(
        flags=f"--kafka 2.8.2 --faults upgrade(to=3.9.1,mixed_s=4) --duration 30s {SMALL}",
        expects=valid,
        checks=[raises_the_protocol_in_a_second_round],
    ),
    "a rolling restart of a build with an isolated controller is valid": Experiment(
        flags="--kafka-dist kafka.tgz --controllers 1 --faults rolling_restart --duration 20s "
        + SMALL,
        files={"kafka.tgz": tarball_stand_in()},
        prepare=lambda folder: shutil.copy(release_tarball(DEFAULT_KAFKA), folder / "kafka.tgz"),
        expects=valid,
        checks=[records_the_build, restarts_the_controller_last],
    ),
    "brokers with tiered storage run a patch, and the run records it": Experiment(
        flags="--kafka-patch old.jar --workload retention --tiered on --faults partition "
        f"--duration 20s {SMALL}",
        **announcing_patches("old"),
        expects=valid,
        checks=[each_broker_announces("old"), records_the_patch],
    ),
    "an upgrade replaces one patch with another": Experiment(
        flags="--kafka-patch old.jar --faults upgrade(patch=new.jar,mixed_s=0) --duration 20s "
        + SMALL,
        **announcing_patches("old", "new"),
        expects=valid,
        checks=[each_broker_announces("old", "new"), ends_with_the_new_patch],
    ),
    "the coverage of a patch is reported, and a killed JVM keeps its coverage": Experiment(
        flags="--kafka-patch covered.jar --coverage --brokers 3 --faults broker_kill "
        "--duration 15s --seed 1",
        **announcing_patches("covered"),
        expects=valid,
        shows=["methods entered in the patched classes"],
        checks=[reports_the_coverage_of_kafka_and_the_patch, keeps_the_coverage_of_the_killed_jvm],
        is_alone=True,
    ),
}
