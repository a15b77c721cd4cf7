"""Rows in which the result of a user's application differs from the expected one."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from harness.core.app.queries import RESULT
from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, input_span
from verifiers.facts.causes.time_limits import overdue


@checker(
    RESULT,
    severity=Severity.LOST,
    skip_if_empty="app_wrong_rows",
    one="difference from the expected result",
    many="differences from the expected result",
    kind_phrases={
        "repeated": ("expected row was repeated", "expected rows were repeated"),
        "unconfirmed": (
            "difference may come from inputs with an unknown outcome",
            "differences may come from inputs with an unknown outcome",
        ),
        "rounding": (
            "row differs by no more than the rounding of 32-bit floats",
            "rows differ by no more than the rounding of 32-bit floats",
        ),
        "unfinished": ("difference may have been a delay", "differences may have been delays"),
    },
)
def app_result(app_wrong_rows: DataFrame) -> DataFrame:
    """Find the rows in which `--app-actual` differs from `--app-expect`, or `--app-where` fails.

    One row per difference, at the first comparison that has it. A sum that goes further wrong in
    a later case has another one. The first matching kind applies:

    - unconfirmed: inputs that the feed has not confirmed would change the expected row.
    - repeated: an expected row is there too often.
    - rounding: the actual fraction fits in 32 bits, and is within 0.0015 % of the expected one.
    - unfinished: it did not last for --app-stuck-after.
    - unreadable: an output record is broken, or has other types than in the baseline.
    - too-high, too-low, different: an aggregate or a fraction has another value.
    - missing, unexpected: only one of the results has the row.

    Source: docs/guides/results.md.
    """
    time_ns, limit_s = F.col("time_ns"), F.col("limit_s")
    return offences(
        app_wrong_rows,
        span=overdue(
            until_ns=F.when(F.col("has_lasted"), time_ns),
            waited_s=limit_s,
            limit_s=limit_s,
            span=input_span(time_ns, since_ns=F.col("since_ns")),
        ),
        detail=columns("row", "expected", "actual", "difference", "fault_id")
        | columns(nearest_fault="fault"),
    )
