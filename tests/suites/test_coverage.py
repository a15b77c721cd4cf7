"""--coverage on real clusters."""

import json

import pytest

from harness.core.version import DEFAULT_KAFKA
from harness.journals.coverage import COVERED_BUILDS
from harness.provision.jacoco import covered_methods
from tests.suites.commands import CLI, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.test_kafka_patch import announcing_patch

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


def by_jvm(run, node):
    """Yield the names of the storage methods that each JVM of a node has executed."""
    (image,), header = COVERED_BUILDS.read(run).images.values(), b"\x01\xc0\xc0\x10\x07"
    for data in (run / f"cluster/broker-{node}/coverage.exec").read_bytes().split(header)[1:]:
        (run.parent / "one.exec").write_bytes(header + data)
        methods = covered_methods(image, [run.parent / "one.exec"])
        yield {each.name for each in methods if each.executed and ".storage." in each.owner}


def test_a_patch_is_reported_and_a_killed_jvm_keeps_its_coverage(tmp_path):
    patch = announcing_patch(tmp_path, "covered")

    done = execute(
        *CLI,
        "run",
        "--brokers",
        "3",
        "--faults",
        "broker_kill",
        "--duration",
        "15s",
        "--seed",
        "1",
        "--kafka-patch",
        patch,
        "--coverage",
        "--store",
        tmp_path,
    )

    run = (tmp_path / "latest").resolve()
    victim = verdict_of(done, tmp_path).faults[0].victims[0]
    (build,) = json.loads((run / "coverage.json").read_text())["builds"]
    entered = {area["name"]: area["entered"] / area["methods"] for area in build["areas"]}
    assert all(0.2 < entered[name] < 0.9 for name in ("replication", "storage", "quorum")), entered
    assert build["patch"]["entered"] > 0
    assert "main" not in [method["name"] for method in build["patch"]["unentered"]]
    assert "methods entered in the patched classes" in console_of(done)
    assert ["append" in names for names in by_jvm(run, victim)] == [True, True]


def test_a_search_merges_its_runs(tmp_path):
    done = execute(
        *CLI,
        "search",
        "--budget",
        "3m",
        "--duration",
        "10s",
        "--seed",
        "1",
        "--coverage",
        "--store",
        tmp_path,
    )

    (folder,) = tmp_path.glob("*-search-1")
    first = (folder / "coverage.json").read_text()
    (build,) = json.loads(first)["builds"]
    assert (build["kafka"], build["runs"] > 1, build["patch"]) == (DEFAULT_KAFKA, True, None)
    assert f"methods entered in Kafka {DEFAULT_KAFKA}" in console_of(done)
    assert execute(*CLI, "report", folder, "--coverage").returncode == 0
    assert (folder / "coverage.json").read_text() == first
