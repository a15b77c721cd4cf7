"""The table of dangerous lines: each of them is still there, once, and so are its tests."""

from pathlib import Path

import pytest

from tests.mutants.mutant import ROOT, Mutant, failure_of, read_mutants
from tests.spark.stories import STORIES


def test_every_mutant_can_be_tried() -> None:
    why_not = {mutant.what: mutant.reason_not_to_try(ROOT) for mutant in read_mutants()}

    assert {what: why for what, why in why_not.items() if why} == {}


def test_every_mutant_names_a_test_or_an_existing_case() -> None:
    titles = {story.title for story in STORIES}

    for mutant in read_mutants():
        assert mutant.pytest_arguments, mutant.what
        assert set(mutant.stories) <= titles, mutant.what


def test_tests_that_run_out_of_time_have_not_noticed_a_mutant(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.mutants.mutant.LIMIT_S", 0)
    (tmp_path / "lease.py").write_text("heals = True")
    mutant = Mutant(what="nothing heals", file="lease.py", before="True", after="False", tests=())

    with pytest.raises(RuntimeError, match="did not end"):
        failure_of(tmp_path, mutant)
