"""The compact encodings of flexible versions (KIP-482), for messages that kafka-python lacks."""

import struct
from collections.abc import Callable, Iterable
from io import BytesIO
from typing import TypeVar

T = TypeVar("T")

NULL = NO_TAGS = FALSE = b"\0"


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def text(value: str | None) -> bytes:
    return NULL if value is None else varint(len(value.encode()) + 1) + value.encode()


def array(items: Iterable[bytes]) -> bytes:
    encoded = list(items)
    return varint(len(encoded) + 1) + b"".join(encoded)


class Reader(BytesIO):
    """Each method raises struct.error if a number is cut off."""

    def number(self, code: str) -> int:
        return int(struct.unpack(f">{code}", self.read(struct.calcsize(f">{code}")))[0])

    def varint(self) -> int:
        byte = self.number("B")
        return byte if byte < 0x80 else byte & 0x7F | self.varint() << 7

    def text(self) -> str:
        return self.read(max(0, self.varint() - 1)).decode(errors="replace")

    def array(self, read: Callable[[], T]) -> list[T]:
        return [read() for _ in range(self.varint() - 1)]

    def skip_tags(self) -> None:
        for _ in range(self.varint()):
            self.varint()
            self.read(self.varint())
