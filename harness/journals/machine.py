"""machine.jsonl: the stalls, CPU pressure and clock steps of the machine that runs the harness."""

from dataclasses import dataclass
from typing import Literal

from harness.journals.files import LinesFile
from harness.journals.samples import ClockSample

NORMAL_SLOWDOWN = 18.0
"""The time limits allow for this many runnable threads per core.

On two cores, a run alone has up to 13 while Spark starts beside it.
"""
DRIFT_IN = 1000
"""Two synchronised clocks drift apart by less than one part in 1,000."""


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineEvent:
    """Something that happened between two times of the harness's monotonic clock."""

    from_ns: int
    to_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class MachineStall(MachineEvent):
    """The harness was due to run, and did not."""

    event: Literal["stall"] = "stall"


@dataclass(frozen=True, slots=True, kw_only=True)
class CpuPressure(MachineEvent):
    """A runnable thread needed `slowdown` seconds, on average, to get one second of CPU time."""

    event: Literal["cpu-pressure"] = "cpu-pressure"
    slowdown: float


@dataclass(frozen=True, slots=True, kw_only=True)
class ClockStep(MachineEvent):
    """The wall clock was set forward by at most `by_ns`, or back if that is negative."""

    event: Literal["clock-step"] = "clock-step"
    by_ns: int


MACHINE = LinesFile[MachineEvent](
    "machine.jsonl", "an event of the machine", (MachineStall, CpuPressure, ClockStep), tag="event"
)


def clock_step(before: ClockSample, after: ClockSample) -> ClockStep | None:
    """Return the step between two samples of a wall clock; None if drift can explain them."""
    shown_ns = after.host_ns - before.host_ns
    longest_ns = after.answered_ns - before.asked_ns
    least_ns, most_ns = shown_ns - longest_ns, shown_ns - (after.asked_ns - before.answered_ns)
    # Kafka's timestamps are whole milliseconds, so a smaller step changes nothing.
    if max(least_ns, -most_ns) <= max(longest_ns // DRIFT_IN, 1_000_000):
        return None
    by_ns = most_ns if least_ns > 0 else least_ns
    return ClockStep(from_ns=before.asked_ns, to_ns=after.answered_ns, by_ns=by_ns)
