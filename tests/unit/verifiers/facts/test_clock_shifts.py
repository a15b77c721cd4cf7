"""The verifier's view of timestamps that a shifted clock may have written."""

import json

import pytest

from harness.journals.records import as_json
from harness.journals.samples import ClockSample
from tests import metadata
from tests.parsed import parse_faults
from verifiers.facts.timeline.clock import BrokerClock
from verifiers.facts.timeline.explanations import explanations
from verifiers.facts.timeline.partition_states import read_timeline

S = 1_000_000_000
SAMPLES = [
    ClockSample(asked_ns=at_s * S, answered_ns=at_s * S, host_ns=at_s * S)
    for at_s in range(0, 101, 5)
]


def journal(by_s, *, is_restored=True):
    """Shift the clock of broker 1 from 40 s to 50 s."""
    decided = {"fault": "x", "victims": [1], "traits": {"clock_shift_s": by_s}}
    lines = [
        {"event": "decided", "time_ns": 40 * S, **decided},
        {"event": "healed", "time_ns": 50 * S, "evidence": {"observed": is_restored}},
    ]
    return [{"id": "1", **line} for line in lines]


def shift(by_s, *, is_restored=True):
    return parse_faults(journal(by_s, is_restored=is_restored))


def span_s(clock, shown_s):
    return tuple(round(ns / S) for ns in clock.span_ns(shown_s * 1000))


@pytest.mark.parametrize(
    ("by_s", "shown_s", "expected"),
    [
        (3600, 3645, (45, 45)),
        (-3600, -3555, (45, 45)),
        (3600, 45, (45, 45)),
        (20, 65, (45, 65)),
        (-20, 25, (25, 45)),
        (20, 75, (75, 75)),
    ],
)
def test_a_span_covers_every_time_at_which_the_clock_can_have_shown_it(by_s, shown_s, expected):
    assert span_s(BrokerClock.read(SAMPLES, shift(by_s)), shown_s) == expected


@pytest.mark.parametrize("by_s", [-3600, -20, -5, 5, 20, 3600])
@pytest.mark.parametrize("ends_s", [52, 65, 100])
def test_the_order_of_a_log_gives_each_record_its_true_time(by_s, ends_s):
    # Each timestamp is distinct, as it would be with real clocks.
    true_ms = [at_s * 1000 + at_s for at_s in range(ends_s)]
    shown_ms = [at_ms + by_s * 1000 * (41_000 <= at_ms < 50_000) for at_ms in true_ms]

    clock = BrokerClock.read(SAMPLES, shift(by_s)).in_order(shown_ms)

    for at_ms, shown in zip(true_ms, shown_ms, strict=True):
        first_ns, last_ns = clock.span_ns(shown)
        assert first_ns <= at_ms * 10**6 <= last_ns
        if not 40_000 <= at_ms <= 51_000:
            assert last_ns - first_ns < S, at_ms


@pytest.mark.parametrize("by_s", [-20, 20])
def test_a_shift_of_the_controller_leaves_the_partition_states_known(tmp_path, by_s):
    created = [metadata.topic("orders"), metadata.partition(0, [1, 2, 3], leader=1)]
    batches = [metadata.leader_change(0, 20_000, 1), metadata.batch(1, 25_100, created)]
    for offset, at_s in enumerate(range(26, 66), start=3):
        shown_s = at_s + by_s * (41 <= at_s < 50)
        batches.append(metadata.batch(offset, shown_s * 1000 + at_s, [metadata.no_op()]))
    metadata.write_metadata(tmp_path, b"".join(batches))
    (tmp_path / "run.json").write_text("{}")
    for name, lines in (("samples", SAMPLES), ("faults", journal(by_s))):
        (tmp_path / f"{name}.jsonl").write_text(
            "".join(f"{json.dumps(as_json(x))}\n" for x in lines)
        )

    (state,) = read_timeline(tmp_path).states["orders", 0]

    assert (round(state.from_ns / S), round(state.to_ns / S)) == (25, 65)


def test_a_log_that_is_out_of_order_without_a_shift_narrows_nothing():
    clock = BrokerClock.read(SAMPLES, shift(-20)).in_order([25_000, 35_000, 90_000, 80_000])

    assert span_s(clock, 25) == (25, 45)


def test_other_nodes_keep_exact_times():
    clock = BrokerClock.read(SAMPLES, shift(20))

    assert span_s(clock.of_nodes([2]), 65) == (65, 65)
    assert span_s(clock.of_nodes([1, 2]), 65) == (45, 65)


def test_a_shift_whose_heal_is_unconfirmed_lasts():
    assert span_s(BrokerClock.read(SAMPLES, shift(20, is_restored=False)), 95) == (75, 95)


def test_only_a_shift_explains_a_rejected_timestamp_and_it_explains_no_other_setting():
    def begins_ns(faults):
        return {row["family"]: row["begins_ns"] for row in explanations(faults, [1])}

    assert begins_ns(shift(-7200))["timestamp"] == [40 * S]
    assert begins_ns(shift(-7200))["settings"] == []
    assert begins_ns(shift(0))["timestamp"] == []
