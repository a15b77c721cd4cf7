"""The baseline, the exemption of early inputs, and hangs, on a simulated clock."""

import math
from types import SimpleNamespace

import pytest

from harness.core.app.model import key_of
from harness.core.app.traffic import AppProfile, Traffic
from harness.core.errors import UsageError
from harness.core.op import sequence_of
from harness.run.app.commits import CommitRhythm, CommitWatch
from harness.run.app.members import MemberWatch
from harness.run.app.recovery import Recovery
from tests.tiers import nightly
from tests.unit.harness.run.test_app_waits import FIRST, SECOND, Simulation, batching, outbox


def writing(outputs_of):
    return lambda values, _: [(value, output) for value in values for output in outputs_of(value)]


def one_key_in_ten(value):
    return key_of(value) % 10 == 3


def test_a_loss_without_a_fault_ends_the_control_within_a_minute(monkeypatch):
    run = Simulation(monkeypatch, writing(lambda v: [] if one_key_in_ten(v) else [FIRST]))

    control = run.control()

    assert control.baseline.failure == "app-missing"
    assert control.lost == pytest.approx(control.total / 10, rel=0.3)
    assert "without any fault" in control.sentence
    assert run.now_s < 45


@pytest.mark.parametrize(
    ("settings", "count_lost"),
    [({"guarantee": "at-most-once"}, len), ({}, lambda _: 0)],
    ids=["the guarantee permits it", "the program will get them again"],
)
def test_missing_inputs_that_are_no_loss_do_not_stop_the_run(monkeypatch, settings, count_lost):
    program = writing(lambda v: [] if one_key_in_ten(v) else [FIRST])

    assert not Simulation(monkeypatch, program, **settings).control(count_lost).sentence


@pytest.mark.parametrize(("stuck_after_s", "failure"), [(90, "app-missing"), (120, None)])
def test_the_control_waits_longer_if_the_user_expects_delays(monkeypatch, stuck_after_s, failure):
    delayed = []

    def program(values, now_s):
        delayed.extend((now_s + 100 * one_key_in_ten(value), value) for value in values)
        due = [(value, FIRST) for at_s, value in delayed if at_s <= now_s]
        delayed[:] = [each for each in delayed if each[0] > now_s]
        return due

    run = Simulation(monkeypatch, program, stuck_after_s=stuck_after_s)

    assert run.control().baseline.failure == failure


@pytest.mark.parametrize(
    ("guarantee", "failure"), [("exactly-once", "app-duplicate"), ("at-least-once", None)]
)
def test_repeats_fail_the_control_if_the_guarantee_forbids_them(monkeypatch, guarantee, failure):
    program = writing(lambda v: [FIRST] * (1 + one_key_in_ten(v)))

    control = Simulation(monkeypatch, program, guarantee=guarantee).control()

    assert control.baseline.failure == failure


@pytest.mark.parametrize(
    "has_second",
    [lambda v: sequence_of(v) != 50, one_key_in_ten, lambda _: False],
    ids=["lacks one input", "has a sample", "is empty"],
)
def test_the_run_asks_if_an_output_lacks_inputs_without_a_fault(monkeypatch, has_second):
    program = writing(lambda v: [FIRST, SECOND] if has_second(v) else [FIRST])

    with pytest.raises(UsageError, match=r"reached 'b'\. Give --app-require a,b"):
        Simulation(monkeypatch, program, outputs=("a", "b")).control()


def test_a_stated_rule_turns_the_same_gap_into_a_loss(monkeypatch):
    program = writing(lambda v: [FIRST] if sequence_of(v) == 50 else [FIRST, SECOND])
    run = Simulation(monkeypatch, program, outputs=("a", "b"), required=(("a",), ("b",)))

    assert run.control().lost == 1


@pytest.mark.parametrize(("delay_s", "is_lost"), [(60, False), (math.inf, True)])
def test_a_required_output_may_lag_but_must_not_stay_empty(monkeypatch, delay_s, is_lost):
    run = Simulation(monkeypatch, outbox(delay_s), outputs=("a", "b"), required=(("a",), ("b",)))

    control = run.control()

    assert control.lost == control.total * is_lost


@pytest.mark.parametrize(
    ("groups", "offset", "expected"),
    [(["g"], 9, False), (["g"], 10, True), (["h"], 9, True), ([], 10, False), (["g"], None, False)],
)
def test_only_an_uncommitted_input_of_a_group_may_come_again(groups, offset, expected):
    watch = SimpleNamespace(groups=groups, _offsets={("g", "in"): {0: 10}})

    assert CommitWatch.may_get_again(watch, ("in", 0), offset) == expected


