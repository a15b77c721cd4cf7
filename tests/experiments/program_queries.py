"""Programs whose results are stated in SQL."""

from tests.experiments.row import Experiment, invalid, valid
from tests.experiments.user_programs import app, cases_are, flag, queries, script
from tests.suites.verdicts import kinds_ruled
from verifiers.self_test.runner import self_test

ONE_INSTANCE = "--app-input orders --app-instances 1 --app-stuck-after 8s"
CENTS = flag("app-record", '{"cents": {int:1..500}}')
IDS_AND_CENTS = flag("app-record", '{"id": "{id}", "cents": {int:1..500}}')
TOTALS = queries(
    expect="SELECT key, sum(cents) FROM orders GROUP BY key",
    actual="SELECT key, total FROM latest_totals",
)
NAMED_TOTALS = queries(
    expect="SELECT key, sum(cents) AS total FROM orders GROUP BY key",
    actual="SELECT key, total FROM latest_totals",
)
SUM_OF_LARGE_ORDERS = queries(
    expect="SELECT sum(cents) FROM orders WHERE cents > 300",
    actual="SELECT sum(cents) FROM (SELECT DISTINCT id, cents FROM large)",
)
LAST_ORDERS = queries(
    expect="SELECT key, cents FROM latest_orders", actual="SELECT key, cents FROM latest_copies"
)
TWO_CASES = ("kill-before-produce", "writes-refused")
IS_SENSITIVE = "would notice a lost last record and a changed total"
OVERWRITTEN = "Their next input made them right again"


def large_orders(*arguments):
    program = app(script("large_orders.py", *arguments))
    return f"{program} {ONE_INSTANCE} --app-output large {IDS_AND_CENTS}"


def running_totals(*arguments, key):
    return (
        f"{app(script('running_totals.py', *arguments))} {ONE_INSTANCE} --app-output totals "
        f"{IDS_AND_CENTS} {flag('app-key', key)} --app-cases {','.join(TWO_CASES)} {TOTALS}"
    )


def table_totals(*arguments):
    program = app(script("table_totals.py", *arguments))
    return f"{program} {ONE_INSTANCE} --app-output totals {CENTS} {NAMED_TOTALS}"


def forbids_only_missing_rows(outcome):
    assert kinds_ruled(outcome.report, "forbidden") == {("app-result", "missing")}


def compares_twice(outcome):
    assert outcome.report.app["result"]["comparisons"] == 2


def finds_an_injected_difference(outcome):
    (injection,) = self_test(outcome.run_dir.path, only=["app-result"]).injections
    assert injection.outcome == "found"


def says_twice_that_rows_restarted(outcome):
    assert outcome.console.count("These rows started again from zero") == 2


EXPERIMENTS = {
    "a filter that commits early fails its case": Experiment(
        flags=f"{large_orders('--lossy')} --app-where 'cents > 300' "
        "--app-cases kill-before-produce",
        expects=invalid("app-result"),
        shows=["expected once, actual no row", "Set enable.auto.commit=false"],
        checks=[forbids_only_missing_rows, cases_are({"kill-before-produce": "failed"})],
    ),
    "random faults end with a comparison that notices an injected difference": Experiment(
        flags=f"{large_orders()} {SUM_OF_LARGE_ORDERS} --faults app_kill --duration 10s "
        "--app-stuck-after 60s",
        expects=valid,
        checks=[compares_twice, finds_an_injected_difference],
    ),
    **{
        f"a lost total of {keys} is found before a later input overwrites it": Experiment(
            flags=running_totals("--unflushed", key=key),
            expects=invalid("app-result"),
            shows=[IS_SENSITIVE, OVERWRITTEN],
            checks=[cases_are(dict.fromkeys(TWO_CASES, "failed"))],
        )
        for keys, key in {"one key": "all", "ten keys": "{int:1..10}"}.items()
    },
    "flushed totals of ten keys are valid": Experiment(
        flags=running_totals(key="{int:1..10}"),
        expects=valid,
        shows=[IS_SENSITIVE],
        hides=[OVERWRITTEN],
        checks=[cases_are(dict.fromkeys(TWO_CASES, "passed"))],
    ),
    "a start at the end fails only the cases that are about it": Experiment(
        flags=f"{table_totals('latest')} --app-partitioner crc32 "
        "--app-cases kill-before-first-commit,sigterm,input-expires",
        expects=invalid("app-result"),
        shows=["Set auto.offset.reset=earliest"],
        hides=["right again"],
        checks=[
            cases_are(
                {
                    "kill-before-first-commit": "failed",
                    "sigterm": "passed",
                    "input-expires": "failed",
                }
            )
        ],
    ),
    "a lost state is distinguished from lost inputs": Experiment(
        flags=f"{table_totals('earliest', 'forgets')} --app-cases kill-before-first-commit,sigterm",
        expects=invalid("app-result"),
        shows=["wrong in 120 of 120 rows"],
        checks=[
            cases_are({"kill-before-first-commit": "passed", "sigterm": "failed"}),
            says_twice_that_rows_restarted,
        ],
    ),
    "a result that later inputs overwrite does not pass the start": Experiment(
        flags=f"{app(script('cautious.py'))} {ONE_INSTANCE} --app-output copies {CENTS} "
        f"{LAST_ORDERS} --app-cases kill-before-first-commit,sigterm",
        expects=valid,
        checks=[cases_are({"kill-before-first-commit": "not applicable", "sigterm": "passed"})],
    ),
}
