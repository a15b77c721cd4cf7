"""How a run keeps to a campaign's budget, and keeps going when a step or a client cannot."""

import math
import threading
import time
from dataclasses import replace
from unittest.mock import Mock

import pytest

from faults.broker_kill import BrokerKill
from faults.broker_stop import BrokerStop
from faults.response_drop import ResponseDrop
from faults.scheduling.targets import AllBrokers, BrokerOfId
from harness.cluster.docker import start_priority
from harness.core.errors import UsageError
from harness.core.fault import FaultTraits
from harness.core.scenario import Step
from harness.core.schedule import Script
from harness.journals.run_info import salvage_info
from harness.run.backlog import Backlog, end_full_speed
from harness.run.broker_exits import BrokerExits, Restarter
from harness.run.nemesis import plan
from harness.run.runner import Runner
from harness.run.step_limits import AFTER_SKIPPED, NO_TARGET, OUT_OF_TIME, TOO_LATE, StepLimits
from kafka_chaos.campaigns.shared.budget import Budget
from kafka_chaos.cli.scenario_file import scenario_text
from tests.scenarios import scenario_of
from tests.unit.campaign_commands import run_until_interrupted
from tests.unit.campaign_fixture import any_version, machine
from tests.unit.fake_cluster import FakeCluster
from tests.unit.harness.run.test_nemesis import Recorded, _journal, run
from tests.unit.harness.run.test_runner import Pool, ShortRun, execute

__all__ = ["any_version", "execute", "machine", "run"]


def step(name, events, at_s, hold_s=2, **more):
    return Step(
        at_s=at_s, fault=Recorded(name, events), target=BrokerOfId(1), hold_s=hold_s, **more
    )


def limits_from_now(**seconds):
    times = {name: time.monotonic() + value for name, value in seconds.items()}
    return StepLimits(**times, clock=time.monotonic)


def reasons(limits):
    return [(entry["id"], entry["reason"]) for entry in limits.skipped]


@pytest.mark.usefixtures("instant_time")
def test_a_step_that_would_end_after_the_deadline_is_skipped_and_not_journalled(run, tmp_path):
    events, limits = [], limits_from_now(end_by_s=20)

    run(FakeCluster(), [step("a", events, 1), step("b", events, 10, 15)], limits=limits)

    assert (events, reasons(limits)) == (["+a", "-a"], [("2", OUT_OF_TIME)])
    assert {line["id"] for line in _journal(tmp_path)} == {"1"}


def test_no_pattern_begins_after_a_slow_heal_has_used_up_the_duration(run, instant_time):
    class Slow(Recorded):
        def heal(self, cluster, victims):
            instant_time[0] += 49
            return super().heal(cluster, victims)

    events, limits = [], limits_from_now(begin_by_s=30)
    slow = replace(step("a", events, 1), fault=Slow("a", events))

    run(FakeCluster(), [slow, step("b", events, 10)], limits=limits)

    assert (events, reasons(limits)) == (["+a", "-a"], [("2", TOO_LATE)])


@pytest.mark.usefixtures("instant_time")
def test_a_shutdown_without_a_quorum_is_skipped_with_the_rest_of_its_pattern(run):
    events, limits = [], StepLimits(skips_impossible=True)
    steps = [
        Step(at_s=1, fault=BrokerStop(), target=AllBrokers(), hold_s=4, pattern="blackout"),
        step("next", events, 2, pattern="blackout"),
        step("later", events, 30),
    ]

    run(FakeCluster(), steps, limits=limits, max_at_once=3)

    assert reasons(limits) == [("1", NO_TARGET), ("2", AFTER_SKIPPED)]
    assert events == ["+later", "-later"]


@pytest.mark.usefixtures("execute")
@pytest.mark.parametrize(
    ("reason", "faults", "is_stopped"),
    [(OUT_OF_TIME, 0, True), (OUT_OF_TIME, 1, False), (NO_TARGET, 0, False)],
)
def test_a_run_without_time_for_any_fault_counts_as_stopped(tmp_path, reason, faults, is_stopped):
    def work(context):
        skipped = {"id": "2", "fault": "broker_kill", "at_s": 5.0, "reason": reason}
        context.run_dir.update(skipped_steps=[skipped])
        decided = '{"id": "1", "event": "decided", "time_ns": 1}\n'
        (context.run_dir.path / "faults.jsonl").write_text(decided * faults)

    meta = Runner(run=ShortRun(work=work), seed=7, store=tmp_path, pool=Pool()).execute().meta()

    assert meta["stopped"] == is_stopped


