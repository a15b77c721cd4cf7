"""Times of the engine's clock become intervals that contain the true time, and are narrow."""

from itertools import accumulate, pairwise

from hypothesis import given
from hypothesis import strategies as st

from harness.journals.clock import EngineClock
from harness.journals.replica_states import READING_NS, PartitionStates, ReplicaState

S, MS = 10**9, 10**6
DAY = 86_400 * S
delays = st.lists(st.tuples(*[st.integers(0, 300 * MS)] * 2), min_size=20, max_size=20)


def sampled(shown, round_trips):
    clock = EngineClock()
    for second, (there_ns, back_ns) in enumerate(round_trips, 1):
        clock.add(second * S - there_ns, shown(second * S), second * S + back_ns)
    return clock


def test_our_own_clock_needs_no_conversion():
    assert sampled(int, [(MS, 200 * MS)] * 5).span_ns(3 * S) == (3 * S, 3 * S)


def test_one_quick_sample_narrows_its_slow_neighbours():
    clock = sampled(lambda t: t + DAY, [(200 * MS, 200 * MS), (MS, MS), (200 * MS, 200 * MS)])

    assert clock.span_ns(DAY + 3 * S) == (3 * S - 2 * MS, 3 * S + 2 * MS)


@given(delays, st.integers(-900, 900), st.integers(0, 21 * S))
def test_a_drifting_clock_stays_within_the_interval(round_trips, drift_ppm, true_ns):
    def shown(at_ns):
        return DAY + at_ns + at_ns * drift_ppm // 10**6

    first_ns, last_ns = sampled(shown, round_trips).span_ns(shown(true_ns))

    assert first_ns - 2 <= true_ns <= last_ns + 2


@given(st.integers(S, 20 * S))
def test_a_clock_that_stood_still_stays_within_the_interval(true_ns):
    def shown(at_ns):
        return DAY + at_ns - max(0, min(at_ns - 10_100 * MS, 800 * MS))

    first_ns, last_ns = sampled(shown, [(MS, MS)] * 20).span_ns(shown(true_ns))

    assert first_ns <= true_ns <= last_ns


@given(delays, st.lists(st.integers(1, S), min_size=2, max_size=40))
def test_converted_readings_keep_their_order_and_claim_no_more_than_was_true(round_trips, gaps):
    times = list(accumulate(gaps))
    true = list(zip(times[::2], times[1::2], strict=False))
    own = [ReplicaState(1, DAY + first, DAY + last, 0, 0, 0, 0) for first, last in true]

    PartitionStates(readings=own).convert(sampled(lambda t: t + DAY, round_trips))

    for state, (first_ns, last_ns) in zip(own, true, strict=True):
        assert state.first_ns <= first_ns <= state.reached_ns - READING_NS
        assert state.last_ns <= last_ns <= state.last_ns + state.error_ns
    assert all(a.reached_ns <= b.reached_ns and a.last_ns <= b.first_ns for a, b in pairwise(own))
