"""A MirrorMaker that has stopped working."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.facts.causes.time_limits import overdue

_BEFORE_FAILURE_S = 120.0
"""A machine that has lost half of this time explains a failure: Connect's timeouts are 60 s."""


@checker(
    "mirror-stuck",
    severity=Severity.DELAYED,
    skip_if_empty="mirror_stalls",
    one="time MirrorMaker stopped working",
    many="times MirrorMaker stopped working",
    kind_phrases={"task": ("task of MirrorMaker failed", "tasks of MirrorMaker failed")},
)
def mirror_stuck(mirror_stalls: DataFrame) -> DataFrame:
    """Find the waits in which MirrorMaker wrote nothing for two minutes, although it had work.

    One row per wait. The kind is what it did not write: "records" or "checkpoints". A failed
    "task" gets a row too, because Kafka Connect never restarts it.

    Source: docs/guides/mirror.md.
    """
    still_s = F.col("still_ms") / 1000
    waited_s = F.coalesce(still_s, F.lit(_BEFORE_FAILURE_S))
    return offences(
        mirror_stalls,
        span=overdue(until_ns=F.col("time_ns"), waited_s=waited_s, limit_s=waited_s),
        detail={"still_s": still_s, "error": F.col("error")},
    )
