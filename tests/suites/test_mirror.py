"""MirrorMaker 2 between two real clusters: a correct release, and some with known bugs."""

import pytest

from tests.suites.console import console_of
from tests.suites.leftovers import left_behind
from tests.suites.test_applications import CLI, EXAMPLES, execute, verdict_of
from tests.tiers import in_gate
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.runner import self_test

pytestmark = pytest.mark.docker

SHORT = "--brokers 1 --replication-factor 1 --min-isr 1 --faults mirror_cut --duration 12s"


def run(store, release, flags):
    return execute(*CLI, "run", "--mirror-maker", release, *flags.split(), "--store", store)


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
def test_the_self_test_finds_each_injection(tmp_path):
    run(tmp_path, "4.4.0", SHORT)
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
