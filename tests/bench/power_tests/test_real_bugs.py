"""What `bench power --set real` counts as a find."""

import re
from dataclasses import replace

import pytest

from harness.core.errors import UsageError
from harness.core.version import numbers
from harness.core.workload import WORKLOADS
from harness.provision.jacoco import Method
from tests.bench import power
from tests.bench._power_page import real_results
from tests.bench._power_real import RealResult, RealSearch, Sighting, results_of, sighting
from tests.bench._real_bugs import REAL_BUGS, RealBug
from verifiers.checks.checker import CHECKERS

BUG = RealBug(
    id="BUG",
    area="",
    meaning="",
    affected="1",
    fixed="2",
    methods=("Inner.work",),
    needs="the input",
    anomalies=("lost-write",),
    sign="the sign",
    is_sign_ordinary=False,
)
ENTERED = Method(owner="kafka.Outer$Inner", name="work", line=1, size=20, executed=5)


@pytest.mark.parametrize("bug", REAL_BUGS.values(), ids=REAL_BUGS)
def test_a_real_bug_names_what_exists(bug):
    assert numbers(bug.affected) < numbers(bug.fixed)
    assert bug.workload in WORKLOADS
    assert set(bug.anomalies) <= set(CHECKERS)
    assert not re.search(bug.sign, "")
    assert bug.methods or bug.needs


@pytest.mark.parametrize(
    ("log", "verdict", "forbidden", "methods", "expected"),
    [
        ("the sign", "", ["lost-write"], [], "found"),
        ("the input", "", ["lost-write"], [ENTERED], "executed"),
        ("the sign", "the sign", [], [], "reported"),
        ("the sign", "", [], [], "happened"),
        ("the sign", "", ["early-flush"], [], "happened"),
        ("", "", [], [ENTERED], "not executed"),
        ("the input", "", [], [], "not executed"),
    ],
)
def test_a_find_needs_a_violation_and_the_bugs_own_sign(
    tmp_path, log, verdict, forbidden, methods, expected
):
    (tmp_path / "cluster" / "broker-1").mkdir(parents=True)
    (tmp_path / "cluster" / "broker-1" / "server.log").write_text(log)
    (tmp_path / "verdict.json").write_text(verdict)

    seen = sighting(BUG, [tmp_path], {tmp_path.name: forbidden}, methods, since_s=0)

    assert seen.outcome == expected


@pytest.mark.parametrize(("on_fixed", "is_found"), [("executed", True), ("found", False)])
def test_a_find_does_not_count_if_the_fixed_release_shows_the_same(on_fixed, is_found):
    bug = next(iter(REAL_BUGS.values()))
    searches = [
        RealSearch(
            kafka=kafka,
            workload=bug.workload,
            seed=1,
            budget_s=1,
            commit="",
            at_utc="",
            verdicts={},
            bugs={bug.id: Sighting(outcome=outcome)},
        )
        for kafka, outcome in ((bug.affected, "found"), (bug.fixed, on_fixed))
    ]

    assert results_of(searches)[0].is_found is is_found


@pytest.mark.parametrize(
    ("outcome", "is_race", "words"),
    [
        ("executed", True, "two threads"),
        ("executed", False, "sequence of events"),
        ("not executed", True, "No run reached"),
    ],
)
def test_a_miss_is_blamed_on_a_race_only_if_its_code_was_executed(outcome, is_race, words):
    bug = replace(BUG, is_race=is_race)

    assert words in RealResult(bug=bug, affected=Sighting(outcome=outcome), fixed=None).why_missed


def test_the_page_has_the_budget_and_the_leader_changes_of_the_latest_search():
    bug = REAL_BUGS["KAFKA-18991"]
    old = RealSearch(
        kafka="4.0.0",
        workload="send_poll",
        seed=1,
        budget_s=1200,
        commit="old",
        at_utc="",
        verdicts={},
        bugs={bug.id: Sighting(outcome="executed")},
    )
    new = replace(old, budget_s=900, commit="new", leader_changes_an_hour=1234.4)

    before, after = (real_results(results_of(each)) for each in ([old], [old, new]))

    assert "| 20 | not recorded |" in before
    assert "| 15 | 1,234 |" in after


def test_an_unknown_real_bug_is_rejected(tmp_path):
    with pytest.raises(UsageError, match="has no KAFKA-1:"):
        power.run_trials(["--set", "real", "--bug", "KAFKA-1", "--store", str(tmp_path)])
