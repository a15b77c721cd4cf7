"""Parses the batch headers of a log segment, and verifies each batch's checksum.

Formats v0 and v1 (message sets, up to Kafka 0.10) and v2 (record batches, since 0.11) all start
with an offset and a size, and have the magic byte at the same position:

    v0, v1    offset i64 · size i32 · crc u32 · magic i8 · attributes i8 · [v1: timestamp i64] · …
    v2        base offset i64 · size i32 · leader epoch i32 · magic i8 · crc u32 · attributes i16 ·
              last offset delta i32 · base and max timestamp i64 · producer id i64 · producer epoch
              i16 · base sequence i32 · records i32 · …                              all big-endian

A compressed message set is one entry with the offset of its last message, and starts where the
previous entry ended. The checksum covers everything after it: CRC-32 in v0 and v1, CRC-32C in v2.

Only finding the batch boundaries and computing checksums loop in Python. Headers are decoded with
NumPy, thousands at a time.

Source: Kafka documentation, message format; KIP-32, KIP-98.
"""

import mmap
import zlib
from collections.abc import Iterator
from pathlib import Path
from struct import Struct
from typing import Any

import numpy as np
import pyarrow as pa
from crc32c import crc32c

V2_HEADER = Struct(">qiibIhiqqqhii")
OLD_HEADER = Struct(">qiIbb")
LEADING = Struct(">qi")
TIMESTAMP = Struct(">q")

LEADING_BYTES = LEADING.size
COMPRESSION = 0x07
_SIZE_AND_MAGIC = Struct(">i4xB")
_SIZE_AT, _MAGIC_AT = 8, 16
TRANSACTIONAL, CONTROL = 0x10, 0x20
# After the header come five one-byte fields (length, attributes, two deltas, key length), then the
# key: a version and the marker type. A control batch has one record and is never compressed.
_MARKER_AT = V2_HEADER.size + 7
_MARKERS = ("abort", "commit")
# The smallest valid size field, by magic: a message without key or value, or an empty v2 batch.
_MIN_SIZE = {0: 14, 1: 22, 2: V2_HEADER.size - LEADING_BYTES}
_MAX_OFFSETS = 10_000_000
"""A batch that claims more offsets is corrupt: no broker accepts one this large."""
_CHUNK_BATCHES = 1 << 15

_V2 = np.dtype(
    [
        ("base", ">i8"),
        ("size", ">i4"),
        ("epoch", ">i4"),
        ("magic", "u1"),
        ("crc", ">u4"),
        ("attributes", ">i2"),
        ("delta", ">i4"),
        ("begin", ">i8"),
        ("timestamp", ">i8"),
        ("producer", ">i8"),
        ("producer_epoch", ">i2"),
        ("sequence", ">i4"),
        ("records", ">i4"),
    ]
)
_OLD = np.dtype(
    {
        "names": ["offset", "crc", "magic", "attributes", "timestamp"],
        "formats": [">i8", ">u4", "u1", "u1", ">i8"],
        "offsets": [0, 12, 16, 17, 18],
        "itemsize": _V2.itemsize,
    }
)

HEADERS = pa.schema(
    {
        "position": pa.int64(),
        "size": pa.int64(),
        "base_offset": pa.int64(),
        "last_offset": pa.int64(),
        "magic": pa.int32(),
        "leader_epoch": pa.int32(),
        "crc": pa.int64(),
        "max_timestamp_ms": pa.int64(),
        "producer_id": pa.int64(),
        "producer_epoch": pa.int16(),
        "base_sequence": pa.int32(),
        "is_transactional": pa.bool_(),
        "is_control": pa.bool_(),
        "marker": pa.string(),
        "intact": pa.bool_(),
        "jump": pa.int64(),
        "problem": pa.string(),
    }
)
"""One row per batch. In a row with a `problem`, only `position` and `size` are meaningful.

- leader_epoch: null before format v2.
- marker: "abort" or "commit" for a transaction marker, otherwise null.
- intact: the checksum matches.
- jump: the number of offsets between the previous batch in the file and this one. It is 0 without a
  gap, negative for an overlap, and null for the first batch.
"""

