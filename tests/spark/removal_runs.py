"""Builders for short runs on a compacted or expiring topic of one partition."""

from dataclasses import asdict, replace
from itertools import count

from harness.core.keys import KeySpace, key_bytes
from harness.core.op import value_of
from tests.batches import keyed, v2
from tests.spark.disks import Disk
from tests.spark.ops import TOPIC, end

S = 1_000_000_000
KEYS = KeySpace(hot_keys=2, tombstone_percent=30, stride=2)
RECORD_BYTES = 100


def compacted(**config):
    settings = {"cleanup.policy": "compact", "delete.retention.ms": "0", **config}
    return {"config": settings, "record_bytes": RECORD_BYTES, "keys": asdict(KEYS)}


def expiring(retention_s=None, retention_bytes=-1, **config):
    settings = {
        "cleanup.policy": "delete",
        "retention.ms": "-1" if retention_s is None else str(retention_s * 1000),
        "retention.bytes": str(retention_bytes),
    }
    return {"config": settings | config, "record_bytes": RECORD_BYTES, "delete_records_s": 1.0}


def updates(shapes, producer=1):
    """Return increasing (producer, sequence) pairs: a and b update a hot key, A and B delete it."""
    sequences = count()

    def fits(sequence, shape):
        value = value_of(producer, sequence)
        return (KEYS.key_of(value), KEYS.is_tombstone(value)) == (
            "ab".index(shape.lower()),
            shape.isupper(),
        )

    return [(producer, next(n for n in sequences if fits(n, shape))) for shape in shapes]


def stored(offset, record, *, producer=-1, key=None):
    """Return the batch of one (producer, sequence) on a compacted replica."""
    value = value_of(*record)
    key = KEYS.key_of(value) if key is None else key
    return keyed(
        offset, [(offset, key_bytes(key), value, KEYS.is_tombstone(value))], producer=producer
    )


def replicas(*logs):
    """Return the logs of brokers 1 to 3, given as lists of batches; the last one is repeated."""
    logs += logs[-1:] * (3 - len(logs))
    return {(broker, 0): Disk(content=b"".join(log)) for broker, log in enumerate(logs, start=1)}


def from_offsets(high, *starts):
    """Return replicas with producer 1's records from each start up to `high`."""
    return {
        (broker, 0): Disk(
            content=b"".join(v2(n, [value_of(1, n)]) for n in range(start, high)), first=start
        )
        for broker, start in enumerate(starts, start=1)
    }


def read_from(low, high):
    return [{**end(high=high), "low": low}]


def log_start(event, offset, at_s, broker=1):
    at_ns = round(at_s * S)
    return {
        "event": event,
        "topic": TOPIC,
        "partition": 0,
        "offset": offset,
        "asked_ns": at_ns,
        "answered_ns": at_ns,
        "broker": broker if event in ("leader", "replica") else None,
    }


def policy(process, reset):
    return {f"clients/process-{process}.json": {"config": {"auto.offset.reset": reset}}}


def at(second, op):
    """Return an op that takes place at a time of its own."""
    names = ("invoke_ns", "complete_ns") if op.dataset in ("send", "txn") else ("time_ns",)
    return replace(op, rows=tuple(row | dict.fromkeys(names, round(second * S)) for row in op.rows))


def isr_states(*states):
    """Return a timeline.jsonl of (second, ISR), as it is polled from ZooKeeper."""
    lines = [
        {
            "topic": TOPIC,
            "partition": 0,
            "time_ns": at_s * S,
            "asked_ns": at_s * S,
            "held_ns": at_s * S,
            "leader": isr[0],
            "isr": list(isr),
            "replicas": [1, 2, 3],
            "version": version,
            "leader_epoch": 0,
        }
        for version, (at_s, isr) in enumerate(states)
    ]
    last = {**lines[-1], **dict.fromkeys(("time_ns", "asked_ns", "held_ns"), 1000 * S)}
    return {"timeline.jsonl": [*lines, last]}
