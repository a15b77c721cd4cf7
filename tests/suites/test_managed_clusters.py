"""The checklist on secured clusters that the run did not create."""

import shlex
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import psutil
import pytest

from harness.cluster.outside_cluster import count_brokers
from harness.core.wait import wait_until
from harness.run.guard.addresses import addresses_in
from harness.run.guard.kafka_probe import Server, identify
from harness.security.access import Access
from tests.suites.commands import BILLING, CLI, TOPICS, execute, verdict_of
from tests.suites.managed_clusters import oauth_cluster, secured_cluster

pytestmark = [pytest.mark.docker, pytest.mark.program]

PRICING = shlex.join([sys.executable, str(Path(__file__).with_name("programs") / "pricing.py")])
FAILOVERS = ["leader-deposed", "group-coordinator-killed", "rolling-restart", "burst"]
SECRETS = ("sasl.password", "sasl.oauthbearer.client.secret")


@pytest.fixture(scope="class")
def secured():
    with secured_cluster() as cluster:
        yield cluster


@pytest.fixture(scope="class")
def single():
    with oauth_cluster(token_lifetime_s=120) as cluster:
        yield cluster


def command(cluster, store, program, *flags):
    on = ("--bootstrap", cluster.bootstrap, "--client-config", cluster.client_config)
    return [*CLI, "run", *on, "--app", program, *TOPICS, *flags, "--seed", "1", "--store", store]


def run_on(cluster, store, program, *flags):
    """The run needs no Docker, stores no secret, and leaves the cluster as it was."""
    before = cluster.snapshot()

    done = execute(*command(cluster, store, program, *flags), DOCKER_HOST="unix:///nowhere")

    assert cluster.snapshot() == before
    security = Access("", str(cluster.client_config)).security()
    (secret,) = (security[key] for key in SECRETS if key in security)
    files = (file for file in store.rglob("*") if file.is_file())
    assert [file for file in files if secret.encode() in file.read_bytes()] == []
    assert secret not in done.stdout + done.stderr
    return done


def assert_whole_checklist(done, store, has_bug):
    report = verdict_of(done, store, *["app-missing"] * has_bug)
    states = {case["name"]: case["state"] for case in report.app["cases"]}
    assert set(states.values()) <= {"passed", "not applicable", *["failed"] * has_bug}, states
    assert states["kill-before-produce"] == ("failed" if has_bug else "passed")
    assert [case["name"] for case in report.app["cases"] if "imitation" in case] == FAILOVERS
    assert "The cluster was not judged" in done.stderr


def assert_both_variants(cluster, folder):
    """They run at once with the same names, so each could get the other's records."""
    before = cluster.snapshot()

    def run(has_bug):
        words = command(cluster, folder / str(has_bug), BILLING + " --auto-commit" * has_bug)
        return execute(*words, DOCKER_HOST="unix:///nowhere")

    with ThreadPoolExecutor(2) as executor:
        results = list(executor.map(run, (False, True)))

    for has_bug, done in zip((False, True), results, strict=True):
        assert_whole_checklist(done, folder / str(has_bug), has_bug)
    assert cluster.snapshot() == before


class TestOneBrokerWithOAuth:
    @pytest.mark.core
    def test_a_failover_is_imitated_and_the_program_is_valid(self, single, tmp_path):
        done = run_on(single, tmp_path, BILLING, "--app-cases", "leader-deposed")

        (case,) = verdict_of(done, tmp_path).app["cases"]
        assert (case["state"], case["imitation"]) == ("passed", {"dropped": 0})
        assert "Imitated by the gateway, without touching a broker: leader-deposed." in done.stderr
        assert "The cluster was not judged" in done.stderr

    @pytest.mark.nightly
    def test_the_whole_checklist(self, single, tmp_path):
        assert_both_variants(single, tmp_path)

    @pytest.mark.nightly
    def test_one_replica_cannot_show_that_acks_1_is_safe(self, single, tmp_path):
        done = run_on(single, tmp_path, f"{PRICING} --acks-1", "--app-cases", "leader-deposed")

        assert done.returncode == 3, done.stdout + done.stderr
        assert "a topic with one replica cannot lose a write" in done.stderr


