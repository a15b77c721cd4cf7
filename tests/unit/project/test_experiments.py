"""The rows of tests/experiments, without a cluster."""

import json
import shutil

import pytest

from harness.core.errors import EnvironmentBroken
from tests.experiments import execution
from tests.experiments.execution import SharedCluster, run_row, runner_of
from tests.experiments.row import Experiment, valid
from tests.experiments.subjects import all_experiments

EXPERIMENTS = all_experiments()


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_the_plan_of_a_row_can_be_built(name, tmp_path):
    try:
        runner = runner_of(EXPERIMENTS[name], tmp_path)
    except EnvironmentBroken:
        if shutil.which("docker"):
            raise
        pytest.skip("needs docker compose")

    assert "steps" in json.loads(runner.run.plan_json(runner.seed))


@pytest.mark.parametrize(
    "settings", [{"flags": "--faults broker_kil"}, {"arguments": {"faults": ["broker_kil"]}}]
)
def test_a_stale_row_has_no_plan(settings, tmp_path):
    with pytest.raises(Exception, match="broker_kil"):
        runner_of(Experiment(**settings, expects=valid), tmp_path)


def test_each_row_prints_its_warnings(tmp_path, capsys):
    flags = "--consumer-config auto.offset.reset=latest"

    for _ in range(2):
        runner_of(Experiment(flags=flags, expects=valid), tmp_path)

        assert capsys.readouterr().err.count("auto.offset.reset=latest") == 1


@pytest.mark.parametrize(
    ("was_reused", "failures", "message"),
    [
        (False, ["first", "never"], "^first$"),
        (True, ["first", None], "^Failed on a shared cluster, but passed alone: first$"),
        (True, ["first", "second"], "^Failed on a shared cluster, and alone: second$"),
    ],
)
def test_a_row_that_fails_on_a_shared_cluster_is_repeated_and_still_fails(
    was_reused, failures, message, monkeypatch, tmp_path
):
    def run_and_check(experiment, folder, shared):
        shared.was_reused = was_reused
        if failure := remaining.pop(0):
            raise AssertionError(failure)

    remaining = list(failures)
    monkeypatch.setattr(execution, "run_and_check", run_and_check)

    with pytest.raises(AssertionError, match=message):
        run_row(Experiment(flags="", expects=valid), tmp_path, SharedCluster())
