"""No bug is VALID and no correct program INVALID, whatever its timings. Time is simulated."""

import os
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace

import pytest

from harness.core.verdict import Verdict
from tests.drawn_programs import BUGS, Switches, draw
from tests.tiers import in_gate
from tests.unit.simulated_run import SimulatedRun
from verifiers.run_folder.app_cases import checked_cases

FIRST_SEED = int(os.environ.get("DRAWN_SEED", "0"))
DRAWN = [pytest.param(draw(n), id=f"{n}-{draw(n)}") for n in range(FIRST_SEED, FIRST_SEED + 280)]


@pytest.fixture
def simulate(monkeypatch, tmp_path):
    def run(switches, **settings):
        simulated = SimulatedRun(monkeypatch, tmp_path, switches, **settings)
        try:
            simulated.result = simulated.verdict()
        finally:
            print(switches, *simulated.console, *simulated.reasons, sep="\n")  # noqa: T201
        return simulated

    return run


def outcomes(run):
    return {case.name: case.outcome for case in run.record.cases}


@pytest.mark.parametrize("switches", in_gate(28, DRAWN))
def test_a_program_is_invalid_if_it_has_a_bug_and_otherwise_valid(simulate, switches):
    assert simulate(switches).result is (Verdict.INVALID if switches.bug else Verdict.VALID)


def test_an_error_is_not_spent_on_inputs_that_the_previous_case_replays(simulate):
    # The instance that `sigterm` has restarted joins its group just before the next case.
    switches = Switches(
        bug="ignores-one-error",
        commit_s=4.0,
        speed=151.9,
        instances=2,
        cases=("sigterm", "fatal-errors"),
    )

    assert simulate(switches).result is Verdict.INVALID


def when(condition, action):
    """Return a hook that acts once, as soon as a condition holds."""
    done = []

    def on_step(run):
        if not done and condition(run):
            done.append(action(run))

    return on_step


@pytest.mark.parametrize("bug", ["auto-commit", "ignores-errors", "stops-committing"])
def test_a_bug_is_found_in_a_program_that_commits_every_three_minutes(simulate, bug):
    run = simulate(Switches(bug=bug, commit_s=180, cases=(BUGS[bug], "sigterm")), rate=5)

    assert run.result is Verdict.INVALID


def test_every_error_of_the_requests_for_its_inputs_is_returned(simulate):
    run = simulate(Switches(cases=("fatal-errors",)))

    returned = {(h.details["api"], h.details["error"]) for f in run.faults for h in f.hits}
    assert run.result is Verdict.VALID
    assert Counter(api for api, _ in returned) == {
        "Produce": 2,
        "Fetch": 3,
        "OffsetCommit": 4,
        "Heartbeat": 1,
    }


def test_a_hang_is_permitted_only_with_a_liveness_probe(simulate):
    run = simulate(Switches(bug="dead-worker", cases=("fatal-errors",)), app_liveness="20s")

    assert (run.result, len(run.record.hangs) > 10) == (Verdict.VALID, True)


@pytest.mark.parametrize("role", ["observer", "producer"])
def test_a_client_of_the_run_that_stops_is_replaced_even_after_the_limit_for_a_hang(simulate, role):
    run = simulate(Switches(stalls=role), app_stuck_after="5s")

    assert run.result is Verdict.VALID
    assert sum(f"own {role} has stopped" in line for line in run.console) == 1


def test_an_instance_that_never_joins_does_not_reach_its_case(simulate):
    def keep_out(run):
        if added := run.relay.instances.get(2):
            added.started_s = run.now_s

    run = simulate(Switches(cases=("instance-joins",)), on_step=keep_out)

    assert (run.result, outcomes(run)) == (Verdict.UNKNOWN, {"instance-joins": "not reached"})


@pytest.mark.parametrize(
    ("change", "after_s"), [({"commits": False}, 0), ({"is_dead": True}, 0), ({"is_dead": True}, 5)]
)
def test_a_program_that_stops_after_the_last_case_has_hung(simulate, change, after_s):
    def stop(run):
        for instance in run.relay.instances.values():
            vars(instance).update(change)

    on_step = when(lambda run: run.now_s >= run.cases_ended_s + after_s, stop)
    run = simulate(Switches(), on_step=on_step)

    assert run.result is Verdict.INVALID
    assert run.record.hangs or run.record.awaited.outcome == "stalled"


@pytest.mark.parametrize(
    ("settings", "verdict"),
    [
        ({"brokers": 1, "replication_factor": 1, "min_isr": 1}, Verdict.UNKNOWN),
        ({"skip": "leader-deposed"}, Verdict.VALID),
    ],
)
def test_a_case_that_is_not_tried_must_be_left_out_by_name(
    simulate, monkeypatch, settings, verdict
):
    # As for a service, which keeps the brokers' real addresses.
    monkeypatch.setattr("harness.run.app.applicability.is_imitated", lambda *_: False)
    run = simulate(Switches(cases=("leader-deposed", "sigterm")), **settings)

    assert run.result is verdict
    assert any("--skip leader-deposed" in each for each in run.reasons) == (
        verdict != Verdict.VALID
    )


def test_a_program_whose_commits_are_too_rare_to_measure_is_unknown(simulate):
    run = simulate(Switches(commit_s=300, cases=("kill-before-produce",)), rate=5)

    assert run.result is Verdict.UNKNOWN


@pytest.mark.parametrize(
    ("case", "change", "reason"),
    [
        ("kill-before-produce", lambda app: with_interval(app, 30), "whole commit interval"),
        ("kill-after-commit", lambda app: replace(app, measured=None), "too rarely"),
        ("instance-joins", lambda app: with_observed(app, {"part": ""}), "did not become a member"),
        ("fatal-errors", lambda app: without_attempt(app, 1), "Produce never got"),
    ],
)
def test_the_verifier_checks_what_a_case_needs_in_the_journals(simulate, case, change, reason):
    run = simulate(Switches(cases=(case,)))
    info = SimpleNamespace(skip=())

    (checked,) = checked_cases(
        SimpleNamespace(app=change(run.record), journal=run.faults, info=info)
    )

    assert (run.result, checked.outcome) == (Verdict.VALID, "not reached")
    assert reason in checked.reason


def with_interval(app, commit_s):
    return replace(app, measured=replace(app.measured, commit_s=commit_s))


def with_observed(app, facts):
    (case,) = app.cases
    return replace(app, cases=[replace(case, observed=dict.fromkeys(case.observed, facts))])


def without_attempt(app, number):
    (case,) = app.cases
    observed = {key: facts for key, facts in case.observed.items() if key != case.faults[number]}
    return replace(app, cases=[replace(case, observed=observed)])
