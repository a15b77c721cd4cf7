"""--kafka-dist: which builds are accepted, how they are named, and that a change is noticed."""

import hashlib
import io
import subprocess
import sys
import tarfile
import zipfile
from dataclasses import asdict
from pathlib import Path

import pytest
import yaml

from harness.core.builds.distribution import read_distribution
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.version import numbers
from harness.journals.run_dir import RunDir
from harness.provision import derived_images
from harness.provision.versions import reject_unknown_versions
from kafka_chaos.campaigns.compare.run_sets import read_side
from kafka_chaos.campaigns.narrowing.bisect import on_release
from kafka_chaos.cli.scenario_file import scenario_flags
from kafka_chaos.configuration.stored_run import repeated
from tests.scenarios import configured, document_of
from tests.unit.campaign_commands import run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine

__all__ = ["any_version", "machine"]

VERSION = "4.5.0-SNAPSHOT"
CORE = f"kafka_2.13-{VERSION}.jar"
JARS = (CORE, f"kafka-clients-{VERSION}.jar", "scala-library-2.13.16.jar", "log4j-slf4j-impl-2.jar")


def jar(text="one"):
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr(zipfile.ZipInfo("Kafka.class"), text)
    return content.getvalue()


def tarball(path, jars=JARS, *, text="one", more=()):
    files = {f"kafka/libs/{name}": jar(text) for name in jars} | dict(more)
    with tarfile.open(path, "w:gz") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            if content is None:
                member.type, member.linkname = tarfile.SYMTYPE, "../LICENSE"
            member.size = len(content or b"")
            archive.addfile(member, io.BytesIO(content or b""))
    return path


@pytest.fixture
def build(tmp_path):
    return tarball(tmp_path / "kafka.tgz")


def test_a_tarball_is_named_by_its_version_and_checksum(build):
    checksum = hashlib.sha512(build.read_bytes()).hexdigest()

    spec = ClusterSpec(kafka_dist=str(build))

    assert (spec.kafka, spec.kafka_dist_sha512) == (f"{VERSION}+{checksum[:8]}", checksum)
    assert ClusterSpec(**asdict(spec)) == spec


@pytest.mark.parametrize(
    ("label", "expected"),
    [("4.5.0-rc1+12345678", (4, 5, 0)), ("4.4.0+0a1b", (4, 4, 0)), ("7.6.1-ccs+0a1b", (3, 6, 0))],
)
def test_a_label_compares_like_its_release(label, expected):
    assert numbers(label) == expected


@pytest.mark.parametrize("libs", ["", "libs"])
def test_a_folder_has_the_checksum_of_its_sha512sum_listing(tmp_path, libs):
    (tmp_path / libs).mkdir(exist_ok=True)
    for name in JARS:
        (tmp_path / libs / name).write_bytes(jar(name))
    listing = subprocess.check_output(["sha512sum", *sorted(JARS)], cwd=tmp_path / libs)

    assert read_distribution(tmp_path).sha512 == hashlib.sha512(listing).hexdigest()


def test_only_the_libraries_are_copied(tmp_path):
    more = {f"kafka/libs/kafka_2.13-{VERSION}-test.jar": jar(), "kafka/bin/start.sh": b"#!"}
    (target := tmp_path / "jars").mkdir()

    read_distribution(tarball(tmp_path / "kafka.tgz", more=more)).copy_jars(target)

    assert sorted(file.name for file in target.iterdir()) == sorted(JARS)


@pytest.mark.parametrize(
    ("jars", "more", "message"),
    [
        ((), {"kafka-src/build.gradle": b""}, "source code.*releaseTarGz"),
        ((), {"README": b""}, "no broker jar"),
        (JARS[:1], {}, "no kafka-clients jar"),
        (JARS[:3], {}, "no SLF4J binding"),
        ((*JARS, "kafka_2.13-4.4.0.jar"), {}, "several broker jars"),
        (("kafka_2.12-2.4.1.jar",), {}, "2.5 or later"),
        (JARS, {"kafka/libs/cut.jar": jar()[:-30]}, "cut.jar in .* is damaged"),
        (JARS, {"../outside": b""}, "unsafe path '../outside'"),
        (JARS, {"/outside": b""}, "unsafe path '/outside'"),
        (JARS, {"kafka/libs/link.jar": None}, "is a link"),
    ],
)
def test_an_unusable_tarball_is_rejected(tmp_path, jars, more, message):
    with pytest.raises(UsageError, match=message):
        read_distribution(tarball(tmp_path / "kafka.tgz", jars, more=more))


