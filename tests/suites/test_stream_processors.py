"""A program with its own partitioner, start offset and address, on a real cluster."""

import shlex
import socket
import sys

import pytest

from harness.provision.routes import free_ports, is_in_use
from tests.suites.commands import CLI, PROGRAMS, execute, states, verdict_of
from tests.suites.console import console_of

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.program]

PROGRAM = shlex.join([sys.executable, str(PROGRAMS / "table_totals.py")])
SETTINGS = (
    "--app-input",
    "orders",
    "--app-output",
    "totals",
    "--app-instances",
    "1",
    "--app-record",
    '{"cents": {int:1..500}}',
    "--app-stuck-after",
    "8s",
    "--app-expect",
    "SELECT key, sum(cents) AS total FROM orders GROUP BY key",
    "--app-actual",
    "SELECT key, total FROM latest_totals",
)
CRC32 = ("--app-partitioner", "crc32")


def run(store, arguments, cases, *flags, **variables):
    words = ("--app", f"{PROGRAM} {arguments}", "--app-cases", cases, "--store", store)
    return execute(*CLI, "run", *words, *SETTINGS, *flags, **variables)


@pytest.mark.parametrize("total", ["sum(cents)", "count(*)"], ids=["rows-agree", "rows-differ"])
def test_the_control_names_the_partitioner_of_a_program_that_reads_its_output(tmp_path, total):
    query = f"SELECT key, {total} AS total FROM orders GROUP BY key"

    done = run(tmp_path, "earliest", "sigterm", "--app-expect", query)

    assert done.returncode == 2
    assert "Give --app-partitioner crc32" in console_of(done)


def test_a_program_with_its_address_in_its_source_may_start_at_the_end(tmp_path):
    port = next(p for p in free_ports(20) if not (is_in_use(p + 1) or is_in_use(p + 2)))

    done = run(
        tmp_path, "latest", "sigterm", *CRC32, "--port", str(port), BROKERS=f"localhost:{port}"
    )

    assert states(verdict_of(done, tmp_path)) == {"sigterm": "passed"}


def test_a_port_that_is_in_use_is_refused(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as other:
        done = run(tmp_path, "latest", "sigterm", "--port", str(other.getsockname()[1] - 1))

    assert done.returncode == 2
    assert "is in use" in console_of(done)
