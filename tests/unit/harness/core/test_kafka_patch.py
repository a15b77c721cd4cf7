"""--kafka-patch: which jars are accepted, how runs are named, and that a change is noticed."""

import hashlib
import subprocess
import sys
import zipfile
from dataclasses import asdict, replace
from pathlib import Path

import pytest
import yaml

from faults.operations.upgrade import Upgrade
from harness.core.builds.patch import read_patch
from harness.core.deployment.needs import cluster_to_start
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.settings.record import RunSettings
from harness.core.version import DEFAULT_KAFKA, numbers
from harness.journals.run_dir import RunDir
from harness.provision import derived_images
from harness.provision.versions import reject_unknown_versions
from kafka_chaos.campaigns.compare.run_sets import read_side
from kafka_chaos.campaigns.narrowing.bisect import on_release
from kafka_chaos.campaigns.shared.resume import on_default_kafka
from kafka_chaos.cli.night_file import read_night
from kafka_chaos.cli.scenario_file import scenario_flags
from kafka_chaos.configuration.stored_run import repeated
from kafka_chaos.lab.claim import find_claim
from kafka_chaos.lab.claim_run import ClaimRun
from kafka_chaos.lab.variation import Variation
from tests.class_files import NAME, class_file
from tests.scenarios import configured, document_of, scenario_of
from tests.unit.campaign_commands import run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine
from tests.unit.harness.core.test_distribution import VERSION, tarball

__all__ = ["any_version", "machine"]

ENTRY = f"{NAME}.class"


def write_jar(path, entries=None, *, number=1):
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in (entries or {ENTRY: class_file(number=number)}).items():
            archive.writestr(zipfile.ZipInfo(name), content)
    return str(path)


def suffix(path):
    return f"+patch.{hashlib.sha512(Path(path).read_bytes()).hexdigest()[:8]}"


@pytest.fixture
def fix(tmp_path):
    return write_jar(tmp_path / "fix.jar")


@pytest.fixture
def builds(monkeypatch):
    """Return the build arguments by image. Only Kafka 4 has the patched class."""
    arguments_by_tag = {}

    def ensure_image(tag, _recipe, arguments, *_):
        arguments_by_tag[tag] = arguments
        return tag

    monkeypatch.setattr(derived_images, "ensure_image", ensure_image)
    monkeypatch.setattr(derived_images, "ensure_broker_image", lambda kafka, **_: kafka)
    monkeypatch.setattr(derived_images, "image_exists", lambda _: False)
    monkeypatch.setattr(
        derived_images, "files_in_jars", lambda image: {ENTRY if image >= "4" else f"org/{ENTRY}"}
    )
    return arguments_by_tag


@pytest.mark.parametrize("kafka", ["4.4.0", "0.10.2.2"])
def test_a_patched_release_is_named_by_the_checksum_and_keeps_its_number(fix, kafka):
    spec = ClusterSpec(kafka=kafka, kafka_patch=fix)

    assert spec.kafka == kafka + suffix(fix)
    assert spec.kafka_patch_sha512 == hashlib.sha512(Path(fix).read_bytes()).hexdigest()
    assert numbers(spec.kafka) == numbers(kafka)
    assert ClusterSpec(**asdict(spec)) == spec
    assert replace(spec, kafka="3.9.1").kafka == "3.9.1" + suffix(fix)


def test_a_build_can_be_patched(fix, tmp_path):
    build = tarball(tmp_path / "kafka.tgz")
    label = ClusterSpec(kafka_dist=str(build)).kafka

    spec = scenario_of({"kafka": VERSION, "kafka_dist": str(build), "kafka_patch": fix}).cluster

    assert (spec.kafka, numbers(spec.kafka)) == (label + suffix(fix), (4, 5, 0))
    assert spec.distribution().label == label
    assert ClusterSpec(kafka_dist=str(build), kafka_patch=fix).kafka == spec.kafka


@pytest.mark.parametrize(
    ("entries", "message"),
    [
        ({"Partition.java": b"class"}, "has no class files"),
        ({ENTRY: b"version 1 of a text file"}, "is not a valid class file"),
        ({ENTRY: class_file()[:20]}, "is not a valid class file"),
        ({ENTRY: class_file(java=21)}, "compiled for Java 21"),
        ({f"classes/{ENTRY}": class_file()}, f"its path in the jar must be {ENTRY}"),
        ({ENTRY: class_file(), "META-INF/ME.SF": b""}, "is signed"),
    ],
)
def test_a_jar_whose_classes_would_not_load_is_rejected(tmp_path, entries, message):
    with pytest.raises(UsageError, match=message):
        read_patch(write_jar(tmp_path / "fix.jar", entries))


