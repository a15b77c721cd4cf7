"""The report's table of recovery times, and the notes below it."""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.journals.verdict_sections import LongestGap
from verifiers.report import sentences, units
from verifiers.report.model import FaultRecord, RunRecord

_MAX_CONTROLLER_CHANGES = 8


@dataclass(frozen=True, slots=True, kw_only=True)
class RecoveryRow:
    """How fast the cluster reacted to one fault; None if it did not before the next fault.

    Attributes:
        shrink_s: from the start of the injection until the victims had left all ISRs.
        elect_s: from the start of the injection until all their partitions had new leaders.
        recover_s: from healing until all ISRs were full.
    """

    fault: FaultRecord
    shrink_s: float | None
    elect_s: float | None
    recover_s: float | None


def rows(record: RunRecord) -> list[RecoveryRow]:
    """Return a row for each measured fault, in time order."""
    times_by_fault = record.report.timeline.get("faults", {})
    return [
        RecoveryRow(
            fault=fault,
            shrink_s=times.get("shrink_s"),
            elect_s=times.get("elect_s"),
            recover_s=times.get("recover_s"),
        )
        for fault in record.faults
        if (times := times_by_fault.get(fault.result.id)) is not None
    ]


@dataclass(frozen=True, slots=True, kw_only=True)
class OutageRow:
    """The partitions that acknowledged nothing for a second or more during a fault, worst first."""

    fault: FaultRecord
    gaps: Sequence[LongestGap]

    def text(self, limit: int) -> str:
        shown = [
            f"{gap['topic']}/{gap['partition']} {units.span(gap['gap_s'])}"
            for gap in self.gaps[:limit]
        ]
        more = len(self.gaps) - len(shown)
        text = ", ".join(shown) + (f" and {units.counted(more, 'partition')} more" if more else "")
        return units.visible(text or "under a second in every partition", 2000)


def outage_rows(record: RunRecord) -> list[OutageRow]:
    """Return a row for each fault and operation, in time order."""
    outages = record.report.liveness.get("outages", {})
    return [
        OutageRow(fault=fault, gaps=outages[fault.result.id])
        for fault in record.faults
        if fault.result.id in outages
    ]


def machine_line(record: RunRecord) -> str:
    """Return the machine's stalls, CPU pressure and clock steps; empty if it had none."""
    if not (machine := record.report.timeline.get("machine")):
        return ""
    durations_s = {"stalled": machine["stalled_s"], "was overloaded": machine["overloaded_s"]}
    parts = [f"{what} for {units.span(took_s)}" for what, took_s in durations_s.items() if took_s]
    if steps := machine["clock_steps"]:
        largest = max(steps, key=lambda step: abs(step["by_s"]))
        others = f" (the largest of {len(steps):,} steps)" if len(steps) > 1 else ""
        parts.append(
            f"stepped its clock by {largest['by_s']:+g} s at {units.instant(largest['at_s'])}"
            f"{others}"
        )
    return f"the machine {' and '.join(parts)}" if parts else ""


def notes(record: RunRecord) -> list[str]:
    """Return sentences on liveness, the machine, the largest replica lag and controller changes."""
    timeline = record.report.timeline
    lines = list(filter(None, (sentences.liveness_line(record), machine_line(record))))
    lag = timeline.get("widest_lag") or {}
    if (records := lag.get("records")) is not None:
        lines.append(
            f"Largest sampled replica lag: {units.counted(records, 'record')}, "
            f"{lag.get('topic')}/{lag.get('partition')} on broker {lag.get('broker')}."
        )
    if changes := timeline.get("controllers"):
        shown = [
            f"node {change['node']} from {record.broker_time(change['at_utc'])}"
            for change in changes[:_MAX_CONTROLLER_CHANGES]
        ]
        more = len(changes) - len(shown)
        lines.append(
            f"Active controller: {', '.join(shown)}{f' and {more:,} more' if more else ''}."
        )
    return [units.visible(line, 400) for line in lines]
