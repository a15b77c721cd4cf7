"""A step may leave out the target of a fault that has its own."""

import pytest

from harness.core.fault import FAULTS, describe
from kafka_chaos.cli.scenario_file import read_scenario_file
from kafka_chaos.configuration.descriptions import parse_step

OF_PROGRAM = [name for name in FAULTS if name.startswith(("app_", "service_", "endpoint_"))]


def file_with(fault, folder):
    (folder / "s.yaml").write_text(f"steps: [{{at: 1s, fault: {fault}, hold: 2s}}]")
    return read_scenario_file(folder / "s.yaml")


@pytest.mark.parametrize(
    ("fault", "target"),
    [*((name, "app") for name in OF_PROGRAM), ("rolling_restart", "all")],
)
def test_a_fault_with_its_own_target_needs_none(fault, target, tmp_path):
    file = file_with(fault, tmp_path)

    assert file.mistakes == ()
    for step in (*file.steps, {"fault": fault, "hold_s": 2}):
        assert describe(parse_step(step).target)["name"] == target


def test_any_other_fault_needs_one(tmp_path):
    (mistake,) = file_with("broker_kill", tmp_path).mistakes

    assert mistake.message == "A step needs its target."