@pytest.mark.parametrize(
    "damage", [lambda jar: jar[:-30], lambda jar: jar.replace(b"\xca\xfe", b"\xca\xff")]
)
def test_a_damaged_jar_is_rejected(fix, damage):
    Path(fix).write_bytes(damage(Path(fix).read_bytes()))

    with pytest.raises(UsageError, match="is damaged, or is not a jar"):
        read_patch(fix)


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (("--image", "mine"), "needs the built-in image"),
        (("--bootstrap", "127.0.0.1:1"), "needs the built-in image"),
        (("--kafka", "4.4"), "'4.4' is not a Kafka version"),
        (("--kafka-patch", "missing.jar"), "Cannot read the Kafka patch missing.jar"),
        (("--kafka-patch", "."), "is not a jar file"),
        (("--faults", "upgrade(patch=missing.jar)"), "Cannot read the Kafka patch"),
    ],
)
def test_bad_flags_are_a_usage_error(invoke, fix, flags, message):
    code, _, err = invoke("validate", "--kafka-patch", fix, *flags)

    assert code == UsageError.exit_code
    assert message in " ".join(err.split())


def test_a_label_without_its_jar_is_rejected(fix):
    with pytest.raises(UsageError, match="give the jar with --kafka-patch"):
        ClusterSpec(kafka=DEFAULT_KAFKA + suffix(fix))


@pytest.mark.usefixtures("any_version", "builds")
def test_a_patch_for_another_version_is_rejected_before_the_start(fix):
    with pytest.raises(UsageError, match=r"replaces no class of Kafka 3\.9\.1"):
        reject_unknown_versions(ClusterSpec(kafka="3.9.1", kafka_patch=fix), None, say=print)


@pytest.mark.parametrize("use", ["release", "build", "upgrade"])
def test_a_repeated_run_notices_a_changed_jar(tmp_path, fix, use):
    build = str(tarball(tmp_path / "kafka.tgz"))
    overrides = {
        "release": dict(cluster={"kafka_patch": fix}),
        "build": dict(cluster={"kafka_patch": fix, "kafka_dist": build}),
        "upgrade": dict(faults=(f"upgrade(patch={fix})",)),
    }
    scenario = configured("mixed", **overrides[use])
    run_dir = RunDir.create(tmp_path / "runs", scenario="mixed", seed=1)
    run_dir.update(scenario="mixed", seed=1, settings=document_of(scenario))
    assert repeated(run_dir) == (scenario, 1)

    write_jar(fix, number=2)

    with pytest.raises(UsageError, match="has changed: it gave Kafka"):
        repeated(run_dir)


@pytest.mark.usefixtures("any_version", "builds")
def test_a_jar_that_changes_before_the_start_is_rejected(fix, tmp_path):
    spec, patch = ClusterSpec(kafka_patch=fix), read_patch(fix)
    write_jar(fix, number=2)

    with pytest.raises(UsageError, match="has changed"):
        reject_unknown_versions(spec, None, say=print)
    with pytest.raises(UsageError, match="has changed"):
        patch.copy_to(tmp_path / "copy.jar")


def test_scenario_files_and_night_files_notice_a_changed_jar(invoke, fix, tmp_path):
    scenario = configured("mixed", cluster={"kafka_patch": fix})
    (file := tmp_path / "mine.yaml").write_text(yaml.safe_dump(scenario_flags(scenario)))
    (night_file := tmp_path / "night.yaml").write_text(
        yaml.safe_dump({"kafka-patch": fix, "acks": ["all", "1"]})
    )
    night = read_night(night_file, below=RunSettings(), seed=1)
    settings = night.asked()
    assert invoke("plan", str(file))[0] == 0

    write_jar(fix, number=2)

    assert "has changed" in " ".join(invoke("plan", str(file))[2].split())
    assert night.asked() != settings


def test_tiered_storage_adds_the_jar_of_the_release_to_the_patched_image(builds, fix):
    scenario = scenario_of({"kafka_patch": fix, "workload": "retention", "tiered": "on"})

    tiered = builds[derived_images.ensure_cluster_image(cluster_to_start(scenario), say=print)]

    assert f":kafka-storage:{DEFAULT_KAFKA}:jar" in tiered["ARTIFACT"]
    assert builds[tiered["BROKER"]] == {"BROKER": DEFAULT_KAFKA}


