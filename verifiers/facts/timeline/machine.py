"""The events of the machine during a run."""

from collections.abc import Iterable, Sequence
from operator import attrgetter
from pathlib import Path

from harness.journals.machine import MACHINE, ClockStep, CpuPressure, MachineEvent, MachineStall
from harness.journals.samples import SAMPLES, Sample
from harness.journals.verdict_sections import MachineEntry
from verifiers.facts.timeline.clock import sampled_steps


def machine_events(run: Path, samples: Iterable[Sample] | None = None) -> tuple[MachineEvent, ...]:
    """Return machine.jsonl in order, with the steps that only the brokers' clock shows.

    The brokers may run in a virtual machine with a clock of its own, and older run folders have
    only its samples.
    """
    recorded = MACHINE.read(run)
    known = [each for each in recorded if isinstance(each, ClockStep)]

    def is_recorded(step: ClockStep) -> bool:
        during = (k for k in known if k.from_ns <= step.to_ns and step.from_ns <= k.to_ns)
        # A sampled size is too large by at most the duration of its two samples.
        by_ns = sum(each.by_ns for each in during)
        return by_ns * step.by_ns > 0 and abs(step.by_ns - by_ns) <= step.to_ns - step.from_ns

    sampled = sampled_steps(SAMPLES.read(run) if samples is None else samples)
    events = (*recorded, *(step for step in sampled if not is_recorded(step)))
    return tuple(sorted(events, key=attrgetter("from_ns")))


def forward_steps(events: Iterable[MachineEvent]) -> list[ClockStep]:
    """Return the steps that made records and transactions look older."""
    return [each for each in events if isinstance(each, ClockStep) and each.by_ns > 0]


def machine_entry(events: Sequence[MachineEvent], origin_ns: int) -> MachineEntry:
    """Return `timeline.machine` of verdict.json."""

    def seconds(kind: type[MachineEvent]) -> float:
        return round(sum(e.to_ns - e.from_ns for e in events if isinstance(e, kind)) / 1e9, 1)

    return {
        "stalled_s": seconds(MachineStall),
        "overloaded_s": seconds(CpuPressure),
        "clock_steps": [
            {"at_s": round((each.to_ns - origin_ns) / 1e9, 1), "by_s": round(each.by_ns / 1e9, 3)}
            for each in events
            if isinstance(each, ClockStep)
        ],
    }
