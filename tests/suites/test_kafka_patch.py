"""--kafka-patch on real clusters."""

import hashlib
import json
import re
import subprocess

import pytest

from harness.core.errors import UsageError
from harness.core.version import DEFAULT_KAFKA
from tests.patches.build import build_patch
from tests.patches.edits import Edit
from tests.suites.console import console_of
from tests.suites.test_upgrade import RUN, valid_run

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def announcing_patch(folder, name):
    """Return a patch with which a node logs `name` when it starts."""
    code = f'org.slf4j.LoggerFactory.getLogger("kafka.Kafka").warn("patched with {name}");'
    edit = Edit(
        owner="kafka.Kafka$", method="main", kind="before", subject="", code=code, matches=1
    )
    build_patch(DEFAULT_KAFKA, [edit], jar := folder / f"{name}.jar")
    return jar


def announced(store):
    logs = sorted(store.glob("latest/cluster/*/server.log"))
    return [re.findall(r"patched with (\w+)", log.read_text()) for log in logs]


def label(jar):
    return f"{DEFAULT_KAFKA}+patch.{hashlib.sha512(jar.read_bytes()).hexdigest()[:8]}"


def test_brokers_with_tiered_storage_run_the_patch_and_the_run_records_it(tmp_path):
    jar = announcing_patch(tmp_path, "old")
    workload = ("--workload", "retention", "--tiered", "on", "--duration", "20s")

    verdict = valid_run(tmp_path, "--kafka-patch", str(jar), *workload, "--faults", "partition")

    cluster = json.loads((tmp_path / "latest" / "run.json").read_text())["cluster"]
    assert announced(tmp_path) == [["old"]] * 3
    assert verdict["kafka"] == label(jar)
    assert cluster["kafka_patch_sha512"] == hashlib.sha512(jar.read_bytes()).hexdigest()


def test_an_upgrade_replaces_one_patch_with_another(tmp_path):
    old, new = (announcing_patch(tmp_path, name) for name in ("old", "new"))
    faults = ("--faults", f"upgrade(patch={new},mixed_s=0)", "--duration", "20s")

    verdict = valid_run(tmp_path, "--kafka-patch", str(old), *faults)

    assert announced(tmp_path) == [["old", "new"]] * 3
    versions = verdict["faults"][0]["evidence"]["heal"]["details"]["versions"]
    assert set(versions.values()) == {label(new)}


def test_a_patch_for_another_version_starts_nothing(tmp_path):
    edit = Edit(
        owner="org.apache.kafka.raft.LeaderState",
        method="epoch",
        kind="before",
        subject="",
        code="",
        matches=1,
    )
    build_patch(DEFAULT_KAFKA, [edit], jar := tmp_path / "raft.jar")
    flags = ("--kafka", "0.10.2.2", "--kafka-patch", str(jar), "--store", str(tmp_path / "runs"))

    done = subprocess.run([*RUN, *flags], capture_output=True, text=True, timeout=900, check=False)

    assert done.returncode == UsageError.exit_code
    assert "replaces no class of Kafka 0.10.2.2" in console_of(done)
    assert not list(tmp_path.glob("runs/*/run.json"))
