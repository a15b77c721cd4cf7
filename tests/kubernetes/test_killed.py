"""A fault ends, and nothing of a run stays, whatever dies during it."""

import signal

import psutil
import pytest

from harness.core.wait import wait_until
from tests.kubernetes import clusters
from tests.kubernetes.checks import active_faults, await_event, leftovers, on_node, scenario

BROKER = "id(0)"


def await_nothing(found, what):
    wait_until(lambda: not found(), timeout_s=150, interval_s=2, what=f"{what} to be gone")


def killed_with_its_guards(harness):
    """As when its whole machine is lost."""
    for process in (*psutil.Process(harness.pid).children(recursive=True), harness):
        process.kill()
    harness.wait()


def host_of(user, pod):
    return user.kubectl("get", "pod", pod, "--output=jsonpath={.spec.nodeName}")


@pytest.mark.parametrize(
    ("fault", "has_agent"),
    [
        ("pod_delete", False),
        ("broker_pause", False),
        ("node_drain", False),
        ("partition", True),
        ("latency", True),
        ("gc_pause", True),
        ("broker_kill", True),
    ],
)
def test_nothing_stays_after_the_harness_is_killed(user, agent_image, tmp_path, fault, has_agent):
    plan = scenario(tmp_path, (fault, BROKER, 12))
    with user.start(
        plan, "--lease-margin", "3s", *["--agent-image", agent_image] * has_agent
    ) as harness:
        await_event(user, "injected")
        harness.kill()

    await_nothing(lambda: active_faults(user), "the fault")
    clusters.await_ready(user.nodes, user.namespace)
    await_nothing(lambda: leftovers(user), "the run's objects")


def test_nothing_stays_after_ctrl_c(user, agent_image, tmp_path):
    plan = scenario(tmp_path, ("partition", BROKER, 60))
    with user.start(plan, "--agent-image", agent_image) as harness:
        await_event(user, "injected")
        assert active_faults(user)
        harness.send_signal(signal.SIGINT)

    assert (harness.returncode, leftovers(user)) == (130, [])


def test_leases_outlast_the_agents_pod_and_the_brokers_container(user, agent_image, tmp_path):
    plan = scenario(
        tmp_path, ("partition", BROKER, 30), ("broker_pause", "id(1)", 30), **{"max-at-once": 2}
    )
    plan.write_text(plan.read_text().replace("at: 32.1s", "at: 3s"))
    with user.start(plan, "--agent-image", agent_image, "--lease-margin", "3s") as harness:
        await_event(user, "injected", count=2)
        killed_with_its_guards(harness)
    on_node(user.nodes, host_of(user, "kafka-0"), "pkill -KILL -x java")
    for pod in ("kafka-0", "kafka-1"):
        # An agent that can handle SIGTERM heals its faults, so that no lease would be needed.
        on_node(user.nodes, host_of(user, pod), "pkill -STOP -f 'agent.py watch-po[d]'")
    user.nodes.kubectl("delete", "pods", "--all", "--namespace=kafka-chaos", "--grace-period=1")
    assert len(active_faults(user)) == 2

    await_nothing(lambda: active_faults(user), "the faults")

    assert {"lease", "Job", "topic kafka-chaos-orders"} <= set(leftovers(user))
    done = user.command("clean", *user.cluster)
    assert (done.returncode, leftovers(user)) == (0, []), done.stderr


@pytest.mark.parametrize("successor", ["clean", "run"])
def test_a_cordon_is_undone_once_its_run_has_ended(user, tmp_path, successor):
    with user.start(scenario(tmp_path, ("node_drain", BROKER, 120))) as harness:
        await_event(user, "injected")
        refusals = user.command("clean", *user.cluster), user.run()[0]
        killed_with_its_guards(harness)
    assert [each.returncode for each in refusals] == [4, 4]
    assert "Another run is using" in refusals[1].stderr

    if successor == "clean":
        done = user.command("clean", *user.cluster)
        assert "Uncordoned the node" in done.stderr
    else:
        done, _ = user.run(scenario(tmp_path, ("pod_delete", "leader_of", 1)))

    assert (done.returncode, leftovers(user)) == (0, []), done.stderr
