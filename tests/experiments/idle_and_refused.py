"""The cases on request in which the input is idle, or the endpoint refuses with a chosen status."""

import shlex
import sys
from pathlib import Path

from tests.experiments.report_checks import confirms_every_fault
from tests.experiments.row import Experiment, invalid, valid

NOTIFIER = Path(__file__).resolve().parents[1] / "suites" / "programs" / "notifier.py"
CASES = ("idle-input", "idle-after-marker", "endpoint-refuses")


def notifier(variant, *, state, expects):
    def has_that_state_in_each_case(outcome):
        states = {case["name"]: case["state"] for case in outcome.report.app["cases"]}
        assert states == dict.fromkeys(CASES, state)

    command = shlex.join([sys.executable, str(NOTIFIER), variant])
    return Experiment(
        flags=f"--app {shlex.quote(command)} --app-instances 1 --app-input orders "
        f"--app-endpoint auto --app-endpoint-status 401 --app-cases {','.join(CASES)} "
        "--app-outage 25s --app-stuck-after 15s --rate 100",
        expects=expects,
        checks=[has_that_state_in_each_case, confirms_every_fault],
    )


EXPERIMENTS = {
    "a correct program passes each case": notifier("right", state="passed", expects=valid),
    "a program with the bugs fails each case": notifier(
        "wrong", state="failed", expects=invalid("app-stuck", "app-missing")
    ),
}
