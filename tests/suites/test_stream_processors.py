"""A program with its own partitioner, start offset and address, on a real cluster."""

import shlex
import socket
import sys
from pathlib import Path

import pytest

from harness.provision.routes import free_ports, is_in_use
from tests.suites.commands import CLI, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.test_services import states

pytestmark = [pytest.mark.docker, pytest.mark.nightly]

PROGRAM, CAUTIOUS = (
    shlex.join([sys.executable, str(Path(__file__).with_name("programs") / name)])
    for name in ("table_totals.py", "cautious.py")
)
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


def test_a_start_at_the_end_fails_only_the_cases_that_are_about_it(tmp_path):
    done = run(tmp_path, "latest", "kill-before-first-commit,sigterm,input-expires", *CRC32)

    assert states(verdict_of(done, tmp_path, "app-result")) == {
        "kill-before-first-commit": "failed",
        "sigterm": "passed",
        "input-expires": "failed",
    }
    assert "Set auto.offset.reset=earliest" in console_of(done)
    assert "right again" not in console_of(done)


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


def test_a_lost_state_is_told_from_lost_inputs(tmp_path):
    done = run(tmp_path, "earliest forgets", "kill-before-first-commit,sigterm")

    report = verdict_of(done, tmp_path, "app-result")
    assert states(report) == {"kill-before-first-commit": "passed", "sigterm": "failed"}
    assert "wrong in 120 of 120 rows" in console_of(done)
    assert console_of(done).count("These rows started again from zero") == 2


def test_a_program_may_refuse_to_skip_expired_inputs(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        CAUTIOUS,
        *SETTINGS[:2],
        "--app-output",
        "copies",
        "--store",
        tmp_path,
        "--app-cases",
        "sigterm,input-expires",
    )

    report = verdict_of(done, tmp_path)
    assert states(report) == {"sigterm": "passed", "input-expires": "passed"}
    assert "It refused to continue" in console_of(done)
    # The inputs from before the deletion were checked too.
    assert report.app["inputs"] > report.counts.final


def test_a_program_that_stays_up_without_working_has_not_refused(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        f"{CAUTIOUS} ignore-errors",
        *SETTINGS[:2],
        "--app-output",
        "copies",
        "--store",
        tmp_path,
        "--app-cases",
        "input-expires",
        "--app-stuck-after",
        "8s",
    )

    assert states(verdict_of(done, tmp_path, "app-stuck")) == {"input-expires": "failed"}


def test_a_result_that_later_inputs_overwrite_does_not_pass_the_start(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        CAUTIOUS,
        *SETTINGS[:2],
        *SETTINGS[4:10],
        "--app-output",
        "copies",
        "--store",
        tmp_path,
        "--app-expect",
        "SELECT key, cents FROM latest_orders",
        "--app-actual",
        "SELECT key, cents FROM latest_copies",
        "--app-cases",
        "kill-before-first-commit,sigterm",
    )

    assert states(verdict_of(done, tmp_path)) == {
        "kill-before-first-commit": "not applicable",
        "sigterm": "passed",
    }


def test_a_program_that_stops_committing_has_hung(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        f"{CAUTIOUS} stop-committing",
        *SETTINGS[:2],
        *SETTINGS[4:6],
        "--app-output",
        "copies",
        "--store",
        tmp_path,
        "--app-cases",
        "leader-deposed",
        "--app-stuck-after",
        "8s",
    )

    verdict_of(done, tmp_path, "app-stuck")
    assert "no longer committed" in console_of(done)
