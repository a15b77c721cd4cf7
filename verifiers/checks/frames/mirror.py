"""The frames of a run with MirrorMaker. A topic has its name in the source."""

from verifiers.checks.frame import declare
from verifiers.facts.features.mirror import MIRROR, STALLS_SCHEMA
from verifiers.facts.mirror import copies
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

_TRANSLATION = struct(
    topic=TEXT, partition=INT, group=TEXT, kind=TEXT, upstream=LONG, downstream=LONG
)

declare(
    "mirror_copies",
    "One row per record of the mirror's source or target, with its copies.",
    struct(
        topic=TEXT,
        partition=INT,
        offset=LONG,
        timestamp_ms=LONG,
        written=LONG,
        committed=LONG,
        copies=LONG,
        first_copy=LONG,
        last_copy=LONG,
        is_changed=BOOL,
        first_copied=LONG,
        last_copied=LONG,
        resumes_at=LONG,
        overtaken_by=LONG,
    ),
    feature=MIRROR,
    described_by=copies.copies,
)
declare(
    "mirror_wrong_offsets",
    "One row per wrong translation of an `upstream` offset. `kind` is that of `mirror-offset`, and "
    "a group would first skip the source's offset `skips`.",
    struct(_TRANSLATION, skips=LONG),
    feature=MIRROR,
)
declare(
    "mirror_wrong_checkpoints",
    "One row per checkpoint that is missing, or is below the `previous` one. `kind` is that of "
    "`mirror-checkpoint`.",
    struct(_TRANSLATION, previous=LONG),
    feature=MIRROR,
)
declare(
    "mirror_stalls",
    "One row per wait in which MirrorMaker wrote nothing of a `kind`, until `time_ns`, and "
    "per task that has failed with an `error`.",
    STALLS_SCHEMA,
    feature=MIRROR,
)
