"""Real faults wait for the lanes that start or end, and lanes compare their clients."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from harness.core.wait import wait_until
from harness.run.lanes.gate import Gate
from harness.run.neighbours import Neighbours


@pytest.fixture
def threads():
    with ThreadPoolExecutor(2) as pool:
        yield pool


def episode(gate, log):
    with gate.closed():
        log.append("faults")


def until(condition):
    wait_until(condition, timeout_s=30, what="the gate", interval_s=0.005)


def test_faults_begin_once_every_lane_is_exposed_and_no_lane_starts_meanwhile(threads):
    gate, log = Gate(threading.Event()), []
    with gate.sheltered(stays=False):
        faults = threads.submit(episode, gate, log)
        until(lambda: not gate.admits(stays=False))
        log.append("exposed")
        with gate.exposed(awaits_episode=True):
            pass
        log.append("sheltered")
    faults.result()

    assert log == ["exposed", "faults", "sheltered"]
    assert (gate.admits(stays=True), gate.is_wanted) == (True, False)


def test_other_lanes_start_while_faults_wait_for_one_that_must_have_none(threads):
    gate, log = Gate(threading.Event()), []
    with ExitStack() as stack:
        stack.enter_context(gate.sheltered(stays=True))
        faults = threads.submit(episode, gate, log)
        until(lambda: not gate.admits(stays=True))

        assert (gate.admits(stays=False), log) == (True, [])
    faults.result()


def test_a_lane_that_never_starts_does_not_hold_up_the_others():
    gate = Gate(threading.Event())

    with gate.sheltered(stays=False):
        with gate.closed(patience_s=0) as is_empty:
            assert not is_empty
        assert (gate.admits(stays=False), gate.episodes) == (True, 0)


def test_peers_are_the_clients_of_other_runs_and_must_be_several(instant_time):
    neighbours = Neighbours()

    def note(run, *done):
        clients = [SimpleNamespace(process=n, counts={"ok": ok}) for n, ok in enumerate(done)]
        neighbours.note(run, clients, is_suspect=False)

    note("own", 1, 1, 1, 1, 1)
    note("other", 1, 1, 1, 1)
    assert neighbours.working_share("own", 10) is None
    note("third", 1)
    instant_time[0] += 20
    note("other", 2, 2, 2, 1)

    assert neighbours.working_share("own", 10) == 0.6
