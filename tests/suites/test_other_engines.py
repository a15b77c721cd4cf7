"""Runs on an engine that does not share the harness's clock, or its loopback.

The harness gets a namespace of its own. `make hosts-test` tries whole environments.
"""

import shutil
import socket
import subprocess

import pytest
import yaml

from harness.core.cluster import Answer, Lease
from harness.core.deployment.spec import ClusterSpec
from harness.core.wait import wait_until
from harness.journals.samples import SAMPLES, ClockSample, samples_of
from harness.provision.images import agent_image
from harness.provision.routes import free_ports
from kafka_chaos import launch
from tests.hosts.environments import OWN_CLOCK
from tests.suites.commands import CLI, EXAMPLES, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind
from tests.suites.other_engines import HELD_REQUESTS, OWN_LOOPBACK, assert_invariants_checked
from tests.suites.verdicts import kinds_ruled
from verifiers.facts.invariants.findings import Invariant
from verifiers.self_test.runner import self_test

pytestmark = pytest.mark.docker


def usable(prefix):
    if not shutil.which("unshare") or subprocess.run([*prefix, "true"], check=False).returncode:
        pytest.skip("needs root on Linux")
    return prefix


@pytest.mark.nightly
def test_with_another_clock_held_requests_are_excused_and_the_invariants_checked(tmp_path):
    done = execute(*usable(OWN_CLOCK), *CLI, "run", *HELD_REQUESTS, "--store", tmp_path)

    report = verdict_of(done, tmp_path)
    assert kinds_ruled(report, "permitted")
    assert_invariants_checked(report)
    sample = samples_of(ClockSample, SAMPLES.read(tmp_path / "latest"))[0]
    assert (sample.asked_ns - sample.monotonic_ns) / 1e9 == pytest.approx(86400, abs=60)


@pytest.mark.nightly
def test_with_another_clock_each_injected_violation_of_an_invariant_is_found(tmp_path):
    done = execute(*usable(OWN_CLOCK), *CLI, "run", *HELD_REQUESTS, "--store", tmp_path)
    verdict_of(done, tmp_path)
    names = [str(each) for each in Invariant]

    outcomes = self_test((tmp_path / "latest").resolve(), only=names).injections

    assert {each.name: each.outcome for each in outcomes} == dict.fromkeys(names, "found")


@pytest.mark.nightly
def test_with_another_loopback_client_faults_pass_through_the_relay(tmp_path):
    steps = [
        {
            "at": "1s",
            "fault": "connection_reset(client)",
            "target": "leader_of(partition=0)",
            "hold": "2s",
        },
        {"at": "5s", "fault": "client_link", "target": "leader_of(partition=0)", "hold": "3s"},
    ]
    scenario = {"brokers": 3, "security": "ssl", "duration": "10s", "steps": steps}
    (tmp_path / "scenario.yaml").write_text(yaml.safe_dump(scenario))

    done = execute(
        *usable(OWN_LOOPBACK), *CLI, "run", tmp_path / "scenario.yaml", "--store", tmp_path
    )

    assert [fault.proven for fault in verdict_of(done, tmp_path).faults] == [True, True]
    assert left_behind((tmp_path / "latest").resolve()) == []


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ("dead-container", "exited with 7; its last lines: no bash here"),
        ("listener-on-localhost", "listens in its container, but a connection to"),
    ],
)
def test_a_start_that_cannot_succeed_ends_with_its_cause(tmp_path, foreign_image, change, cause):
    document = yaml.safe_load((EXAMPLES / "compose.yaml").read_text())
    target, script = {
        "dead-container": ("/bin/bash", "sleep 2; echo no bash here; exit 7"),
        # In a script, because the run would correct it in the file.
        "listener-on-localhost": (
            "/start",
            "export KAFKA_LISTENERS=$(echo $KAFKA_LISTENERS | sed s,//:9092,//127.0.0.1:9092,)\n"
            "exec entrypoint /etc/kafka/server.properties",
        ),
    }[change]
    (tmp_path / "script").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "script").chmod(0o755)
    for service in document["services"].values():
        service.update(image=foreign_image, entrypoint=["/start"], volumes=[f"./script:{target}"])
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump(document))

    done = execute(
        *CLI,
        "run",
        "--compose",
        tmp_path / "compose.yaml",
        "--store",
        tmp_path,
        "--duration",
        "10s",
    )

    assert done.returncode == 4
    assert cause in console_of(done)
    assert left_behind((tmp_path / "latest").resolve()) == []


@pytest.mark.nightly
def test_a_commands_use_of_a_service_is_seen_and_cut_on_the_engines_host(tmp_path):
    (port,), server = free_ports(1), ["python3", "-m", "http.server", "8000"]
    kafka = yaml.safe_load((EXAMPLES / "intake" / "compose.yaml").read_text())["services"]["kafka"]
    store = {"image": agent_image(), "entrypoint": server, "ports": [f"127.0.0.1:{port}:8000"]}
    file = tmp_path / "compose.yaml"
    file.write_text(yaml.safe_dump({"services": {"kafka": kafka, "store": store}}))
    spec = ClusterSpec(
        compose=str(file), brokers=1, replaces_kafka=True, compose_services=("store",)
    )

    with launch(spec) as cluster:
        dependency = cluster.services.start_dependencies(list)["store"]
        assert not dependency.is_used()

        def is_used():
            with socket.create_connection(("127.0.0.1", port), 5):
                return dependency.is_used()

        wait_until(is_used, timeout_s=60, what="the connection to be seen")
        assert dependency.probe() is Answer.ANSWERED
        dependency.cut(Lease(fault_id="1", hold_s=5, limit_s=30), resets=False)
        assert dependency.probe() is Answer.UNREACHABLE
