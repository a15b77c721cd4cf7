"""The format of recorded histories: the columns of every table, and the frames of a raw file.

Each client process writes one raw file, a sequence of *frames*. A frame is a header and one batch
of rows:

    "KCh1" · length of the batch · CRC-32 of the batch · CRC-32 of the header so far
    the batch: a complete Arrow IPC stream whose schema names the table, the client and the run

Frames are appended with one write each, so the file of a killed client ends in at most one
unfinished frame, which its length reveals. The checksums reveal damage anywhere else.

Tables of a raw file:

    mark     kind "reserve": the producer may use all sequence numbers below `bound`
             kind "close": it exited cleanly, having used all below `bound`
    invoke   sends that were in flight when a frame was written
    send     completed sends
    begin    transactions that were begun
    txn      transactions that ended, with any outcome
    poll, final, event, output   as sealed, without the process
"""

import zlib
from collections.abc import Iterator
from pathlib import Path
from struct import Struct
from typing import Literal

import pyarrow as pa

from harness.core.errors import HistoryUnreadable
from harness.core.op import OpType

MAGIC = b"KCh1"
HEADER = Struct("<4sIII")

Table = Literal["mark", "invoke", "send", "begin", "txn", "poll", "final", "event", "output"]

_OPTIONS = pa.ipc.IpcWriteOptions(compression="lz4")
_PROCESS = pa.field("process", pa.int32(), nullable=False)
_TEXT = pa.string()


def _field(name: str, kind: pa.DataType, *, nullable: bool = False) -> pa.Field:
    return pa.field(name, kind, nullable=nullable)


_TXN = _field("txn", pa.int64(), nullable=True)
_TYPE = _field("type", pa.int8())


SEND_SCHEMA = pa.schema(
    [
        _PROCESS,
        _field("op", pa.int64()),
        _field("type", _TEXT),
        _field("topic", _TEXT),
        _field("partition", pa.int32(), nullable=True),
        _field("offset", pa.int64(), nullable=True),
        _field("value", pa.int64()),
        _field("invoke_ns", pa.int64(), nullable=True),
        _field("complete_ns", pa.int64()),
        _field("error", _TEXT, nullable=True),
        _TXN,
    ]
)
"""Sealed sends; see docs/reference/run-folder.md.

For a send that never completed, `complete_ns` is the last time its client is known to have run.
"""

NO_OUTCOME = "the client ended before it learnt the outcome"
"""The `error` of such a send."""

POLL_SCHEMA = pa.schema(
    [
        _PROCESS,
        _field("op", pa.int64()),
        _field("position", pa.int32()),
        _field("topic", _TEXT),
        _field("partition", pa.int32()),
        _field("offset", pa.int64()),
        _field("value", pa.int64(), nullable=True),
        _field("time_ns", pa.int64()),
        _field("problem", _TEXT, nullable=True),
        _TXN,
    ]
)
"""Sealed polls and final reads, one row per record."""

TXN_SCHEMA = pa.schema(
    [
        _PROCESS,
        _field("txn", pa.int64()),
        _field("type", _TEXT),
        _field("invoke_ns", pa.int64()),
        _field("complete_ns", pa.int64()),
        _field("committing", pa.bool_()),
        _field("error", _TEXT, nullable=True),
    ]
)
"""Sealed transactions. `complete_ns` of an unfinished one is as for sends."""

EVENT_SCHEMA = pa.schema(
    [
        _PROCESS,
        _field("op", pa.int64(), nullable=True),
        _field("f", _TEXT),
        _field("topic", _TEXT, nullable=True),
        _field("partition", pa.int32(), nullable=True),
        _field("offset", pa.int64(), nullable=True),
        _field("time_ns", pa.int64()),
        _field("detail", _TEXT, nullable=True),
    ]
)

OUTPUT_SCHEMA = pa.schema(
    [
        _PROCESS,
        _field("is_final", pa.bool_()),
        _field("topic", _TEXT),
        _field("partition", pa.int32()),
        _field("offset", pa.int64()),
        _field("ids", pa.list_(pa.int64())),
        _field("key", pa.binary(), nullable=True),
        _field("payload", pa.binary(), nullable=True),
        _field("time_ns", pa.int64()),
    ]
)
"""The records that a user's application wrote, or the lines of its dump.

See docs/reference/run-folder.md.
"""

SEND_TYPES = (OpType.OK, OpType.FAIL, OpType.INFO)
"""Raw sends and transactions store their type as an index into this tuple."""


def _raw(schema: pa.Schema, *left_out: str) -> pa.Schema:
    """Return a raw table's schema: the sealed one without the columns that sealing adds."""
    fields = (field for field in schema if field.name not in ("process", *left_out))
    return pa.schema([_TYPE if field.name == "type" else field for field in fields])


RAW_SCHEMAS: dict[Table, pa.Schema] = {
    "mark": pa.schema(
        [_field("kind", _TEXT), _field("bound", pa.int64()), _field("time_ns", pa.int64())]
    ),
    "invoke": pa.schema([_field("value", pa.int64()), _field("invoke_ns", pa.int64()), _TXN]),
    "send": _raw(SEND_SCHEMA, "op", "topic"),
    "begin": pa.schema([_field("txn", pa.int64()), _field("invoke_ns", pa.int64())]),
    "txn": _raw(TXN_SCHEMA),
    "poll": _raw(POLL_SCHEMA),
    "final": _raw(POLL_SCHEMA),
    "event": _raw(EVENT_SCHEMA),
    "output": _raw(OUTPUT_SCHEMA),
}


def pack_frame(batch: pa.RecordBatch) -> bytes:
    """Return one frame: the header and the compressed batch."""
    sink = pa.BufferOutputStream()
    with pa.ipc.new_stream(sink, batch.schema, options=_OPTIONS) as writer:
        writer.write_batch(batch)
    body: bytes = sink.getvalue().to_pybytes()
    start = HEADER.pack(MAGIC, len(body), zlib.crc32(body), 0)[:-4]
    return start + zlib.crc32(start).to_bytes(4, "little") + body


def read_frames(path: Path, position: int = 0) -> Iterator[tuple[int, pa.RecordBatch]]:
    """Yield the end position in bytes and the batch of each complete frame from `position` on.

    An unfinished last frame is ignored. Any other damage raises HistoryUnreadable.
    """
    with path.open("rb") as file:
        file.seek(position)
        while len(header := file.read(HEADER.size)) == HEADER.size:
            magic, length, body_crc, header_crc = HEADER.unpack(header)
            if magic != MAGIC or zlib.crc32(header[:-4]) != header_crc:
                raise _damaged(path, position, "no frame starts there")
            if len(body := file.read(length)) < length:
                return
            if zlib.crc32(body) != body_crc:
                raise _damaged(path, position + HEADER.size, "the checksum does not match")
            position += HEADER.size + length
            with pa.ipc.open_stream(body) as stream:
                for batch in stream:
                    yield position, batch
        if not MAGIC.startswith(header[: len(MAGIC)]):
            raise _damaged(path, position, "no frame starts there")


def _damaged(path: Path, position: int, what: str) -> HistoryUnreadable:
    return HistoryUnreadable(
        f"{path} is damaged at byte {position} ({what}): restore the file from where the run was "
        "made, or run it again."
    )
