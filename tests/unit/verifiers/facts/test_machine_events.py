"""Stalls, CPU pressure and clock steps: how they are recorded, and how the verifier times them."""

from random import Random

import pytest

from harness.journals.machine import MACHINE, ClockStep, CpuPressure, MachineStall
from harness.journals.samples import ClockSample
from harness.run.machine_watch import CpuLoad, MachineWatch, Reading, cpu_load
from verifiers.facts.causes.machine import lost_ns
from verifiers.facts.timeline.clock import BrokerClock, sampled_steps
from verifiers.facts.timeline.machine import machine_events
from verifiers.oracle.causes import MACHINE_CAUSES
from verifiers.oracle.table import TABLE

MS, S = 10**6, 10**9


def sample(at_ms, ahead_ms=0, width_ms=0):
    return ClockSample(
        asked_ns=(at_ms - width_ms // 2) * MS,
        answered_ns=(at_ms + width_ms // 2) * MS,
        host_ns=(at_ms + ahead_ms) * MS,
    )


def reading(at_ms, *, ahead_ms=0, own_cpu_ms=0, per_core=1, stolen_share=0):
    stolen = round(at_ms * stolen_share)
    load = CpuLoad(per_core=per_core, used_ticks=at_ms - stolen, stolen_ticks=stolen)
    return Reading(clock=sample(at_ms, ahead_ms), own_cpu_ns=own_cpu_ms * MS, load=load)


def recorded(*readings):
    events = []
    watch = MachineWatch(events.append, iter(readings).__next__)
    for _ in readings[2:]:
        watch.poll()
    watch.watcher.stop()
    return events


@pytest.mark.parametrize(
    ("following", "events"),
    [
        (reading(4000), [MachineStall(from_ns=200 * MS, to_ns=4 * S)]),
        (reading(1100), []),
        (reading(4000, own_cpu_ms=3500), []),
        (reading(200, ahead_ms=51_000), [ClockStep(from_ns=0, to_ns=200 * MS, by_ns=51 * S)]),
        (reading(200, ahead_ms=-15), [ClockStep(from_ns=0, to_ns=200 * MS, by_ns=-15 * MS)]),
    ],
    ids=["stall", "short delay", "busy harness", "step forward", "step back"],
)
def test_two_readings_show_a_stall_or_a_step(following, events):
    assert recorded(reading(0), following) == events


@pytest.mark.parametrize(
    ("per_core", "stolen_share", "slowdown"),
    [(13, 0, None), (18, 0, None), (24, 0, 24), (6, 0.75, 24), (0, 0.5, None)],
)
def test_only_more_than_a_busy_machine_is_cpu_pressure(per_core, stolen_share, slowdown):
    load = {"per_core": per_core, "stolen_share": stolen_share}

    events = recorded(*(reading(at_ms, **load) for at_ms in range(0, 7001, 200)))

    spans = [(0, 5 * S), (5 * S, 7 * S)] if slowdown else []
    assert events == [CpuPressure(from_ns=a, to_ns=b, slowdown=slowdown) for a, b in spans]


def test_the_load_comes_from_proc_stat_or_else_the_load_average(tmp_path, monkeypatch):
    monkeypatch.setattr("os.getloadavg", lambda: (20, 0, 0))
    monkeypatch.setattr("os.cpu_count", lambda: 4)
    stat = tmp_path / "stat"
    assert cpu_load(stat) == CpuLoad(per_core=5)

    stat.write_text("cpu  10 1 2 500 9 3 4 7 0 0\ncpu0 1\ncpu1 1\nprocs_running 9\n")
    assert cpu_load(stat) == CpuLoad(per_core=4, used_ticks=20, stolen_ticks=7)


def test_overlapping_events_do_not_count_twice():
    events = [
        CpuPressure(from_ns=0, to_ns=100 * S, slowdown=36),
        MachineStall(from_ns=10 * S, to_ns=40 * S),
    ]

    # The stall and 10 s after it count in full, and the other 60 s by half.
    assert lost_ns(events, 0, 200 * S) == 70 * S


@pytest.mark.parametrize("step_ms", [-3_600_000, -51_000, -3000, -15, 15, 3000, 51_000])
@pytest.mark.parametrize("steps_at_ms", [[6400], [6400, 7400, 30_100]])
def test_every_record_of_a_log_is_timed_across_clock_steps(step_ms, steps_at_ms):
    def ahead_ms(at_ms):
        return step_ms * sum(at_ms >= each for each in steps_at_ms)

    samples = [sample(at_ms, ahead_ms(at_ms), 10) for at_ms in range(0, 100_001, 1000)]
    true_ms = range(0, 100_000, 499)
    shown_ms = [at_ms + ahead_ms(at_ms) for at_ms in true_ms]

    clock = BrokerClock.read(samples).in_order(shown_ms)

    assert len(sampled_steps(samples)) == len(steps_at_ms)
    for at_ms, shown in zip(true_ms, shown_ms, strict=True):
        first_ns, last_ns = clock.span_ns(shown)
        assert first_ns <= at_ms * MS <= last_ns
        assert last_ns - first_ns < 4 * S, at_ms


def test_slow_samples_and_drift_are_not_clock_steps():
    random = Random(1)
    samples = [sample(n * 2000, n, random.choice([2, 10, 1800])) for n in range(500)]

    assert sampled_steps(samples) == []


def test_a_slow_sample_does_not_hide_a_step():
    samples = [sample(0), sample(1000, -100, 800), sample(2000, -100)]

    assert sampled_steps(samples) == [ClockStep(from_ns=0, to_ns=2 * S, by_ns=-100 * MS)]


def test_a_step_that_both_clocks_show_is_one_event(tmp_path):
    own = ClockStep(from_ns=200 * MS, to_ns=400 * MS, by_ns=5 * S)
    MACHINE.append(tmp_path, [own])

    events = machine_events(tmp_path, [sample(0, 0, 10), sample(1000, 5000), sample(2000, 7000)])

    assert events == (own, ClockStep(from_ns=S, to_ns=2 * S, by_ns=2 * S))


def test_the_machine_permits_nothing_and_affects_only_time_limits():
    rulings = {
        (rules.anomaly, rule.ruling)
        for rules in TABLE
        for rule in rules.rows
        if MACHINE_CAUSES.intersection(rule.after)
    }

    timed = (
        "unavailable",
        "isr-not-whole",
        "hanging-transaction",
        "group-stuck",
        "share-undelivered",
        "operation-stuck",
        "app-stuck",
        "double-owner",
        "static-reassignment",
        "deadlock",
        "quorum-leaderless",
        "app-result",
        "client-stuck",
        "consume-repeat",
        "mirror-stuck",
    )
    assert rulings == {(name, "UNKNOWN") for name in timed}
