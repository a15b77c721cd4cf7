"""`verify` for several paths: one document each, in order, and the worst exit code.

Only the Spark jobs are replaced: what they return is shown, written and counted as ever.
"""

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from harness.core.errors import HistoryUnreadable, UsageError
from harness.core.verdict import Verdict
from harness.journals.verdict import Counts, Report
from kafka_chaos.cli.verify import PathResult, verify_paths, worst_exit_code
from tests.unit.report_fixture import valid
from verifiers.op_history.file_summary import FileSummary, Problem
from verifiers.op_history.verdict import HistoryVerdict, OpOptions


def judged(code: int) -> PathResult:
    return PathResult(document={}, code=code)


def test_of_several_codes_the_worst_counts() -> None:
    assert worst_exit_code([judged(0), judged(0)]) == 0
    assert worst_exit_code([judged(0), judged(3)]) == 3
    assert worst_exit_code([judged(3), judged(2), judged(0)]) == 2
    assert worst_exit_code([judged(2), judged(1), judged(3)]) == 1


@pytest.fixture
def jobs(monkeypatch: pytest.MonkeyPatch) -> list[Sequence[Path]]:
    """Replace the Spark jobs; return what each was asked for.

    A run is INVALID, and cannot be read if its folder is called damaged; a history is VALID, and
    malformed if its file is called so.
    """
    asked: list[Sequence[Path]] = []

    def verify_all(paths: Sequence[Path], *, exact: bool, **_: Any) -> list[object]:
        assert exact
        asked.append(paths)
        return [
            HistoryUnreadable("It is cut in half.")
            if path.name == "damaged"
            else Report(
                run=path.name,
                scenario="mixed",
                seed=7,
                kafka="4.3.1",
                verdict=Verdict.INVALID,
                reasons=("3 records are lost.",),
                anomalies={},
                counts=Counts(),
                faults=(),
                checkers={},
                timing_s={},
            )
            for path in paths
        ]

    def verify_histories(
        paths: Sequence[Path], *, options: OpOptions, exact: bool, **_: Any
    ) -> list[HistoryVerdict]:
        assert exact
        asked.append(paths)
        bad = (Problem(line=1, words="no JSON"),)
        return [
            HistoryVerdict(
                history=path.name,
                verdict=Verdict.VALID,
                reasons=(),
                anomalies={},
                checkers={},
                described=FileSummary(path=path, problems=bad if path.stem == "malformed" else ()),
                options=options,
                timing_s={},
            )
            for path in paths
        ]

    monkeypatch.setattr("kafka_chaos.campaigns.shared.single_run.verify_all", verify_all)
    monkeypatch.setattr("verifiers.op_history.job.verify_histories", verify_histories)
    return asked


def judge(*paths: Path) -> tuple[PathResult, ...]:
    return verify_paths(paths, subscribe=False, ww_deps=False, master=None, exact=True)


def test_folders_and_histories_come_back_in_the_order_of_their_paths(
    tmp_path: Path, jobs: list[Sequence[Path]], capfd: pytest.CaptureFixture[str]
) -> None:
    history, malformed = tmp_path / "a.jsonl", tmp_path / "malformed.jsonl"
    history.touch()
    malformed.touch()
    folder, damaged = valid(tmp_path / "run"), valid(tmp_path / "damaged")
    (empty := tmp_path / "empty").mkdir()

    found = judge(folder, history, damaged, malformed, folder, empty)

    assert [path.document["run"] for path in found] == [
        "run",
        "a",
        "damaged",
        "malformed",
        "run",
        "empty",
    ]
    assert [path.code for path in found] == [1, 0, 3, 2, 1, 2]
    assert jobs == [[history, malformed], [folder, damaged]]
    assert found[2].document["verdict"] == "UNKNOWN"
    assert found[2].document["reasons"] == ["It is cut in half."]
    assert json.loads((folder / "verdict.json").read_text()) == json.loads(
        json.dumps(found[0].document)
    )
    told = capfd.readouterr().err
    assert "3 records are lost." in told
    assert "It is cut in half." in told


def test_the_only_run_that_cannot_be_read_is_an_error(
    tmp_path: Path, jobs: list[Sequence[Path]]
) -> None:
    with pytest.raises(HistoryUnreadable, match="cut in half"):
        judge(valid(tmp_path / "damaged"))


def test_nothing_starts_if_no_path_exists(tmp_path: Path, jobs: list[Sequence[Path]]) -> None:
    with pytest.raises(UsageError, match="There is no file or folder"):
        judge(tmp_path / "a", tmp_path / "b")

    assert jobs == []
