"""Decodes every record of a compacted topic's segment.

Records have variable lengths, so a batch must be read in sequence. NumPy reads the n-th record of
thousands of batches at once instead.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa

from verifiers.facts.replicas.records import PAYLOAD_MARK, decompress
from verifiers.facts.replicas.segments import COMPRESSION, V2_HEADER, read_headers

KEYED_RECORDS = pa.schema(
    {
        "position": pa.int64(),
        "offset": pa.int64(),
        "stored_key": pa.int64(),
        "stored_tombstone": pa.bool_(),
        "value": pa.int64(),
    }
)
"""One row per data record, with its batch's byte position. An unreadable key or value is null."""

_KEY_BYTES = 8
_PAYLOAD_BYTES = 16
"""A payload starts with a checksum, the mark and the value (workloads/clients/record.py)."""
_MAX_VARINT_BYTES = 10

Numbers = Any


def read_keyed_records(segment: Path) -> Iterator[pa.RecordBatch]:
    """Yield the records of the intact v2 data batches in a segment (KEYED_RECORDS)."""
    with segment.open("rb") as file:
        for headers in read_headers(segment):
            names = ("position", "size", "magic", "intact", "is_control")
            positions, bases, counts, bodies = [], [], [], []
            for position, size, magic, intact, is_control in zip(
                *(headers[name].to_pylist() for name in names), strict=True
            ):
                if magic != 2 or not intact or is_control:
                    continue
                file.seek(position)
                header = V2_HEADER.unpack(file.read(V2_HEADER.size))
                if header[12] > 0:
                    positions.append(position)
                    bases.append(header[0])
                    counts.append(header[12])
                    body = file.read(size - V2_HEADER.size)
                    bodies.append(decompress(body, header[5] & COMPRESSION))
            if bodies:
                yield _decode(bodies, np.array(positions), np.array(bases), np.array(counts))


def _decode(
    bodies: list[bytes], positions: Numbers, bases: Numbers, counts: Numbers
) -> pa.RecordBatch:
    data = np.frombuffer(b"".join(bodies), dtype=np.uint8)
    batch, at = _record_starts(data, np.cumsum([0, *map(len, bodies[:-1])]), counts)
    # The attributes byte and the timestamp come before the offset.
    _, at = _varints(data, at + 1)
    delta, at = _varints(data, at)
    key_size, at = _varints(data, at)
    keys = _fixed(data, at, _KEY_BYTES).view(">i8").ravel().astype(np.int64)
    size, at = _varints(data, at + np.maximum(key_size, 0))
    is_tombstone = size < 0
    # A tombstone's payload is the value of its first header.
    header_count, header_at = _varints(data, at)
    name_size, header_at = _varints(data, header_at)
    header_size, header_at = _varints(data, header_at + np.maximum(name_size, 0))
    size = np.where(is_tombstone, np.where(header_count > 0, header_size, 0), size)
    payload = _fixed(data, np.where(is_tombstone, header_at, at), _PAYLOAD_BYTES)
    has_mark = (payload[:, 4:8] == np.frombuffer(PAYLOAD_MARK, dtype=np.uint8)).all(axis=1)
    values = payload[:, 8:].copy().view("<i8").ravel()
    columns = [
        pa.array(positions[batch]),
        pa.array(bases[batch] + delta),
        pa.array(keys, mask=key_size != _KEY_BYTES),
        pa.array(is_tombstone),
        pa.array(values, mask=(size < _PAYLOAD_BYTES) | ~has_mark | (values < 0)),
    ]
    return pa.RecordBatch.from_arrays(columns, schema=KEYED_RECORDS)


def _record_starts(data: Numbers, at: Numbers, counts: Numbers) -> tuple[Numbers, Numbers]:
    """Return each record's batch number, and its position after the length, in log order."""
    first = np.cumsum(counts) - counts
    starts = np.empty(counts.sum(), dtype=np.int64)
    active = np.arange(len(counts))
    for number in range(counts.max()):
        has_more = counts[active] > number
        active = active[has_more]
        length, at = _varints(data, at[has_more])
        starts[first[active] + number] = at
        at = at + length
    return np.repeat(np.arange(len(counts)), counts), starts


def _varints(data: Numbers, at: Numbers) -> tuple[Numbers, Numbers]:
    """Read a zigzag varint at each position, and return the numbers and the next positions."""
    number = np.zeros(len(at), dtype=np.int64)
    is_open = np.ones(len(at), dtype=bool)
    for place in range(_MAX_VARINT_BYTES):
        byte = data.take(at, mode="clip").astype(np.int64) * is_open
        number |= (byte & 0x7F) << 7 * place
        at = at + is_open
        is_open = byte >= 0x80
        if not is_open.any():
            break
    return (number >> 1) ^ -(number & 1), at


def _fixed(data: Numbers, at: Numbers, size: int) -> Numbers:
    return np.stack([data.take(at + place, mode="clip") for place in range(size)], axis=1)