Bytes = bytes | mmap.mmap


def read_headers(path: Path) -> Iterator[pa.RecordBatch]:
    """Yield the batches of a segment file (HEADERS). No file content makes this raise.

    Unparsable bytes end the scan with a row whose `problem` is truncated (the batch extends past
    the end of the file), size, magic, or offsets (too many, or decreasing with an invalid
    checksum). Trailing zeros are preallocated space. The file name is the first record's offset.
    """
    with path.open("rb") as file:
        if path.stat().st_size == 0:
            return
        with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
            first = int(path.stem) if path.stem.isdigit() else 0
            yield from parse(content, first_offset=first)


def parse(content: Bytes, *, first_offset: int = 0) -> Iterator[pa.RecordBatch]:
    """Yield the batches in a segment's bytes; see `read_headers`."""
    position, following, is_more = 0, None, True
    while is_more:
        starts, position, is_more = _walk(content, position)
        if not starts:
            break
        rows = _decode(content, starts, position, following, first_offset)
        yield rows
        if rows.num_rows < len(starts):
            yield _problem(starts[rows.num_rows], len(content), "offsets")
            return
        following = rows.column("last_offset")[-1].as_py() + 1
    problem = _problem_at(content, position)
    if problem:
        yield _problem(position, len(content), problem)


def _walk(content: Bytes, position: int) -> tuple[list[int], int, bool]:
    """Return the batch start positions, the end of the last batch, and whether more may follow."""
    starts: list[int] = []
    end, unpack, min_size = len(content), _SIZE_AND_MAGIC.unpack_from, _MIN_SIZE
    while len(starts) < _CHUNK_BATCHES:
        if position + LEADING_BYTES + _MIN_SIZE[0] > end:
            return starts, position, False
        size, magic = unpack(content, position + _SIZE_AT)
        following = position + LEADING_BYTES + size
        if size < min_size.get(magic, end) or following > end:
            return starts, position, False
        starts.append(position)
        position = following
    return starts, position, True


def _problem_at(content: Bytes, position: int) -> str | None:
    """Return why no batch starts here; None at the end of the file or in trailing zeros."""
    left = len(content) - position
    if left < LEADING_BYTES + _MIN_SIZE[0]:
        return "truncated" if any(content[position:]) else None
    size, magic = _SIZE_AND_MAGIC.unpack_from(content, position + _SIZE_AT)
    # A view that outlived this line would prevent the mmap from closing.
    if size == 0 and not np.frombuffer(content, dtype=np.uint8, offset=position).any():
        return None
    if magic not in _MIN_SIZE:
        return "magic"
    return "size" if size < _MIN_SIZE[magic] else "truncated"


def _problem(position: int, end: int, problem: str) -> pa.RecordBatch:
    known = {"position": position, "size": end - position, "problem": problem}
    return pa.RecordBatch.from_pylist([known], schema=HEADERS)


