"""No bug is VALID and no correct program INVALID, whatever its timings. Time is simulated."""

import os

import pytest

from harness.core.verdict import Verdict
from tests.drawn_programs import draw
from tests.tiers import in_gate
from tests.unit.simulated_run import SimulatedRun

FIRST_SEED = int(os.environ.get("DRAWN_SEED", "0"))
DRAWN = [pytest.param(draw(n), id=f"{n}-{draw(n)}") for n in range(FIRST_SEED, FIRST_SEED + 280)]


@pytest.fixture
def simulate(monkeypatch, tmp_path):
    def run(switches, **settings):
        simulated = SimulatedRun(monkeypatch, tmp_path, switches, **settings)
        try:
            simulated.result = simulated.verdict()
        finally:
            print(switches, *simulated.console, *simulated.reasons, sep="\n")  # noqa: T201
        return simulated

    return run


def outcomes(run):
    return {case.name: case.outcome for case in run.record.cases}


@pytest.mark.parametrize("switches", in_gate(28, DRAWN))
def test_a_program_is_invalid_if_it_has_a_bug_and_otherwise_valid(simulate, switches):
    assert simulate(switches).result is (Verdict.INVALID if switches.bug else Verdict.VALID)