def test_a_run_that_outlasts_its_deadline_is_stopped_and_says_why(tmp_path):
    work = ShortRun(work=lambda context: context.stop.wait(30))
    runner = Runner(
        run=work, seed=7, store=tmp_path, pool=Pool(), deadline_s=time.monotonic() - 9.9
    )
    shared_stop = runner.stop

    meta = runner.execute().meta()

    assert meta["stopped"]
    assert "The campaign's budget ended before the run did." in meta["reasons"]
    assert not shared_stop.is_set()


def test_the_deadline_leaves_time_to_verify_each_jobs_run(instant_time):
    begin_s = time.monotonic()
    budget = Budget(total_s=600, verifications_s=[90, 20, 30])

    assert budget.deadline_s(jobs=1) - begin_s == pytest.approx(595)
    assert budget.deadline_s(jobs=3) - begin_s == pytest.approx(555)
    assert Budget(total_s=None).deadline_s(jobs=1) == math.inf


def test_a_slow_first_verification_does_not_cut_the_last_run_short(instant_time):
    budget = Budget(total_s=600, verifications_s=[200])

    assert budget.deadline_s(jobs=1) - time.monotonic() == pytest.approx(565)


@pytest.mark.parametrize(("shortest_run_s", "fits"), [(math.inf, False), (100, True)])
def test_a_shortened_run_can_use_the_rest_of_the_budget(instant_time, shortest_run_s, fits):
    budget = Budget(total_s=600, shortest_run_s=shortest_run_s, runs_s=[160, 160, 160])
    instant_time[0] += 480

    assert budget.fits_another_run(waiting=0) is fits


@pytest.mark.parametrize(("steady_s", "fits"), [(40, True), (50, False)])
def test_no_shortened_run_starts_without_time_for_faults(instant_time, steady_s, fits):
    ends_s = {"start": (0, 24), "steady": (24, 24 + steady_s), "faults": (70, 160)}
    phases = [{"name": n, "from_ns": a * 10**9, "to_ns": b * 10**9} for n, (a, b) in ends_s.items()]
    info, _ = salvage_info({"phases": phases})
    budget = Budget(total_s=600, shortest_run_s=100, runs_s=[160], startups_s=[info.startup_s])
    instant_time[0] += 480

    assert budget.fits_another_run(waiting=0) is fits


@pytest.mark.usefixtures("any_version")
@pytest.mark.parametrize(("name", "has"), [("search", True), ("nightly", True), ("matrix", False)])
def test_only_search_and_nightly_give_their_runs_a_deadline(invoke, machine, name, has):
    run_until_interrupted(invoke, machine, name, runs=0)

    assert (machine.runners[0].deadline_s < time.monotonic() + 3600) is has


@pytest.mark.parametrize(("stays_down", "starts"), [(False, 1), (True, 3)])
def test_a_broker_that_exited_is_restarted_at_most_three_times(instant_time, stays_down, starts):
    cluster = FakeCluster(fails_to_heal=stays_down)
    cluster.processes[3] = None
    exits = BrokerExits(cluster, restart=Restarter(cluster, print).restart_broker)

    polls = []
    for _ in range(60):
        instant_time[0] += 1
        polls.append(exits.is_permanent())

    assert cluster.log == ["start 3"] * starts
    assert any(polls) is stays_down


def test_a_broker_that_hangs_in_its_shutdown_is_killed_first():
    cluster = FakeCluster()

    assert Restarter(cluster, print).restart_broker(2)
    assert (cluster.log, cluster.exits) == (["SIGKILL 2", "start 2"], {2: [137]})


def test_producers_slow_down_until_the_backlog_has_halved():
    backlog, states = Backlog(), []

    # The group processes 100 records a second, so it may be 1,500 behind.
    for second, behind in enumerate([0, 0, 0, 0, 0, 1400, 1600, 800, 700, 1400]):
        backlog.update(acked=100 * second + behind, processed=100 * second)
        states.append(backlog.is_too_long)

    assert states[5:] == [False, True, True, False, False]


def test_only_producers_are_slowed_when_the_time_at_full_speed_is_over():
    producer, consumer = (Mock(**{"spec.role": role}) for role in ("producer", "consumer"))

    end_full_speed(Mock(clients=[producer, consumer]), 0, threading.Event())

    producer.order.assert_called_once_with({"do": "slow", "is_slow": True})
    consumer.order.assert_not_called()


