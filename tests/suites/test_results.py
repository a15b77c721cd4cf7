"""A query that does not describe its program, on a real cluster."""

import shlex
import sys

import pytest

from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.suites.commands import CLI, PROGRAMS, execute
from tests.suites.console import console_of
from tests.suites.leftovers import left_behind

pytestmark = [pytest.mark.docker, pytest.mark.nightly, pytest.mark.program]

FILTER = shlex.join([sys.executable, str(PROGRAMS / "large_orders.py")])
SETTINGS = (
    "--app-input",
    "orders",
    "--app-output",
    "large",
    "--app-instances",
    "1",
    "--app-record",
    '{"id": "{id}", "cents": {int:1..500}}',
    "--app-stuck-after",
    "8s",
)
SUM = ("--app-actual", "SELECT sum(cents) FROM (SELECT DISTINCT id, cents FROM large)")


def test_a_wrong_query_is_a_usage_error_and_can_be_corrected_without_a_cluster(tmp_path):
    wrong = "SELECT sum(cents) FROM orders WHERE cents > 200"

    done = execute(
        *CLI, "run", "--app", FILTER, *SETTINGS, "--app-expect", wrong, *SUM, "--store", tmp_path
    )

    assert done.returncode == 2
    assert "The queries do not describe this program. the result: expected" in console_of(done)
    assert left_behind((tmp_path / "latest").resolve()) == []
    assert execute(*CLI, "verify", tmp_path / "latest").returncode == 2
    corrected = execute(*CLI, "verify", tmp_path / "latest", "--app-where", "cents > 300")
    assert corrected.returncode == Verdict.UNKNOWN.exit_code
    assert read_verdict(RunDir((tmp_path / "latest").resolve())).app["result"]["expected"] > 0
