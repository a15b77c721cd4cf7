"""app.jsonl: the instances, progress and committed offsets of a user's application.

In a pipeline, an event that concerns one stage has its name in `stage`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal, get_args

from harness.core.app.needs import Facts, Need
from harness.core.app.outputs import OutputRule
from harness.core.app.traffic import AppProfile
from harness.journals.files import LinesFile
from harness.journals.records import optional
from harness.journals.run_dir import read_lines

Outcome = Literal["caught-up", "quiet", "stalled", "unfinished"]
"""How the wait for the program's last outputs ended.

- caught-up: every due input had arrived, as far as the guarantee requires.
- quiet: the program had worked past some inputs, and they did not arrive within the time limit.
- stalled: it did not reach some due inputs, and made no progress on a healthy cluster.
- unfinished: it was still making progress, the cluster was unhealthy, or the run was stopped.
"""

CaseOutcome = Literal[
    "reached", "not reached", "not tried", "not applicable", "left out", "in lane"
]
IN_LANE: CaseOutcome = "in lane"
"""The evidence of the case is in the run of its lane."""
LANES = "lanes"
"""The folder of a run that has the run folders of its lanes, named by their numbers."""
STOPPED = "the run was stopped"
"""The reason of a case that an interrupt cut short or prevented."""
SHORTCUTS = FAILED_BASELINE, FAIL_FAST = "the baseline failed", "--fail-fast"
"""The reasons of a case that was not tried, because the run had found a violation."""


@dataclass(frozen=True, slots=True, kw_only=True)
class InstanceChange:
    """`is_expected` means that the harness caused the exit. 128 + n is the exit of signal n.

    `crash` is the signal or the line that shows that an unexpected exit was a crash.
    """

    event: Literal["started", "exited", "paused", "resumed"]
    time_ns: int
    instance: int
    exit_code: int | None = optional()
    is_expected: bool | None = optional()
    crash: str | None = optional()
    stage: str | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class AppReady:
    """The program has begun to work. It may have begun after the inputs that were sent earlier."""

    event: Literal["ready"] = "ready"
    time_ns: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AppBaseline:
    """The baseline: no fault disturbed the inputs that were sent from `from_ns` to `until_ns`.

    The run waits for the outputs of the `rule`. Release 1.0.0 did not write this event. It waited
    for any one output, and stopped the load before it waited for overtaken inputs.

    Attributes:
        from_ns: None in release 1.1.0, whose sample began at `ready`, and may include a kill. That
            release also did not record when rows vanished from the dump.
        failure: the anomaly that the baseline showed. No fault is injected after it.
    """

    event: Literal["baseline"] = "baseline"
    time_ns: int
    from_ns: int | None = optional()
    until_ns: int
    rule: OutputRule
    failure: str | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class AppHang:
    """The program stayed up and did no work for `still_s`, so the run kills and restarts it now.

    `partitions` names the inputs and outputs that stood still, if others did not. It is empty if
    only some keys did. With `is_uncommitted`, it wrote outputs for them, but committed no offset.
    `left` is a group that one instance had left, while the others did its work. `ends` has the last
    stable offsets of the output topics by partition, up to which the run's observer had read them.
    """

    event: Literal["hang"] = "hang"
    time_ns: int
    still_s: float
    partitions: tuple[str, ...] | None = optional()
    is_uncommitted: bool | None = optional()
    left: str | None = optional()
    ends: Mapping[str, Mapping[int, int]] | None = optional()
    stage: str | None = optional()

    def __str__(self) -> str:
        if self.left:
            return f"no work in one of its instances for {self.still_s:.0f} s"
        names = self.partitions
        where = "" if names is None else f" on {', '.join(names) or 'some keys'}"
        return f"no {'commit' if self.is_uncommitted else 'work'}{where} for {self.still_s:.0f} s"


@dataclass(frozen=True, slots=True, kw_only=True)
class AppProgress:
    """The numbers of acknowledged inputs that have `arrived` at the output, or are `waiting`."""

    event: Literal["progress"] = "progress"
    time_ns: int
    arrived: int
    waiting: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AppCommits:
    """A group's committed offsets by partition, written when they change.

    `topic` is None for the first input.
    """

    event: Literal["committed"] = "committed"
    time_ns: int
    group: str
    offsets: Mapping[int, int]
    topic: str | None = optional()
    stage: str | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class AppAwaited:
    """The end of the wait for the last outputs.

    Attributes:
        due_ns: a time after the last heal. The inputs that were acknowledged until then are due.
        still_s: how long the program had made no progress.
    """

    event: Literal["awaited"] = "awaited"
    time_ns: int
    due_ns: int
    outcome: Outcome
    still_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class AppPending:
    """The inputs that are in another topic, where no group has committed past them."""

    event: Literal["pending"] = "pending"
    time_ns: int
    topic: str
    values: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class AppSeen:
    """The program's settings, written before the faults and again after them."""

    event: Literal["seen"] = "seen"
    time_ns: int
    profile: AppProfile
    stage: str | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class AppMeasured:
    """Without a fault, the program has committed each partition every `commit_s`, if regularly."""

    event: Literal["measured"] = "measured"
    time_ns: int
    commit_s: float | None = optional()
    stage: str | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientReplaced:
    """An observer or producer of the run had stopped. Another process continues its history."""

    event: Literal["replaced"] = "replaced"
    time_ns: int
    process: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AppCase:
    """A case of the checklist has ended.

    Attributes:
        faults: the ids of its faults, including those of missed attempts.
        from_ns: the program had reached every earlier input before the first of them.
        suspected: the violations that the run itself had seen by then, by anomaly.
        need: what must have happened in each of its `parts`.
        observed: what the run has seen of that in each attempt, by the id of its fault.
        is_imitated: the gateway has imitated its fault on the brokers.
        lane: the lane that has tried it. Unless the outcome is "in lane", the run tried it too.
        stage: None for a case that is tried once for all stages.
    """

    event: Literal["case"] = "case"
    time_ns: int
    name: str
    what: str
    outcome: CaseOutcome
    reason: str
    faults: tuple[str, ...]
    from_ns: int
    suspected: Mapping[str, int] | None = optional()
    need: Need | None = optional()
    parts: tuple[str, ...] | None = optional()
    observed: Mapping[str, Facts] | None = optional()
    is_imitated: bool | None = optional()
    lane: int | None = optional()
    stage: str | None = optional()

    @property
    def label(self) -> str:
        return case_label(self.name, self.stage)


