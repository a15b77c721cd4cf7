"""The fault journal, faults.jsonl, as one typed record per fault."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from operator import attrgetter
from pathlib import Path
from typing import Any

from harness.core.app.model import INSTANCES
from harness.core.deployment.pods import KILLED_AFTER_GRACE
from harness.core.fault import ALSO_AFFECTED, FaultTraits, recorded_traits
from harness.core.hit import Hit, recorded_hits, without_hits
from harness.journals.files import LinesFile
from harness.journals.old_sentences import old_corrupted_log
from harness.journals.records import optional
from harness.journals.verdict import VerifiedFault

Line = Mapping[str, Any]

FOR_EVER_NS = (1 << 63) - 1
"""A time that no run reaches."""

_TICK_NS = 10_000_000
"""The unit in which the kernel reports a process's start time (USER_HZ; proc(5))."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultEvent:
    """One line of the journal. docs/reference/run-folder.md says which keys each `event` has.

    Only a `failed` event may lack a time.
    """

    id: str | int
    event: str
    time_ns: int | None = None
    fault: str | None = optional()
    parameters: Mapping[str, Any] | None = optional()
    traits: Mapping[str, Any] | None = optional()
    target: str | None = optional()
    victims: tuple[int, ...] | None = optional()
    at_s: float | None = optional()
    hold_s: float | None = optional()
    lease_s: float | None = optional()
    after: Mapping[str, Any] | None = optional()
    parent: str | None = optional()
    attempt_of: str | None = optional()
    evidence: Mapping[str, Any] | None = optional()
    error: str | None = optional()

    def __post_init__(self) -> None:
        if self.time_ns is None and self.event != "failed":
            raise ValueError("time_ns is missing")


FAULT_EVENTS = LinesFile("faults.jsonl", "a fault event", (FaultEvent,))


@dataclass(frozen=True, slots=True, kw_only=True)
class RecordedFault:
    """A fault as the journal records it. Times are on the harness's monotonic clock.

    Attributes:
        ordered_victims: node ids, in the order in which the target chose them.
        parent: the id of the operation that injected it, if any.
        attempt_of: the id of the planned step that it repeats, after a failpoint had no hit.
        is_decided: false if the fault failed before its victims were chosen, or was skipped.
        decided_ns: when the victims were chosen, before anything was broken; 0 if they never were.
        end_ns: `healed_ns`, or FOR_EVER_NS if the fault was never healed.
        evidence: what the independent checks observed, by phase ("inject" or "heal").
        skip_reason: why it could not be injected, if it changed nothing. Such a fault has no
            victims, traits or interval, so it explains nothing.
    """

    id: str
    name: str
    target: str
    ordered_victims: tuple[int, ...]
    parameters: Mapping[str, Any]
    traits: FaultTraits
    is_decided: bool
    decided_ns: int
    injected_ns: int | None
    healed_ns: int | None
    end_ns: int
    evidence: Mapping[str, Line]
    error: str | None
    parent: str | None = None
    attempt_of: str | None = None
    skip_reason: str | None = None

    @property
    def victims(self) -> frozenset[int]:
        """The ids of the affected nodes: the target's, and any others that the evidence names."""
        return frozenset((*self.ordered_victims, *self.details("inject").get(ALSO_AFFECTED, ())))

    @property
    def instances(self) -> tuple[int, ...]:
        """The instances of the user's application that it hit, in order."""
        numbers = self.details("inject").get(INSTANCES, ()) if self.traits.hits_app else ()
        return tuple(sorted(numbers))

    @property
    def is_healed(self) -> bool:
        """Whether the journal records that the fault was healed."""
        return self.healed_ns is not None

    @property
    def is_repaired(self) -> bool:
        """Whether the checks of its heal confirmed that the fault has ended."""
        return self.is_healed and self.was_observed("heal")

    def corrupted_log(self, node: int) -> str | None:
        """Return the partition whose file it corrupted on a node, such as orders-0, if known."""
        details = self.details("inject")
        log: str | None = details.get("corrupt_log", {}).get(str(node))
        return log or old_corrupted_log(details.get("place"), node)

    @property
    def hits(self) -> tuple[Hit, ...]:
        """The requests, connections or failpoints that it hit, in time order."""
        return recorded_hits(self.details("heal")) or recorded_hits(self.details("inject"))

    def covers(self, at_ns: int) -> bool:
        """Return whether the fault was active at a time, counted from its decision."""
        return self.decided_ns <= at_ns <= self.end_ns

    def was_observed(self, phase: str) -> bool:
        """Return whether the checks of "inject" or "heal" saw the expected effect."""
        return bool(self.evidence.get(phase, {}).get("observed"))

    def details(self, phase: str) -> Line:
        """Return the observations of a phase, by check."""
        details: Line = self.evidence.get(phase, {}).get("details", {})
        return details

    def started_ns(self, node: int) -> int | None:
        """Return the start time of the process that a victim had after healing.

        None if it is not recorded or is outside the fault's interval. Earlier releases stored only
        the kernel's start time, which includes the time that the machine slept.
        """
        process = self.details("heal").get("process", {}).get(str(node))
        if not process:
            return None
        start_ns = int(process.get("started_ns") or int(process["start_ticks"]) * _TICK_NS)
        return start_ns if self.covers(start_ns) else None

    def verdict_entry(self, origin_ns: int) -> VerifiedFault:
        """Return the fault as verdict.json lists it, before its effects are evaluated."""
        return VerifiedFault(
            id=self.id,
            name=self.name,
            target=self.target,
            victims=self.ordered_victims,
            injected_at_s=seconds_since(origin_ns, self.injected_ns),
            healed_at_s=seconds_since(origin_ns, self.healed_ns),
            proven=self.is_decided and self.was_observed("inject") and self.was_observed("heal"),
            evidence={
                phase: {**line, "details": without_hits(line["details"])}
                if isinstance(line.get("details"), Mapping)
                else line
                for phase, line in self.evidence.items()
            },
            error=self.error,
            destroys_data=self.traits.destroys_data,
        )


