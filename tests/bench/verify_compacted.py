"""Compare verifying a run on a compacted topic with a send_poll run of the same size.

Usage: `kafka-chaos bench verify-compacted [--sends N]`. Both runs are synthetic, with three
replicas and three consumers. On the compacted topic, the third consumer reads the compacted log
four times. Each run is verified by a process of its own, including Spark's start-up.
"""

import argparse
import json
import struct
import sys
import tempfile
from dataclasses import asdict
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from crc32c import crc32c

from harness.core.keys import COLD_WINDOW, HOT_PERCENT, MULTIPLIER, PRIME, KeySpace
from harness.core.op import SEQUENCE_BITS
from harness.history.seal import SCHEMAS
from tests.bench._goals import Goal, against_record, exit_code
from tests.bench._runs import run_child
from tests.spark.disks import BROKERS, Disk, alike, write_disks
from tests.spark.ops import TOPIC, Folder, end, event
from verifiers.facts.replicas.records import PAYLOAD_MARK
from verifiers.facts.replicas.segments import V2_HEADER

PARTITIONS = 6
KEYS = KeySpace(hot_keys=10, tombstone_percent=20, stride=5 * PARTITIONS)
SEND_NS = 20_000
REREADS = 4
_S = 1_000_000_000
_BATCH = 64
_RECORD = np.dtype(
    [
        ("head", "u1", 4),
        ("delta", "u1"),
        ("key_size", "u1"),
        ("key", ">i8"),
        ("size", "u1", 2),
        ("crc", "<u4"),
        ("mark", "S4"),
        ("value", "<i8"),
        ("padding", "u1", 84),
        ("headers", "u1"),
    ]
)

CHILD = """
import json, sys, time
from pathlib import Path
from verifiers.verdict.job import verify
begin = time.monotonic()
report = verify(Path(sys.argv[1]), say=lambda _: None)
print(json.dumps({
    "seconds": round(time.monotonic() - begin, 1),
    "anomalies": len(report.anomalies) + list(report.checkers.values()).count("crashed"),
    "timing_s": {k: v for k, v in report.timing_s.items() if k.startswith("verify")}}))
"""


