"""Encodes the v2 record batches that injections append to a log."""

import struct

from crc32c import crc32c

from harness.core.keys import key_bytes
from verifiers.facts.replicas.records import PAYLOAD_MARK
from verifiers.facts.replicas.segments import CONTROL, LEADING_BYTES, TRANSACTIONAL, V2_HEADER

_CHECKED_FROM = 21
"""The checksum covers a batch from this byte."""
_PRODUCER_ID = 1 << 62


def data_batch(
    offset: int, epoch: int, *, key: int, value: int, is_tombstone: bool, in_transaction: bool
) -> bytes:
    payload = _sized(struct.pack("<4x4sq", PAYLOAD_MARK, value))
    rest = _varint(-1) + _varint(1) + _sized(b"kch") + payload if is_tombstone else payload + b"\0"
    return _batch(offset, epoch, TRANSACTIONAL * in_transaction, _sized(key_bytes(key)) + rest)


def marker_batch(offset: int, epoch: int, *, commits: bool) -> bytes:
    fields = _sized(struct.pack(">hh", 0, commits)) + _sized(bytes(6)) + b"\0"
    return _batch(offset, epoch, TRANSACTIONAL | CONTROL, fields)


def metadata_batch(offset: int, epoch: int, value: bytes, *, at_ms: int) -> bytes:
    return _batch(offset, epoch, 0, _varint(-1) + _sized(value) + b"\0", at_ms)


def _batch(offset: int, epoch: int, attributes: int, fields: bytes, at_ms: int = 0) -> bytes:
    """Return a batch of one record, given that record's fields from its key on."""
    record = _sized(bytes(3) + fields)
    size = V2_HEADER.size - LEADING_BYTES + len(record)

    def batch(crc: int) -> bytes:
        header = (offset, size, epoch, 2, crc, attributes, 0, at_ms, at_ms, _PRODUCER_ID, 0, 0, 1)
        return V2_HEADER.pack(*header) + record

    return batch(crc32c(batch(0)[_CHECKED_FROM:]))


def _sized(content: bytes) -> bytes:
    return _varint(len(content)) + content


def _varint(number: int) -> bytes:
    """Encode a number from -64 to 63."""
    return bytes([(number << 1) ^ (number >> 7)])
