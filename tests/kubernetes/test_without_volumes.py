"""Brokers that lose their logs with their pods, under an isolated controller."""

import pytest

from tests.kubernetes import clusters
from tests.kubernetes.checks import leftovers, scenario
from tests.kubernetes.conftest import user_of


@pytest.fixture(scope="module")
def target(nodes, broker_image):
    with clusters.deployed(nodes, clusters.without_volumes("ephemeral", broker_image)) as target:
        yield target


@pytest.fixture
def user(nodes, target, agent_image, tmp_path):
    return user_of(nodes, target, agent_image, tmp_path)


def test_a_jvm_that_is_process_1_needs_an_agent_for_signals(user, agent_image, tmp_path):
    plan = scenario(tmp_path, ("broker_kill", "controller", 4), ("broker_pause", "leader_of", 8))
    refused, _ = user.run(plan)
    assert refused.returncode == 2
    assert "set shareProcessNamespace in the pods, or give --agent-image" in refused.stderr

    _, verdict = user.run(plan, "--agent-image", agent_image)

    assert verdict["verdict"] == "VALID"
    assert verdict["faults"][0]["victims"] == [300]


def test_the_loss_of_one_pod_is_valid(user, tmp_path):
    _, verdict = user.run(scenario(tmp_path, ("pod_delete", "leader_of", 1)))

    assert verdict["verdict"] == "VALID"


def test_the_loss_of_all_pods_is_invalid_with_its_cause(user, tmp_path):
    done, verdict = user.run(scenario(tmp_path, ("pod_delete", "all", 1)))

    assert (done.returncode, verdict["verdict"]) == (1, "INVALID")
    assert verdict["anomalies"]["lost-write"]["count"] > 0
    assert "nodes 0, 1, 2 were deleted with the pod, because they are not on a" in done.stderr
    assert leftovers(user) == []