@pytest.mark.parametrize("usual", [100, 1024])
def test_a_starting_container_gets_more_cpu_once_and_then_the_weight_it_had(monkeypatch, usual):
    timers, weights = [], [usual]
    monkeypatch.setattr(
        start_priority.threading, "Timer", lambda *args: timers.append(args) or Mock()
    )

    def ask(verb, container_pid, weight=None):
        if verb == "set_cpu_weight":
            weights.append(weight)
        return {"weight": weights[-1]}

    priority = start_priority.StartPriority(Mock(ask=ask))

    priority.raise_for_start(10)
    priority.raise_for_start(10)
    ((_, restore, arguments),) = timers
    restore(*arguments)

    assert weights == [usual, 8 * usual, usual]


def test_dense_faults_leave_the_other_steps_as_they_were():
    flags = {"duration": "30s", "faults": "broker_kill"}
    dense = plan(scenario_of(flags | {"dense_faults": "response_drop,connection_reset"}), 1)

    assert [s for s in dense if not s.dense] == list(plan(scenario_of(flags), 1))
    assert [s.at_s for s in dense if s.dense] == list(range(0, 30, 3))


def test_only_a_request_fault_can_be_dense():
    with pytest.raises(UsageError, match="broker_kill cannot be a dense fault"):
        Step(at_s=0, fault=BrokerKill(), target=BrokerOfId(1), hold_s=1, dense=True)


def test_a_dense_step_survives_a_scenario_file(invoke, tmp_path):
    dense = Step(at_s=1, fault=ResponseDrop("Produce"), target=BrokerOfId(1), hold_s=1, dense=True)
    scenario = replace(scenario_of({}), schedule=Script(script=(dense,)))
    (tmp_path / "s.yaml").write_text(scenario_text(scenario, 1))

    code, out, err = invoke("plan", "s.yaml", "--json")

    assert code == 0, err
    assert '"dense": true' in out


@pytest.mark.usefixtures("instant_time")
def test_a_failpoint_is_armed_only_when_most_brokers_can_take_writes(run):
    class Outage(Recorded):
        traits = BrokerKill.traits

    class Failpoint(Recorded):
        traits = FaultTraits(hits_code=True)

    events = []
    steps = [
        Step(at_s=1, fault=Outage("a", events), target=BrokerOfId(1), hold_s=10),
        Step(at_s=2, fault=Outage("b", events), target=BrokerOfId(2), hold_s=20),
        Step(at_s=3, fault=Failpoint("c", events), target=BrokerOfId(3), hold_s=2),
    ]

    run(FakeCluster(), steps, limits=StepLimits(skips_impossible=True), max_at_once=3)

    assert events == ["+a", "+b", "-a", "+c", "-c", "-b"]


@pytest.mark.usefixtures("instant_time")
@pytest.mark.parametrize(("victim", "is_skipped"), [(1, True), (2, False)])
def test_a_restarted_broker_loses_power_only_after_it_has_caught_up(run, victim, is_skipped):
    class Crash(Recorded):
        traits = FaultTraits(stops_process=True, ends_lead_by="power loss")

    events, limits = [], StepLimits(skips_impossible=True)
    steps = [
        Step(at_s=1, fault=Crash("a", events), target=BrokerOfId(1), hold_s=2),
        Step(at_s=2, fault=Crash("b", events), target=BrokerOfId(victim), hold_s=2),
    ]

    run(FakeCluster(), steps, limits=limits, max_at_once=3, has_full_isr=lambda: not events)

    assert reasons(limits) == [("2", NO_TARGET)] * is_skipped
    assert ("+b" in events) is not is_skipped


@pytest.mark.usefixtures("instant_time")
def test_data_that_was_replicated_again_does_not_hold_back_a_later_cascade(run):
    class Wipe(Recorded):
        traits = FaultTraits(destroys_data=True)

    events = []
    steps = [
        Step(at_s=1, fault=Wipe("a", events), target=BrokerOfId(2), hold_s=2),
        step("outage", events, 10, hold_s=20),
        Step(at_s=12, fault=Wipe("b", events), target=BrokerOfId(3), hold_s=2),
    ]

    run(
        FakeCluster(),
        steps,
        max_at_once=3,
        destroys_at_most=1,
        has_full_isr=lambda: ("+outage" in events) == ("-outage" in events),
    )

    assert events == ["+a", "-a", "+outage", "+b", "-b", "-outage"]
