"""The checklist with the billing example, and with programs that have one ordinary bug each."""

import shlex

from tests.bench.checklist import PROGRAMS
from tests.experiments.row import Experiment, invalid, is_invalid, valid
from tests.experiments.user_programs import ORDERS_TO_INVOICES, app, cases_are, script
from tests.suites.commands import BILLING, require_maven, states
from tests.suites.verdicts import kinds_ruled

CORRECT = f"{app(BILLING)} {ORDERS_TO_INVOICES}"
AUTO_COMMIT = f"{app(f'{BILLING} --auto-commit')} {ORDERS_TO_INVOICES}"


def fails_its_case_alone(program):
    def build(_folder):
        if program.needs_maven:
            require_maven()
        program.build()

    return Experiment(
        flags=shlex.join(program.arguments("wrong", is_alone=True)),
        prepare=build,
        expects=is_invalid,
        shows=[f"Case {program.case} failed", "usual fix:"],
    )


def forbids_only_skipped_inputs(outcome):
    assert kinds_ruled(outcome.report, "forbidden") == {("app-missing", "skipped")}


def completes_the_checklist_without_an_imitation(outcome):
    by_case = states(outcome.report)
    assert set(by_case.values()) <= {"passed", "not applicable"}, by_case
    assert by_case["kill-before-produce"] == "passed"
    imitates_no_case(outcome)


def imitates_no_case(outcome):
    assert [case["name"] for case in outcome.report.app["cases"] if "imitation" in case] == []
    assert "The cluster was not judged" not in outcome.console


EXPERIMENTS = {
    "the billing example passes the whole checklist": Experiment(
        flags=CORRECT, expects=valid, is_core=True
    ),
    "auto-commit loses orders at random kills, and the verdict says how": Experiment(
        flags=f"{AUTO_COMMIT} --faults app_kill --duration 12s --app-stuck-after 20s --seed 1",
        expects=invalid("app-missing"),
        shows=[
            "orders never reached 'invoices'.",
            "Group billing had committed past",
            "killed at",
        ],
        checks=[forbids_only_skipped_inputs],
    ),
    "an instance that writes after its freeze fails that case": Experiment(
        flags=f"{app(script('zombie.py'))} {ORDERS_TO_INVOICES} --guarantee exactly-once "
        "--app-cases frozen",
        expects=invalid("app-duplicate"),
        shows=["The frozen instance and its successor both wrote"],
        checks=[cases_are({"frozen": "failed"})],
    ),
    **{
        f"the bug {name} fails its case alone": fails_its_case_alone(program)
        for name, program in PROGRAMS.items()
    },
    "the billing example passes the whole checklist with TLS": Experiment(
        flags=f"{CORRECT} --security sasl_ssl",
        expects=valid,
        checks=[completes_the_checklist_without_an_imitation],
    ),
    "auto-commit fails its case with TLS": Experiment(
        flags=f"{AUTO_COMMIT} --security sasl_ssl --app-cases kill-before-produce",
        expects=invalid("app-missing"),
        checks=[cases_are({"kill-before-produce": "failed"}), imitates_no_case],
    ),
}
