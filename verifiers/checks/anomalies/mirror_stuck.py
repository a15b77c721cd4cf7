"""A MirrorMaker that has stopped working."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.facts.causes.time_limits import overdue


@checker(
    "mirror-stuck",
    severity=Severity.DELAYED,
    skip_if_empty="mirror_stalls",
    one="time MirrorMaker stopped working",
    many="times MirrorMaker stopped working",
)
def mirror_stuck(mirror_stalls: DataFrame) -> DataFrame:
    """Find the waits in which MirrorMaker wrote nothing for two minutes, although it had work.

    One row per wait. The kind is what it did not write: "records" or "checkpoints".

    Source: docs/guides/mirror.md.
    """
    still_s = F.col("still_ms") / 1000
    return offences(
        mirror_stalls,
        span=overdue(until_ns=F.col("time_ns"), waited_s=still_s, limit_s=still_s),
        detail={"still_s": still_s},
    )
