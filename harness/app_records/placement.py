"""Chooses the partition of every record that a run writes for a program."""

import zlib
from collections.abc import Callable, Mapping
from functools import lru_cache

from harness.core.app.formats import DEFAULT_PARTITIONER, Partitioner
from harness.core.app.model import key_of

_POSITIVE = 0x7FFFFFFF


def _murmur2(key: bytes) -> int:
    # The package loads slowly, and the clients of other workloads do not need it.
    from kafka.partitioner.default import murmur2

    return int(murmur2(key)) & _POSITIVE


def _fnv1a(key: bytes) -> int:
    """Return the hash as a signed integer of 32 bits."""
    value = 0x811C9DC5
    for byte in key:
        value = (value ^ byte) * 0x01000193 & 0xFFFFFFFF
    return value - 2 * (value & ~_POSITIVE)


HASHES: Mapping[Partitioner, Callable[[bytes], int]] = {
    "murmur2": _murmur2,
    "crc32": zlib.crc32,
    "fnv1a": lambda key: abs(_fnv1a(key)),
    "fnv1a-reference": lambda key: _fnv1a(key) & _POSITIVE,
}
"""docs/reference/queries.md names the libraries that use each."""


def partition_of(
    key: bytes | None, value: int, partitions: int, partitioner: Partitioner | None = None
) -> int:
    """Place a key as the program's own producers would, because it may look for it there."""
    return (key_of(value) if key is None else _hash_of(key, partitioner)) % partitions


@lru_cache(maxsize=4096)
def _hash_of(key: bytes, partitioner: Partitioner | None) -> int:
    return HASHES[partitioner or DEFAULT_PARTITIONER](key)
