"""Runs on a broker with OAUTHBEARER, whose tokens expire during each run."""

import subprocess
import sys

import pytest

from harness.cluster.protocol import kafka_python
from harness.core.version import DEFAULT_KAFKA
from harness.security import oauth
from harness.security.access import Access
from tests.suites.managed_clusters import oauth_cluster

pytestmark = [pytest.mark.docker, pytest.mark.nightly]


@pytest.fixture(scope="module")
def cluster():
    with oauth_cluster(token_lifetime_s=10) as started:
        yield started


def run(cluster, properties, folder, *flags):
    return subprocess.run(
        [
            sys.executable,
            "-m",
            "kafka_chaos",
            "run",
            "undisturbed",
            "--duration",
            "12s",
            "--bootstrap",
            cluster.bootstrap,
            "--client-config",
            properties,
            "--replication-factor",
            "1",
            "--min-isr",
            "1",
            *flags,
        ],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=600,
        check=False,
    )


@pytest.mark.parametrize(
    ("dialect", "flags"),
    [("client_config", ()), ("librdkafka_config", ("--client", f"java:{DEFAULT_KAFKA}"))],
)
def test_all_clients_log_in_and_the_secret_is_not_stored(cluster, tmp_path, dialect, flags):
    properties = getattr(cluster, dialect)
    secret = Access("", str(properties)).security()[oauth.SECRET]

    done = run(cluster, properties, tmp_path, *flags)

    assert "no anomaly found" in done.stdout + done.stderr, done.stderr
    assert secret not in done.stdout + done.stderr
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert not [path for path in files if secret.encode() in path.read_bytes()]


def test_kafka_python_logs_in(cluster):
    access = Access(cluster.bootstrap, str(cluster.client_config))

    assert kafka_python.reassigning(access) == frozenset()


def test_a_wrong_secret_ends_the_run_at_once(cluster, tmp_path):
    properties = tmp_path / "wrong.properties"
    properties.write_text(f"{cluster.librdkafka_config.read_text()}\n{oauth.SECRET}=guessed\n")

    done = run(cluster, properties, tmp_path)

    assert done.returncode == 2
    assert "invalid_client" in done.stderr
    assert "guessed" not in done.stdout + done.stderr
