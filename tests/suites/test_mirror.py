"""MirrorMaker 2 between two real clusters: a correct release, and some with known bugs."""

import pytest

from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.mirror_files import PLANTED, connect_json, properties, strimzi
from tests.suites.commands import CLI, EXAMPLES, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind
from tests.tiers import in_gate
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.runner import self_test

pytestmark = pytest.mark.docker

SHORT = "--brokers 1 --replication-factor 1 --min-isr 1 --faults mirror_cut --duration 12s"


def run(store, release, flags):
    return execute(*CLI, "run", "--mirror-maker", release, *flags.split(), "--store", store)


def run_file(store, text, flags=SHORT):
    """Run with a configuration, and check that none of its secrets is stored or printed."""
    (file := store.with_name(f"{store.name}.config")).write_text(text)
    done = run(store, "4.4.0", f"{flags} --mirror-config {file}")
    files = [each for each in store.rglob("*") if each.is_file()]
    assert {"mm2.properties", "instance-0.log", "verdict.json"} <= {each.name for each in files}
    assert [each for each in files if PLANTED.encode() in each.read_bytes()] == []
    assert PLANTED not in done.stdout + done.stderr
    return done


@pytest.mark.parametrize(
    "flags", in_gate(1, [SHORT, "", f"--mirror-config {EXAMPLES}/mirror/mm2.properties"])
)
def test_the_current_release_is_valid(tmp_path, flags):
    done = run(tmp_path, "4.4.0", flags)

    mirror = verdict_of(done, tmp_path).mirror
    assert mirror["is_exactly_once"] == ("config" in flags)
    assert set(mirror["groups"]) == {"ahead", "current", "idle", "lagging"}
    assert mirror["groups"]["lagging"]["read_again"] > 0
    assert "the groups read again" in console_of(done)
    assert left_behind((tmp_path / "latest").resolve()) == []


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("release", "kinds"),
    [
        ("3.4.0", {"mirror-offset": "checkpoint", "mirror-checkpoint": "lagging"}),
        ("2.7.2", {"mirror-lost": "deleted", "mirror-checkpoint": "lagging"}),
    ],
)
def test_the_bugs_of_an_old_release_are_found(tmp_path, release, kinds):
    report = verdict_of(run(tmp_path, release, SHORT), tmp_path, *{*kinds, "mirror-offset"})

    assert all(kind in report.anomalies[name].kinds for name, kind in kinds.items())


@pytest.mark.nightly
def test_a_strimzi_resource_is_valid_and_the_self_test_finds_each_injection(tmp_path):
    same_names = {"source.cluster.alias": "", "replication.policy.separator": ""}
    source = {"refresh.topics.enabled": False, "consumer.auto.offset.reset": "latest"}
    checkpoint = {"refresh.groups.enabled": False, "sync.group.offsets.enabled": True}
    done = run_file(tmp_path, strimzi(same_names | source, same_names | checkpoint))
    mirror = verdict_of(done, tmp_path).mirror
    assert mirror["untested"] == ["sourceConnector.config.consumer.auto.offset.reset"]
    assert mirror["synced_offsets"] > 0
    names = [name for name, each in INJECTIONS.items() if each.feature == "mirror"]

    outcome = self_test((tmp_path / "latest").resolve(), only=names)

    assert {each.name: each.outcome for each in outcome.injections} == dict.fromkeys(names, "found")


@pytest.mark.nightly
def test_a_target_that_does_not_compact_loses_old_records(tmp_path):
    (file := tmp_path / "mm2.properties").write_text(
        "clusters = a, b\na->b.enabled = true\nconfig.properties.exclude = cleanup.policy\n"
    )

    report = verdict_of(
        run(tmp_path, "4.4.0", f"{SHORT} --mirror-config {file}"), tmp_path, "mirror-lost"
    )

    assert list(report.anomalies["mirror-lost"].kinds) == ["deleted"]


@pytest.mark.nightly
def test_a_connector_that_only_copies_is_valid(tmp_path):
    done = run_file(tmp_path, connect_json({"emit.offset-syncs.enabled": False}))

    mirror = verdict_of(done, tmp_path).mirror
    assert (mirror["groups"], mirror["checkpoints"], mirror["syncs"]) == ({}, 0, 0)
    assert "no failover was tested" in console_of(done)


@pytest.mark.nightly
def test_a_failed_task_is_a_violation(tmp_path):
    text = properties("b.producer.max.request.size = 1500", "b.producer.acks = 1")

    done = run_file(tmp_path, text, f"{SHORT} --record-size 2000")

    report = verdict_of(done, tmp_path, "mirror-stuck", possible=["mirror-lost"])
    assert list(report.anomalies["mirror-stuck"].kinds) == ["task"]
    assert "RecordTooLargeException" in console_of(done)
    assert "This run cannot be VALID" in console_of(done)


@pytest.mark.nightly
def test_a_release_that_forgets_its_syncs_at_a_restart_is_not_valid(tmp_path):
    done = run(tmp_path, "3.7.0", SHORT.replace("mirror_cut", "mirror_kill") + " --seed 1")

    report = read_verdict(RunDir((tmp_path / "latest").resolve()))
    assert report.verdict is Verdict.UNKNOWN, report.reasons
    assert list(report.anomalies["mirror-checkpoint"].kinds) == ["forgotten"]
    assert report.mirror["groups"]["idle"]["untranslated"] > 0
    assert "KAFKA-15905" in console_of(done)
