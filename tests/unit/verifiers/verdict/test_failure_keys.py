"""The fingerprint of a node's failure has its exception and its place, and old ids still apply."""

from dataclasses import replace

import pytest

from harness.core.contract import Contract
from kafka_chaos.cli.known_file import known_findings
from tests.unit.catalogue_fixture import Case, build, violation
from verifiers.verdict.failure_keys import with_every_failure
from verifiers.verdict.fingerprint import fingerprints

NULL = {"exception": "java.lang.NullPointerException: at 5", "frames": "kafka.A.a < kafka.B.b"}
OTHER_EXCEPTION = NULL | {"exception": "java.util.ConcurrentModificationException"}
FAILURES = ("dead-thread(stopped)", "coordinator-load-failed(group)", "log-dir-offline(failed)")


def found(folder, anomaly, *details):
    violations = tuple(violation(**detail) for detail in details)
    report = with_every_failure(build(Case(anomaly, violations), folder)[0], folder)
    return fingerprints(report, contract=Contract(), workload="send_poll")


@pytest.mark.parametrize(
    ("anomaly", "first", "same", "other"),
    [
        *(
            (name, NULL, NULL | {"exception": "java.lang.NullPointerException", "node": 3}, other)
            for name in FAILURES
            for other in (OTHER_EXCEPTION, NULL | {"frames": "kafka.C.c < kafka.B.b"})
        ),
        (FAILURES[0], {"thread": "cleaner-0"}, {"thread": "cleaner-1"}, {"thread": "fetcher-0"}),
        ("deadlock(cycle)", {"stacks": "a < b; c"}, {"stacks": "c; a < b"}, {"stacks": "a < b; d"}),
        (
            "broker-ended(exited)",
            {"said": "Node 1 exits (a.B) java.io.IOException: x"},
            {"said": "Node 2 exits (a.B) java.io.IOException: y"},
            {"said": "Node 1 exits (a.B) java.lang.IllegalStateException: x"},
        ),
        (
            "broker-ended(exited)",
            {"said": "Exiting (a.B) java.lang.RuntimeException: Invalid id 5"},
            {"said": "Exiting (a.B) java.lang.RuntimeException: Invalid id 7"},
            {"said": "Exiting (a.B) java.lang.RuntimeException: Received a fatal error"},
        ),
        (
            "broker-ended(exited)",
            {"said": "[Broker one] All log dirs in /a have failed"},
            {"said": "[Broker two] All log dirs in /b have failed"},
            {"said": ""},
        ),
    ],
)
def test_another_exception_or_place_is_another_finding(tmp_path, anomaly, first, same, other):
    (own,) = found(tmp_path / "same", anomaly, first, same)
    both = found(tmp_path / "other", anomaly, first, other)

    assert own in both
    assert len({each.id for each in both}) == 2


@pytest.mark.parametrize("anomaly", [*FAILURES, "broker-ended(exited)", "deadlock(cycle)"])
def test_a_failure_without_details_does_not_get_the_id_that_accepts_all(tmp_path, anomaly):
    (own,) = found(tmp_path, anomaly, {})

    assert not replace(own, failure="another").has_id(own.id)


def test_a_frequent_failure_does_not_hide_a_rare_one(tmp_path):
    assert len(found(tmp_path, FAILURES[0], *[NULL] * 40, OTHER_EXCEPTION)) == 2


def test_a_new_entry_covers_one_failure_and_a_released_entry_still_covers_all(tmp_path):
    both = found(tmp_path, FAILURES[0], NULL, OTHER_EXCEPTION)

    def covered(listed):
        (tmp_path / "known.yaml").write_text(f"- fingerprint: {listed}\n  why: Reported.\n")
        known = known_findings(tmp_path / "known.yaml")
        others = (replace(both[0], kind="uncaught"),)
        return [known.of(each, kafka="4.4.0") is not None for each in (*both, *others)]

    assert covered(both[0].id) == [True, False, False]
    assert covered("dead-thread-fa99e031") == [True, True, False]
