"""A user's application that has stopped making progress."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, input_span
from verifiers.facts.causes.time_limits import overdue


@checker(
    "app-stuck",
    severity=Severity.PASSED_OVER,
    skip_if_all_empty=("app_absent", "app_hangs"),
    one="input was not processed, because the program stopped making progress",
    many="inputs were not processed, because the program stopped making progress",
    kind_phrases={
        "hung": (
            "hang: the program stayed up and did no work",
            "hangs: the program stayed up and did no work",
        ),
        "probed": ("hang was ended by a restart", "hangs were ended by a restart"),
        "unconfirmed": (
            "hang was not confirmed by the logs",
            "hangs were not confirmed by the logs",
        ),
        "unfinished": (
            "input was not yet processed when the run ended",
            "inputs were not yet processed when the run ended",
        ),
    },
)
def app_stuck(app_absent: DataFrame, app_hangs: DataFrame) -> DataFrame:
    """Find due inputs that the program has not reached, or that it holds without committing.

    One row per input. The kind is "stalled" if the program made no progress on a healthy cluster
    for `still_s` seconds while new inputs arrived, and otherwise "unfinished". A stalled program
    that keeps committing also has `app-missing`.

    If the program stayed up, and the run restarted it after that time, there is one row of the kind
    "hung" instead, or "probed" with --app-liveness. The same holds if only its commits stopped.
    The kind is "unconfirmed" if the logs show that only the run's own observer had stopped.

    Source: --app-stuck-after in docs/guides/applications.md.
    """
    is_stalled = (F.col("wait") == "stalled") & F.col("is_read")
    is_unreached = F.col("kind").isNull() | (
        is_stalled & (F.col("kind") == "skipped") & ~F.col("is_overtaken")
    )
    # The wait ends as soon as this reaches --app-stuck-after.
    still_s = F.col("still_s").cast("double")
    hung_s = (F.col("until_ns") - F.col("from_ns")) / 1e9
    hung = offences(
        app_hangs,
        time_ns="from_ns",
        span=overdue(
            until_ns=F.col("until_ns"),
            waited_s=hung_s,
            limit_s=hung_s,
            span=input_span(F.col("until_ns"), since_ns=F.col("from_ns")),
        ),
        detail={"still_s": hung_s} | columns("stage", "fault_id", nearest_fault="fault"),
    )
    unreached = offences(
        app_absent.where(is_unreached),
        kind=F.when(is_stalled, "stalled").otherwise("unfinished"),
        span=overdue(
            until_ns=F.col("awaited_ns"),
            waited_s=still_s,
            limit_s=still_s,
            span=input_span(),
        ),
        detail=columns(
            "key",
            "group",
            "still_s",
            "stage",
            "fault_id",
            nearest_fault="fault",
            committed_offset="committed",
        ),
    )
    return unreached.unionByName(hung)