def read_faults(run_dir: Path) -> tuple[RecordedFault, ...]:
    """Return a run's faults in journal order, or raise HistoryUnreadable for a damaged line."""
    return combined(FAULT_EVENTS.read(run_dir))


def combined(events: Iterable[FaultEvent]) -> tuple[RecordedFault, ...]:
    """Combine events into faults. If an event is repeated, its last line counts."""
    events_by_fault: dict[str, dict[str, FaultEvent]] = {}
    for event in events:
        events_by_fault.setdefault(str(event.id), {})[event.event] = event
    return tuple(_fault(fault_id, own) for fault_id, own in events_by_fault.items())


def _fault(fault_id: str, events: Mapping[str, FaultEvent]) -> RecordedFault:
    decided = events.get("decided") or FaultEvent(id=fault_id, event="decided", time_ns=0)
    errors = {name: event.error or "no reason was recorded" for name, event in events.items()}
    phases = {"inject": events.get("injected"), "heal": events.get("healed")}
    injected_ns, healed_ns = (event.time_ns if event else None for event in phases.values())
    fault = RecordedFault(
        id=fault_id,
        name=decided.fault or "?",
        target=decided.target or "?",
        parent=decided.parent,
        attempt_of=decided.attempt_of,
        ordered_victims=decided.victims or (),
        parameters=decided.parameters or {},
        traits=recorded_traits(decided.fault or "?", decided.traits),
        is_decided="decided" in events,
        decided_ns=decided.time_ns or 0,
        injected_ns=injected_ns,
        healed_ns=healed_ns,
        end_ns=FOR_EVER_NS if healed_ns is None else healed_ns,
        evidence={phase: event.evidence or {} for phase, event in phases.items() if event},
        error=errors.get("failed", None if "decided" in events else "its decision is not recorded"),
    )
    if fault.details("inject").get(KILLED_AFTER_GRACE):
        fault = replace(fault, traits=replace(fault.traits, ends_lead_by="crash"))
    if "skipped" not in events:
        return fault
    reason = errors["skipped"]
    return replace(
        fault,
        ordered_victims=(),
        traits=FaultTraits(),
        is_decided=False,
        decided_ns=0,
        end_ns=0,
        error=f"it changed nothing and was skipped. {reason}",
        skip_reason=reason,
    )


def by_decision(faults: Iterable[RecordedFault]) -> list[RecordedFault]:
    """Return the decided faults in decision order, including those without victims."""
    return sorted((fault for fault in faults if fault.is_decided), key=attrgetter("decided_ns"))


def seconds_since(origin_ns: int, time_ns: int | None) -> float | None:
    """Return a time in seconds on the run's time axis, rounded to the millisecond."""
    return None if time_ns is None else round((time_ns - origin_ns) / 1e9, 3)
