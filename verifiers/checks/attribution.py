"""Names the recorded event that explains each violation, if its contract needs one to permit it."""

from collections.abc import Collection, Iterator, Mapping

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F
from pyspark.sql.types import MapType

from harness.journals.verdict import CAUSE_CODE
from verifiers.checks.checker import CHECKERS
from verifiers.facts.causes.matching import (
    SPAN,
    affects,
    best,
    cause_details,
    cover,
    meets,
    with_windows,
)
from verifiers.facts.causes.time_limits import with_machine_delay
from verifiers.oracle.causes import Effect
from verifiers.oracle.circumstances import Circumstances
from verifiers.run_folder.shared_job import JobRun, number_by_process, number_column
from verifiers.spark.arrow import frame_of
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

_NEEDS_SCHEMA = struct(
    of_run=INT,
    of_anomaly=TEXT,
    of_kind=TEXT,
    prefix=TEXT,
    needs=MapType(TEXT, struct(rank=INT, within_ns=LONG, is_lasting=BOOL)),
)
"""By run, anomaly and kind: the causes that permit it, with the position of their rule."""
_JUMPS = ("poll-skip", "nonmonotonic-poll")


def attributed(
    found: DataFrame,
    anomalies: Collection[str],
    cause_windows: DataFrame,
    circumstances: Mapping[JobRun, Circumstances],
) -> DataFrame:
    """Add `cause` and `cause_code` to the detail of violations, unless their checker has done so.

    `found` has the violations of these anomalies, with the names of the shared job and their SPAN.
    """
    needs = [row for member, at in circumstances.items() for row in _needs(member, at, anomalies)]
    if not needs:
        return found.drop(SPAN)
    members = list(circumstances)
    is_own = (
        (F.col("of_run") == F.coalesce(number_column("topic", members), number_by_process(members)))
        & (F.col("of_anomaly") == F.col("anomaly"))
        & F.col("of_kind").eqNullSafe(F.col("kind"))
        & ~F.map_contains_key("detail", CAUSE_CODE)
    )
    rows = found.join(
        F.broadcast(frame_of(found.sparkSession, needs, _NEEDS_SCHEMA)), is_own, "left"
    )
    # Without a rule that needs an event, the prefix is null, and no windows are joined.
    topic = F.when(F.col("prefix").isNotNull(), F.coalesce("topic", "prefix"))
    event = best(F.filter("windows", _explains), rank=lambda window: _need(window)["rank"])
    details = cause_details(F.col("event"))
    facts = [part for name, fact in details.items() for part in (F.lit(name), fact)]
    named = F.map_filter(F.create_map(*facts), lambda _, fact: fact.isNotNull())
    others = F.map_filter("detail", lambda name, _: ~F.map_contains_key("named", name))
    return (
        with_windows(with_machine_delay(rows, cause_windows), cause_windows, topic)
        .withColumns(
            {"is_covered": _is_covered(F.lit(True)), "may_be_covered": _is_covered(F.lit(False))}
        )
        .withColumn("event", F.coalesce(event, "machine_delay"))
        .withColumn("named", named)
        .withColumn("detail", F.map_concat(others, "named"))
        .select(*(name for name in found.columns if name != SPAN))
    )


def _needs(
    member: JobRun, at: Circumstances, anomalies: Collection[str]
) -> Iterator[tuple[object, ...]]:
    for anomaly in anomalies:
        rules = CHECKERS[anomaly].chapter
        for kind in (None, *rules.kinds):
            needs: dict[str, dict[str, int | None]] = {}
            for rank, rule in enumerate(rules.needing_events(kind, at)):
                within_ns = None if rule.within_s is None else round(rule.within_s * 1e9)
                for cause in rule.after:
                    need = {"rank": rank, "within_ns": within_ns, "is_lasting": rule.is_lasting}
                    needs.setdefault(cause.value, need)
            if needs:
                yield member.number, anomaly, kind, member.named(""), list(needs.items())


def _need(window: Column) -> Column:
    return F.try_element_at("needs", window["cause"])


def _is_covered(needs_certainty: Column) -> Column:
    def counts(window: Column) -> Column:
        is_own = _need(window)["is_lasting"] & affects("process")(window)
        return is_own & (window["is_certain"] | ~needs_certainty)

    lasted = F.col(SPAN)["lasted"]
    is_covered = cover(F.filter("windows", counts), lasted["from_ns"], lasted["to_ns"])
    return lasted["from_ns"].isNotNull() & is_covered


def _explains(window: Column) -> Column:
    end_ns = F.coalesce(window["settled_ns"] + _need(window)["within_ns"], window["to_ns"])
    node, log, effect = (F.try_element_at("detail", F.lit(k)) for k in ("node", "log", "effect"))
    is_covered = F.when(window["is_certain"], F.col("is_covered")).otherwise(
        F.col("may_be_covered")
    )
    return (
        _need(window).isNotNull()
        & (~_need(window)["is_lasting"] | is_covered)
        & meets(window, F.col(SPAN), end_ns)
        & affects("process")(window)
        & (window["node"].isNull() | window["node"].cast("string").eqNullSafe(node))
        & F.coalesce(window["log"] == log, F.lit(True))
        & (window["effect"].isNull() | window["effect"].eqNullSafe(effect))
        & F.coalesce(F.col("offset") >= window["lowest_offset"], F.lit(True))
        & F.coalesce(F.col("offset") < window["end_offset"], F.lit(True))
        & (~F.col("anomaly").isin(*_JUMPS) | _can_move_position(window, effect))
    )


def _can_move_position(window: Column, effect: Column) -> Column:
    """Return whether a truncation can have caused a jump between two polls.

    The consumer may have fetched far ahead of the earlier record, which can therefore be intact.
    """
    is_reset = effect.eqNullSafe(Effect.OFFSET_RESET.value) | (F.col("offset") == 0)
    is_to_intact_log = ~is_reset & (F.col("offset") < window["kept_below"])
    # The span has a start only if the final log has the earlier record.
    after_offset = F.try_element_at("detail", F.lit("after_offset")).try_cast("long")
    has_got_over = (after_offset >= window["new_from"]) & (
        F.col(SPAN)["since_ns"] > window["to_ns"]
    )
    return ~F.coalesce(is_to_intact_log | has_got_over, F.lit(False))
