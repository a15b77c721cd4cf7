"""Names the harness's monotonic clock, and converts the times of other clocks to it."""

import platform
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import cache
from pathlib import Path

from harness.journals.machine import DRIFT_IN
from harness.journals.samples import ClockSample, Sample, samples_of

NEAREST_SAMPLES = 4
UNSAMPLED_NS = 600 * 10**9
"""Nodes write timestamps for less than this before the first sample and after the last."""

_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
_NAMESPACE = Path("/proc/self/timens_offsets")
_SAMPLE_NS = 500_000_000

Span = tuple[int, int]
"""The earliest and the latest time of an event on the harness's clock."""
Reading = tuple[int, int, int]
"""A time of another clock, and the lowest and highest possible offset to the harness's clock."""


@cache
def clock_name() -> str:
    """Return the kernel's boot id, or the host name if the kernel has none.

    Two processes can compare their monotonic times only if this name is the same. The offsets of a
    time namespace are appended.

    Source: proc(5), /proc/sys/kernel/random/boot_id; clock_gettime(2); time_namespaces(7).
    """
    name = platform.node()
    with suppress(OSError):
        name = _BOOT_ID.read_text(encoding="ascii").strip()
        offsets = [word for word in _NAMESPACE.read_text().split() if not word.isalpha()]
        name += f"+{','.join(offsets)}" * any(map(int, offsets))
    return name


def span_by(readings: Sequence[Reading], shown_ns: int, resolution_ns: int = 0) -> Span:
    """Return when a clock showed a time, given its sorted readings, if it was not set back."""
    place = bisect_left(readings, (shown_ns,))
    around = readings[max(0, place - NEAREST_SAMPLES) : place + NEAREST_SAMPLES]
    drifts = [abs(shown_ns - read_ns) // DRIFT_IN for read_ns, _, _ in around]
    least = max(low - drift for (_, low, _), drift in zip(around, drifts, strict=True))
    most = min(high + drift for (_, _, high), drift in zip(around, drifts, strict=True))
    if least <= most:
        return shown_ns + least, shown_ns + resolution_ns + most
    # The samples contradict each other, so one clock jumped or stood still in between. That of a
    # virtual machine does both around a pause. It still shows the order.
    before = [read_ns + low for read_ns, low, _ in around if read_ns <= shown_ns]
    after = [read_ns + high for read_ns, _, high in around if read_ns >= shown_ns + resolution_ns]
    return (
        max(before) if before else after[0] - UNSAMPLED_NS,
        min(after) if after else before[-1] + UNSAMPLED_NS,
    )


class EngineClock:
    """The monotonic clock of the engine's machine, which the agent and the nodes read.

    Attributes:
        is_ours: every sample agrees with the harness's clock, so times need no conversion.
    """

    def __init__(self, samples: Iterable[Sample] = ()) -> None:
        self.is_ours = True
        self._readings: list[Reading] = []
        for each in samples_of(ClockSample, samples):
            if each.monotonic_ns is not None:
                self.add(each.asked_ns, each.monotonic_ns, each.answered_ns)

    def add(self, asked_ns: int, shown_ns: int, answered_ns: int) -> None:
        """Record that it showed a time between two of ours. Of close samples, the best is kept."""
        self.is_ours &= asked_ns <= shown_ns <= answered_ns
        new = shown_ns, asked_ns - shown_ns, answered_ns - shown_ns
        place = bisect_left(self._readings, new)
        old = self._readings[place - 1] if place else None
        if old is None or old[0] // _SAMPLE_NS != shown_ns // _SAMPLE_NS:
            self._readings.insert(place, new)
        elif new[2] - new[1] < old[2] - old[1]:
            self._readings[place - 1] = new

    def span_ns(self, shown_ns: int) -> Span:
        """Return when it showed a time."""
        return (shown_ns, shown_ns) if self.is_ours else span_by(self._readings, shown_ns)
