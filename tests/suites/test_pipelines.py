"""The example pipeline on a real cluster, as commands and as services."""

import json
import shlex
import shutil
import sys
from pathlib import Path

import pytest
import yaml

from tests.suites.commands import CLI, EXAMPLES, execute, verdict_of
from tests.suites.console import console_of
from tests.suites.example_overrides import example_image
from tests.suites.leftovers import left_behind
from tests.tiers import in_gate
from verifiers.verdict.app_cases import ruled

pytestmark = pytest.mark.docker

SCENARIO = EXAMPLES / "pipeline" / "scenario.yaml"
RELAY = Path(__file__).with_name("programs") / "fan_relay.py"
ONE_BROKER = "--brokers 1 --replication-factor 1 --min-isr 1"
KILLS = "kill-before-first-commit,kill-before-produce,kill-before-commit,kill-with-backlog"


def blamed(report):
    return {cause["stage"] for cause in ruled(report.app, report.anomalies, "forbidden")}


@pytest.mark.parametrize(
    ("bug", "flags"),
    in_gate(
        1,
        [
            ("bookkeeping", f"--app-cases kill-with-backlog --app-stage bookkeeping {ONE_BROKER}"),
            ("billing", f"--app-cases {KILLS}"),
            (None, f"--app-cases {KILLS},frozen,leader-deposed,group-coordinator-killed,burst"),
            (None, "--faults app_kill,app_pause,broker_kill --duration 60s"),
        ],
    ),
)
def test_only_the_stage_with_a_bug_is_named(tmp_path, monkeypatch, bug, flags):
    monkeypatch.chdir(EXAMPLES.parent)
    settings = yaml.safe_load(SCENARIO.read_text().replace("python", shlex.quote(sys.executable)))
    if bug:
        settings["stages"][bug]["command"] += " --auto-commit"
    (file := tmp_path / "scenario.yaml").write_text(json.dumps(settings))
    patience = ["--app-stuck-after", "10s"] * bool(bug)

    done = execute(*CLI, "run", file, *flags.split(), *patience, "--store", tmp_path)

    report = verdict_of(done, tmp_path, *["app-missing"] * bool(bug), possible=["app-stuck"])
    billing, bookkeeping = (report.app["stages"][name] for name in ("billing", "bookkeeping"))
    assert blamed(report) == {bug} - {None}
    assert billing["left"] == bookkeeping["entered"] > 0
    assert (billing["lost"] > 0, bookkeeping["lost"] > 0) == (
        bug == "billing",
        bug == "bookkeeping",
    )
    assert bookkeeping["repeated"] == 0
    # A kill at a random moment need not repeat anything.
    assert bug or billing["repeated"] > 0 or "--faults" in flags
    assert ("usual fix: " in console_of(done)) == bool(bug)
    assert (f"Caused by the stage {bug}." in console_of(done)) == bool(bug)


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("right", "ends"),
    [("", ("l2", "r2")), ("--commit-first", ("l2", "r2")), ("", ("out", "out"))],
    ids=["correct", "lossy", "shared-topic"],
)
def test_a_diamond_is_valid_unless_a_branch_loses_inputs(tmp_path, right, ends):
    def relay(inputs, outputs, flag=""):
        command = shlex.join([sys.executable, str(RELAY), inputs, outputs])
        return {"command": f"{command} {flag}", "input": inputs, "output": outputs}

    stages = {
        "split": relay("in", "l,r"),
        "left": relay("l", ends[0]),
        "right": relay("r", ends[1], right) | {"instances": 2},
        **({} if "out" in ends else {"join": relay("l2,r2", "out")}),
    }

    done = execute(
        *CLI,
        "run",
        "--stages",
        json.dumps(stages),
        "--app-instances",
        "1",
        "--rate",
        "50",
        "--app-stage",
        "right",
        "--app-cases",
        "kill-before-produce,kill-after-produce",
        *ONE_BROKER.split(),
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, *["app-missing"] * bool(right))
    assert blamed(report) == ({"right"} if right else set())
    assert report.app["stages"]["split"]["repeated"] == 0


@pytest.mark.nightly
@pytest.mark.parametrize("flag", ["", "--auto-commit"])
def test_services_are_judged_by_queries_on_the_whole_path(tmp_path, flag):
    shutil.copy(EXAMPLES / "billing" / "billing.py", tmp_path)
    shutil.copy(EXAMPLES / "pipeline" / "bookkeeping.py", tmp_path)
    (tmp_path / "Dockerfile").write_text(
        f"FROM {example_image('python')}\nRUN pip install confluent-kafka\nCOPY *.py /\n"
    )
    common = {"build": {"context": ".", "network": "host"}, "init": True}
    services = {
        "kafka": yaml.safe_load((EXAMPLES / "balances" / "compose.yaml").read_text())["services"][
            "kafka"
        ],
        "billing": {**common, "command": f"python /billing.py {flag}", "depends_on": ["kafka"]},
        "books": {
            **common,
            "command": "python /bookkeeping.py",
            "depends_on": ["kafka", "billing"],
            "environment": {"APP_STATE_ROOT": "/var/lib/kafka-chaos-app"},
        },
    }
    (compose := tmp_path / "compose.yaml").write_text(yaml.safe_dump({"services": services}))
    stages = {
        "billing": {"service": "billing", "input": "orders", "output": "invoices"},
        "books": {"service": "books", "input": "invoices", "output": "dump", "instances": 1},
    }
    dump = "echo id; docker compose exec -T books-instance-0 python /bookkeeping.py --print"

    done = execute(
        *CLI,
        "run",
        "--compose",
        compose,
        "--brokers",
        "3",
        "--stages",
        json.dumps(stages),
        "--app-dump",
        dump,
        "--app-expect",
        "SELECT id FROM orders",
        "--app-actual",
        "SELECT id FROM dump",
        "--app-stuck-after",
        "20s",
        "--app-cases",
        "kill-before-first-commit,kill-before-produce,kill-before-commit",
        "--store",
        tmp_path,
    )

    report = verdict_of(done, tmp_path, *["app-result"] * bool(flag))
    assert blamed(report) == ({"billing"} if flag else set())
    assert left_behind((tmp_path / "latest").resolve()) == []
