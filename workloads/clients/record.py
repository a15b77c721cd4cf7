"""Encode and validate the values of a run's records.

The layout is little-endian:

    bytes   0–3    CRC-32 of all following bytes
            4–7    magic number and layout version
            8–15   the value: producer << 40 | sequence
           16–23   the run id
           24–27   CRC-32 of the topic name
           28–     fixed padding up to the record size

The checksum covers the padding, so it detects a flipped bit anywhere. The run id and topic detect
an intact record in the wrong place.
"""

import zlib
from collections.abc import Callable, Sequence
from struct import Struct
from typing import TYPE_CHECKING, Literal

from harness.core.errors import UsageError

# `plan` and `--help` load this module for a constant, and must not import numpy.
if TYPE_CHECKING:
    import numpy as np
    import numpy.typing as npt

    from harness.history.recorder import Delivered

Problem = Literal["checksum", "run", "topic", "format"]

HEADER_BYTES = 28
"""The minimum record size."""

MARK = b"kch\x01"

_CRC = Struct("<I")
_VALUE = Struct("<q")
_HEADER = Struct("<I4sq8sI")
_PATTERN = bytes((i * 37 + 11) & 0xFF for i in range(256))


def encoder(*, run_id: str, topic: str, size_bytes: int) -> Callable[[int], bytes]:
    """Return a function that encodes a value. Raises UsageError for a bad size or run id."""
    if size_bytes < HEADER_BYTES:
        raise UsageError(
            f"A record of {size_bytes} bytes cannot hold its header: at least {HEADER_BYTES}."
        )
    padding_bytes = size_bytes - HEADER_BYTES
    padding = (_PATTERN * (padding_bytes // len(_PATTERN) + 1))[:padding_bytes]
    tail = _run_bytes(run_id) + _CRC.pack(zlib.crc32(topic.encode())) + padding
    # The magic number is constant, so each record's checksum continues from its CRC.
    seed = zlib.crc32(MARK)

    def encode(
        value: int,
        # Default arguments are fast locals, and this runs once per record.
        pack_crc: Callable[[int], bytes] = _CRC.pack,
        pack_value: Callable[[int], bytes] = _VALUE.pack,
        crc32: Callable[[bytes, int], int] = zlib.crc32,
    ) -> bytes:
        body = pack_value(value) + tail
        return pack_crc(crc32(body, seed)) + MARK + body

    return encode


def block_encoder(*, run_id: str, topic: str, size_bytes: int) -> Callable[[range], list[bytes]]:
    """Return a function that encodes a range of values, several times faster than `encoder`.

    A CRC is linear, so a record's checksum is that of value 0, XORed with one table entry for each
    byte of the value.
    """
    import numpy as np

    encode = encoder(run_id=run_id, topic=topic, size_bytes=size_bytes)
    zero = _crc_of(encode(0))
    # The tables also cover the high bytes, so they serve every producer.
    tables = np.array(
        [[_crc_of(encode(byte << 8 * place)) ^ zero for byte in range(256)] for place in range(7)],
        dtype="<u4",
    )

    def encode_block(values: range) -> list[bytes]:
        if not values:
            return []
        count = len(values)
        digits = np.arange(values.start, values.stop, dtype="<i8").view(np.uint8).reshape(count, 8)
        crc = np.full(count, zero, dtype="<u4")
        for place, table in enumerate(tables):
            crc ^= table[digits[:, place]]
        records = np.empty((count, size_bytes), dtype=np.uint8)
        records[:] = np.frombuffer(encode(0), dtype=np.uint8)
        records[:, 0:4] = crc.view(np.uint8).reshape(count, 4)
        records[:, 8:16] = digits
        block = records.tobytes()
        return [block[place : place + size_bytes] for place in range(0, len(block), size_bytes)]

    return encode_block


def decoder(*, run_id: str) -> Callable[[bytes | None, str], tuple[int | None, Problem | None]]:
    """Return a function from (payload, topic) to (value, problem).

    The value is None if the record is unreadable or belongs to another run.
    """
    run = _run_bytes(run_id)
    topics: dict[str, int] = {}

    def decode(payload: bytes | None, topic: str) -> tuple[int | None, Problem | None]:
        if payload is None or len(payload) < HEADER_BYTES:
            return None, "format"
        crc, mark, value, run_of_record, topic_crc = _HEADER.unpack_from(payload)
        if mark != MARK:
            return None, "format"
        if zlib.crc32(memoryview(payload)[4:]) != crc:
            return None, "checksum"
        if run_of_record != run:
            return None, "run"
        expected = topics.get(topic)
        if expected is None:
            expected = topics[topic] = zlib.crc32(topic.encode())
        return value, None if topic_crc == expected else "topic"

    return decode


def value_in(payload: bytes) -> int:
    """Return a payload's value, without validating it."""
    return int(_VALUE.unpack_from(payload, 8)[0])


def values_of(messages: Sequence["Delivered"]) -> "npt.NDArray[np.int64]":
    """Return the values in delivery reports of equal size, without validating them."""
    import numpy as np

    kind = type(messages[0])
    block = b"".join(map(kind.value, messages))  # type: ignore[arg-type]  # all are of one kind
    records = np.frombuffer(block, dtype=np.uint8).reshape(len(messages), -1)
    return records[:, 8:16].copy().view("<i8").reshape(-1)


def _crc_of(record: bytes) -> int:
    return int(_CRC.unpack_from(record)[0])


def _run_bytes(run_id: str) -> bytes:
    try:
        run = bytes.fromhex(run_id)
    except ValueError:
        run = b""
    if len(run) != 8:
        raise UsageError(f"The run id {run_id!r} is not made of 16 hexadecimal digits.")
    return run