def _decode(
    content: Bytes, starts: list[int], end: int, following: int | None, first_offset: int
) -> pa.RecordBatch:
    """Decode the batches at the given positions, up to the first invalid one."""
    position = np.array(starts, dtype=np.int64)
    size = np.diff(position, append=end)
    heads = _heads(content, position)
    new, old = heads.view(_V2).reshape(-1), heads.view(_OLD).reshape(-1)
    magic = new["magic"]
    is_old = magic < 2
    crc = np.where(is_old, old["crc"], new["crc"]).astype(np.int64)
    intact = crc == _checksums(content, starts, end, magic.tolist())
    base = new["base"].astype(np.int64)
    last = np.where(is_old, base, base + new["delta"])
    previous = np.concatenate(([first_offset if following is None else following], last[:-1] + 1))
    # A compressed message set only stores its last offset. A follower's first segment may be named
    # after its fetch offset, which can be in the middle of a set.
    is_set = is_old & ((old["attributes"] & COMPRESSION) != 0)
    base = np.where(is_set, np.maximum(np.minimum(previous, last), 0), base)
    falls = base < previous
    if following is None:
        falls[0] = False
    count = last - base
    garbage = (base < 0) | (count < 0) | (count >= _MAX_OFFSETS) | (falls & ~intact)
    good = int(garbage.argmax()) if garbage.any() else len(starts)
    jump = base - previous
    is_first = np.zeros(len(starts), dtype=bool)
    is_first[0] = following is None
    timestamp = np.where(is_old, np.where(magic == 1, old["timestamp"], -1), new["timestamp"])
    flags = np.where(is_old, 0, new["attributes"])
    columns: dict[str, tuple[Any, Any]] = {
        "position": (position, None),
        "size": (size, None),
        "base_offset": (base, None),
        "last_offset": (last, None),
        "magic": (magic, None),
        "leader_epoch": (new["epoch"], is_old),
        "crc": (crc, None),
        "max_timestamp_ms": (timestamp, None),
        "producer_id": (new["producer"], is_old),
        "producer_epoch": (new["producer_epoch"], is_old),
        "base_sequence": (new["sequence"], is_old),
        "is_transactional": ((flags & TRANSACTIONAL) != 0, None),
        "is_control": ((flags & CONTROL) != 0, None),
        "intact": (intact, None),
        "jump": (jump, is_first),
    }
    known = {f.name: _array(*columns[f.name], f.type, good) for f in HEADERS if f.name in columns}
    # The cleaner may keep a marker's batch without its record.
    has_marker = columns["is_control"][0] & (size > V2_HEADER.size)
    known["marker"] = _markers(content, starts[:good], has_marker)
    known["problem"] = pa.nulls(good, pa.string())
    return pa.RecordBatch.from_arrays([known[name] for name in HEADERS.names], schema=HEADERS)


def _markers(content: Bytes, starts: list[int], is_control: Any) -> pa.Array:  # noqa: ANN401
    """Return "abort" or "commit" for each control batch, and null for other batches."""
    markers: list[str | None] = [None] * len(starts)
    for number in np.flatnonzero(is_control[: len(starts)]).tolist():
        at = starts[number] + _MARKER_AT
        kind = int.from_bytes(content[at : at + 2], "big")
        if at + 2 <= len(content) and kind < len(_MARKERS):
            markers[number] = _MARKERS[kind]
    return pa.array(markers, pa.string())


def _array(values: Any, mask: Any, kind: pa.DataType, count: int) -> pa.Array:  # noqa: ANN401
    # Not `to_pandas_dtype`, which imports pandas before pyarrow 26.
    native = values[:count].astype(str(kind))
    return pa.array(native, kind, mask=None if mask is None else mask[:count])


def _heads(content: Bytes, position: Any) -> Any:  # noqa: ANN401  (arrays of numbers)
    """Return one row of header bytes per batch, zero-padded past the end of the file."""
    width = _V2.itemsize
    data = np.frombuffer(content, dtype=np.uint8)
    inside = int(np.searchsorted(position, len(data) - width, side="right"))
    parts = []
    if inside:
        parts.append(np.lib.stride_tricks.sliding_window_view(data, width)[position[:inside]])
    if inside < len(position):
        begin = position[inside]
        rest = np.concatenate((data[begin:], np.zeros(width, dtype=np.uint8)))
        windows = np.lib.stride_tricks.sliding_window_view(rest, width)
        parts.append(windows[position[inside:] - begin])
    return np.concatenate(parts)


def _checksums(content: Bytes, starts: list[int], end: int, magics: list[int]) -> Any:  # noqa: ANN401
    """Compute the expected checksum of each batch."""
    with memoryview(content) as view:
        checksums = [
            crc32c(view[start + 21 : until]) if magic == 2 else zlib.crc32(view[start + 16 : until])
            for start, until, magic in zip(starts, [*starts[1:], end], magics, strict=True)
        ]
    return np.array(checksums, dtype=np.int64)
