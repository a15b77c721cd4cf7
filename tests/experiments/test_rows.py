"""Runs each row on a real cluster."""

import pytest

from tests.experiments.execution import SharedCluster, run_row
from tests.experiments.subjects import all_experiments

# A row that fails on a shared cluster runs twice.
pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.timeout(3600)]


@pytest.fixture(scope="module")
def shared():
    shared = SharedCluster()
    yield shared
    shared.close(say=print)


@pytest.mark.parametrize(
    "experiment",
    [
        pytest.param(row, id=name, marks=[pytest.mark.core] if row.is_core else [])
        for name, row in all_experiments().items()
    ],
)
def test_row(experiment, shared, tmp_path):
    run_row(experiment, tmp_path, shared)