@pytest.mark.parametrize(
    ("written", "launched_s", "required"),
    [
        pytest.param([], 0, 0, id="it can have begun after all of them"),
        pytest.param([16], 0, 3 + 1, id="it had begun in one partition"),
        pytest.param([16], 2, 24, id="it reads from the start"),
    ],
)
def test_an_early_input_is_exempt_only_if_the_program_can_have_begun_after_it(
    monkeypatch, written, launched_s, required
):
    run = Simulation(monkeypatch, writing(lambda v: [FIRST] * (sequence_of(v) in written)))
    monkeypatch.setattr(run.throttle, "adjust", lambda: None)
    run.ledger.launched_ns = launched_s * 1e9
    run.wait(1)
    run.ledger.ready_ns = math.inf

    # The inputs of one step have the same time, and 15 is in the other partition.
    assert run.ledger.waiting == required


def test_with_unique_keys_any_later_input_of_the_partition_overtakes(monkeypatch):
    program = writing(lambda v: [] if key_of(v) == 2 else [FIRST])
    keyed, spread = (Simulation(monkeypatch, program, spread_inputs=s) for s in ((), ("in",)))
    for run in (keyed, spread):
        run.wait(0.8)

    assert (len(keyed.ledger.overtaken()), len(spread.ledger.overtaken())) == (0, 4)


def recovered(monkeypatch, is_working, *, exits_every_s=math.inf, can_judge=True, **settings):
    """Return whether a program recovers, and the seconds after which the run restarted it.

    `is_working` takes the seconds since the fault, the number of restarts and an input's value.
    """
    restarts, backlog, fault_s, is_read = [], [], 11, settings.pop("is_read", True)

    def program(values, now_s):
        backlog.extend(values)
        since_s = now_s - fault_s
        done = {v for v in backlog if since_s < 0 or is_working(since_s, len(restarts), v)}
        backlog[:] = [value for value in backlog if value not in done]
        instances.unexpected_exits = [1] * int(max(0, since_s) / exits_every_s)
        return [(value, FIRST) for value in sorted(done)]

    run = Simulation(monkeypatch, settings.pop("program", program), **settings)
    instances = SimpleNamespace(
        unexpected_exits=[],
        exited_s=0,
        restart=lambda **_: restarts.append(run.now_s - fault_s),
        since_start_s=lambda: (run.now_s + 600) % exits_every_s,
    )
    app = SimpleNamespace(
        spec=run.spec, stop=run, startup_s=2, traffic=lambda: Traffic(profile=AppProfile())
    )
    hangs = []
    recovery = Recovery(
        app=app,
        instances=instances,
        ledger=run.ledger,
        throttle=run.throttle,
        rhythm=CommitRhythm(),
        can_judge=lambda _: can_judge,
        record=hangs.append,
        members=MemberWatch(list, list, int, 1, bool),
        say=lambda _: None,
        clients=SimpleNamespace(replaced_ns=0, confirm_silence=lambda: {} if is_read else None),
    )
    run.wait(fault_s - 1)
    has_recovered = recovery.catch_up((fault_s + 1) * 10**9)
    assert len(hangs) == len(restarts) == len(recovery.hangs)
    return has_recovered, [round(each, -1) for each in restarts]


def after_a_restart(_since_s, restarts, _value):
    return restarts


@pytest.mark.parametrize(
    ("is_working", "settings", "expected"),
    [
        pytest.param(after_a_restart, {}, (True, [90]), id="it hangs"),
        pytest.param(
            lambda _, restarts, value: restarts or key_of(value) % 2,
            {},
            (True, [90]),
            id="one instance hangs",
        ),
        pytest.param(lambda since_s, *_: since_s > 80, {}, (True, []), id="it backs off"),
        pytest.param(after_a_restart, {"liveness_s": 20}, (True, [20]), id="it has a probe"),
        nightly(pytest.param(lambda *_: False, {}, (False, [90]), id="a restart does not help")),
        pytest.param(lambda *_: False, {"exits_every_s": 2}, (False, []), id="it keeps exiting"),
        pytest.param(after_a_restart, {"can_judge": False}, (False, []), id="the dump fails"),
        nightly(
            pytest.param(
                after_a_restart,
                {"is_read": False, "stuck_after_s": 5},
                (False, []),
                id="the observer is behind the logs",
            )
        ),
    ],
)
def test_a_program_is_restarted_only_if_it_stays_up_and_does_no_work(
    monkeypatch, is_working, settings, expected
):
    assert recovered(monkeypatch, is_working, **settings) == expected


def test_a_program_that_fills_a_large_batch_has_not_hung(monkeypatch):
    assert recovered(monkeypatch, None, program=batching(1500)) == (True, [])