def test_each_side_of_an_upgrade_has_its_own_patch(builds, fix, tmp_path):
    other = write_jar(tmp_path / "other.jar", number=2)
    spec = Upgrade(to="4.4.0", patch=other).adapt_cluster(
        ClusterSpec(kafka="4.3.1", kafka_patch=fix)
    )

    both = builds[derived_images.ensure_cluster_image(spec, say=print)]

    assert both["OLD_VERSION"] == "4.3.1" + suffix(fix)
    assert both["NEW_VERSION"] == "4.4.0" + suffix(other)
    assert [builds[both[side]]["BROKER"] for side in ("OLD_IMAGE", "NEW_IMAGE")] == [
        "4.3.1",
        "4.4.0",
    ]
    assert "one version only" in Upgrade(to="4.4.0").unmet_requirement(spec)


def test_an_upgrade_can_add_or_remove_a_patch(fix):
    release, patched = ClusterSpec(), ClusterSpec(kafka_patch=fix)

    assert Upgrade(patch=fix).unmet_requirement(release) is None
    assert Upgrade().unmet_requirement(patched) is None
    assert "already runs" in Upgrade(patch=fix).unmet_requirement(patched)


def test_bisect_leaves_the_patch_for_releases(fix):
    scenario = scenario_of({"kafka_patch": fix})

    assert on_release(scenario, "4.3.1").cluster.kafka == "4.3.1"
    with pytest.raises(UsageError, match="set --bad"):
        on_release(scenario, scenario.cluster.kafka)


def test_a_resumed_campaign_patches_the_version_that_was_the_default(fix):
    make = on_default_kafka("4.3.1")

    assert make(RunSettings().replace(kafka_patch=fix)).cluster.kafka == "4.3.1" + suffix(fix)


def test_a_patch_varies_a_claim(fix):
    name, claim = find_claim("18")
    run = ClaimRun(name=name, claim=claim.varied(Variation(patch=read_patch(fix))), kafka="4.4.0")

    assert run.cluster.kafka == "4.4.0" + suffix(fix)
    assert run.described()["varied"] == {"patch": suffix(fix)[-8:]}
    assert run.again(Path(), 1).endswith(f"--kafka 4.4.0 --seed 1 --kafka-patch {fix}")


@pytest.mark.usefixtures("any_version", "builds")
def test_nightly_and_compare_keep_a_patch_apart_from_its_release(invoke, machine, fix):
    label = DEFAULT_KAFKA + suffix(fix)
    run_until_interrupted(invoke, machine, "nightly", "--kafka-patch", fix)
    run_until_interrupted(invoke, machine, "nightly", "--resume", runs=0)
    assert {runner.run.cluster.kafka for runner in machine.runners} == {label}

    assert read_side(fix, Path("runs")).kafka == [label]
    assert read_side(label, Path("runs")).kafka == [label]
    with pytest.raises(UsageError, match="No nightly campaign has run Kafka"):
        read_side(DEFAULT_KAFKA, Path("runs"))

    write_jar(fix, number=2)
    assert "has changed" in " ".join(invoke("nightly", "--resume", "--store", "runs")[2].split())
    with pytest.raises(UsageError, match="No nightly campaign has run the patch"):
        read_side(fix, Path("runs"))


PROJECT_TESTS = """
import pytest
from kafka_chaos.pytest_plugin import _spec

def test_default(request):
    assert _spec(request).kafka.startswith("4.3.1+patch.")

@pytest.mark.chaos(kafka_patch="own.jar")
def test_own_patch(request):
    assert _spec(request).kafka_patch.endswith("own.jar")

@pytest.mark.chaos(kafka="3.9.1")
def test_own_version(request):
    assert _spec(request).kafka == "3.9.1"
"""


def test_the_pytest_option_applies_to_clusters_without_a_version(tmp_path, fix):
    (tmp_path / "test_project.py").write_text(PROJECT_TESTS)
    write_jar(tmp_path / "own.jar", number=2)
    options = ["--chaos-kafka=4.3.1", f"--chaos-kafka-patch={fix}"]

    out = subprocess.check_output([sys.executable, "-m", "pytest", "-q", *options], cwd=tmp_path)

    assert b"3 passed" in out
