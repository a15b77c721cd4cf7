"""Each benchmark fails if its ratio has regressed from tests/bench/recorded.toml."""

import subprocess
import sys

import pytest

from tests.night.results import ROOT

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.timeout(3 * 3600)]

BENCHMARKS = (
    "segments",
    "verify",
    "verify-ops",
    "op-cycles",
    "verify-runs",
    "verify-compacted",
    "verify-app",
    "verify-results",
    "verify-long",
    "recording",
    "throughput",
    "faults",
    "start-up",
    "scaling",
)


@pytest.mark.parametrize("name", BENCHMARKS)
def test_benchmark(name):
    command = [sys.executable, "-m", "kafka_chaos", "bench", name]

    assert subprocess.run(command, cwd=ROOT, check=False).returncode == 0
