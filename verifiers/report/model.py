"""The data that a report shows.

All times are seconds since the start of the load (`origin_ns`), unless a name ends in `_ns`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any, Literal

from harness.core.hit import Hit
from harness.journals.run_info import ClusterInfo
from harness.journals.throughput import TimeBin
from harness.journals.verdict import RULINGS, AnomalyFinding, Report, VerifiedFault
from verifiers.report import units
from verifiers.run_folder.app import AppRecord

Partition = tuple[str, int]
"""Topic and partition number."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Phase:
    """One phase of the run. docs/reference/run-folder.md lists the names."""

    name: str
    from_s: float
    to_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultRecord:
    """A fault's entry in the verdict, with its parameters and times from the journal.

    Attributes:
        parameters: those that are not empty or false.
        decided_s: None if the fault is missing from the journal.
        injected_s: when the injection returned; None if it never did.
        healed_s: when the heal returned; None if it never did.
        proof: the evidence that is required to confirm it.
        instances: those of the user's program that it hit; None if it is not a fault on that.
    """

    result: VerifiedFault
    parameters: Mapping[str, Any]
    decided_s: float | None
    injected_s: float | None
    healed_s: float | None
    proof: str
    hits: tuple[Hit, ...] = ()
    instances: tuple[int, ...] | None = None

    def seen(self, phase: str) -> dict[str, Any]:
        """Return the evidence of a phase, "inject" or "heal"; empty if none was written."""
        seen = self.result.evidence.get(phase)
        return dict(seen) if isinstance(seen, Mapping) else {}

    @property
    def title(self) -> str:
        """The fault and its victims: partition 2, 3."""
        return f"{self.result.name} {self.victims_text}".strip()

    @property
    def victims_text(self) -> str:
        """The node ids of its victims, or the numbers of the program's instances."""
        return ", ".join(map(str, self.instances or self.result.victims))

    @property
    def from_s(self) -> float | None:
        """The injection time, or the decision time if the injection never returned."""
        return self.decided_s if self.injected_s is None else self.injected_s

    def is_active(self, at_s: float) -> bool:
        """Return whether the fault was active. One that was never healed lasts to the end."""
        start = self.decided_s if self.decided_s is not None else self.injected_s
        if start is None or (self.result.error is not None and self.injected_s is None):
            return False
        return start <= at_s and (self.healed_s is None or at_s <= self.healed_s)


@dataclass(frozen=True, slots=True, kw_only=True)
class Leadership:
    """A partition's leader and ISR during an interval. The last interval ends at infinity."""

    from_s: float
    to_s: float
    leader: int | None
    isr: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class LogSample:
    """A replica's offsets at one time, as its broker reported them."""

    at_s: float
    log_end: int
    high_watermark: int


