"""Programs whose verdict depends on several outputs, on batches or on how they are started."""

import shlex

from kafka_chaos.scenarios.checklist import case_steps
from tests.bench.checklist import PROGRAMS
from tests.experiments.row import Experiment, invalid, is_unknown, valid
from tests.experiments.user_programs import ORDERS_TO_INVOICES, app, flag, script, states_are
from tests.suites.commands import BILLING
from tests.suites.verdicts import kinds_ruled
from verifiers.self_test.injection import INJECTIONS
from verifiers.self_test.runner import self_test

KILLS = "--faults app_kill --duration 12s --seed 1"
CASES = "--app-cases kill-before-first-commit,kill-before-produce,sigterm"
IMPATIENT = "--app-stuck-after 20s"
DUMP = flag("app-dump", script("orders.py", "dump"))
ALL_BUT_SIGTERM = ",".join(name for name in case_steps() if name != "sigterm")
STARTS_ONCE = f'mkdir "$APP_STATE_DIR/lock" && exec {BILLING}'
SINK = {
    "app": f"{script('sqlite_sink.py')} store {{bootstrap}}",
    "app_input": "events",
    "app_dump": script("sqlite_sink.py", "dump"),
    "app_record": lambda id_, key: f"{key},{id_}".encode(),
    "guarantee": "exactly-once",
    "app_ordered": True,
    "faults": ("app_kill", "app_scale"),
    "duration_s": 25,
}


def orders(*arguments):
    return f"{app(script('orders.py', *arguments))} {ORDERS_TO_INVOICES}"


def counts_each_output(outcome):
    counts = outcome.report.app["by_output"]
    text = f"{counts['invoices']:,} in 'invoices', {counts['(dump)']:,} in the dump"
    assert text in outcome.console


def leaves_only_pending_inputs_undecided(outcome):
    assert kinds_ruled(outcome.report, "unknown") == {("app-missing", "pending")}


def has_random_faults_after_those_of_the_cases(outcome):
    report = outcome.report
    of_cases = {fault for case in report.app["cases"] for fault in case["faults"]}
    assert of_cases
    assert {fault.id for fault in report.faults} > of_cases
    assert report.timing_s["faults"] >= 70


def finds_each_injection(outcome):
    names = [name for name in INJECTIONS if name.startswith("app-")]
    injections = self_test(outcome.run_dir.path, only=names).injections
    # A wrong result can be injected only into a run with queries.
    expected = dict.fromkeys(names, "found") | {"app-result": "not planted"}
    assert {each.name: each.outcome for each in injections} == expected


EXPERIMENTS = {
    "a loss without a fault ends the run, and gets no advice of a case": Experiment(
        flags=f"{orders('filtering')} {CASES}",
        expects=invalid("app-missing"),
        shows=["This happens without any fault"],
        hides=["auto.offset.reset"],
        checks=[states_are("not reached", "not tried", "not tried")],
    ),
    "inputs from before the first output are required once work has begun": Experiment(
        flags=f"{orders('marks_before_sending')} {CASES} --app-instances 1 --fail-fast "
        "--app-stuck-after 10s",
        expects=invalid("app-missing"),
        hides=["auto.offset.reset"],
        checks=[states_are("failed", "not tried", "not tried")],
    ),
    "the mix fills a duration after the cases": Experiment(
        flags=f"{shlex.join(PROGRAMS['recreates_table'].arguments('right'))} --app-instances 1 "
        f"--duration 70s --skip {ALL_BUT_SIGTERM} --seed 1",
        expects=valid,
        checks=[has_random_faults_after_those_of_the_cases],
    ),
    "a dual write is invalid, and the result counts each output": Experiment(
        flags=f"{orders('dual_write')} {KILLS} {DUMP} {IMPATIENT}",
        expects=invalid("app-missing"),
        shows=[
            "orders never reached 'invoices'.",
            "Each input must reach 'invoices' and the dump",
        ],
        checks=[counts_each_output],
    ),
    "a repeated dual write is valid": Experiment(
        flags=f"{orders('repeated_dual_write')} {KILLS} {DUMP}", expects=valid
    ),
    "batches by count are valid": Experiment(
        flags=f"{orders('batch_by_count')} {KILLS}", expects=valid
    ),
    "parallel workers are valid": Experiment(
        flags=f"{orders('parallel_workers')} {KILLS}", expects=valid
    ),
    "inputs that wait in a retry topic are not lost": Experiment(
        flags=f"{orders('retry_topic', '300')} {KILLS} {IMPATIENT}",
        expects=is_unknown,
        shows=["orders-retry", "--app-stuck-after"],
        checks=[leaves_only_pending_inputs_undecided],
    ),
    "inputs that the retry consumer drops are lost": Experiment(
        flags=f"{orders('retry_topic', '1', 'nowhere')} {KILLS} {IMPATIENT}",
        expects=invalid("app-missing"),
    ),
    "an instance that cannot restart is stuck": Experiment(
        flags=f"{app(STARTS_ONCE)} {ORDERS_TO_INVOICES} {KILLS} {IMPATIENT}",
        expects=invalid("app-stuck"),
    ),
    "a sink is verified by its dump, and injected anomalies are found": Experiment(
        arguments=SINK, expects=valid, checks=[finds_each_injection]
    ),
}