def write_run(path, sends, *, compacted):
    """Producer 0 sends value n at offset n // PARTITIONS of partition n % PARTITIONS."""
    values = np.arange(sends // PARTITIONS * PARTITIONS)
    keys, is_tombstone = _keys(values)
    kept = values
    if compacted:
        _, from_end = np.unique((keys * PARTITIONS + values % PARTITIONS)[::-1], return_index=True)
        last = np.sort(len(values) - 1 - from_end)
        kept = last[~is_tombstone[last]]
    topic = {"name": TOPIC, "partitions": PARTITIONS, "replication_factor": 3}
    if compacted:
        config = {"cleanup.policy": "compact", "delete.retention.ms": "2000"}
        topic |= {"config": config, "record_bytes": 229, "keys": asdict(KEYS)}
    after_ns = len(values) * SEND_NS + 10 * _S
    rereads_ns = [after_ns * (n + 1) for n in range(REREADS if compacted else 0)]
    seeks = [
        event(102, "seek", topic=TOPIC, partition=number, offset=0, time_ns=at_ns - 1)
        for at_ns in rereads_ns
        for number in range(PARTITIONS)
    ]
    ends = [end(partition=number, high=len(values) // PARTITIONS) for number in range(PARTITIONS)]
    Folder(seeks, meta={"topics": [topic]}, ends=ends).write(path, disks=False)
    times = {"invoke_ns": values * SEND_NS, "complete_ns": values * SEND_NS + 3_000_000}
    _save(path, "send", 0, [_place(values) | times | {"op": values, "type": "ok"}])
    for consumer in (100, 101):
        _save(path, "poll", consumer, [_reads(values, _S)])
    _save(path, "poll", 102, [_reads(kept, at_ns) for at_ns in rereads_ns or [_S]])
    _save(path, "final", 300, [_reads(kept, after_ns * (REREADS + 1))])
    _write_replicas(path, kept, keys, len(values) // PARTITIONS)


def _keys(values):
    scattered = (values * MULTIPLIER % PRIME) ** 2 % PRIME
    choice = scattered // 10_000
    cold = (1 << SEQUENCE_BITS) + (values + choice % (COLD_WINDOW * KEYS.stride)) // KEYS.stride
    keys = np.where(scattered % 100 < HOT_PERCENT, choice % KEYS.hot_keys, cold)
    return keys, scattered // 100 % 100 < KEYS.tombstone_percent


def _place(values):
    place = {"partition": values % PARTITIONS, "offset": values // PARTITIONS}
    return {"topic": TOPIC, "value": values, **place}


def _reads(values, begin_ns):
    poll, position = np.divmod(np.arange(len(values)), 500)
    times = {
        "op": begin_ns + poll,
        "position": position,
        "time_ns": begin_ns + poll * 500 * SEND_NS,
    }
    return _place(values) | times


def _save(path, dataset, process, parts):
    schema = SCHEMAS[dataset]
    file = path / "history" / dataset / f"{process}.parquet"
    with pq.ParquetWriter(file, schema, compression="zstd") as writer:
        for part in parts:
            given, rows = {"process": process, **part}, len(part["value"])
            columns = [
                pa.array(cells).cast(field.type)
                if isinstance(cells := given.get(field.name), np.ndarray)
                else pa.repeat(pa.scalar(cells, field.type), rows)
                for field in schema
            ]
            writer.write_table(pa.table(columns, schema=schema), row_group_size=1_000_000)


def _write_replicas(path, kept, keys, high):
    empty = Disk(content=b"")
    write_disks(
        path, {k: v for n in range(PARTITIONS) for k, v in alike(empty, partition=n).items()}
    )
    for number in range(PARTITIONS):
        values = kept[kept % PARTITIONS == number]
        first, *others = (
            path / f"cluster/broker-{broker}/data/{TOPIC}-{number}/{0:020}.log"
            for broker in BROKERS
        )
        first.write_bytes(b"".join(_batches(values, keys[values], high)))
        for other in others:
            other.unlink()
            other.hardlink_to(first)


def _batches(values, keys, high):
    offsets = values // PARTITIONS
    records = np.zeros(len(values), _RECORD)
    # Lengths and the offset delta are zigzag varints.
    records["head"][:, :2] = divmod(2 * (_RECORD.itemsize - 2), 128)[::-1] + np.array([128, 0])
    records["size"] = (200, 1)
    records["delta"], records["key_size"] = 2 * (offsets % _BATCH), 16
    records["key"], records["mark"], records["value"] = keys, PAYLOAD_MARK, values
    bases = np.arange(0, high, _BATCH)
    for base, some in zip(
        bases, np.split(records, np.searchsorted(offsets, bases[1:])), strict=True
    ):
        header = (min(_BATCH, high - base) - 1, 0, 0, -1, -1, -1, len(some))
        batch = bytearray(
            V2_HEADER.pack(base, 49 + some.nbytes, 0, 2, 0, 0, *header) + some.tobytes()
        )
        struct.pack_into(">I", batch, 17, crc32c(batch[21:]))
        yield batch


def main(arguments):
    """Print one JSON document; return 1 if the ratio is too high or an anomaly is reported."""
    parser = argparse.ArgumentParser(prog="kafka-chaos bench verify-compacted", description=__doc__)
    parser.add_argument("--sends", type=int, default=10_000_000)
    given = parser.parse_args(arguments)
    results = {}
    for name in ("send_poll", "compacted"):
        with tempfile.TemporaryDirectory(prefix="kafka-chaos-bench-") as scratch:
            write_run(Path(scratch), given.sends, compacted=name == "compacted")
            results[name] = run_child(CHILD, scratch)
    ratio = round(results["compacted"]["seconds"] / results["send_poll"]["seconds"], 2)
    sys.stdout.write(json.dumps({"sends": given.sends, **results, "ratio": ratio}, indent=2) + "\n")
    anomalies = sum(result["anomalies"] for result in results.values())
    return exit_code(
        [
            against_record("verify-compacted", "compacted / send_poll", ratio),
            Goal(name="anomalies", measured=anomalies, at_most=0),
        ]
    )
