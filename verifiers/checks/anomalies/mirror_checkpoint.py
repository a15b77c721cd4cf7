"""Checkpoints of MirrorMaker that are missing, or that go back."""

from pyspark.sql import DataFrame

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns

_NONE = "offset of a group got no checkpoint", "offsets of groups got no checkpoint"
_UNSYNCED = "checkpoint was not synced to its group", "checkpoints were not synced to their groups"
_BACK = "checkpoint went back", "checkpoints went back"


@checker(
    "mirror-checkpoint",
    severity=Severity.PASSED_OVER,
    one="checkpoint is missing or went back",
    many="checkpoints are missing or went back",
    kind_phrases={
        **dict.fromkeys(("missing", "lagging", "stale", "forgotten", "rewound"), _NONE),
        "unsynced": _UNSYNCED,
        "backward": _BACK,
    },
)
def mirror_checkpoint(mirror_wrong_checkpoints: DataFrame) -> DataFrame:
    """Find a group's offsets that get no checkpoint, and checkpoints below their predecessor.

    One row for each, at the group's offset in the source. Kinds:

    - missing: without any fault, the offset got none in several rounds, although an offset sync at
      or before it exists.
    - lagging: the same, for a group that is behind the latest sync.
    - stale: the same, for a group whose `previous` checkpoint precedes the oldest usable sync.
    - forgotten: any of these before release 3.7.1, for a record that was copied before the task
      last started.
    - rewound: the group has none, and is behind the records that MirrorMaker has copied again.
    - unsynced: the group has a checkpoint, but the group sync gave it no offset on the target.
    - backward: the checkpoint is lower than the one before, although the group's offset is not.

    Source: KIP-382; the Javadoc of OffsetSyncStore and MirrorCheckpointTask.
    """
    return offences(
        mirror_wrong_checkpoints,
        offset="upstream",
        detail=columns("group", "previous", target_offset="downstream"),
    )
