"""Pipelines of several programs, as commands and as services."""

import json
import shutil

import yaml

from tests.experiments.row import Experiment, invalid, valid
from tests.experiments.user_programs import ONE_BROKER, flag, link_examples, queries, script
from tests.suites.commands import EXAMPLES
from tests.suites.example_overrides import example_image
from tests.suites.pipelines import assert_only_named, blamed, example_with_bug

KILLS = "kill-before-first-commit,kill-before-produce,kill-before-commit,kill-with-backlog"
SERVICE_STAGES = {
    "billing": {"service": "billing", "input": "orders", "output": "invoices"},
    "books": {"service": "books", "input": "invoices", "output": "dump", "instances": 1},
}
BOOKS = "echo id; docker compose exec -T books-instance-0 python /bookkeeping.py --print"
SERVICES = (
    f"--compose compose.yaml --brokers 3 {flag('stages', json.dumps(SERVICE_STAGES))} "
    f"{flag('app-dump', BOOKS)} --app-stuck-after 20s "
    f"{queries(expect='SELECT id FROM orders', actual='SELECT id FROM dump')} "
    "--app-cases kill-before-first-commit,kill-before-produce,kill-before-commit"
)


def diamond(*arguments_of_right, ends=("l2", "r2")):
    """Return the flags for two branches. A last stage joins them, unless both write `out`."""

    def relay(inputs, outputs, *arguments):
        command = script("fan_relay.py", inputs, outputs, *arguments)
        return {"command": command, "input": inputs, "output": outputs}

    stages = {
        "split": relay("in", "l,r"),
        "left": relay("l", ends[0]),
        "right": relay("r", ends[1], *arguments_of_right) | {"instances": 2},
        **({} if "out" in ends else {"join": relay("l2,r2", "out")}),
    }
    return (
        f"{flag('stages', json.dumps(stages))} --app-instances 1 --rate 50 --app-stage right "
        f"--app-cases kill-before-produce,kill-after-produce {ONE_BROKER}"
    )


def compose_file(billing):
    balances = yaml.safe_load((EXAMPLES / "balances" / "compose.yaml").read_text())
    common = {"build": {"context": ".", "network": "host"}, "init": True}
    services = {
        "kafka": balances["services"]["kafka"],
        "billing": {**common, "command": billing, "depends_on": ["kafka"]},
        "books": {
            **common,
            "command": "python /bookkeeping.py",
            "depends_on": ["kafka", "billing"],
            "environment": {"APP_STATE_ROOT": "/var/lib/kafka-chaos-app"},
        },
    }
    return yaml.safe_dump({"services": services})


def write_build_context(folder):
    shutil.copy(EXAMPLES / "billing" / "billing.py", folder)
    shutil.copy(EXAMPLES / "pipeline" / "bookkeeping.py", folder)
    (folder / "Dockerfile").write_text(
        f"FROM {example_image('python')}\nRUN pip install confluent-kafka\nCOPY *.py /\n"
    )


def names_only(stage):
    def check(outcome):
        assert_only_named(stage, outcome.report, outcome.console)

    return check


def blames(*stages):
    def check(outcome):
        assert blamed(outcome.report) == set(stages)

    return check


def repeats_invoices(outcome):
    assert outcome.report.app["stages"]["billing"]["repeated"] > 0


def repeats_nothing_at_the_split(outcome):
    assert outcome.report.app["stages"]["split"]["repeated"] == 0


EXPERIMENTS = {
    "only the first stage is named if it has the bug": Experiment(
        flags=f"scenario.yaml --app-cases {KILLS} --app-stuck-after 10s",
        files={"scenario.yaml": example_with_bug("billing")},
        prepare=link_examples,
        expects=invalid("app-missing", possible=["app-stuck"]),
        checks=[names_only("billing")],
    ),
    "the example passes its cases, although the first stage repeats": Experiment(
        flags=f"scenario.yaml --app-cases {KILLS},frozen,leader-deposed,"
        "group-coordinator-killed,burst",
        files={"scenario.yaml": example_with_bug(None)},
        prepare=link_examples,
        expects=valid,
        checks=[names_only(None), repeats_invoices],
    ),
    # A kill at a random moment need not repeat anything.
    "the example is valid under random faults": Experiment(
        flags="scenario.yaml --faults app_kill,app_pause,broker_kill --duration 60s",
        files={"scenario.yaml": example_with_bug(None)},
        prepare=link_examples,
        expects=valid,
        checks=[names_only(None)],
    ),
    "a diamond is valid": Experiment(
        flags=diamond(), expects=valid, checks=[blames(), repeats_nothing_at_the_split]
    ),
    "the branch of a diamond that loses inputs is named": Experiment(
        flags=diamond("--commit-first"),
        expects=invalid("app-missing"),
        checks=[blames("right"), repeats_nothing_at_the_split],
    ),
    "two branches may write one topic": Experiment(
        flags=diamond(ends=("out", "out")),
        expects=valid,
        checks=[blames(), repeats_nothing_at_the_split],
    ),
    "correct services pass queries on the whole path": Experiment(
        flags=SERVICES,
        files={"compose.yaml": compose_file("python /billing.py")},
        prepare=write_build_context,
        expects=valid,
        checks=[blames()],
        is_alone=True,
    ),
    "queries on the whole path name the service with auto-commit": Experiment(
        flags=SERVICES,
        files={"compose.yaml": compose_file("python /billing.py --auto-commit")},
        prepare=write_build_context,
        expects=invalid("app-result"),
        checks=[blames("billing")],
        is_alone=True,
    ),
}
