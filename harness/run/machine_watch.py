"""Records the machine's stalls, CPU pressure and clock steps during a run."""

import os
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from statistics import fmean

from harness.journals.machine import (
    NORMAL_SLOWDOWN,
    CpuPressure,
    MachineEvent,
    MachineStall,
    clock_step,
)
from harness.journals.samples import ClockSample
from harness.run.watcher import Watcher

_EVERY_NS = 200_000_000
_STALL_NS = 1_000_000_000
_PRESSURE_NS = 5_000_000_000
"""CPU pressure is averaged over this time, so that a burst of threads is no event."""
_STAT = Path("/proc/stat")


@dataclass(frozen=True, slots=True, kw_only=True)
class CpuLoad:
    """The runnable threads per core, and the ticks since boot that were used or stolen."""

    per_core: float
    used_ticks: int = 0
    stolen_ticks: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """The machine at one moment. `own_cpu_ns` is the CPU time of this process so far."""

    clock: ClockSample
    own_cpu_ns: int
    load: CpuLoad


def cpu_load(stat: Path = _STAT) -> CpuLoad:
    """Return the load from proc_stat(5), or else from the load average.

    /proc/pressure is not used. Some kernels lack it, and it shows nearly 100 % for both a busy and
    an overloaded machine.
    """
    try:
        lines = {name: rest for name, *rest in map(str.split, stat.read_text().splitlines())}
        user, nice, system, _, _, irq, softirq, steal = map(int, lines["cpu"][:8])
        others = max(0, int(lines["procs_running"][0]) - 1)
    except (OSError, LookupError, ValueError):
        return CpuLoad(per_core=os.getloadavg()[0] / (os.cpu_count() or 1))
    cores = max(1, sum(name.startswith("cpu") for name in lines) - 1)
    used = user + nice + system + irq + softirq
    return CpuLoad(per_core=others / cores, used_ticks=used, stolen_ticks=steal)


def _read() -> Reading:
    clock = ClockSample(
        asked_ns=time.monotonic_ns(), host_ns=time.time_ns(), answered_ns=time.monotonic_ns()
    )
    return Reading(clock=clock, own_cpu_ns=time.process_time_ns(), load=cpu_load())


class MachineWatch:
    """Reads the machine five times a second, and passes each event to `record`."""

    def __init__(
        self, record: Callable[[MachineEvent], None], read: Callable[[], Reading] = _read
    ) -> None:
        self._record, self._read = record, read
        self._readings = [read()]
        self.watcher = Watcher(
            "machine watch", self.poll, every_s=_EVERY_NS / 1e9, at_end=self._finish
        )

    def poll(self) -> None:
        before, now = self._readings[-1], self._read()
        self._readings.append(now)
        now_ns = now.clock.asked_ns
        # While this process computes, another of its threads may hold the interpreter lock.
        due_ns = before.clock.asked_ns + _EVERY_NS + now.own_cpu_ns - before.own_cpu_ns
        if now_ns - due_ns >= _STALL_NS:
            self._record(MachineStall(from_ns=due_ns, to_ns=now_ns))
        if step := clock_step(before.clock, now.clock):
            self._record(step)
        if now_ns - self._readings[0].clock.asked_ns >= _PRESSURE_NS:
            self._record_pressure()

    def _finish(self) -> None:
        self.poll()
        if len(self._readings) > 1:
            self._record_pressure()

    def _record_pressure(self) -> None:
        first, *later = self._readings
        last = later[-1]
        self._readings = [last]
        used = last.load.used_ticks - first.load.used_ticks
        stolen = last.load.stolen_ticks - first.load.stolen_ticks
        sharing = max(1.0, fmean(each.load.per_core for each in later))
        slowdown = round(sharing * (1 + stolen / max(1, used)), 1)
        if slowdown > NORMAL_SLOWDOWN:
            from_ns, to_ns = first.clock.asked_ns, last.clock.asked_ns
            self._record(CpuPressure(from_ns=from_ns, to_ns=to_ns, slowdown=slowdown))
