"""Commands that only launch a program, and programs that ignore the run's brokers."""

from types import SimpleNamespace

import pytest

from harness.core.fault import describe
from harness.processes.connect_filter import Peer
from harness.processes.launchers import launcher_in
from harness.run.app import connections
from harness.run.app.connections import ConnectionWatch
from harness.run.guard.rules import ConnectionRules
from tests.scenarios import scenario_of

TOPICS = ("--app-input", "orders", "--app-output", "invoices")


@pytest.mark.parametrize(
    ("command", "launcher"),
    [
        ("docker run --rm worker", "docker run"),
        ("cd app && A=1 sudo -E /usr/bin/docker container run \\\n w 2>&1 | tee log", "docker run"),
        ("make image\nexec docker compose -f a.yaml up worker\n", "docker compose up"),
        ("timeout 10m docker-compose up;", "docker-compose up"),
        ("bash -ec 'podman start -a worker'", "podman start"),
        ("kubectl exec worker -- ./run", "kubectl exec"),
        ("docker compose up -d db && python worker.py", None),
        ("python worker.py --mode docker run", None),
        ("./docker-entrypoint.sh run", None),
        ("echo 'unclosed", None),
    ],
)
def test_a_launcher_is_recognised_only_as_the_last_command(command, launcher):
    assert launcher_in(command) == launcher


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        (("--app", "docker run worker"), 2, "--app-service"),
        (("--app", "./worker", "--app-dump", "docker exec db dump"), 0, ""),
        (("--app", "./worker", "--app-require", "dump"), 2, "'dump', which is not an output"),
    ],
)
def test_the_commands_and_the_required_outputs_are_validated(
    invoke, no_engine, words, code, message
):
    result, _, error = invoke("plan", *words, *TOPICS)

    assert result == code
    assert message in error


@pytest.mark.parametrize(
    ("settings", "is_scaled"),
    [
        ({}, True),
        ({"app_instances": 1}, False),
        ({"app_instances": 1, "faults": "app_scale"}, True),
    ],
)
def test_no_instance_joins_a_single_one_unless_requested(settings, is_scaled):
    scenario = scenario_of({"app": "./web", "app_input": "a", "app_output": "b", **settings})

    names = [describe(fault)["name"] for fault in scenario.schedule.faults]
    assert ("app_scale" in names) == is_scaled


def watch_of(rules):
    return ConnectionWatch("The program", rules, lambda: 0.0, entrance=None)


def test_only_a_program_that_is_known_to_ignore_the_gateway_is_stopped():
    rules = ConnectionRules(brokers=lambda: [("localhost", 1)], advice="")
    watch = watch_of(rules)

    rules.decide("The program", Peer("tcp", "127.0.0.1", 5432))
    rules.decide("--app-setup", Peer("tcp", "127.0.0.1", 1))
    assert watch.others == {("localhost", 5432)}
    assert watch.ignores_brokers(idle_limit_s=0)
    assert not watch.ignores_brokers(idle_limit_s=3600)
    assert not watch_of(None).ignores_brokers(idle_limit_s=0)

    rules.decide("The program", Peer("tcp", "127.0.0.1", 1))
    assert watch.has_connected
    assert not watch.ignores_brokers(idle_limit_s=0)


def test_a_long_setup_does_not_count_as_time_in_which_the_program_was_idle(monkeypatch):
    now_s = 0.0
    monkeypatch.setattr(connections, "time", SimpleNamespace(monotonic=lambda: now_s))
    watch, verdicts = watch_of(ConnectionRules(brokers=tuple, advice="")), []

    for now_s in (100.0, 110.0, 131.0):  # noqa: B007 (the clock reads it)
        watch.measure_idle_time()
        verdicts.append(watch.ignores_brokers(30))

    assert verdicts == [False, False, True]
