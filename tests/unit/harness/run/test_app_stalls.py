"""A program that stalls on some keys or on one output partition, on a simulated clock."""

import time
from random import Random
from types import SimpleNamespace

import pytest

from harness.core.app.model import key_of
from harness.core.app.traffic import AppProfile, Traffic
from harness.core.errors import ClusterBroken, WaitTimeout
from harness.core.op import sequence_of
from harness.journals.app import AppCommits
from harness.run.app.commits import CommitRhythm
from harness.run.app.members import MemberWatch
from harness.run.app.recovery import Recovery
from tests.tiers import in_gate
from tests.unit.harness.run.test_app_waits import FIRST, Simulation

FAULT_S = 12


def by_key(value):
    """Each input partition leads to all three output partitions."""
    return key_of(value) % 3


def in_turn(value):
    return sequence_of(value) % 3


def sticky(value):
    """As Java's producer does without keys, it fills a batch for one partition at a time."""
    return Random(sequence_of(value) // 160).randrange(6)


class Session:
    """The waits of a session, around a program that writes each input to `partition_of` it.

    From the fault until a restart, `delay_s` gives the delay of an input; None loses it.
    """

    def __init__(self, monkeypatch, partition_of, delay_s, *, restart_helps=True, **settings):
        self.journal, queue, self._commits = [], [], SimpleNamespace(rhythm=CommitRhythm())
        commits = settings.pop("commits", lambda *_: False)
        members, group = settings.pop("members", lambda _: "ab"), settings.pop("group", "relay")
        joined, is_silent = settings.pop("joined", 2), settings.pop("is_silent", True)

        def program(values, now_s):
            is_well = now_s < FAULT_S or (self.journal and restart_helps)
            for partition in (0, 1):
                if abs(now_s - round(now_s)) < 0.01 and commits(round(now_s), partition):
                    self._commits.rhythm.note(("in", partition), time.monotonic_ns())
            delays = ((value, 0 if is_well else delay_s(value, now_s)) for value in values)
            queue.extend((now_s + delay, value) for value, delay in delays if delay is not None)
            due = [value for at_s, value in queue if at_s <= now_s or is_well]
            queue[:] = [] if is_well else [each for each in queue if each[0] > now_s]
            for value in due:
                place = {"topic": "a", "partition": partition_of(value)}
                self.ledger._count({**place, "time_ns": time.monotonic_ns()})
                yield value, FIRST

        run = self.stop = Simulation(monkeypatch, program, **settings)
        self.spec, self.ledger, self.startup_s = run.spec, run.ledger, 1
        self.instances = SimpleNamespace(
            unexpected_exits=[],
            exited_s=0,
            signalled_ns=0,
            restart=lambda **_: None,
            since_start_s=lambda: 600,
        )
        self._members = MemberWatch(
            lambda _: "wxyz" if self.journal else members(run.now_s),
            lambda: [group],
            lambda: joined,
            2,
            lambda: is_silent,
        )
        self.recovery = Recovery(
            app=self,
            instances=self.instances,
            ledger=run.ledger,
            throttle=run.throttle,
            rhythm=self._commits.rhythm,
            can_judge=lambda _: True,
            record=self.journal.append,
            members=self._members,
            say=lambda _: None,
            has_baseline=True,
            clients=SimpleNamespace(replaced_ns=0, confirm_silence=dict),
        )
        self.await_caught_up = self.recovery.catch_up
        self.await_processing = self.recovery.await_processing
        self._members.begin_baseline([group])
        run.wait(FAULT_S - 1)
        self._members.end_baseline()
        run.wait(2)

    def traffic(self):
        return Traffic(profile=AppProfile())


def stalled(is_stalled):
    return lambda value, _: 10_000 * is_stalled(value)


@pytest.mark.parametrize(
    ("partition_of", "is_stalled", "settings", "hang"),
    in_gate(
        1,
        [
            pytest.param(by_key, lambda v: by_key(v) == 1, {}, "on a-1 ", id="by key"),
            pytest.param(in_turn, lambda v: in_turn(v) == 2, {}, "on a-2 ", id="without keys"),
            pytest.param(
                by_key,
                lambda v: by_key(v) == 1,
                {"spread_inputs": ("in",)},
                "on a-1 ",
                id="with unique keys",
            ),
            pytest.param(
                sticky, lambda v: sticky(v) == 1, {}, "on a-1 ", id="with a sticky producer"
            ),
            pytest.param(
                in_turn,
                lambda v: sequence_of(v) % 4 == 0,
                {"spread_inputs": ("in",)},
                "on some keys ",
                id="one worker with unique keys",
            ),
            pytest.param(
                in_turn, lambda v: key_of(v) % 5 == 0, {}, "on some keys ", id="one worker"
            ),
        ],
    ),
)
@pytest.mark.parametrize("wait", ["after a case", "before a random fault"])
def test_a_stall_is_a_hang_although_every_input_partition_makes_progress(
    monkeypatch, partition_of, is_stalled, settings, hang, wait
):
    app = Session(monkeypatch, partition_of, stalled(is_stalled), **settings)
    app.stop.wait(3)

    if wait == "after a case":
        assert app.await_caught_up(time.monotonic_ns())
    else:
        app.await_processing(600)

    assert list(map(str, app.journal)) == [f"no work {hang}for 90 s"]


def abandons_a_partition(value):
    return sequence_of(value) % (3 if time.monotonic() < FAULT_S else 2)


@pytest.mark.parametrize(
    ("partition_of", "delay_s"),
    [
        pytest.param(by_key, lambda *_: 0, id="it is well"),
        pytest.param(by_key, lambda v, at_s: 20 * (by_key(v) == 1 and at_s < 20), id="it is late"),
        pytest.param(by_key, lambda _, at_s: 0 if at_s > FAULT_S + 1 else None, id="it lost some"),
        pytest.param(abandons_a_partition, lambda *_: 0, id="it chooses other partitions"),
        pytest.param(
            abandons_a_partition,
            lambda _, at_s: 0 if at_s > FAULT_S + 1 else None,
            id="it chooses other partitions after a loss",
        ),
        pytest.param(
            abandons_a_partition,
            lambda v, _: 10 * (sequence_of(v) % 50 == 1),
            id="it chooses other partitions, and retries some inputs later",
        ),
        pytest.param(sticky, lambda *_: 0, id="it has a sticky producer"),
        pytest.param(sticky, lambda v, _: 60 * (sequence_of(v) % 52 == 1), id="it retries later"),
    ],
)
def test_a_program_that_keeps_working_is_not_restarted(monkeypatch, partition_of, delay_s):
    app = Session(monkeypatch, partition_of, delay_s)
    app.ledger.note(AppCommits(time_ns=0, group="relay", offsets={0: 2**62, 1: 2**62}))

    assert app.await_caught_up(time.monotonic_ns())
    app.await_processing(600)

    assert app.journal == []


@pytest.mark.parametrize(
    ("commits", "hangs"),
    [
        pytest.param(lambda at_s, _: at_s < FAULT_S, ["no commit for"], id="they stop"),
        pytest.param(lambda at_s, p: p or at_s < FAULT_S, ["no commit on in-0 for"], id="of one"),
        pytest.param(lambda *_: True, [], id="they continue"),
        pytest.param(lambda at_s, _: not FAULT_S < at_s < 90, [], id="they resume late"),
        pytest.param(lambda at_s, _: at_s % 60 == 2, [], id="they are rare"),
        pytest.param(lambda at_s, _: at_s < 3, [], id="they follow only an assignment"),
    ],
)
def test_a_program_that_stops_its_regular_commits_has_hung(monkeypatch, commits, hangs):
    app = Session(monkeypatch, by_key, lambda *_: 0, commits=commits)
    app.stop.wait(10)

    assert app.await_caught_up(time.monotonic_ns())

    assert [str(hang).rsplit(" ", 2)[0] for hang in app.journal] == hangs
    # The hang belongs to the fault after which the commits stopped.
    assert all(h.time_ns / 1e9 - h.still_s == pytest.approx(FAULT_S, abs=1) for h in app.journal)


def one_leaves(at_s):
    return "ab" if at_s < FAULT_S + 0.5 else "a"


def not_described(at_s):
    if at_s > FAULT_S + 0.5:
        raise ClusterBroken("The coordinator did not respond.")
    return "ab"


def with_a_failed_request(at_s):
    return not_described(at_s) if 40 < at_s < 44 else one_leaves(at_s)


def two_threads_leave(at_s):
    return "abcd" if at_s < FAULT_S + 0.5 else "ab"


@pytest.mark.parametrize(
    ("wait", "members"),
    [
        ("after a case", one_leaves),
        ("before a random fault", one_leaves),
        ("after a case", with_a_failed_request),
        ("after a case", two_threads_leave),
    ],
)
def test_an_instance_that_stays_out_of_its_group_has_hung(monkeypatch, wait, members):
    app = Session(monkeypatch, by_key, lambda *_: 0, members=members)

    if wait == "after a case":
        assert app.await_caught_up(time.monotonic_ns())
    else:
        app.await_processing(600)

    [hang] = app.journal
    assert (hang.left, hang.still_s) == ("relay", pytest.approx(90, abs=1.5))


@pytest.mark.parametrize(
    "settings",
    [
        pytest.param({"members": lambda at_s: "a" if 12.5 < at_s < 95 else "ab"}, id="late"),
        pytest.param({"members": lambda _: "a"}, id="a standby"),
        pytest.param({"members": lambda at_s: "ab" if at_s < 5 else "a"}, id="a dead member"),
        pytest.param({"members": lambda at_s: "abcd" if at_s < 12.5 else "abc"}, id="one thread"),
        pytest.param({"members": lambda at_s: "ab" if at_s < 12.5 else ""}, id="a private group"),
        pytest.param({"members": two_threads_leave, "is_silent": False}, id="both scale down"),
        pytest.param({"members": not_described}, id="no description"),
        pytest.param({"members": one_leaves, "joined": 1}, id="one is starting"),
        pytest.param({"members": one_leaves, "group": "connect-sink"}, id="tasks of Connect"),
    ],
)
def test_a_group_with_fewer_members_is_not_always_a_hang(monkeypatch, settings):
    app = Session(monkeypatch, by_key, lambda *_: 0, **settings)

    assert app.await_caught_up(time.monotonic_ns())
    assert app.journal == []


def test_inputs_that_are_missing_without_a_fault_too_show_no_stall(monkeypatch):
    monkeypatch.setitem(globals(), "FAULT_S", 0)
    app = Session(
        monkeypatch,
        abandons_a_partition,
        lambda v, _: 300 * (sequence_of(v) % 52 == 1),
        spread_inputs=("in",),
    )
    app.stop.control(count_lost=lambda _: 0)

    assert app.await_caught_up(time.monotonic_ns())
    assert app.journal == []


def test_a_stalled_key_is_a_hang_even_if_other_inputs_were_late_in_the_control(monkeypatch):
    app = Session(monkeypatch, in_turn, stalled(lambda value: key_of(value) == 7))
    app.ledger.lacks_in_control = True
    app.stop.wait(3)

    assert app.await_caught_up(time.monotonic_ns())
    assert len(app.journal) == 1


def test_no_random_fault_begins_while_a_restart_would_replay_a_loss(monkeypatch):
    app = Session(monkeypatch, by_key, lambda _, at_s: 0 if at_s > FAULT_S + 1 else None)
    app.stop.wait(5)

    with pytest.raises(WaitTimeout, match="neither written nor committed"):
        app.await_processing(600)


def test_no_random_fault_begins_while_the_program_is_stalled(monkeypatch):
    delay_s = stalled(lambda v: by_key(v) == 1)
    app = Session(monkeypatch, by_key, delay_s, restart_helps=False, stuck_after_s=20)
    app.stop.wait(3)

    for _ in range(2):
        with pytest.raises(WaitTimeout, match="had not resumed"):
            app.await_processing(130)

    assert len(app.journal) == 1


@pytest.mark.parametrize(
    ("fetches", "is_overdue"),
    [(lambda _: (5, 5), True), (lambda n: (n, n + 1), False), (lambda _: (None, None), False)],
    ids=["regular", "at-rebalances", "unseen"],
)
def test_only_commits_between_rebalances_have_a_rhythm(fetches, is_overdue):
    rhythm = CommitRhythm()
    for number in range(6):
        rhythm.note(("in", 0), number * 10**9, fetches(number))

    assert bool(rhythm.overdue({("in", 0): 60 * 10**9})) is is_overdue
