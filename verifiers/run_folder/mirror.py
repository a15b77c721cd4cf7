"""What a run recorded about its mirror, apart from the two clusters' logs."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.core.mirror import MirrorSpec
from harness.journals.mirror import (
    MIRROR_EVENTS,
    CheckpointDue,
    MirrorRead,
    MirrorStuck,
    TaskFailed,
)


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorRecord:
    """The lines of mirror.jsonl. `read` is None unless history/mirror is complete."""

    spec: MirrorSpec
    stuck: Sequence[MirrorStuck]
    due: Sequence[CheckpointDue]
    failed_tasks: Sequence[TaskFailed]
    read: MirrorRead | None


def read_mirror(run: Path, spec: MirrorSpec | None) -> MirrorRecord | None:
    """Return the record, or raise HistoryUnreadable; None without a mirror."""
    if spec is None:
        return None
    events = MIRROR_EVENTS.read(run)
    return MirrorRecord(
        spec=spec,
        stuck=[each for each in events if isinstance(each, MirrorStuck)],
        due=[each for each in events if isinstance(each, CheckpointDue)],
        failed_tasks=[each for each in events if isinstance(each, TaskFailed)],
        read=next((each for each in events if isinstance(each, MirrorRead)), None),
    )
