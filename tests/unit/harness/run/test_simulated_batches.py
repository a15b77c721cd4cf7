"""The checklist in simulated time, with programs that work in batches or get a feed."""

import math

import pytest

from faults.app_kill import AppKill
from harness.core.app.model import Program
from harness.core.verdict import Verdict
from harness.core.wait import pause
from harness.journals.fault_table import FaultJournal
from harness.run.app.app_run import AppRun
from harness.run.injector import Header, Injector
from tests.drawn_programs import Switches
from tests.unit import simulated_run
from tests.unit.program_model import BLOCKED, Relay
from tests.unit.simulated_run import Proxy, SimulatedRun

KILLS = ("kill-before-produce", "kill-before-commit", "kill-after-commit")


@pytest.fixture
def verdict(monkeypatch, tmp_path):
    def run(switches, **settings):
        return SimulatedRun(monkeypatch, tmp_path, switches, **settings).verdict()

    return run


def writes_each_poll_at_once(monkeypatch, records):
    def work(relay, instance, _):
        if instance.exit_code is not None:
            return
        if getattr(instance, "polled", None) is not instance.positions:
            instance.polled, instance.done_s = instance.positions, None
        if instance.done_s is None:
            unread = sorted(
                (value, n)
                for n, at in instance.positions.items()
                for value in relay.inputs[n][at : at + records]
            )[:records]
            for _, number in unread:
                instance.positions[number] += 1
            instance.done_s = (
                relay._clock() + len(unread) / relay.switches.speed if unread else None
            )
        elif relay._clock() >= instance.done_s:
            relay._write(instance)
            if not instance.is_blocked and instance.exit_code is None:
                relay._commit(instance)
                instance.done_s = None

    monkeypatch.setattr(Relay, "_work", work)


def flushes(monkeypatch, every_s):
    """It writes and commits only then, with one request for each of three brokers."""
    write, commit = Relay._write, Relay._commit

    def flush(relay, instance):
        due_s = getattr(instance, "flushed_s", instance.started_s) + every_s
        if relay._clock() < due_s and not instance.is_blocked:
            return
        if (error := relay._request("Produce") or relay._request("Produce")) not in (0, BLOCKED):
            relay._survives(instance, error)
            return
        instance.flushed_s = relay._clock()
        write(relay, instance)
        if not instance.is_blocked and instance.exit_code is None:
            commit(relay, instance)

    monkeypatch.setattr(Relay, "_write", flush)
    monkeypatch.setattr(Relay, "_commit", lambda *_: None)


def test_a_slow_program_that_writes_in_bursts_gets_through_its_backlog(monkeypatch, verdict):
    monkeypatch.setattr(simulated_run, "_LONGEST_S", 4_000)
    writes_each_poll_at_once(monkeypatch, 500)

    switches = Switches(speed=10, instances=1, cases=("kill-after-commit", "sigterm"))
    assert verdict(switches, rate=200) is Verdict.VALID


def test_a_program_that_writes_only_at_rare_checkpoints_has_not_stalled(monkeypatch, verdict):
    flushes(monkeypatch, 120)

    switches = Switches(cases=("sigterm", "kill-after-commit"))
    assert verdict(switches, rate=5, app_ready_within="5m") is Verdict.VALID


def test_an_error_that_needs_several_batches_is_awaited(monkeypatch, verdict):
    flushes(monkeypatch, 1.5)
    apply, requests = Proxy._apply, {}

    def spare_the_first(proxy, rule, key):
        requests[id(rule)] = requests.get(id(rule), 0) + (key == 0)
        is_spared = rule.settings["effect"] == "sweep" and requests[id(rule)] <= 18
        return 0 if is_spared else apply(proxy, rule, key)

    monkeypatch.setattr(Proxy, "_apply", spare_the_first)

    assert verdict(Switches(instances=1, cases=("producer-forgotten",))) is Verdict.VALID


@pytest.mark.parametrize(("bug", "wanted"), [("", "VALID"), ("auto-commit", "INVALID")])
def test_a_program_that_commits_by_count_gets_inputs_while_its_writes_are_held(
    monkeypatch, verdict, bug, wanted
):
    commit, work = Relay._commit, Relay._work

    def by_count(relay, instance):
        if getattr(instance, "polled", None) is not instance.positions:
            instance.polled, instance.base = instance.positions, sum(instance.written.values())
        if sum(instance.positions.values()) >= instance.base + 2_000:
            instance.base = sum(instance.positions.values())
            commit(relay, instance)

    def without_waiting(relay, instance, elapsed_s):
        instance.is_blocked = False
        work(relay, instance, elapsed_s)

    monkeypatch.setattr(Relay, "_commit", by_count)
    monkeypatch.setattr(Relay, "_work", without_waiting)

    assert verdict(Switches(bug=bug, cases=KILLS[:1]), rate=200).name == wanted


@pytest.mark.parametrize(("bug", "wanted"), [("", "VALID"), ("auto-commit", "INVALID")])
def test_the_rare_commits_of_a_program_with_a_feed_are_awaited(monkeypatch, verdict, bug, wanted):
    scenario_of = simulated_run.scenario_of
    monkeypatch.setattr(
        simulated_run, "scenario_of", lambda flags: scenario_of(flags | {"app_input": None})
    )

    assert verdict(Switches(bug=bug, commit_s=30, cases=KILLS), app_feed="./feed").name == wanted


def test_random_faults_know_the_commit_interval_too(monkeypatch, verdict):
    def kill_once(_, context, apps, from_s):
        journal = FaultJournal(context.run_dir.path)
        injector = Injector(cluster=context.cluster, journal=journal, apps=apps, stop=apps[0].stop)
        pause(10)
        context.parts.await_load(math.inf)
        fault = AppKill(before="Produce")
        header = Header(fault_id="1", fault=fault, target="", at_s=from_s, hold_s=2)
        injector.heal(injector.inject(header, [Program()]))
        journal.close()

    monkeypatch.setattr(AppRun, "_inject_faults", kill_once)

    switches = Switches(bug="auto-commit", commit_s=60)
    assert verdict(switches, faults="app_kill", duration="120s") is Verdict.INVALID
