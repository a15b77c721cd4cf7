"""What a run recorded about the user's application, apart from its inputs and outputs."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

from harness.core.app.model import AppSpec
from harness.core.app.traffic import AppProfile
from harness.journals.app import (
    APP_EVENTS,
    OF_STAGE,
    AppAwaited,
    AppBaseline,
    AppCase,
    AppCommits,
    AppCompared,
    AppEvent,
    AppHang,
    AppMeasured,
    AppPending,
    AppProgress,
    AppReady,
    AppSeen,
    BadInputs,
    InputsExpired,
    InstanceChange,
    LanesEnded,
    OutputsRead,
    Unreplicated,
)
from harness.journals.faults import FOR_EVER_NS, RecordedFault

_Event = TypeVar("_Event")

ACTIVE_S = 10.0
"""The program was processing at a time if a new input reached its output this long before."""
_NOT_RECORDED = AppProfile(unseen="the run did not record them")
_SAMPLE_NS = 1_000_000_000


@dataclass(frozen=True, slots=True, kw_only=True)
class AppRecord:
    """The lines of app.jsonl. A single one is None if the run ended before it was written.

    The `stages` of a pipeline each have their own lines, and those of the whole path.
    """

    spec: AppSpec
    changes: Sequence[InstanceChange] = ()
    progress: Sequence[AppProgress] = ()
    commits: Sequence[AppCommits] = ()
    ready: AppReady | None = None
    baseline: AppBaseline | None = None
    hangs: Sequence[AppHang] = ()
    pending: Sequence[AppPending] = ()
    profile: AppProfile = _NOT_RECORDED
    measured: AppMeasured | None = None
    cases: Sequence[AppCase] = ()
    bad_inputs: Sequence[BadInputs] = ()
    expired: Sequence[InputsExpired] = ()
    awaited: AppAwaited | None = None
    read: OutputsRead | None = None
    unreplicated: Unreplicated | None = None
    comparisons: Sequence[AppCompared] = ()
    lanes: LanesEnded | None = None
    stages: Mapping[str, "AppRecord"] = field(default_factory=dict)

    @classmethod
    def of(cls, spec: AppSpec, events: Sequence[AppEvent]) -> "AppRecord":
        def every(kind: type[_Event]) -> list[_Event]:
            return [event for event in events if isinstance(event, kind)]

        def of_stage(name: str) -> list[AppEvent]:
            return [e for e in events if not isinstance(e, OF_STAGE) or e.stage == name]

        return cls(
            stages={s.name: cls.of(s, of_stage(s.name)) for s in spec.programs if spec.stages},
            spec=spec,
            changes=every(InstanceChange),
            progress=every(AppProgress),
            commits=every(AppCommits),
            ready=next(iter(every(AppReady)), None),
            baseline=next(iter(every(AppBaseline)), None),
            hangs=every(AppHang),
            pending=every(AppPending),
            profile=next((seen.profile for seen in reversed(every(AppSeen))), _NOT_RECORDED),
            measured=next(iter(every(AppMeasured)), None),
            cases=every(AppCase),
            bad_inputs=every(BadInputs),
            expired=every(InputsExpired),
            awaited=next(iter(every(AppAwaited)), None),
            read=next(iter(every(OutputsRead)), None),
            unreplicated=next(iter(every(Unreplicated)), None),
            comparisons=every(AppCompared),
            lanes=next(iter(every(LanesEnded)), None),
        )

    @property
    def programs(self) -> list["AppRecord"]:
        return list(self.stages.values()) or [self]

    def of_stage(self, name: str | None) -> "AppRecord":
        """Return the record of a stage, or else the whole."""
        return self.stages.get(name or "", self)

    @property
    def is_read(self) -> bool:
        """Whether every output was read to its end."""
        return self.read is not None and not self.read.problems

    @property
    def crashes(self) -> list[InstanceChange]:
        return [change for change in self.changes if change.crash]

    @property
    def launched_ns(self) -> int:
        """When its first instance was started; 0 if that is not known."""
        return min((change.time_ns for change in self.changes), default=0)

    @property
    def first_case(self) -> AppCase | None:
        """The case that was tried before the program was ready."""
        tried = (case for case in self.cases[:1] if case.faults)
        return next((c for c in tried if self.ready and c.from_ns < self.ready.time_ns), None)

    @property
    def calm_ns(self) -> tuple[int, int]:
        """The time of the baseline. A run of release 1.1.0 was calm after its first case."""
        if self.baseline and self.baseline.from_ns:
            is_last = self.baseline.failure is not None
            return self.baseline.from_ns, FOR_EVER_NS if is_last else self.baseline.time_ns
        if self.first_case is None:
            return 0, 0
        return self.first_case.time_ns, next((c.from_ns for c in self.cases[1:]), FOR_EVER_NS)

    def skipped_by_reader(self, topic: str, partition: int) -> int:
        """Count the committed records of `app_bad_input` in a partition."""
        deleted_ns = max((each.time_ns for each in self.expired), default=0)
        left = (
            e.partitions for e in self.bad_inputs if e.kind != "aborted" and e.time_ns > deleted_ns
        )
        return sum(each.count(partition) for each in left) if topic == self.spec.input else 0

    def deleted_before(self, topic: str, partition: int) -> int:
        """Return the offset up to which the run has deleted a partition."""
        ends = (each.ends.get(partition, 0) for each in self.expired if topic == self.spec.input)
        return max(ends, default=0)

    def deleted_after_commit(self) -> list[tuple[int, int, int]]:
        """Return each partition, start and end of the deleted inputs that did not expire."""
        starts = [{}, *(each.ends for each in self.expired)]
        return [
            (partition, before.get(partition, 0), first)
            for before, each in zip(starts, self.expired, strict=False)
            for partition, first in each.firsts.items()
        ]

    def commits_of(self, topic: str) -> list[AppCommits]:
        return [line for line in self.commits if (line.topic or self.spec.input) == topic]

    def committed(self, topic: str) -> dict[int, tuple[int, str]]:
        """Return by partition the highest final offset of any group, and that group."""
        last = {
            (line.group, partition): offset
            for line in self.commits_of(topic)
            for partition, offset in line.offsets.items()
        }
        by_offset = sorted(last.items(), key=lambda entry: entry[1])
        return {partition: (offset, group) for (group, partition), offset in by_offset}

    def commit_past(self, topic: str, partition: int, offset: int) -> AppCommits | None:
        """Return the first sample in which a group has committed past an offset."""
        return next(
            (c for c in self.commits_of(topic) if c.offsets.get(partition, -1) > offset), None
        )

    def committed_during(self, hang: AppHang) -> bool:
        """Return whether the program committed in the second half of a hang of all its work."""
        from_ns = hang.time_ns - hang.still_s * 1e9 / 2
        is_total = hang.partitions is None and not (hang.left or hang.is_uncommitted)
        return is_total and any(from_ns < line.time_ns < hang.time_ns for line in self.commits)

    def first_change(self, fault: RecordedFault) -> InstanceChange | None:
        """Return what the injection of a fault on the program first did to an instance."""
        end_ns, instances = fault.injected_ns or fault.decided_ns, fault.instances
        own = (change for change in self.changes if change.instance in instances)
        return next((each for each in own if fault.decided_ns <= each.time_ns <= end_ns), None)

    def hit_ns(self, fault: RecordedFault) -> int:
        """Return when a fault took effect. One on the program may wait before and after that."""
        change = self.first_change(fault)
        return change.time_ns if change else fault.injected_ns or fault.decided_ns

    def was_processing(self, fault: RecordedFault) -> bool:
        """Return whether new inputs were reaching the output when a fault began."""
        if self.ready and fault.decided_ns < self.ready.time_ns:
            # Before its first commit, a program's outputs may not be visible yet.
            return any(c.outcome == "reached" and fault.id in c.faults for c in self.cases)
        at_ns = fault.decided_ns
        since_ns = at_ns - round(ACTIVE_S * 1e9)
        counts = [p.arrived for p in self.progress if since_ns <= p.time_ns <= at_ns + _SAMPLE_NS]
        return len(set(counts)) > 1


def read_app(run: Path, spec: AppSpec | None) -> AppRecord | None:
    """Return the record of a run's application, or raise HistoryUnreadable; None without one."""
    return AppRecord.of(spec, APP_EVENTS.read(run)) if spec else None
