"""The kinds and details that the checkers of compacted replicas share."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import offences
from verifiers.checks.details import columns
from verifiers.facts.causes.matching import MARKER_NS, explaining, with_windows, written
from verifiers.oracle.causes import Cause


def replica_offences(
    rows: DataFrame,
    cause_windows: DataFrame,
    span: Column,
    *details: str,
    **given: Column | str,
) -> DataFrame:
    """Return `offences` whose kind says how far they have spread, by `brokers` and `in_sync`.

    - read: only a consumer saw it.
    - every-replica: all in-sync replicas agree, as they do after a loss.
    - after-outage: they disagree, and one of the affected replicas was out of the ISR for
      `delete.retention.ms` when the tombstone or marker was written. `absence` names that time.
    - some-replicas: they disagree otherwise.
    """
    absence = explaining(
        [Cause.LONG_ABSENCE], span, where=lambda each: F.array_contains("brokers", each["broker"])
    )
    is_on_some = F.size("brokers").between(1, F.size("in_sync") - 1)
    kind = (
        F.when(F.col("absence").isNotNull(), "after-outage")
        .when(is_on_some, "some-replicas")
        .when(F.size("brokers") == 0, "read")
        .otherwise("every-replica")
    )
    return offences(
        with_windows(rows, cause_windows).withColumn(
            "absence", F.when(is_on_some, absence["text"])
        ),
        kind=kind,
        span=span,
        detail=replica_details(*details, "absence"),
        **given,
    )


def key_span() -> Column:
    """Return the span of a `wrong_keys` row, up to the key's last unacknowledged send."""
    doubtful_ns = F.col("unacknowledged_ns")
    later_ns = F.when(doubtful_ns > F.col("invoke_ns"), doubtful_ns + MARKER_NS)
    return written("invoke_ns", F.greatest("complete_ns", later_ns))


def replica_details(*names: str) -> dict[str, Column]:
    """Return the affected brokers and the named columns."""
    brokers = F.nullif(F.array_join(F.col("brokers").cast("array<string>"), ","), F.lit(""))
    return {"brokers": brokers, **columns(*names)}