@dataclass(frozen=True, slots=True, kw_only=True)
class CleanupSample:
    """A new log start offset, a confirmed DeleteRecords request, or a cleaning by `broker`."""

    kind: Literal["log start", "request", "cleaned"]
    partition: Partition
    at_s: float
    offset: int
    broker: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class LogLine:
    """A broker log line without its timestamp, standing for `times` that differ only in numbers."""

    at_s: float
    node: int
    text: str
    times: int = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class Pause:
    """A garbage collection pause of a node's JVM."""

    node: int
    from_s: float
    to_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupState:
    """A consumer group's state, such as STABLE, and each member's partitions during an interval."""

    from_s: float
    to_s: float
    state: str
    members: Mapping[str, tuple[int, ...]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Lag:
    """A reader's lag behind the high watermarks, as (seconds, records) pairs."""

    reader: str
    records: tuple[tuple[float, int], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ScriptStep:
    """A step of a claim's script. `words` is its label, and `title` adds the result."""

    kind: Literal["batch", "wait", "fact"]
    words: str
    from_s: float
    to_s: float
    title: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Gap:
    """A partition's longest interval without an acknowledged send."""

    topic: str
    partition: int
    from_s: float
    to_s: float

    @property
    def width_s(self) -> float:
        return self.to_s - self.from_s


@dataclass(frozen=True, slots=True, kw_only=True)
class Throughput:
    """The contents of lanes.json, with the longest gap first."""

    bin_s: float
    bins: tuple[TimeBin, ...]
    gaps: tuple[Gap, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ClaimRecord:
    """The claim that a run tested. `outcome` is CONFIRMED, REFUTED or UNKNOWN."""

    number: int
    sentence: str
    expected: str
    outcome: str
    words: str


@dataclass(frozen=True, slots=True, kw_only=True)
class RunRecord:
    """Everything that the report shows of a run. Other fields are as in run.json.

    Sequences are in time order, and are empty if the folder has no such data.

    Attributes:
        settings: the contract and the cluster as run.json has them, for display.
        run_reasons: the runner's reasons why the run cannot be VALID.
        report: the verdict, with anomalies sorted by ruling (forbidden first), then severity.
        verified: False if there is no verdict; `report` is then UNKNOWN.
        logs: the sampled offsets of each replica, by broker.
        lags: also empty if the consumers polled too many records.
        logged: broker log lines around each fault, by fault id.
        effective: the configuration read back from each node; `given` is what it started with.
        client: the requested client library; empty for the built-in one.
        missing: a message for each missing or unreadable file.
        broker_origin_ns: the brokers' wall clock at `origin_ns`; None if it was never sampled.
    """

    folder: Path
    run: str
    scenario: str
    seed: str
    kafka: str
    command: str
    started_utc: str
    origin_ns: int
    contract: Mapping[str, Any]
    cluster: ClusterInfo
    settings: Mapping[str, object]
    provokes: tuple[str, ...]
    phases: tuple[Phase, ...]
    versions: Mapping[str, str]
    state: str
    run_reasons: tuple[str, ...]
    report: Report
    verified: bool
    faults: tuple[FaultRecord, ...]
    timeline: Mapping[Partition, tuple[Leadership, ...]]
    throughput: Throughput | None
    logs: Mapping[Partition, Mapping[int, tuple[LogSample, ...]]]
    pauses: tuple[Pause, ...]
    group: tuple[GroupState, ...]
    lags: tuple[Lag, ...]
    logged: Mapping[str, tuple[LogLine, ...]]
    script: tuple[ScriptStep, ...]
    effective: Mapping[str, Mapping[str, str]]
    given: Mapping[str, Mapping[str, str]]
    plan: Any
    claim: ClaimRecord | None
    missing: tuple[str, ...]
    client: str = ""
    broker_origin_ns: int | None = None
    cleanup: Mapping[Partition, list[CleanupSample]] = field(default_factory=dict)
    app: AppRecord | None = None
    run_id: str = ""
    id_forms: tuple[str, ...] = ("id",)

    @property
    def what(self) -> str:
        """The scenario, versions and seed in one line."""
        client = f" · {self.client}" if self.client else ""
        return f"{self.scenario} · Kafka {self.kafka}{client} · seed {self.seed}"

    @property
    def program(self) -> str:
        """The command or the service that was tested; empty without one."""
        spec = self.app and self.app.spec
        programs = spec.programs if spec else ()
        return " | ".join(each.command or f"the service {each.service}" for each in programs)

    @property
    def min_isr(self) -> int | None:
        """The topic's `min.insync.replicas`, if recorded."""
        min_isr = self.contract.get("min_isr")
        return min_isr if isinstance(min_isr, int) else None

    @property
    def node_ids(self) -> tuple[int, ...]:
        """The sorted ids of all nodes in the settings, faults and timeline."""
        ids = set(self.cluster.broker_ids)
        ids.update(*(fault.result.victims for fault in self.faults))
        spans = [span for spans in self.timeline.values() for span in spans]
        ids.update(*(span.isr for span in spans))
        ids.update(span.leader for span in spans if span.leader is not None)
        return tuple(sorted(ids))

    def ruled(self, ruling: str) -> list[tuple[str, AnomalyFinding]]:
        """Return each anomaly's violations that have a ruling: permitted, forbidden or unknown."""
        parts = [
            (name, part)
            for name, anomaly in self.report.anomalies.items()
            for part in anomaly.by_ruling()
            if part.ruling == ruling
        ]
        return sorted(parts, key=lambda named: (named[1].severity, named[0]))

    @property
    def findings(self) -> list[tuple[str, AnomalyFinding]]:
        """The named anomalies, split by ruling: forbidden, then unknown, then permitted."""
        return [named for ruling in RULINGS for named in self.ruled(ruling)]

    def at_s(self, time_ns: int | None) -> float | None:
        """Convert a monotonic time to seconds since the start of the load."""
        return None if time_ns is None else (time_ns - self.origin_ns) / 1e9

    def broker_time(self, utc: str) -> str:
        """Format a broker's UTC timestamp on the report's clock, or else as UTC."""
        try:
            epoch_s = datetime.fromisoformat(f"{utc}+00:00").timestamp()
        except ValueError:
            return utc
        if self.broker_origin_ns is None:
            return f"{utc} UTC"
        return units.instant(epoch_s - self.broker_origin_ns / 1e9)

    def leadership_at(self, partition: Partition, at_s: float) -> Leadership | None:
        """Return the partition's leader and ISR at a time, if known."""
        begun = [span for span in self.timeline.get(partition, ()) if span.from_s <= at_s]
        return begun[-1] if begun else None