@dataclass(frozen=True, slots=True, kw_only=True)
class LanesEnded:
    """`count` lanes have run. If one has seen signs of a `collision`, none of them counts."""

    event: Literal["lanes"] = "lanes"
    time_ns: int
    count: int
    collision: str = ""

    def __str__(self) -> str:
        return (
            "The lanes did not pass their baseline, so the cases run one after another: "
            f"{self.collision.rstrip('.')}. If the program works alone, its copies collide on a "
            "port or a folder. Choose ports by APP_LANE and APP_INSTANCE, and keep files in "
            "APP_STATE_DIR."
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class MembersRemoved:
    """The run has removed members from their group, after their instance exited or in a case."""

    event: Literal["removed"] = "removed"
    time_ns: int
    group: str
    members: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class BadInputs:
    """Each of these partitions of the input topic has got one record of `app_bad_input`.

    The kind "marker" names no partition: those of every input may have got transaction markers.
    """

    event: Literal["bad-inputs"] = "bad-inputs"
    time_ns: int
    kind: str
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class InputsExpired:
    """The run deletes the first input before the offsets `ends`, by partition.

    The program had committed the offsets `firsts`, so the records from there on have expired.
    """

    event: Literal["expired"] = "expired"
    time_ns: int
    firsts: Mapping[int, int]
    ends: Mapping[int, int]


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputsRead:
    """The final read of the outputs. `problems` is empty if each was read to its end."""

    event: Literal["read"] = "read"
    time_ns: int
    problems: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Unreplicated:
    """The `topics` with one replica, and those that had one until the run `replaced` them."""

    event: Literal["unreplicated"] = "unreplicated"
    time_ns: int
    topics: tuple[str, ...]
    replaced: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class TableCut:
    """The `rows` of a file in history/tables that one comparison reads, and their columns.

    Attributes:
        ends: by partition, the offset after the last row. Each dump has a partition of its own, and
            so has each state of the feed or the endpoint.
        starts: by partition, the offset of the first row, if the program skipped earlier ones.
        unknown: how many more rows are inputs of a feed that it has not confirmed.
        key, window, value, fields, without_fields: as in `harness.app_records.columns.Columns`.
            Release 1.2.0 did not write the last.
    """

    rows: int
    unknown: int = 0
    ends: Mapping[int, int]
    key: str
    window: str
    value: str
    fields: Mapping[str, Any]
    without_fields: int | None = optional()
    starts: Mapping[int, int] | None = optional()


@dataclass(frozen=True, slots=True, kw_only=True)
class AppCompared:
    """With the input paused, the run has waited for the right result. The first is the baseline.

    Attributes:
        closing_ms: the event time of the inputs that have closed the windows.
        still_s: for how long the differences had stayed the same, on a healthy cluster.
        problems: why the `tables` are incomplete, or the program may not have caught up.
        is_of_start: it repeats the baseline, with the inputs that the program skipped at its start.
        early_ends: in a baseline that failed, where the inputs that it may have skipped end.
    """

    event: Literal["compared"] = "compared"
    time_ns: int
    tables: Mapping[str, TableCut]
    closing_ms: int | None = optional()
    still_s: float = 0.0
    problems: tuple[str, ...] = ()
    is_of_start: bool | None = optional()
    early_ends: Mapping[str, Mapping[int, int]] | None = optional()

    def from_on(self, starts: Mapping[str, Mapping[int, int]]) -> "AppCompared":
        """Return the comparison without the rows below these offsets, by table and partition."""
        cuts = {name: replace(cut, starts=starts.get(name)) for name, cut in self.tables.items()}
        return replace(self, tables=cuts)


AppEvent = (
    InstanceChange
    | AppReady
    | AppBaseline
    | AppHang
    | AppProgress
    | AppCommits
    | AppAwaited
    | AppPending
    | AppSeen
    | AppMeasured
    | ClientReplaced
    | AppCase
    | LanesEnded
    | MembersRemoved
    | BadInputs
    | InputsExpired
    | OutputsRead
    | Unreplicated
    | AppCompared
)

OF_STAGE = (InstanceChange, AppHang, AppCommits, AppSeen, AppMeasured)
"""The events that each stage has of its own."""

APP_EVENTS = LinesFile[AppEvent](
    "app.jsonl",
    "an event of the application",
    get_args(AppEvent),
    tag="event",
)


def lane_folders(run: Path) -> dict[int, Path]:
    """Return the folders of the lanes whose evidence a run's verdict needs, by number."""
    lines = (line for line in read_lines(run / APP_EVENTS.name) if line.get("event") == "case")
    numbers = {line["lane"] for line in lines if isinstance(line.get("lane"), int)}
    return {number: run / LANES / str(number) for number in sorted(numbers)}


def case_label(name: str, stage: str | None) -> str:
    return f"{stage}/{name}" if stage else name


def program_folder(stage: str | None) -> Path:
    """Return the folder of a run that has the logs of a program."""
    return Path("app", stage or "")


def stacks_name(hang: int) -> str:
    """Return the file in a `program_folder` that may have the stacks of a hang, counted from 1."""
    return f"hang-{hang}.stacks"
