"""When a broker may consider a time limit to have passed, if faults shifted clocks."""

from pyspark.sql import Column
from pyspark.sql import functions as F


def expiry_ns(since_ns: Column, limit_ns: Column) -> Column:
    """Return the earliest time at which a record that was sent at `since_ns` can look that old.

    Needs the array column `shifts`, with the `from_ns`, `to_ns` and `by_ns` of each shift. A clock
    that is ahead makes a record older while it is. One that is behind may give the record, or the
    cleaner's mark on it, too early a timestamp, which counts once the clock is right again.
    """
    due_ns = since_ns + limit_ns
    lasting = F.filter("shifts", lambda shift: since_ns <= shift["to_ns"])
    behind_ns = F.coalesce(
        F.array_max(F.transform(lasting, lambda shift: F.greatest(-shift["by_ns"], F.lit(0)))),
        F.lit(0),
    )

    def during(shift: Column) -> Column:
        is_ahead = shift["by_ns"] > 0
        ahead_ns = F.greatest(shift["from_ns"], due_ns - shift["by_ns"] - behind_ns)
        return F.when(is_ahead, F.when(ahead_ns <= shift["to_ns"], ahead_ns)).otherwise(
            F.greatest(shift["from_ns"], due_ns + shift["by_ns"])
        )

    return F.greatest(since_ns, F.least(due_ns, F.array_min(F.transform(lasting, during))))
