"""`--skip` reaches the scenario and run.json from every source."""

from itertools import islice
from pathlib import Path

import pytest

from harness.core.errors import UsageError
from harness.core.settings import record
from harness.core.settings.record import RunSettings
from harness.journals.run_dir import RunDir
from harness.journals.run_info import read_info
from harness.run.scenario_run import ScenarioRun
from kafka_chaos.campaigns.nightly.campaign import Night
from kafka_chaos.cli.night_file import read_night
from kafka_chaos.cli.scenario_file import scenario_flags
from kafka_chaos.configuration.stored_run import repeated
from tests.scenarios import configured, scenario_of

NAMES = ("burst", "dead-thread", "deadlock")


@pytest.mark.parametrize("skip", ["deadlock, dead_thread,burst,", list(NAMES), NAMES[::-1] * 2])
def test_checkers_and_cases_may_be_a_list_or_text(skip: str | list[str]) -> None:
    scenario = configured("mixed", skip=skip)

    assert scenario.skip == NAMES
    assert scenario_of({"skip": scenario_flags(scenario)["skip"]}).skip == NAMES


@pytest.mark.parametrize(("wrong", "meant"), [("dedlock", "deadlock"), ("sigtrem", "sigterm")])
def test_an_unknown_name_is_rejected_with_the_nearest(wrong: str, meant: str) -> None:
    with pytest.raises(UsageError, match=f"no checker or case '{wrong}'. Did you mean {meant}?"):
        scenario_of({"skip": f"burst,{wrong}"})
    with pytest.raises(UsageError, match=f"Did you mean {meant}"):
        configured("mixed", skip=[wrong])


def test_a_repetition_keeps_the_names_and_may_add_more(tmp_path: Path) -> None:
    run_dir = RunDir.create(tmp_path, scenario="mixed", seed=7)
    run_dir.update(seed=7, **ScenarioRun(scenario_of({"skip": "deadlock"})).described())

    assert read_info(run_dir).skip == repeated(run_dir)[0].skip == ("deadlock",)
    assert repeated(run_dir, record.settings(skip=("burst", "dead-thread")))[0].skip == NAMES


def test_every_run_of_the_built_in_night_has_the_names() -> None:
    cells = islice(Night(seed=7, settings=record.settings(skip=("deadlock",))).cells(), 3)

    assert [cell.run.described()["skip"] for cell in cells] == [["deadlock"]] * 3


def test_a_list_in_a_night_file_applies_to_every_run(tmp_path: Path) -> None:
    (tmp_path / "night.yaml").write_text("skip: [deadlock, burst, dead-thread]\nacks: [all, 1]\n")

    cells = islice(read_night(tmp_path / "night.yaml", below=RunSettings(), seed=7).cells(), 1, 4)

    assert [tuple(cell.run.described()["skip"]) for cell in cells] == [NAMES] * 3
