"""mirror.jsonl: what a run has done with MirrorMaker, and what it has waited for.

A topic has its name in the source. Times in `_ms` are on the wall clock, like those of records.
"""

from dataclasses import dataclass
from typing import Literal, get_args

from harness.journals.app import InstanceChange
from harness.journals.files import LinesFile


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorStuck:
    """MirrorMaker wrote no `lacking` for `still_s`, although the source had new ones for it."""

    event: Literal["stuck"] = "stuck"
    time_ns: int
    lacking: Literal["records", "checkpoints"]
    topic: str
    still_s: float


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskFailed:
    """Kafka Connect never restarts a failed task, so the run has restarted MirrorMaker."""

    event: Literal["task-failed"] = "task-failed"
    time_ns: int
    error: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckpointDue:
    """A group has had an offset `since_ms`, for several rounds of checkpoints without a fault.

    If it `precedes_start`, its record may have been copied before the tasks last started.
    """

    event: Literal["checkpoint-due"] = "checkpoint-due"
    time_ns: int
    since_ms: int
    group: str
    topic: str
    partition: int
    offset: int
    precedes_start: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class MirroredPartition:
    """The offsets from `start` to `end` are in the target. If it `is_due`, all had been copied."""

    topic: str
    partition: int
    start: int
    end: int
    is_due: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorRead:
    """The source was lost at `disaster_ms`, and both clusters were read into history/mirror."""

    event: Literal["read"] = "read"
    time_ns: int
    disaster_ms: int
    partitions: tuple[MirroredPartition, ...]


MirrorEvent = InstanceChange | MirrorStuck | TaskFailed | CheckpointDue | MirrorRead

MIRROR_EVENTS = LinesFile[MirrorEvent](
    "mirror.jsonl", "an event of the mirror", get_args(MirrorEvent), tag="event"
)
