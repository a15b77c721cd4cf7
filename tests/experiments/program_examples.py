"""The examples that have a scenario file, each with its correct variant and its bugs."""

import shlex

from tests.experiments.row import Experiment, invalid, valid
from tests.experiments.user_programs import case_is, flag, link_examples, queries
from tests.suites.commands import EXAMPLES, require_maven, states
from tests.suites.example_overrides import write_override
from tests.suites.verdicts import kinds_ruled

# The whole checklist would take a quarter of an hour for each run with queries.
STREAMS = "--app-cases kill-after-produce,kill-before-commit,kill-before-end-txn,frozen"
FLINK = "--app-cases kill-after-produce,kill-before-end-txn"
BALANCES = "--app-cases kill-before-commit,kill-with-backlog,frozen,dependency-reset"
SUMS_OF_THE_FEED = queries(
    expect="SELECT account, sum(cents) FROM feed GROUP BY account",
    actual="""
        SELECT account, sum(cents) FROM (SELECT DISTINCT id, account, cents FROM payments)
        ANTI JOIN unconfirmed_feed USING (id) GROUP BY account""",
)


def command(scenario, variant, flags, **expected):
    """Return the row of an example that Maven builds."""

    def prepare(folder):
        require_maven()
        link_examples(folder)

    return Experiment(
        flags=f"{shlex.quote(str(EXAMPLES / scenario))} {flags}",
        variables={"VARIANT": variant},
        prepare=prepare,
        **expected,
    )


def service(example, variant, flags="", **expected):
    """Return the row of an example with a Compose file, whose images are built here."""
    scenario = shlex.quote(str(EXAMPLES / example / "scenario.yaml"))
    compose = flag("compose", EXAMPLES / example / "compose.yaml")
    return Experiment(
        flags=f"{scenario} {compose} --compose images.yaml {flags}",
        files={"images.yaml": "services: {}\n"},
        variables={"VARIANT": variant},
        prepare=lambda folder: write_override(example, folder / "images.yaml"),
        **expected,
    )


def service_with_a_loss(example, variant, case):
    return service(
        example,
        variant,
        f"--app-cases {case}",
        expects=invalid("app-missing"),
        checks=[case_is(case, "failed")],
    )


def has_the_right_result(outcome):
    valid(outcome)
    assert "failed" not in states(outcome.report).values()


def has_a_result(kind):
    def check(outcome):
        invalid("app-result")(outcome)
        assert ("app-result", kind) in kinds_ruled(outcome.report, "forbidden")
        assert "failed" in states(outcome.report).values()

    return check


def expects_a_row_for_each_account(outcome):
    assert outcome.report.app["result"]["expected"] == 120


EXPERIMENTS = {
    "Streams has the right totals under exactly_once_v2": command(
        "streams/totals.yaml", "exactly_once_v2", STREAMS, expects=has_the_right_result
    ),
    "Streams counts too much under at_least_once": command(
        "streams/totals.yaml", "at_least_once", STREAMS, expects=has_a_result("too-high")
    ),
    "Flink has the right revenue if it restores its checkpoint": command(
        "flink/scenario.yaml", "restore", FLINK, expects=has_the_right_result
    ),
    "Flink counts too little without its checkpoint": command(
        "flink/scenario.yaml", "no-checkpoint", FLINK, expects=has_a_result("too-low")
    ),
    "balances are right with offsets in the database": service(
        "balances", "offsets-in-database", BALANCES, expects=has_the_right_result
    ),
    "balances are too high with an update and then a commit": service(
        "balances", "update-then-commit", BALANCES, expects=has_a_result("too-high")
    ),
    "Spring passes the whole checklist with an outbox": service(
        "spring", "outbox", expects=valid, checks=[case_is("leader-deposed", "passed")]
    ),
    "Spring loses orders with a dual write": service_with_a_loss(
        "spring", "dual-write", "kill-before-produce"
    ),
    "Spring loses orders with the default error handler": service_with_a_loss(
        "spring", "default-handler", "dependency-reset"
    ),
    "intake passes the whole checklist if it responds after delivery": service(
        "intake", "after-delivery", expects=valid, checks=[case_is("leader-deposed", "passed")]
    ),
    "intake loses payments if it responds before delivery": service_with_a_loss(
        "intake", "before-delivery", "kill-before-produce"
    ),
    "the feed of intake is compared with Avro from a registry": service(
        "intake",
        "after-delivery",
        f"{SUMS_OF_THE_FEED} --app-cases kill-after-produce",
        expects=valid,
        checks=[expects_a_row_for_each_account],
    ),
}