@pytest.mark.nightly
class TestThreeBrokersWithAcls:
    def test_the_whole_checklist(self, secured, tmp_path):
        assert_both_variants(secured, tmp_path)

    def test_a_program_reads_reference_data_and_loses_writes_with_acks_1(self, secured, tmp_path):
        flags = ("--app-may-read", "rates", "--app-cases", "leader-deposed")

        done = run_on(secured, tmp_path, f"{PRICING} --acks-1 --rates", *flags)

        report = verdict_of(done, tmp_path, "app-missing")
        (case,) = report.app["cases"]
        assert case["imitation"]["dropped"] >= case["violations"]["app-missing"] > 0
        log = (tmp_path / "latest/app/instance-0.log").read_text()
        assert "Topics: invoices, orders, rates\n" in log.replace(", starts", "")
        assert "Writing to rates: TOPIC_AUTHORIZATION_FAILED" in log

    def test_reference_data_that_is_not_named_is_suggested(self, secured, tmp_path):
        done = run_on(secured, tmp_path, f"{PRICING} --rates", "--app-ready-within", "15s")

        assert done.returncode == 2, done.stderr
        assert "It also uses rates, but sees only topics of the run" in done.stderr

    def test_a_wrong_password_is_named(self, secured, tmp_path):
        wrong = tmp_path / "wrong.properties"
        wrong.write_text(f"{secured.librdkafka_config.read_text()}sasl.password=mistyped\n")
        cluster = SimpleNamespace(bootstrap=secured.bootstrap, client_config=wrong)

        done = execute(*command(cluster, tmp_path, BILLING))

        assert done.returncode == 2, done.stderr
        assert "The login of --client-config was refused" in done.stderr

    @pytest.mark.parametrize("name", ["The program", "--app-setup", "--app-dump"])
    def test_a_command_that_bypasses_the_gateway_is_refused(self, secured, tmp_path, name):
        bypass = f"KAFKA_BOOTSTRAP_SERVERS={secured.bootstrap} {BILLING}"
        words = (bypass,) if name == "The program" else (BILLING, name, bypass)

        done = run_on(secured, tmp_path, *words)

        assert done.returncode == 2, done.stderr
        assert f"{name} tried to connect to a real broker" in done.stderr

    def test_a_broker_of_another_authority_gets_no_login(self, secured, tmp_path):
        lines = secured.librdkafka_config.read_text().splitlines()
        untrusting = tmp_path / "untrusting.properties"
        untrusting.write_text("\n".join(line for line in lines if not line.startswith("ssl.ca.")))
        access = Access(secured.bootstrap, str(untrusting))

        assert count_brokers(access) is None
        assert count_brokers(Access(secured.bootstrap, str(secured.librdkafka_config))) == 3
        assert identify(addresses_in(secured.bootstrap)[0]) is not Server.OTHER

    def test_a_killed_harness_leaves_no_topic_or_group(self, secured, tmp_path):
        before = secured.snapshot()
        words = command(secured, tmp_path, BILLING)
        with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as harness:
            next(line for line in harness.stderr if "Baseline" in line)
            # The program's group, and the run's record.
            assert len(secured.snapshot().groups) == len(before.groups) + 2
            children = psutil.Process(harness.pid).children(recursive=True)
            harness.send_signal(signal.SIGKILL)

        wait_until(
            lambda: secured.snapshot() == before, timeout_s=120, interval_s=2, what="cleanup"
        )
        assert psutil.wait_procs(children, timeout=60)[1] == []

    def test_clean_removes_what_remains_if_all_processes_are_killed(self, secured, tmp_path):
        before = secured.snapshot()
        login = ("--bootstrap", secured.bootstrap, "--client-config", secured.client_config)
        words = command(secured, tmp_path, BILLING)
        with subprocess.Popen(words, stderr=subprocess.PIPE, text=True) as harness:
            next(line for line in harness.stderr if "Baseline" in line)
            assert "is still going" in execute(*CLI, "clean", *login).stderr
            root = psutil.Process(harness.pid)
            processes = [root, *root.children(recursive=True)]
            # Stopped first, so that none of them can react to the end of another.
            for number in (signal.SIGSTOP, signal.SIGKILL):
                for process in processes:
                    with suppress(psutil.NoSuchProcess):
                        process.send_signal(number)
        assert secured.snapshot() != before

        done = execute(*CLI, "clean", *login)

        assert done.returncode == 0, done.stderr
        assert "Removed the temporary folder" in done.stderr
        wait_until(lambda: secured.snapshot() == before, timeout_s=30, what="the deletion")
