"""Every checker meets every story, all of them in one job, and finds what the story says."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pyarrow.parquet as pq
import pytest

from harness.journals.verdict import AnomalyFinding
from tests.spark.stories import STORIES
from tests.spark.story import Row, Story
from verifiers.checks.checker import checkers_of_runs
from verifiers.verdict import job
from verifiers.verdict.job import Report, verify_all
from verifiers.verdict.loaded_run import LoadedRun, load_run


@dataclass(frozen=True, kw_only=True)
class Judged:
    """The report on a story, and every row that was found in it."""

    report: Report
    rows: Sequence[Row]


@pytest.fixture(scope="module")
def judged(
    spark: object, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest
) -> Mapping[str, Judged]:
    """The results of the selected stories by title, from one Spark job."""
    folder = tmp_path_factory.mktemp("stories")
    selected = [
        item.callspec.params["story"]
        for item in request.session.items
        if item.path == request.path and hasattr(item, "callspec")
    ]
    paths = {folder / str(number): story for number, story in enumerate(selected)}
    for path, story in paths.items():
        story.write(path)

    def loaded(path: Path) -> LoadedRun:
        # A folder has what a timeline is made from; a story has what came of it.
        made = load_run(path)
        return replace(
            made,
            timeline=replace(made.timeline, rows={**made.timeline.rows, **paths[path].timeline}),
        )

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(job, "load_run", loaded)
        reports = verify_all(list(paths), master="local[2]", say=lambda _: None)
    found = {}
    for report, (path, story) in zip(reports, paths.items(), strict=True):
        assert isinstance(report, Report), report
        rows = pq.read_table(path / "anomalies").to_pylist()
        found[story.title] = Judged(report=report, rows=[plain(row) for row in rows])
    return found


def plain(row: dict[str, Any]) -> Row:
    naming = ("cause", "cause_code", "absence")
    return {**row, "detail": {name: fact for name, fact in row["detail"] if name not in naming}}


def rulings(finding: AnomalyFinding) -> list[tuple[str, str]]:
    parts = finding.by_ruling()
    return sorted({(part.ruling, each.cause_code) for part in parts for each in part.examples})


def lines(rows: Sequence[Row]) -> list[str]:
    """Return rows in an order of their own, a line each, so that two lists can be compared."""
    return sorted(json.dumps(row, sort_keys=True) for row in rows)


def test_no_two_stories_have_one_title() -> None:
    assert len({story.title for story in STORIES}) == len(STORIES)


def test_every_checker_finds_something_in_some_story() -> None:
    assert {row["anomaly"] for story in STORIES for row in story.finds or ()} == set(
        checkers_of_runs()
    )


@pytest.mark.parametrize("story", STORIES, ids=lambda story: story.title.replace(" ", "-"))
def test_a_story_is_judged_as_it_says(story: Story, judged: Mapping[str, Judged]) -> None:
    outcome = judged[story.title]

    assert "crashed" not in outcome.report.checkers.values()
    if story.finds is not None:
        assert lines(outcome.rows) == lines(story.finds), f"{story.title}: {story.why}"
    anomalies = outcome.report.anomalies
    found = {name: rulings(anomalies[name]) if name in anomalies else [] for name in story.rulings}
    assert found == story.rulings, story.why
    assert {name: list(anomalies[name].kinds) for name in story.kinds} == story.kinds
    assert {name: outcome.report.checked_shares[name] for name in story.shares} == story.shares
    for example in (each for finding in anomalies.values() for each in finding.examples):
        assert example.detail.get("cause") or not example.cause_code
    for begin in story.reasons:
        told = outcome.report.reasons
        assert any(reason.startswith(begin) for reason in told), f"{begin}: {told}"
