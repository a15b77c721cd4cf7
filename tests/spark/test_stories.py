"""Every checker meets every story, all of them in one job, and finds what the story says."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pyarrow.parquet as pq
import pytest
from pyspark.sql import functions as F

from harness.core.support.grouping import by_key
from harness.journals.verdict import AnomalyFinding
from tests.spark.skipping import column_types
from tests.spark.stories import STORIES
from tests.spark.story import Row, Story
from tests.spark.worse_runs import Sample
from verifiers.checks.checker import CHECKERS, checkers_of_runs
from verifiers.checks.execution import run_checkers
from verifiers.checks.frame import Frame, Frames, Input
from verifiers.checks.frame_reference import all_frames
from verifiers.facts.invariants.findings import Invariant
from verifiers.run_folder.shared_job import JobRun, number_by_process, number_column
from verifiers.spark.plans import union
from verifiers.verdict import job, verification
from verifiers.verdict.job import Report, verify_all
from verifiers.verdict.loaded_run import LoadedRun, load_run


@dataclass(frozen=True, kw_only=True)
class Judged:
    """The report on a story, and every row that was found in it."""

    path: Path
    report: Report
    rows: Sequence[Row]


@dataclass(kw_only=True)
class SeenFrames:
    """What the frames of the jobs were.

    Attributes:
        columns: the types of each frame's columns.
        with_rows: the runs and frames of checkers' conditions that have rows.
    """

    columns: dict[Frame, dict[str, str]] = field(default_factory=dict)
    with_rows: set[tuple[Path, str]] = field(default_factory=set)

    def note(self, frames: Frames, members: Sequence[JobRun]) -> None:
        built = {f for f in all_frames() if all(base.name in frames for base in f.base_frames)}
        for frame in built - self.columns.keys():
            self.columns[frame] = column_types(frames.rows_of(frame).schema)
        named = {
            each for check in CHECKERS.values() for group in check.conditions for each in group
        }
        marks = []
        for frame in named & built:
            numbers = {
                "topic": number_column("topic", members),
                "process": number_by_process(members),
            }
            run = F.coalesce(*(numbers[name] for name in numbers if name in self.columns[frame]))
            marks.append(
                frames.rows_of(frame).select(run.alias("run"), F.lit(frame.name).alias("frame"))
            )
        paths = {member.number: member.run.path for member in members}
        self.with_rows |= {
            (paths.get(run), name) for run, name in union(marks).distinct().collect()
        }


@pytest.fixture(scope="module")
def seen() -> SeenFrames:
    return SeenFrames()


@pytest.fixture(scope="module")
def judged(
    spark: object,
    tmp_path_factory: pytest.TempPathFactory,
    request: pytest.FixtureRequest,
    seen: SeenFrames,
) -> Mapping[str, Judged]:
    """The results of the selected stories by title, from one Spark job that skips no checker."""
    folder = tmp_path_factory.mktemp("stories")
    selected = [
        item.callspec.params["story"]
        for item in request.session.items
        if item.path == request.path and hasattr(item, "callspec")
    ]

    is_shared = any(item.name.endswith("better_verdict[gate]") for item in request.session.items)
    sample = request.getfixturevalue("gate_sample") if is_shared else None

    def noting(session: Any, frames: Frames, decisions: Any, *rest: Any) -> Any:
        # A job holds a limited number of runs, and the last may have only those of the sample.
        if any(member.run.path.parent == folder for member in decisions):
            seen.note(frames, list(decisions))
        return run_checkers(session, frames, decisions, *rest)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(verification, "run_checkers", noting)
        return verified(selected or STORIES, folder, exact=True, sample=sample)


def verified(
    selected: Sequence[Story], folder: Path, *, exact: bool, sample: Sample | None = None
) -> dict[str, Judged]:
    paths = {folder / str(number): story for number, story in enumerate(selected)}
    for path, story in paths.items():
        story.write(path)

    def loaded(path: Path, *_: object) -> LoadedRun:
        # A folder has what a timeline is made from; a story has what came of it.
        made = load_run(path)
        if path not in paths:
            return made
        return replace(
            made,
            timeline=replace(made.timeline, rows={**made.timeline.rows, **paths[path].timeline}),
        )

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(job, "load_run", loaded)
        every = [*paths, *(sample.paths if sample else ())]
        reports = verify_all(every, master="local[2]", say=lambda _: None, exact=exact)
    if sample:
        sample.note(reports[len(paths) :])
    found = {}
    for report, (path, story) in zip(reports[: len(paths)], paths.items(), strict=True):
        assert isinstance(report, Report), report
        rows = pq.read_table(path / "anomalies").to_pylist()
        found[story.title] = Judged(path=path, report=report, rows=[plain(row) for row in rows])
    return found


def plain(row: dict[str, Any]) -> Row:
    naming = ("cause", "cause_code", "absence", *["steps"] * (row["anomaly"] in set(Invariant)))
    return {**row, "detail": {name: fact for name, fact in row["detail"] if name not in naming}}


def rulings(finding: AnomalyFinding) -> list[tuple[str, str]]:
    parts = finding.by_ruling()
    return sorted({(part.ruling, each.cause_code) for part in parts for each in part.examples})


def lines(rows: Sequence[Row]) -> list[str]:
    """Return rows in an order of their own, a line each, so that two lists can be compared."""
    return sorted(json.dumps(row, sort_keys=True) for row in rows)


def test_case_titles_are_unique() -> None:
    assert len({story.title for story in STORIES}) == len(STORIES)


def test_every_checker_has_a_violating_case() -> None:
    assert {row["anomaly"] for story in STORIES for row in story.finds or ()} == set(
        checkers_of_runs()
    )


@pytest.mark.parametrize("story", STORIES, ids=lambda story: story.title.replace(" ", "-"))
def test_each_case_gives_its_expected_violations(
    story: Story, judged: Mapping[str, Judged]
) -> None:
    outcome = judged[story.title]

    assert "crashed" not in outcome.report.checkers.values()
    if story.finds is not None:
        assert lines(outcome.rows) == lines(story.finds), f"{story.title}: {story.why}"
    anomalies = outcome.report.anomalies
    found = {name: rulings(anomalies[name]) if name in anomalies else [] for name in story.rulings}
    assert found == story.rulings, story.why
    assert {name: list(anomalies[name].kinds) for name in story.kinds} == story.kinds
    assert {name: outcome.report.checked_shares[name] for name in story.shares} == story.shares
    if gaps := anomalies.get("unavailable"):
        assert outcome.report.liveness["verdict"] == ("INVALID" if gaps.forbidden else "UNKNOWN")
    for example in (each for finding in anomalies.values() for each in finding.examples):
        assert example.detail.get("cause") or not example.cause_code
    for begin in story.reasons:
        told = outcome.report.reasons
        assert any(reason.startswith(begin) for reason in told), f"{begin}: {told}"


def test_declared_columns_match_the_built_frames(
    judged: Mapping[str, Judged], seen: SeenFrames
) -> None:
    assert set(seen.columns) == {each for each in all_frames() if each.exists_for(Input.RUN_FOLDER)}
    for frame, built in seen.columns.items():
        declared = column_types(frame.columns)
        public = {name: built.get(name) for name in declared} if frame.feature else built
        assert declared == public, frame.name


def test_no_skip_condition_holds_in_a_case_with_a_violation(
    judged: Mapping[str, Judged], seen: SeenFrames
) -> None:
    wrongly_skipped = [
        (title, anomaly, [frame.name for frame in group])
        for title, outcome in judged.items()
        for anomaly in outcome.report.anomalies
        for group in CHECKERS[anomaly].conditions
        if not any((outcome.path, frame.name) in seen.with_rows for frame in group)
    ]

    assert wrongly_skipped == []


@pytest.mark.nightly
def test_skipping_gives_the_same_violations(judged, tmp_path, monkeypatch) -> None:
    # Some cases have records on disk but no clients, so their job would not know those producers.
    monkeypatch.setattr("verifiers.verdict.job.span_of", lambda _: 1 << 16)
    # A job skips a checker only if all its runs allow that, so cases are grouped by anomalies.
    groups = by_key(STORIES, lambda story: frozenset(judged[story.title].report.anomalies))

    for number, stories in enumerate(groups.values()):
        for title, outcome in verified(stories, tmp_path / str(number), exact=False).items():
            assert lines(outcome.rows) == lines(judged[title].rows), title
            assert outcome.report.reasons == judged[title].report.reasons, title
            assert outcome.report.checked_shares == judged[title].report.checked_shares, title


@pytest.mark.nightly
def test_narrowing_the_ids_of_programs_gives_the_same_violations(tmp_path) -> None:
    stories = [story for story in STORIES if "app" in story.meta]
    exact = verified(stories, tmp_path / "exact", exact=True)

    for title, outcome in verified(stories, tmp_path / "narrowed", exact=False).items():
        assert lines(outcome.rows) == lines(exact[title].rows), title
        assert outcome.report.app == exact[title].report.app, title
