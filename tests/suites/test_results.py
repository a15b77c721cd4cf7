"""Programs whose results are stated in SQL, or that stall in part, on a real cluster."""

import shlex
import sys
from pathlib import Path

import pytest

from harness.core.verdict import Verdict
from harness.journals.run_dir import RunDir
from harness.journals.verdict import read_verdict
from tests.suites.commands import CLI, EXAMPLES, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.example_overrides import write_override
from tests.suites.leftovers import left_behind
from tests.suites.test_services import states
from tests.suites.verdicts import kinds_ruled
from verifiers.self_test.runner import self_test

pytestmark = pytest.mark.docker

PROGRAMS = Path(__file__).with_name("programs")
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
CASES = {
    "streams/totals.yaml": "kill-after-produce,kill-before-commit,kill-before-end-txn,frozen",
    "flink/scenario.yaml": "kill-after-produce,kill-before-end-txn",
    "balances/scenario.yaml": "kill-before-commit,kill-with-backlog,frozen,dependency-reset",
}
"""The whole checklist would take a quarter of an hour for each run."""


@pytest.mark.nightly
def test_a_filter_that_commits_early_fails_its_case(tmp_path):
    done = execute(
        *CLI,
        "run",
        "--app",
        f"{FILTER} --lossy",
        *SETTINGS,
        "--app-where",
        "cents > 300",
        "--app-cases",
        "kill-before-produce",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, "app-result")
    assert kinds_ruled(report, "forbidden") == {("app-result", "missing")}
    assert states(report) == {"kill-before-produce": "failed"}
    for text in ("expected once, actual no row", "Set enable.auto.commit=false"):
        assert text in console_of(done)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("flag", "key"), [("--unflushed", "all"), ("--unflushed", "{int:1..10}"), ("", "{int:1..10}")]
)
def test_a_lost_total_is_found_before_a_later_input_overwrites_it(tmp_path, flag, key):
    program = shlex.join([sys.executable, str(PROGRAMS / "running_totals.py")])
    cases = ["kill-before-produce", "writes-refused"]

    done = execute(
        *CLI,
        "run",
        "--app",
        f"{program} {flag}",
        *SETTINGS[:2],
        "--app-output",
        "totals",
        *SETTINGS[4:],
        "--app-key",
        key,
        "--app-cases",
        ",".join(cases),
        "--store",
        tmp_path,
        "--app-expect",
        "SELECT key, sum(cents) FROM orders GROUP BY key",
        "--app-actual",
        "SELECT key, total FROM latest_totals",
    )

    report = verdict_of(done, tmp_path, *["app-result"] * bool(flag))
    assert states(report) == dict.fromkeys(cases, "failed" if flag else "passed")
    assert "would notice a lost last record and a changed total" in console_of(done)
    assert ("Their next input made them right again" in console_of(done)) == bool(flag)


@pytest.mark.nightly
def test_a_stall_on_one_output_partition_fails_its_case_and_exempts_no_other(tmp_path):
    program = shlex.join([sys.executable, str(PROGRAMS / "stalling_relay.py")])

    done = execute(
        *CLI,
        "run",
        "--app",
        program,
        "--app-input",
        "events",
        "--app-output",
        "copies",
        "--app-instances",
        "1",
        "--app-cases",
        "leader-deposed,kill-before-commit",
        "--app-stuck-after",
        "20s",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, "app-stuck")
    assert states(report) == {"leader-deposed": "failed", "kill-before-commit": "passed"}
    assert "Case leader-deposed failed: no work on copies-" in console_of(done)


@pytest.mark.nightly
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


@pytest.mark.nightly
def test_random_faults_end_with_a_comparison_that_notices_an_injected_difference(tmp_path):
    expect = "SELECT sum(cents) FROM orders WHERE cents > 300"

    done = execute(
        *CLI,
        "run",
        "--app",
        FILTER,
        *SETTINGS,
        "--app-expect",
        expect,
        *SUM,
        "--faults",
        "app_kill",
        "--duration",
        "10s",
        "--app-stuck-after",
        "60s",
        "--store",
        tmp_path,
    )

    assert verdict_of(done, tmp_path).app["result"]["comparisons"] == 2
    (outcome,) = self_test(tmp_path / "latest", only=["app-result"]).injections
    assert outcome.outcome == "found"


@pytest.mark.nightly
def test_a_feed_is_compared_with_avro_from_a_registry(tmp_path):
    files = (EXAMPLES / "intake" / "compose.yaml", write_override("intake", tmp_path / "i.yaml"))
    actual = """
        SELECT account, sum(cents) FROM (SELECT DISTINCT id, account, cents FROM payments)
        ANTI JOIN unconfirmed_feed USING (id) GROUP BY account"""

    done = execute(
        *CLI,
        "run",
        EXAMPLES / "intake" / "scenario.yaml",
        *(f"--compose={f}" for f in files),
        "--app-expect",
        "SELECT account, sum(cents) FROM feed GROUP BY account",
        "--app-actual",
        actual,
        "--app-cases",
        "kill-after-produce",
        "--store",
        tmp_path,
    )

    assert verdict_of(done, tmp_path).app["result"]["expected"] == 120


@pytest.mark.nightly
@pytest.mark.usefixtures("maven")
@pytest.mark.parametrize("seed", ["1", "2"])
@pytest.mark.parametrize(
    ("file", "variant", "kind"),
    [
        ("streams/totals.yaml", "exactly_once_v2", None),
        ("streams/totals.yaml", "at_least_once", "too-high"),
        ("flink/scenario.yaml", "restore", None),
        ("flink/scenario.yaml", "no-checkpoint", "too-low"),
        ("balances/scenario.yaml", "offsets-in-database", None),
        ("balances/scenario.yaml", "update-then-commit", "too-high"),
    ],
)
def test_an_example(tmp_path, monkeypatch, file, variant, kind, seed):
    monkeypatch.chdir(EXAMPLES.parent)
    images = []
    if (compose := (EXAMPLES / file).with_name("compose.yaml")).exists():
        images = [
            f"--compose={f}" for f in (compose, write_override("balances", tmp_path / "i.yaml"))
        ]

    done = execute(
        *CLI,
        "run",
        EXAMPLES / file,
        *images,
        "--app-cases",
        CASES[file],
        "--seed",
        seed,
        "--store",
        tmp_path,
        VARIANT=variant,
    )

    report = verdict_of(done, tmp_path, *["app-result"] * bool(kind))
    assert not kind or ("app-result", kind) in kinds_ruled(report, "forbidden")
    assert ("failed" in states(report).values()) is bool(kind)
