"""A run's measurements: time under fault, recovery times, fault counts and versions."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from harness.journals.run_info import RunInfo, read_info
from harness.journals.verdict import Report, VerifiedFault
from kafka_chaos.campaigns.shared.single_run import RunResult


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultCounts:
    planned: int = 0
    proven: int = 0
    felt: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Measured:
    """A run's measurements; all empty if there was no run.

    Attributes:
        made_s: the duration, excluding verification.
        under_fault_s: the time during which at least one confirmed fault was active.
        recoveries_s: per fault, the time from the heal until all ISRs were full, if observed.
        elections_s: per fault that hit leaders, the time until new leaders took over.
        shrinks_s: per fault whose victims left their ISRs, the time until the last one left.
        timing_s: the duration of each phase, including those of verification.
        versions: the versions of the tools that ran and verified it, by name.
    """

    started_utc: str = ""
    made_s: float = 0.0
    load_s: float = 0.0
    under_fault_s: float = 0.0
    faults: Mapping[str, FaultCounts] = field(default_factory=dict)
    recoveries_s: tuple[float, ...] = ()
    elections_s: tuple[float, ...] = ()
    shrinks_s: tuple[float, ...] = ()
    timing_s: Mapping[str, float] = field(default_factory=dict)
    versions: Mapping[str, str] = field(default_factory=dict)


def measure(result: RunResult) -> Measured:
    report, info = result.report, read_info(result.run_dir)
    reactions = report.timeline.get("faults", {}).values()
    return Measured(
        started_utc=info.started_utc,
        made_s=_duration_s(info),
        load_s=round(sum(report.timing_s.get(phase, 0.0) for phase in ("steady", "faults")), 1),
        under_fault_s=round(_union_s(report.faults), 1),
        faults=_by_kind(report),
        recoveries_s=_known(each.get("recover_s") for each in reactions),
        elections_s=_known(each.get("elect_s") for each in reactions),
        shrinks_s=_known(each.get("shrink_s") for each in reactions),
        timing_s=dict(report.timing_s),
        versions={name: str(version) for name, version in info.versions.items()},
    )


def _duration_s(info: RunInfo) -> float:
    ended = info.finished_phases
    if not ended:
        return 0.0
    begin_ns = min(from_ns for _, from_ns, _ in ended)
    end_ns = max(to_ns for _, _, to_ns in ended)
    return round((end_ns - begin_ns) / 1e9, 1)


def _union_s(faults: Iterable[VerifiedFault]) -> float:
    """Return the time covered by confirmed faults, counting overlaps once."""
    spans = sorted(
        (fault.injected_at_s, fault.healed_at_s)
        for fault in faults
        if fault.proven and fault.injected_at_s is not None and fault.healed_at_s is not None
    )
    total, end_s = 0.0, float("-inf")
    for from_s, to_s in spans:
        total += max(0.0, to_s - max(from_s, end_s))
        end_s = max(end_s, to_s)
    return total


def _by_kind(report: Report) -> dict[str, FaultCounts]:
    planned, proven, felt = Counter[str](), Counter[str](), Counter[str]()
    for fault in report.faults:
        planned[fault.name] += 1
        proven[fault.name] += fault.proven
        felt[fault.name] += fault.felt == "felt"
    return {
        name: FaultCounts(planned=planned[name], proven=proven[name], felt=felt[name])
        for name in sorted(planned)
    }


def _known(seconds: Iterable[float | None]) -> tuple[float, ...]:
    return tuple(float(each) for each in seconds if each is not None)
