"""Cases of the checklist that run beside each other, on copies of the program."""

from junitparser import JUnitXml

from tests.experiments.row import Experiment, invalid, is_unknown, valid
from tests.experiments.user_programs import ORDERS_TO_INVOICES, app, queries
from tests.suites.commands import BILLING, CLI, execute
from tests.suites.console import console_of

LANES = f"{ORDERS_TO_INVOICES} --app-lanes 2"
SHORT_CASES = "--app-cases kill-after-commit,response-lost,sigterm"
WITH_A_KILL = "--app-cases kill-before-produce,response-lost,sigterm"
LOCKED = f"flock -n lock-$APP_INSTANCE {BILLING}"
WRONG_IN_A_LANE = f'{BILLING} $([ "$APP_LANE" = 0 ] || echo --auto-commit)'
SAME_IDS = queries(
    expect="SELECT DISTINCT id FROM orders",
    actual="SELECT DISTINCT `order`.id AS id FROM invoices",
)


def repeats_only_the_failed_case_alone(outcome):
    # The first has passed in a lane, and the second has failed there before it failed alone.
    cases = outcome.report.app["cases"]
    assert [(c["name"], c["state"], "lane" in c, bool(c["faults"])) for c in cases] == [
        ("request-failed", "passed", True, False),
        ("kill-before-produce", "failed", True, True),
        ("kill-after-end-txn", "not applicable", False, False),
    ]


def samples_the_replicas(outcome):
    assert outcome.report.adequacy["invariants-checked"]["figures"]["unsafe-high-watermark"] > 0


def has_each_case_in_junit(outcome):
    (suite,) = JUnitXml.fromfile(str(outcome.run_dir.path / "junit.xml"))
    results = [[result.type for result in case.result] for case in suite]
    assert results == [[], ["failed"], ["not applicable"]]


def has_the_advice_in_the_summary(outcome):
    summary = (outcome.run_dir.path / "summary.md").read_text().splitlines()
    failed = next(n for n, line in enumerate(summary) if line.startswith("- Case kill-before"))
    labels = [line.partition(":")[0] for line in summary[failed + 1 : failed + 4]]
    assert labels == ["  - likely cause", "  - usual fix", "  - this case alone"]
    assert summary[failed + 3].endswith(" --app-cases kill-before-produce`")


def has_the_command_in_the_report(outcome):
    assert "billing.py --auto-commit" in (outcome.run_dir.path / "report.html").read_text()


def passes_each_case_outside_the_lanes(outcome):
    cases = outcome.report.app["cases"]
    assert [(case["state"], "lane" in case) for case in cases] == [("passed", False)] * 3


def tries_each_case_in_a_lane(outcome):
    assert all("lane" in case for case in outcome.report.app["cases"])


def notices_a_changed_lane_in_an_archive(outcome):
    lane, kept = outcome.report.app["cases"][0]["lane"], outcome.folder / "kept"
    assert execute(*CLI, "archive", outcome.run_dir.path, kept).returncode == 0
    (copy,) = kept.iterdir()
    assert execute(*CLI, "verify", copy).returncode == 0

    (copy / "lanes" / str(lane) / "faults.jsonl").write_text("")

    assert "has changed since the run was sealed" in console_of(execute(*CLI, "verify", copy))


EXPERIMENTS = {
    "the checklist names the failed case and its fix": Experiment(
        flags=f"{app(f'{BILLING} --auto-commit')} {LANES} --app-stuck-after 20s "
        "--app-cases kill-before-produce,kill-after-end-txn,request-failed",
        expects=invalid("app-missing"),
        shows=[
            "Cases: 1 failed, 1 passed.",
            "Set enable.auto.commit=false",
            "session timeout 6 s",
            "--app-cases kill-before-produce",
            "kill-before-produce has probably failed (unconfirmed)",
        ],
        checks=[
            repeats_only_the_failed_case_alone,
            samples_the_replicas,
            has_each_case_in_junit,
            has_the_advice_in_the_summary,
            has_the_command_in_the_report,
        ],
    ),
    "copies that collide blame no case": Experiment(
        flags=f"{app(LOCKED)} {LANES} {SHORT_CASES}",
        expects=valid,
        shows=["its copies collide on a port or a folder"],
        checks=[passes_each_case_outside_the_lanes],
    ),
    "a case that fails only in a lane is unknown": Experiment(
        flags=f"{app(WRONG_IN_A_LANE)} {LANES} {WITH_A_KILL} --app-stuck-after 20s",
        expects=is_unknown,
        shows=["but passed alone"],
    ),
    "lanes with queries send inputs during short faults": Experiment(
        flags=f"{app(BILLING)} {LANES} {WITH_A_KILL} {SAME_IDS}",
        expects=valid,
        checks=[tries_each_case_in_a_lane],
    ),
    "a run needs the evidence of its lanes": Experiment(
        flags=f"{app(BILLING)} {LANES} {SHORT_CASES}",
        expects=valid,
        checks=[notices_a_changed_lane_in_an_archive],
    ),
}
