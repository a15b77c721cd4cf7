"""Every kind of anomaly, planted into copies of one run, is found, and nothing else is."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.core.errors import UsageError
from tests.spark.everything import write_everything
from tests.spark.ops import Folder, Rec, filler, final, ok, poll
from verifiers.checks.checker import CHECKERS, checkers_of_runs, offences
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.run_contents import NotInjectable, RunContents
from verifiers.self_test.run_copy import RunCopy, copy_run
from verifiers.self_test.runner import InjectionOutcome, SelfTest, self_test
from verifiers.verdict.adequacy.rule import RULES

pytestmark = pytest.mark.usefixtures("spark")


def inject_into(path: Path, *only: str) -> SelfTest:
    return self_test(path, master="local[2]", only=only)


def write_plain(path: Path) -> Path:
    """Write a run in order without groups and transactions: few checkers have anything to do."""
    polls = [poll(9, n, Rec(50, n, n, partition=1)) for n in range(20)]
    return Folder([*filler(20), *polls], whole=True).write(path)


def named(outcome: SelfTest) -> dict[str, InjectionOutcome]:
    return {one.name: one for one in outcome.injections}


def contents(path: Path) -> dict[str, tuple[int, bytes]]:
    return {
        str(file.relative_to(path)): (file.stat().st_mtime_ns, file.read_bytes())
        for file in sorted(path.rglob("*"))
        if file.is_file()
    }


@pytest.fixture
def checkers() -> Iterator[dict[str, Any]]:
    """The registered checkers by name, to be changed for this test alone."""
    list(CHECKERS)
    known = dict(CHECKERS._entries)
    yield CHECKERS._entries
    CHECKERS._entries.clear()
    CHECKERS._entries.update(known)


@pytest.mark.nightly
def test_every_injected_anomaly_is_found_in_a_run_with_all_features(tmp_path: Path) -> None:
    path = write_everything(tmp_path / "run")
    before = contents(path)

    outcome = inject_into(path)

    # The injections of features need runs of their own.
    assert {one.name: one.outcome for one in outcome.injections} == {
        name: "not planted" if injection.feature else "found"
        for name, injection in INJECTIONS.items()
    }, [one.to_json() for one in outcome.injections if not one.passed]
    assert {one.checker for one in outcome.injections} == {*checkers_of_runs(), *RULES}
    assert (outcome.passed, outcome.baseline) == (True, {})
    assert contents(path) == before


@pytest.mark.nightly
def test_inapplicable_injections_are_named_and_existing_anomalies_are_not_counted(
    tmp_path: Path,
) -> None:
    ops = [*filler(20), ok(1, 0, 0), ok(1, 1, 1), final(Rec(1, 0, 0))]

    outcome = inject_into(
        # Logs that lack what the history acknowledges would make another kind of loss.
        Folder(ops).write(tmp_path / "run", disks=False),
        "zombie-commit",
        "lost-write",
        "duplicate",
    )

    injections = named(outcome)
    assert injections["zombie-commit"].skipped
    assert injections["zombie-commit"].description == "the run has no transactions"
    assert outcome.baseline == {"lost-write": 1}
    assert (injections["lost-write"].outcome, injections["duplicate"].outcome) == ("found", "found")
    assert outcome.passed


@pytest.mark.nightly
def test_a_verifier_without_a_checker_fails(tmp_path: Path, checkers: dict[str, Any]) -> None:
    path = write_plain(tmp_path / "run")
    del checkers["duplicate"]

    outcome = inject_into(path, "duplicate", "phantom")

    assert not outcome.passed
    assert named(outcome)["phantom"].passed
    (missed,) = named(outcome)["duplicate"].missed
    assert missed.anomaly == "duplicate"


@pytest.mark.nightly
def test_a_checker_that_reports_extra_violations_fails(
    tmp_path: Path, checkers: dict[str, Any]
) -> None:
    def phantom(suspect_records: DataFrame) -> DataFrame:
        return offences(suspect_records.where(F.col("polls") + F.col("finals") > 0), detail={})

    path = write_plain(tmp_path / "run")
    checkers["phantom"] = replace(checkers["phantom"], find=phantom)

    outcome = inject_into(path, "duplicate")

    (raised,) = named(outcome)["duplicate"].raised
    assert raised.anomaly == "phantom"
    assert not outcome.passed


@pytest.mark.nightly
def test_a_late_start_is_injected_although_the_first_record_is_redelivered(tmp_path: Path) -> None:
    offsets = [0, 1, 2, *range(20)]
    polls = [poll(9, op, Rec(50, n, n, partition=1)) for op, n in enumerate(offsets)]
    path = Folder([*filler(20), *polls], whole=True).write(tmp_path / "run")

    outcome = inject_into(path, "readers-read (the beginning)")

    assert named(outcome)["readers-read (the beginning)"].outcome == "found"


def test_a_run_without_a_history_is_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="has no send in its history"):
        inject_into(Folder([]).write(tmp_path / "run"))


def test_an_injection_names_what_it_lacks_in_a_run_without_reads(
    tmp_path: Path,
) -> None:
    path = Folder([ok(1, n, n) for n in range(5)]).write(tmp_path / "run")

    messages = {}
    # The self-test applies the others only to runs that use their feature.
    for number, injection in enumerate(each for each in INJECTIONS.values() if not each.feature):
        copy_run(path.resolve(), tmp_path / str(number), raw=False)
        try:
            injection.apply(RunCopy(tmp_path / str(number), RunContents(path)))
        except NotInjectable as error:
            messages[injection.name] = str(error)

    assert [name for name, message in messages.items() if not message] == []
    assert "no transactions" in messages["torn-transaction"]
    assert "no consumers" in messages["readers-read (no polls)"]
    assert "final read" in messages["lost-write"]
