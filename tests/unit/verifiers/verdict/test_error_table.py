"""What each returned error is said to have caused, and for how long it excuses a stop."""

from types import SimpleNamespace

import pytest

from harness.core.hit import UNREACHED, Hit
from harness.journals.verdict import AnomalyFinding, ViolationExample
from verifiers.facts.timeline.returned_errors import errors_of
from verifiers.report.error_table import error_line, error_rows
from verifiers.verdict.error_table import error_table

S = 1_000_000_000


def cell(error, kind="retriable"):
    return {"api": "Produce", "error": error, "kind": kind, "is_performed": False}


def hit(at_s, error, kind="retriable", process=1, *, continues=True):
    details = cell(error, kind) | {
        "effect": "sweep",
        "client_id": f"producer-{process}",
        "hit_ns": at_s * S,
        "delivered_ns": at_s * S,
        **({"continued_ns": at_s * S + 1} if continues else {}),
    }
    return Hit(node=1, at_ns=at_s * S, what=error, details=details)


def sweep(*hits):
    unreached = {UNREACHED: [cell("B")]}
    return SimpleNamespace(id="1", name="error_sweep", hits=hits, details=lambda _: unreached)


def table(*hits, fatal_s=(), **forbidden_s):
    fatals = [{"process": 1, "time_ns": at_s * S} for at_s in fatal_s]
    run = SimpleNamespace(decided_faults=[sweep(*hits)], app=None)
    findings = {
        name.replace("_", "-"): AnomalyFinding(
            count=1, examples=(ViolationExample(process=1, time_ns=at_s * S),)
        )
        for name, at_s in forbidden_s.items()
    }
    return error_table(SimpleNamespace(run=run, events_of=lambda _: fatals), findings)


@pytest.mark.parametrize(
    ("hits", "given", "outcomes"),
    [
        ([hit(1, "A")], {}, ["went on", "not reached"]),
        ([hit(1, "A", continues=False)], {}, ["not seen", "not reached"]),
        ([hit(1, "A", continues=False)], {"client_stuck": 90}, ["failed", "not reached"]),
        ([hit(95, "A", continues=False)], {"client_stuck": 90}, ["not seen", "not reached"]),
        ([hit(1, "A"), hit(2, "B")], {"fatal_s": [3]}, ["went on", "stopped"]),
        ([hit(1, "A"), hit(2, "B", process=2)], {"client_gave_up": 3}, ["failed", "went on"]),
        ([hit(1, "A"), hit(2, "B")], {"client_gave_up": 20}, ["went on", "went on"]),
    ],
)
def test_an_outcome_belongs_to_the_last_error_of_that_client(hits, given, outcomes):
    assert [each.outcome for each in table(*hits, **given)] == outcomes


def test_only_a_fatal_error_excuses_a_stop_and_only_until_the_next_error():
    hits = hit(1, "A", "fatal"), hit(2, "B", process=2), hit(3, "C"), hit(5, "D", "sequence")

    assert [each["stop_ns"] for each in errors_of([sweep(*hits)], 1)] == [3 * S, None, 15 * S]


def test_the_console_names_the_error_that_failed():
    cells = table(hit(1, "A"), client_gave_up=2)

    assert error_line(cells) == ["errors of 1 API: 1 failed, 1 not reached; failed after Produce A"]
    assert error_rows(cells) == (["Produce"], [("A", [cells[0]]), ("B", [cells[1]])])
    assert error_line(()) == []
