"""The faults on a user's program, against real processes."""

import threading
from collections import Counter
from types import SimpleNamespace

import pytest

from faults import app_kill
from faults.app_kill import AppKill
from faults.app_pause import AppPause
from faults.app_scale import AppScale
from faults.app_stop import AppStop
from faults.app_wipe import AppWipe
from faults.support import app_instances
from faults.support.program_rule import ProgramRule
from harness.core.app.model import APP, AppSpec
from harness.core.app.traffic import ProgramRoutes
from harness.core.errors import NotInjected
from harness.core.wait import wait_until
from harness.run.app.command_runtime import CommandRuntime, log_file
from harness.run.app.instances import InstanceSet

STATEFUL = 'echo "$APP_INSTANCE" >> "$APP_STATE_DIR/starts"; echo up; exec sleep 600'
KILL = AppKill(after="nothing")
HITS = [KILL, AppStop(), AppPause(), AppScale(change="leave"), AppWipe()]


@pytest.fixture
def start(tmp_path):
    """Return a function that starts two instances of a command, and returns the faults' cluster."""
    started = []

    def start_program(command=STATEFUL):
        events = []
        runtime = CommandRuntime(command, {"APP_STATE_ROOT": str(tmp_path / "state")}, tmp_path)
        instances = InstanceSet(runtime, events.append, print)
        started.append(instances)
        for number in (0, 1):
            instances.start(number)
            wait_until(log_file(tmp_path, number).read_text, timeout_s=60, what="its first line")
        instances.watcher.start()
        app = SimpleNamespace(
            spec=AppSpec(input="in", outputs=("out",), partitions=1),
            instances=instances,
            startup_s=0.0,
            commit_s=None,
            stop=threading.Event(),
            tally=Counter(),
            has_processed_since=lambda _: True,
            processed_since=lambda _: [False],
            routes=ProgramRoutes(ports=((1, 9094),)),
            hold_inputs=lambda: None,
            keep_pace=lambda is_on: None,
        )
        return SimpleNamespace(fault_state={APP: app}, app=app, runtime=runtime, events=events)

    yield start_program
    for instances in started:
        instances.close()


def changes(cluster):
    return [(each.event, each.instance, each.exit_code) for each in cluster.events[2:]]


@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (KILL, [("exited", 0, 137), ("started", 0, None)]),
        (AppKill(instance=1), [("exited", 1, 137), ("started", 1, None)]),
        (AppStop(), [("exited", 0, 143), ("started", 0, None)]),
        (AppPause(), [("paused", 0, None), ("resumed", 0, None)]),
        (AppScale(change="leave"), [("exited", 0, 143), ("started", 0, None)]),
        (AppWipe(), [("exited", 0, 137), ("started", 0, None)]),
    ],
)
def test_a_fault_hits_one_instance_and_is_healed(start, fault, expected):
    cluster = start()

    assert fault.inject(cluster, ()).observed
    assert len(cluster.app.instances.running()) == 1
    assert fault.heal(cluster, ()).observed

    assert changes(cluster) == expected
    assert len(cluster.app.instances.running()) == 2


@pytest.mark.parametrize("fault", HITS)
def test_a_fault_whose_signal_has_no_effect_is_not_confirmed(start, fault, monkeypatch):
    cluster = start()

    with monkeypatch.context() as patch:
        patch.setattr(cluster.runtime, "signal", lambda *_: None)
        patch.setattr(app_instances, "wait_until", lambda condition, **_: condition())
        assert not fault.inject(cluster, ()).observed


@pytest.mark.parametrize("fault", HITS)
@pytest.mark.parametrize("has_survivor", [False, True])
def test_a_fault_is_not_confirmed_if_the_work_continues_without_instances(
    start, fault, has_survivor
):
    cluster = start()
    cluster.app.processed_since = lambda _: [True]
    app_instances.take_down(cluster, [] if has_survivor else [1])

    fault.inject(cluster, ())

    assert fault.heal(cluster, ()).observed == has_survivor


def test_an_instance_joins_and_leaves_again(start):
    cluster, fault = start(), AppScale(change="join")

    assert fault.inject(cluster, ()).observed
    assert cluster.app.instances.running() == [0, 1, 2]
    assert fault.heal(cluster, ()).observed
    assert cluster.app.instances.running() == [0, 1]


