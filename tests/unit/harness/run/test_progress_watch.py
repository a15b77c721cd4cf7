"""Which clients the progress watch finds stuck, on a simulated cluster and clock."""

import os
import threading
from dataclasses import asdict
from types import SimpleNamespace

import pytest

from faults.client_outage import ClientOutage
from harness.core.workload import ClientSpec
from harness.history.work import ClientWork
from harness.journals.clients import STUCK_CLIENTS
from harness.run import neighbours, progress_watch
from harness.run.neighbours import Neighbours
from harness.run.progress_watch import ProgressWatch

LIMIT_S = 30
PARTITIONS = (0, 1)


class Client:
    """Works perfectly, except for what `broken` names."""

    def __init__(self, run, process, role, *broken, transacts=False, **work):
        self.spec = ClientSpec(process=process, role=role, module="", settings={"topic": "t"})
        self.broken, self.transacts = set(broken), transacts
        self.work = ClientWork(limit_s=LIMIT_S, **work)
        self.counts = {"ok": 0, "polled": 0, "last_polled": {}}
        self.is_running, self.was_asked_to_stop, self.pid = True, False, os.getpid()
        self.stacks_file = run.path / f"clients/process-{process}.stacks"
        run.clients.append(self)

    def kill_stuck(self):
        self.is_running = False

    def step(self, run):
        if "reports" in self.broken and "t_ns" in self.counts:
            return
        counts, work = dict(self.counts), self.work
        for p in PARTITIONS if self.spec.role == "producer" else ():
            is_acked = f"send {p}" not in self.broken
            work.count_sends(p, is_acked=is_acked)
            counts["ok"] += is_acked
            if self.transacts:
                counts["committed"] = counts["ok"]
                work.committed_offsets[str(p)] = run.ends[p] - 2
        for p in PARTITIONS if work.owned is None else work.owned:
            before = counts["last_polled"].get(f"t-{p}", -1)
            position = before + 1 if "slowly" in self.broken else run.stable[p] - 1
            if f"poll {p}" not in self.broken and position > before:
                counts["last_polled"] = counts["last_polled"] | {f"t-{p}": position}
                counts["polled"] += 1
        if work.commits is not None and "commits" not in self.broken:
            work.commits += 1
        self.counts = counts | {"t_ns": run.now_s, "work": asdict(work)}


class Run:
    def __init__(self, path):
        self.path, self.clients, self.now_s = path, [], 1000.0
        self.ends, self.stable = dict.fromkeys(PARTITIONS, 10), dict.fromkeys(PARTITIONS, 10)
        self.growing, self.is_stable = PARTITIONS, True
        self.has_full_isr = self.has_leaders = True
        self.fault_s = self.move_s = 0.0
        self.neighbours = Neighbours()
        cluster = SimpleNamespace(
            stable_ends=lambda _: dict(self.stable) if self.has_leaders else {},
            has_full_isr=lambda _: self.has_full_isr,
        )
        self.watch = ProgressWatch(
            SimpleNamespace(
                cluster=cluster,
                clients=self.clients,
                topics=("t",),
                run_dir=self,
                progress=SimpleNamespace(say=print),
                note=print,
                stop=threading.Event(),
                wait_limit_s=1000,
                neighbours=self.neighbours,
            )
        )
        self.watch.faults, self.watch.moves = lambda: self.fault_s * 1e9, lambda: self.move_s * 1e9

    def step(self):
        self.now_s += 0.5
        for partition in self.growing:
            self.ends[partition] += 10
        self.stable = dict(self.ends) if self.is_stable else self.stable
        for client in self.clients:
            client.step(self)
        self.watch.poll()

    def last(self, seconds):
        """Return what has been found stuck after this time."""
        for _ in range(2 * seconds):
            self.step()
        return [(s.process, s.task, s.partitions) for s in STUCK_CLIENTS.read(self.path)]

    def end(self, monkeypatch, wait=ProgressWatch.await_progress):
        """Return how long the end of the run, or another wait, takes."""

        def occurs(condition, timeout_s, **_):
            while not condition() and self.now_s < began_s + timeout_s:
                self.step()

        monkeypatch.setattr(progress_watch, "occurs", occurs)
        began_s = self.now_s
        wait(self.watch)
        return self.now_s - began_s


