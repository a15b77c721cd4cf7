"""A run that cannot be verified does not affect the runs that share its job."""

import pytest

from harness.core.errors import HistoryUnreadable
from harness.core.verdict import Verdict
from tests.stored_runs import NAMES, unpack
from verifiers.verdict.job import verify_all

pytestmark = [pytest.mark.spark, pytest.mark.usefixtures("spark")]


@pytest.mark.nightly
def test_a_run_that_fails_a_shared_job_does_not_take_the_other_verdicts_with_it(tmp_path):
    damaged, intact, unwritable = (unpack(name, tmp_path) for name in NAMES[:3])
    segment = damaged / "cluster/broker-1/data/orders-0/00000000000000000000.log"
    for file in (segment, unwritable / "lanes.json"):
        file.unlink()
        file.mkdir()
    progress = []

    first, second, third = verify_all([damaged, intact, unwritable], say=progress.append)

    assert any("splitting" in line for line in progress)
    assert isinstance(first, HistoryUnreadable)
    assert str(damaged) in str(first)
    assert second.verdict is Verdict.VALID
    assert isinstance(third, HistoryUnreadable)
    assert str(unwritable) in str(third)
