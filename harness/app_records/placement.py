"""Chooses the partition of every record that a run writes for a program."""

from functools import lru_cache

from harness.core.app import key_of


def partition_of(key: bytes | None, value: int, partitions: int) -> int:
    """Place a key as Kafka's default partitioner does, because joins look for it there."""
    return (key_of(value) if key is None else _hash_of(key)) % partitions


@lru_cache(maxsize=4096)
def _hash_of(key: bytes) -> int:
    # The package loads slowly, and the clients of other workloads do not need it.
    from kafka.partitioner.default import murmur2

    return int(murmur2(key)) & 0x7FFFFFFF