@pytest.fixture
def run(tmp_path, monkeypatch):
    run = Run(tmp_path)
    clock = SimpleNamespace(monotonic=lambda: run.now_s, monotonic_ns=lambda: int(run.now_s * 1e9))
    monkeypatch.setattr(progress_watch, "time", clock)
    monkeypatch.setattr(neighbours, "time", clock)
    yield run
    run.watch.close()


MEMBER = {"group": "g", "commits": 0}


@pytest.mark.parametrize(
    ("role", "broken", "work", "task", "partitions"),
    [
        ("producer", ("send 0", "send 1"), {}, "send", ()),
        ("producer", ("send 1",), {}, "send", (1,)),
        ("producer", ("send 0", "send 1"), {"transacts": True}, "transaction", ()),
        ("producer", (), {"oldest_send": 7}, "in-flight", ()),
        ("producer", ("reports",), {}, "send", ()),
        ("consumer", ("poll 1",), {"owned": [0, 1]}, "poll", (1,)),
        ("consumer", ("reports",), {"owned": [0, 1]}, "poll", (0, 1)),
        ("consumer", ("reports",), {}, "silent", ()),
        ("consumer", ("commits",), {"owned": [0, 1], **MEMBER}, "commit", ()),
        ("consumer", (), MEMBER, "join", ()),
        ("consumer", ("poll 0", "poll 1"), {"owned": None, **MEMBER}, "poll", ()),
    ],
)
def test_only_the_stuck_client_is_killed_after_its_limit(run, role, broken, work, task, partitions):
    others = [Client(run, 1, "producer"), Client(run, 2, "consumer", owned=[0, 1])]
    client = Client(run, 3, role, *broken, **work)

    assert run.last(LIMIT_S) == []
    assert run.last(10) == [(3, task, partitions)]
    run.watch.close()
    assert [each.is_running for each in (*others, client)] == [True, True, False]


@pytest.mark.parametrize("disturbance", ["fault_s", "move_s", "has_full_isr", "has_leaders"])
def test_a_disturbance_starts_the_limit_again(run, disturbance):
    Client(run, 1, "consumer", "poll 1", owned=[0, 1], **MEMBER)
    run.last(LIMIT_S - 5)
    is_flag = disturbance.startswith("has_")
    setattr(run, disturbance, False if is_flag else run.now_s + 0.1)
    run.step()
    if is_flag:
        setattr(run, disturbance, True)

    assert run.last(LIMIT_S - 1) == []
    assert run.last(5) == [(1, "poll", (1,))]


def test_a_partition_without_new_records_is_no_work(run):
    Client(run, 1, "consumer", "poll 1", owned=[0, 1])
    run.growing = (0,)

    assert run.last(3 * LIMIT_S) == []


def test_records_behind_an_open_transaction_are_no_work(run):
    Client(run, 1, "producer", transacts=True)
    Client(run, 2, "consumer", "poll 1", owned=[0, 1])
    run.last(2)
    run.is_stable = False

    assert run.last(3 * LIMIT_S) == []
    run.is_stable = True
    assert run.last(LIMIT_S + 5) == [(2, "poll", (1,))]


def test_a_partition_may_wait_behind_the_backlog_of_another(run):
    Client(run, 1, "consumer", "poll 1", "slowly", owned=[0, 1])

    assert run.last(3 * LIMIT_S) == []


def test_a_member_needs_no_partition_while_others_have_them_all(run):
    for process, owned in enumerate(([0], [1], [])):
        Client(run, process, "consumer", owned=owned, **MEMBER)

    assert run.last(3 * LIMIT_S) == []
    run.clients[1].is_running = False
    assert run.last(LIMIT_S + 5) == [(2, "join", ())]


def test_a_member_whose_partition_never_gets_records_has_no_work(run):
    run.ends, run.growing = {0: 10, 1: 0}, (0,)
    Client(run, 1, "consumer", "poll 0", "poll 1", owned=None, **MEMBER)

    assert run.last(3 * LIMIT_S) == []


@pytest.mark.parametrize("is_hung", [False, True])
def test_the_end_of_a_run_waits_only_for_a_client_without_progress(run, monkeypatch, is_hung):
    client = Client(run, 1, "consumer", owned=[0, 1])
    run.last(5)
    client.broken, run.fault_s = {"poll 0"} if is_hung else set(), run.now_s + 2
    run.last(3)

    waited_s = run.end(monkeypatch)

    assert LIMIT_S - 2 < waited_s < LIMIT_S + 5 if is_hung else waited_s <= 2
    assert run.last(0) == ([(1, "poll", (0,))] if is_hung else [])


