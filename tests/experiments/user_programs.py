"""Flags and checks that the rows with a user's program share."""

import shlex
import sys
from pathlib import Path

from tests.experiments.row import Check, Outcome
from tests.suites.commands import EXAMPLES, PROGRAMS, states

ORDERS_TO_INVOICES = "--app-input orders --app-output invoices"
EVENTS_TO_COPIES = "--app-input events --app-output copies"
ONE_BROKER = "--brokers 1 --replication-factor 1 --min-isr 1"


def flag(name: str, value: object) -> str:
    return shlex.join([f"--{name}", str(value)])


def app(command: str) -> str:
    return flag("app", command)


def script(name: str, *arguments: str) -> str:
    """Return the command of a program in tests/suites/programs."""
    return shlex.join([sys.executable, str(PROGRAMS / name), *arguments])


def queries(*, expect: str, actual: str) -> str:
    return f"{flag('app-expect', expect)} {flag('app-actual', actual)}"


def link_examples(folder: Path) -> None:
    """Let the commands of an example work, which start at the top of the repository."""
    (folder / "examples").symlink_to(EXAMPLES)


def cases_are(expected: dict[str, str]) -> Check:
    """Expect exactly these cases, with these states."""

    def check(outcome: Outcome) -> None:
        assert states(outcome.report) == expected

    return check


def states_are(*expected: str) -> Check:
    """Expect these states of the cases, in the order of the report."""

    def check(outcome: Outcome) -> None:
        assert [case["state"] for case in outcome.report.app["cases"]] == list(expected)

    return check


def case_is(name: str, state: str) -> Check:
    def check(outcome: Outcome) -> None:
        assert states(outcome.report)[name] == state

    return check
