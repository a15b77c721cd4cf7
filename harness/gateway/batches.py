"""The header of a record batch (kafka.apache.org/documentation/#recordbatch)."""

import struct
from typing import NamedTuple

from harness.gateway.codec import Message

_HEADER = struct.Struct(">16xb26xqhii")
"""Magic, producer id, producer epoch, base sequence and the number of records."""


class Batch(NamedTuple):
    """The defaults are those of the formats before Kafka 0.11, which do not count their records."""

    producer_id: int = -1
    epoch: int = -1
    sequence: int = -1
    records: int = 1

    @classmethod
    def of(cls, partition: Message) -> "Batch":
        """Return the batch of a partition in a Produce request."""
        if len(partition["Records"] or b"") < _HEADER.size:
            return cls()
        magic, *fields = _HEADER.unpack_from(partition["Records"])
        return cls(*fields) if magic >= 2 else cls()
