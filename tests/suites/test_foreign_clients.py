"""The confinement of a custom client. Its whole runs are in tests/experiments/clients.py."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from workloads.clients.conformance.mock_cluster import MockCluster

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

CLIENTS = Path(__file__).resolve().parents[2] / "examples" / "clients"
REFERENCE = CLIENTS / "reference.py"


def test_a_custom_client_cannot_reach_another_kafka(tmp_path: Path) -> None:
    other = MockCluster(brokers=1)
    address = other.bootstrap.replace(":", "/")
    script = f"echo record >/dev/tcp/{address}; exec {shlex.quote(sys.executable)} {REFERENCE}"
    flags = ("--client-cmd", shlex.join(["bash", "-c", script]), "--store", str(tmp_path))

    done = subprocess.run(
        [sys.executable, "-m", "kafka_chaos.cli.main", "run", "undisturbed", *flags],
        capture_output=True,
        text=True,
        timeout=900,
        check=False,
    )

    assert done.returncode == 2, done.stderr
    assert "--client-cmd tried to connect to another Kafka" in done.stderr