@pytest.mark.parametrize(
    "change",
    [lambda b: b[: len(b) // 2], lambda b: b[:-8] + bytes(8), lambda _: b"<html>", lambda _: b""],
    ids=["truncated", "wrong checksum", "not gzip", "empty"],
)
def test_a_damaged_tarball_is_rejected(build, change):
    build.write_bytes(change(build.read_bytes()))

    with pytest.raises(UsageError, match="is damaged"):
        read_distribution(build)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (("--kafka", "4.4.0"), f"is Kafka {VERSION}, not 4.4.0"),
        (("--image", "mine"), "need the built-in image"),
        (("--bootstrap", "127.0.0.1:1"), "need the built-in image"),
        (("--metadata", "zookeeper"), "has no ZooKeeper mode"),
        (("--kafka-dist", "missing.tgz"), "Cannot read the Kafka build missing.tgz"),
    ],
)
def test_conflicting_flags_are_a_usage_error(invoke, build, flags, message):
    code, _, err = invoke("plan", "--kafka-dist", str(build), *flags)

    assert code == UsageError.exit_code
    assert message in " ".join(err.split())


@pytest.mark.parametrize("use", ["kafka_dist", "upgrade"])
def test_a_repeated_run_notices_a_changed_file(tmp_path, build, use):
    overrides = {
        "kafka_dist": dict(cluster={"kafka_dist": str(build)}),
        "upgrade": dict(faults=(f"upgrade({build})",)),
    }
    scenario = configured("mixed", **overrides[use])
    run_dir = RunDir.create(tmp_path / "runs", scenario="mixed", seed=1)
    run_dir.update(scenario="mixed", seed=1, settings=document_of(scenario))
    assert repeated(run_dir) == (scenario, 1)

    tarball(build, text="another")

    with pytest.raises(UsageError, match=f"has changed: it was Kafka {VERSION}"):
        repeated(run_dir)


def test_a_file_that_changes_before_the_start_is_rejected(build):
    spec = ClusterSpec(kafka_dist=str(build))
    tarball(build, text="another")

    with pytest.raises(UsageError, match="has changed"):
        reject_unknown_versions(spec, None, say=print)


def test_a_scenario_file_keeps_the_build(invoke, build, tmp_path):
    scenario = configured("mixed", cluster={"kafka_dist": str(build)})
    (file := tmp_path / "mine.yaml").write_text(yaml.safe_dump(scenario_flags(scenario)))
    assert invoke("plan", str(file))[0] == 0

    tarball(build, text="another")

    assert "has changed" in " ".join(invoke("plan", str(file))[2].split())


def test_each_build_and_pair_has_its_own_image(monkeypatch, tmp_path, build):
    monkeypatch.setattr(derived_images, "ensure_image", lambda tag, *_: tag)
    monkeypatch.setattr(derived_images, "ensure_broker_image", lambda kafka, **_: kafka)
    paths = [str(build), str(tarball(tmp_path / "other.tgz", text="another"))]
    specs = [ClusterSpec(kafka_dist=path) for path in paths]
    specs += [ClusterSpec(kafka="3.9.1", upgrade_to=to) for to in (*paths, "4.4.0", None)]

    tags = {derived_images.ensure_cluster_image(spec, say=print) for spec in specs}

    assert len(tags) == len(specs)
    assert not any("+" in tag for tag in tags)


def test_bisect_leaves_the_build_for_releases(build):
    scenario = configured("mixed", cluster={"kafka_dist": str(build)})

    assert on_release(scenario, "4.3.1").cluster.distribution() is None
    with pytest.raises(UsageError, match="set --bad"):
        on_release(scenario, scenario.cluster.kafka)


@pytest.mark.usefixtures("any_version")
def test_nightly_and_compare_keep_a_build_apart_from_its_release(invoke, machine, build):
    label = read_distribution(build).label
    run_until_interrupted(invoke, machine, "nightly", "--kafka-dist", str(build))
    run_until_interrupted(invoke, machine, "nightly", "--resume", runs=0)
    assert {runner.run.cluster.kafka for runner in machine.runners} == {label}

    assert read_side(str(build), Path("runs")).kafka == [label]
    assert read_side(label, Path("runs")).kafka == [label]
    with pytest.raises(UsageError, match="No nightly campaign has run"):
        read_side("4.5", Path("runs"))

    tarball(build, text="another")
    assert "has changed" in " ".join(invoke("nightly", "--resume", "--store", "runs")[2].split())


PROJECT_TESTS = f"""
import pytest
from kafka_chaos.pytest_plugin import _spec

def test_default(request):
    assert _spec(request).kafka.startswith("{VERSION}+")

@pytest.mark.chaos(kafka="3.9.1")
def test_own_version(request):
    assert _spec(request).kafka_dist is None
"""


def test_the_pytest_option_applies_to_clusters_without_a_version(tmp_path, build):
    (tmp_path / "test_project.py").write_text(PROJECT_TESTS)
    command = [sys.executable, "-m", "pytest", "-q", f"--chaos-kafka-dist={build}"]

    assert "2 passed" in subprocess.check_output(command, cwd=tmp_path, text=True)
