"""Programs that stay up but stop working, and their twins that continue."""

import shlex
import subprocess
from pathlib import Path

from tests.bench.checklist import PROGRAMS
from tests.experiments.row import Experiment, invalid, valid
from tests.experiments.user_programs import (
    EVENTS_TO_COPIES,
    ORDERS_TO_INVOICES,
    app,
    cases_are,
    script,
    states_are,
)
from tests.suites.commands import require_maven
from tests.suites.verdicts import kinds_ruled

SPRING = Path(__file__).parents[1] / "bench" / "programs" / "spring"
IMPATIENT = "--app-stuck-after 20s"
REBALANCE = "--app-cases rebalance-in-outage --app-stuck-after 15s"
CAUTIOUS_TOPICS = "--app-input orders --app-output copies"


def fragile_relay(*arguments):
    return f"{app(script('fragile_relay.py', *arguments))} {EVENTS_TO_COPIES}"


def cautious(*arguments):
    return f"{app(script('cautious.py', *arguments))} {CAUTIOUS_TOPICS}"


def spring_relay(version, *, expects, state):
    """Return the row of a relay that acknowledges asynchronously, with inputs in transactions."""

    def build(_folder):
        require_maven()
        maven = ["mvn", "-q", f"-Dspring-kafka.version={version}"]
        subprocess.run([*maven, "compile", "dependency:copy-dependencies"], cwd=SPRING, check=True)

    target = SPRING / "target" / version
    path = f"{target}/classes:{target}/dependency/*"
    java = shlex.join(["java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", path, "AsyncRelay"])
    return Experiment(
        flags=f"{app(java)} {ORDERS_TO_INVOICES} --app-cases transactional-input {IMPATIENT}",
        prepare=build,
        expects=expects,
        checks=[states_are(state), has_no_unconfirmed_fault],
    )


def has_no_unconfirmed_fault(outcome):
    assert all(fault.proven for fault in outcome.report.faults)


def permits_the_hang_and_keeps_its_stacks(outcome):
    assert ("app-stuck", "probed") in kinds_ruled(outcome.report, "permitted")
    assert "most recent call first" in (outcome.run_dir.path / "app/hang-1.stacks").read_text()


def checks_the_inputs_from_before_the_deletion(outcome):
    assert outcome.report.app["inputs"] > outcome.report.counts.final


EXPERIMENTS = {
    "a liveness probe permits a hang, and the result shows it": Experiment(
        flags=shlex.join(PROGRAMS["waits_for_failed_send"].arguments("wrong", is_alone=True))
        + " --app-liveness 5s",
        expects=valid,
        checks=[permits_the_hang_and_keeps_its_stacks],
    ),
    "an instance that stays out of its group has hung, although the other works": Experiment(
        flags=f"{fragile_relay('lost its partitions')} {REBALANCE}",
        expects=invalid("app-stuck"),
        shows=["An instance left its group"],
        checks=[states_are("failed")],
    ),
    "an instance that rejoins its group has not hung": Experiment(
        flags=f"{fragile_relay('lost its partitions', 'rejoins')} {REBALANCE}",
        expects=valid,
        hides=["An instance left its group"],
        checks=[states_are("passed")],
    ),
    "a relay that survives lost connections passes": Experiment(
        flags=f"{fragile_relay('no such error')} {IMPATIENT} "
        "--app-cases connections-reset,kafka-unreachable",
        expects=valid,
        checks=[states_are("passed", "passed")],
    ),
    "a relay that stops at a reset has hung": Experiment(
        # librdkafka logs this after a reset, but not after an orderly close.
        flags=f"{fragile_relay('POLLHUP')} {IMPATIENT} --app-cases connections-reset",
        expects=invalid("app-stuck"),
        checks=[states_are("failed")],
    ),
    "a relay that stops when all brokers are down has hung": Experiment(
        flags=f"{fragile_relay('_ALL_BROKERS_DOWN')} {IMPATIENT} --app-cases kafka-unreachable",
        expects=invalid("app-stuck"),
        checks=[states_are("failed")],
    ),
    "a stall on one output partition fails its case, and exempts no other": Experiment(
        flags=f"{app(script('stalling_relay.py'))} {EVENTS_TO_COPIES} --app-instances 1 "
        f"--app-cases leader-deposed,kill-before-commit {IMPATIENT}",
        expects=invalid("app-stuck"),
        shows=["Case leader-deposed failed: no work on copies-"],
        checks=[cases_are({"leader-deposed": "failed", "kill-before-commit": "passed"})],
    ),
    "a relay may refuse to skip expired inputs": Experiment(
        flags=f"{cautious()} --app-cases sigterm,input-expires",
        expects=valid,
        shows=["It refused to continue"],
        checks=[
            cases_are({"sigterm": "passed", "input-expires": "passed"}),
            checks_the_inputs_from_before_the_deletion,
        ],
    ),
    "a relay that stays up without working has not refused": Experiment(
        flags=f"{cautious('ignore-errors')} --app-cases input-expires --app-stuck-after 8s",
        expects=invalid("app-stuck"),
        checks=[cases_are({"input-expires": "failed"})],
    ),
    "a relay that stops committing has hung": Experiment(
        flags=f"{cautious('stop-committing')} --app-instances 1 --app-cases leader-deposed "
        "--app-stuck-after 8s",
        expects=invalid("app-stuck"),
        shows=["no longer committed"],
    ),
    "Spring Kafka 3.3.12 hangs on transactional inputs": spring_relay(
        "3.3.12", expects=invalid("app-stuck"), state="failed"
    ),
    "Spring Kafka 4.0.8 passes transactional inputs": spring_relay(
        "4.0.8", expects=valid, state="passed"
    ),
}
