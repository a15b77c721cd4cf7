"""Keys and tombstones: what producers send, what consumers record, and what replicas store."""

from collections import Counter

import pytest

from harness.core.keys import KeySpace, key_bytes
from tests.batches import GZIP, RUN_ID, emptied, keyed, marker, value_of
from verifiers.facts.replicas.keyed_records import read_keyed_records
from verifiers.facts.replicas.segments import parse
from verifiers.self_test.keyed_batches import data_batch, marker_batch
from workloads.clients.foreign_pipe import Message
from workloads.clients.keyed_records import payload_of, with_keys
from workloads.clients.record import encoder

KEYS = KeySpace(hot_keys=10, tombstone_percent=20, stride=5)
ENCODE = encoder(run_id=RUN_ID, topic="orders", size_bytes=40)
VALUES = [value_of(3, sequence) for sequence in range(5000)]


def sent(value):
    """Return the message that a consumer would receive, and the value in the delivery report."""
    seen = []

    def produce(topic, payload, key, partition, report, headers=None):
        seen.append(Message(topic, partition, key=key, value=payload, headers=headers))
        report(None, seen[0])

    with_keys(produce, KEYS)("orders", ENCODE(value), None, 0, lambda _, m: seen.append(m.value()))
    return seen


def rows_in(tmp_path, content):
    (tmp_path / "0.log").write_bytes(content)
    batches = read_keyed_records(tmp_path / "0.log")
    return [tuple(row.values())[1:] for batch in batches for row in batch.to_pylist()]


def test_cold_keys_get_a_few_records_and_are_then_left_alone():
    cold = [(KEYS.key_of(value), value) for value in VALUES if KEYS.key_of(value) >= KEYS.hot_keys]
    first, last = dict(reversed(cold)), dict(cold)

    assert 2.5 < len(cold) / len(last) < 3.5
    assert max(last[key] - first[key] for key in last) <= 21 * KEYS.stride
    assert 0.18 < Counter(map(KEYS.is_tombstone, VALUES))[True] / len(VALUES) < 0.22


def test_a_tombstone_has_no_value_and_is_recorded_like_any_record():
    for value in VALUES[:50]:
        message, reported = sent(value)

        assert (message.value() is None) == KEYS.is_tombstone(value)
        assert payload_of(message, KEYS) == reported == ENCODE(value)


def test_a_wrong_key_or_a_wrong_tombstone_is_unreadable():
    value = next(value for value in VALUES if not KEYS.is_tombstone(value))
    key, payload = key_bytes(KEYS.key_of(value)), ENCODE(value)

    for message in (
        Message("orders", 0, key=b"other", value=payload),
        Message("orders", 0, key=key, headers=[("kch", payload)]),
        Message("orders", 0, key=key),
        Message("orders", 0, key=key, value=b"short"),
    ):
        assert payload_of(message, KEYS) is None


@pytest.mark.parametrize("codec", [0, GZIP])
def test_every_record_of_a_compacted_segment_is_decoded(tmp_path, codec):
    # Offsets with gaps, and enough of them for varints of several bytes.
    records = [
        (7 * n, KEYS.key_of(v), KEYS.is_tombstone(v), v) for n, v in enumerate(VALUES[:1500])
    ]
    batches = [
        keyed(some[0][0], [(o, key_bytes(k), v, t) for o, k, t, v in some], codec=codec)
        for some in (records[:1], records[1:1400], records[1400:])
    ]
    others = marker(20_000, producer=1) + emptied(keyed(20_001, [(20_001, b"k", 1, False)]))

    assert rows_in(tmp_path, b"".join(batches) + others) == records


def test_a_foreign_key_is_null(tmp_path):
    assert rows_in(tmp_path, keyed(0, [(0, b"k", 5, False)])) == [(0, None, False, 5)]


def test_an_emptied_control_batch_is_not_a_marker():
    (rows,) = parse(emptied(marker(1, producer=1)) + marker(256, producer=1))

    assert rows["marker"].to_pylist() == [None, "commit"]


def test_injected_batches_are_valid(tmp_path):
    content = data_batch(4, 0, key=9, value=5, is_tombstone=True, in_transaction=True)
    content += marker_batch(5, 0, commits=False)

    assert rows_in(tmp_path, content) == [(4, 9, True, 5)]
    assert next(parse(content))["marker"].to_pylist() == [None, "abort"]
