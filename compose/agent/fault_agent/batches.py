"""Iterate over the batches of a log segment, in message formats v0, v1 and v2.

All formats start with an offset and a size, and have the magic byte at the same position (Kafka
documentation, "Message format").
"""

import struct
from collections.abc import Iterator
from dataclasses import dataclass
from typing import BinaryIO

from fault_agent import AgentError

_PREFIX_BYTES = 12
"""Offset, 8 bytes; size of what follows, 4 bytes."""
_HEADER_BYTES = 27
"""Up to and including a v2 batch's lastOffsetDelta."""
_MIN_BODY_BYTES = 14
"""Format v0 after the size: checksum, magic, attributes, two lengths."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BatchSpan:
    """The byte range of a v2 batch, or of a v0 or v1 message or compressed wrapper."""

    last_offset: int
    begin: int
    end: int


def batches(file: BinaryIO, size: int, name: str, *, begin: int = 0) -> Iterator[BatchSpan]:
    """Yield the complete batches from byte `begin` to `size`; `name` is for error messages.

    Raises:
        AgentError: the bytes are not in any of Kafka's formats.
    """
    position = begin
    while position + _PREFIX_BYTES + _MIN_BODY_BYTES <= size:
        file.seek(position)
        header = file.read(_HEADER_BYTES)
        if len(header) < min(_HEADER_BYTES, size - position):
            raise AgentError(f"{name} was truncated at {position} while it was read.")
        offset, length = struct.unpack_from(">qi", header)
        if length == 0:
            return  # the unwritten rest of a preallocated file
        end = position + _PREFIX_BYTES + length
        if length < _MIN_BODY_BYTES:
            raise AgentError(f"{name} holds no batch at {position}: it would have {length} bytes.")
        if end > size:
            return
        magic = header[16]
        if magic > 2:
            raise AgentError(f"{name} holds no batch at {position}: its format would be {magic}.")
        # In v0 and v1, a compressed wrapper carries the offset of its last message.
        last = offset + struct.unpack_from(">i", header, 23)[0] if magic == 2 else offset
        yield BatchSpan(last_offset=last, begin=position, end=end)
        position = end