def test_a_joining_instance_that_exits_is_not_confirmed(start, monkeypatch):
    cluster = start(f'[ "$APP_INSTANCE" != 2 ] || exit 1; {STATEFUL}')
    exits = cluster.app.instances.unexpected_exits
    monkeypatch.setattr(
        "faults.app_scale.pause", lambda *_: wait_until(lambda: exits, timeout_s=60, what="exit")
    )

    assert not AppScale(change="join").inject(cluster, ()).observed


@pytest.mark.parametrize(("fault", "starts"), [(KILL, "0\n0\n"), (AppWipe(), "0\n")])
def test_only_a_wipe_removes_the_state(start, tmp_path, fault, starts):
    cluster = start()

    fault.inject(cluster, ())
    fault.heal(cluster, ())

    log = log_file(tmp_path, 0)
    wait_until(lambda: log.read_text() == "up\nup\n", timeout_s=60, what="the restart")
    assert (tmp_path / "state" / "0" / "starts").read_text() == starts
    assert (tmp_path / "state" / "1" / "starts").read_text() == "1\n"


def test_a_wipe_of_no_state_is_not_confirmed(start):
    assert not AppWipe().inject(start("echo up; exec sleep 600"), ()).observed


def test_a_wipe_does_not_follow_links(start, tmp_path):
    (tmp_path / "theirs").mkdir()
    (tmp_path / "theirs" / "data").touch()
    cluster = start(f'ln -s {tmp_path}/theirs "$APP_STATE_DIR/link"; echo up; exec sleep 600')

    assert AppWipe().inject(cluster, ()).observed
    assert (tmp_path / "theirs" / "data").is_file()


def test_an_instance_that_ignores_sigterm_is_killed(start, monkeypatch):
    monkeypatch.setattr(app_instances, "_SHUTDOWN_S", 0.1)
    cluster = start(f"[ $APP_INSTANCE = 1 ] || trap '' TERM; {STATEFUL}")

    evidence = AppStop().inject(cluster, ())

    assert evidence.observed
    assert evidence.details["killed"]


def test_an_instance_that_exits_is_restarted(start):
    instances = start("echo up; exit 5").app.instances

    wait_until(lambda: instances.starts(0) > 1, timeout_s=60, what="a restart")

    assert set(instances.unexpected_exits) == {5}


def test_a_fault_without_a_program_is_not_injected():
    with pytest.raises(NotInjected, match="needs a run with --app"):
        KILL.inject(SimpleNamespace(fault_state={}), ())


@pytest.mark.parametrize(("commit_s", "held_s"), [(None, 7), (0.1, 7), (30, 37)])
def test_a_kill_before_produce_holds_the_inputs_and_then_the_writes_for_a_commit_interval(
    start, monkeypatch, commit_s, held_s
):
    cluster, steps = start(), []
    cluster.brokers, cluster.app.await_members, cluster.app.commit_s = (), lambda: None, commit_s
    cluster.app.hold_inputs = lambda: steps.append("hold")
    monkeypatch.setattr(ProgramRule, "inject", lambda *_: None)
    monkeypatch.setattr(app_kill, "occurs", lambda *given: steps.append(given[-1]) or True)
    monkeypatch.setattr(app_kill, "pause", lambda seconds, _: steps.append(seconds))

    assert AppKill(before="Produce").inject(cluster, ()).observed
    assert steps[:3] == ["a write", "hold", held_s]


def test_a_kill_with_delayed_writes_first_lets_a_restarted_instance_join(start, monkeypatch):
    cluster, steps = start(), []
    cluster.brokers, cluster.app.await_members = (), lambda: steps.append("joined")
    monkeypatch.setattr(
        ProgramRule, "inject", lambda r, *_: steps.append(r.settings["blocked_keys"])
    )
    monkeypatch.setattr(app_kill, "occurs", lambda *_: True)
    monkeypatch.setattr(app_kill, "pause", lambda *_: None)

    evidence = AppKill().inject(cluster, ())

    assert steps == ["joined", [0]]
    assert (evidence.observed, evidence.details["instances"]) == (True, [0, 1])


@pytest.mark.parametrize(
    "fault", [AppKill(before="Produce"), AppKill(before="EndTxn"), AppKill(backlog_s=0.01)]
)
def test_a_kill_whose_moment_never_comes_is_not_confirmed(start, monkeypatch, fault):
    cluster = start()
    cluster.brokers, cluster.app.await_members = (), lambda: None
    monkeypatch.setattr(ProgramRule, "inject", lambda *_: None)
    monkeypatch.setattr(app_kill, "occurs", lambda *_: False)

    assert not fault.inject(cluster, ()).observed
