"""Ids as integers. Their range and a checksum tell them from the other numbers in an output."""

import re
import zlib
from dataclasses import dataclass

from harness.core.app.model import KEY_BURST, KEYS
from harness.core.errors import UsageError
from harness.core.op import producer_of, sequence_of, value_of

UNUSED_PRODUCER = 99
"""Its values are never sent, apart from those in an aborted transaction."""
UNUSED_VALUES = 20 * KEYS * KEY_BURST

_INTEGER = re.compile(rb"(?<![0-9A-Za-z])(?<!\d\.)(?:\d{10}|\d{16})(?![0-9A-Za-z]|\.\d)")


@dataclass(frozen=True, slots=True)
class NumberForm:
    """Each id has `stride` consecutive numbers of `span`, of which its checksum selects one."""

    span: range
    stride: int

    @property
    def capacity(self) -> int:
        return len(self.span) // self.stride - UNUSED_VALUES

    def number_of(self, value: int, run_id: str, producers: int) -> int:
        index = sequence_of(value) * producers + producer_of(value)
        if producer_of(value) == UNUSED_PRODUCER:
            index = self.capacity + sequence_of(value) % UNUSED_VALUES
        elif index >= self.capacity:
            raise UsageError(f"{{number}} has only {self.capacity:,} ids: use {{number64}}.")
        return self.span.start + index * self.stride + self._checksum(index, run_id)

    def value_of(self, number: int, run_id: str, producers: int) -> int | None:
        index, checksum = divmod(number - self.span.start, self.stride)
        if number not in self.span or checksum != self._checksum(index, run_id):
            return None
        if index >= self.capacity:
            return value_of(UNUSED_PRODUCER, index - self.capacity)
        return value_of(index % producers, index // producers)

    def _checksum(self, index: int, run_id: str) -> int:
        return zlib.crc32(f"{run_id} {index}".encode()) % self.stride


NUMBER_FORMS = {
    # Within 32 bits, and below every timestamp in seconds since 2021.
    "number": NumberForm(range(1_000_000_000, 1_600_000_000), 283),
    # Exact in JavaScript, and above every timestamp in microseconds until 2096.
    "number64": NumberForm(range(4 * 10**15, 9 * 10**15), 49_999_991),
}
"""By placeholder."""


def integers_in(text: bytes) -> list[int]:
    """Return the numbers that have the length of an id, and are not part of a word or fraction."""
    return list(map(int, _INTEGER.findall(text)))