def test_a_wait_that_ends_early_is_recorded_below_its_limit(run, monkeypatch):
    Client(run, 1, "consumer", "poll 0", owned=[0, 1])
    run.last(5)
    settled_s = run.now_s + LIMIT_S
    run.watch._context.cluster.has_full_isr = lambda _: run.now_s > settled_s

    run.end(monkeypatch)

    (stuck,) = STUCK_CLIENTS.read(run.path)
    assert stuck.waited_s < stuck.limit_s


def pause(watch):
    watch.await_pause(1000)


@pytest.mark.parametrize(("broken", "stuck"), [((), []), (("poll 1",), [(100, "poll", (1,))])])
def test_a_pause_lasts_until_every_client_has_worked_or_is_stuck(run, monkeypatch, broken, stuck):
    Client(run, 0, "producer")
    Client(run, 100, "consumer", *broken, owned=[0, 1])
    run.last(2)
    run.fault_s = run.now_s

    waited_s = run.end(monkeypatch, pause)

    assert run.last(0) == stuck
    assert waited_s >= LIMIT_S if stuck else waited_s < 5


def test_a_pause_ends_when_another_fault_begins(run, monkeypatch):
    Client(run, 0, "producer", "send 1")
    run.last(2)
    healed_s = run.now_s
    run.watch.faults = lambda: 1e9 * (run.now_s if run.now_s >= healed_s + 4 else healed_s)

    assert run.end(monkeypatch, pause) == 4


@pytest.mark.parametrize(("is_healthy", "stuck"), [(True, [(0, "send", (1,))]), (False, [])])
def test_a_search_waits_beyond_its_limit_only_on_a_healthy_cluster(
    run, monkeypatch, is_healthy, stuck
):
    Client(run, 0, "producer", "send 1")
    run.has_full_isr, run.watch._context.wait_limit_s = is_healthy, 5
    run.last(4)
    run.watch._context.note = (notes := []).extend

    waited_s = run.end(monkeypatch)

    assert run.last(0) == stuck
    assert waited_s > 10 if is_healthy else waited_s < 6
    assert ["was not healthy for long enough" in note for note in notes] == [True] * (not stuck)


@pytest.mark.parametrize("is_hung", [False, True])
def test_work_that_is_first_seen_late_is_no_progress(run, monkeypatch, is_hung):
    client = Client(run, 1, "consumer", owned=[0, 1])
    run.last(5)
    client.broken, run.fault_s = {"poll 0"} if is_hung else set(), run.now_s + 2
    run.has_leaders = False
    run.last(6)
    run.has_leaders = True

    waited_s = run.end(monkeypatch)

    assert run.last(0) == ([(1, "poll", (0,))] if is_hung else [])
    assert is_hung or waited_s <= 3


@pytest.mark.parametrize(("working", "share"), [(6, 1.0), (3, 0.5), (0, 0.0)])
def test_a_stuck_client_is_compared_with_those_of_other_lanes(run, working, share):
    Client(run, 0, "producer", "send 0", "send 1")

    for step in range(LIMIT_S + 10):
        peers = (SimpleNamespace(process=n, counts={"ok": step * (n < working)}) for n in range(6))
        run.neighbours.note("another lane", list(peers), is_suspect=False)
        run.last(1)

    assert [each.peers_share for each in STUCK_CLIENTS.read(run.path)] == [share]


@pytest.mark.parametrize(("broken", "stuck"), [("poll 0", []), ("poll 1", [(1, "poll", (1,))])])
def test_only_the_other_partitions_must_be_read_beside_an_offline_one(run, broken, stuck):
    run.watch.outage = lambda: ClientOutage(offline_partition=0)
    Client(run, 0, "producer", "send 0", "send 1")
    Client(run, 1, "consumer", broken, owned=[0, 1])

    assert run.last(2 * LIMIT_S) == stuck
    assert all(each.beside == "partition-offline" for each in STUCK_CLIENTS.read(run.path))


@pytest.mark.parametrize(("broken", "stuck"), [((), []), (("poll 0", "poll 1"), [1])])
def test_a_group_that_keeps_replacing_its_members_must_still_read(run, broken, stuck):
    first = Client(run, 1, "consumer", *broken, group="g", owned=[])
    for number in range(2, 12):
        first.work.owned = [0, 1] if number % 2 else []
        run.last(5)

    assert [each.process for each in STUCK_CLIENTS.read(run.path)] == stuck
