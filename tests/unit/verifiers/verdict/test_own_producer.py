"""Only a recorded epoch bump of the run's producer excuses an input that is in the log twice."""

from dataclasses import replace

import pytest

from harness.core.verdict import Verdict
from tests.unit.catalogue_cases import AHEAD, DUPLICATE, batch, rejection
from tests.unit.catalogue_fixture import build
from verifiers.catalogue.matching import with_defects
from verifiers.verdict.own_producer import with_repeated_inputs

BUMPED = replace(DUPLICATE, logged=rejection(AHEAD))


@pytest.mark.parametrize(
    ("changes", "verdict"),
    [
        ({}, Verdict.VALID),
        ({"batches": (batch(10), batch(11))}, Verdict.INVALID),
        ({"logged": ()}, Verdict.INVALID),
        ({"others": {"lost-write": DUPLICATE.violations}}, Verdict.INVALID),
    ],
    ids=["bumped", "same-epoch", "no-rejection", "another-anomaly"],
)
def test_a_repeated_input_needs_an_epoch_bump(tmp_path, changes, verdict):
    report = with_defects(*build(replace(BUMPED, **changes), tmp_path))

    assert with_repeated_inputs(report).verdict is verdict
