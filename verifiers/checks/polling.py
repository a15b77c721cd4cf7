"""Finds the jumps in a consumer's position that no seek, assignment or rebalance explains."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.checks.details import columns
from verifiers.facts.causes.matching import seen, written
from verifiers.facts.history.consumption import last_rebalance, with_rebalances
from verifiers.facts.history.recorded import History, is_among, with_ends
from verifiers.facts.history.removals import in_topics
from verifiers.facts.scanning.block_digests import BLOCK_BITS
from verifiers.oracle.causes import Effect
from verifiers.spark.columns import BOOL, INT, LONG, TEXT, struct

TURNS_SCHEMA = struct(
    process=INT,
    topic=TEXT,
    partition=INT,
    op=LONG,
    offset=LONG,
    value=LONG,
    time_ns=LONG,
    prev_op=LONG,
    prev_offset=LONG,
    prev_value=LONG,
    prev_ns=LONG,
    mode=TEXT,
    internal=BOOL,
    due=LONG,
    skipped=LONG,
    kind=TEXT,
    is_kept=BOOL,
)
"""The schema of `poll_jumps`."""
JUMPS_SCHEMA = struct(TURNS_SCHEMA, reset_to=LONG)

RESETS = ("start", "assign", "subscribe", "seek", "crash")
"""Events after which a consumer may resume at any offset, or at the offset that a seek names."""


def jumps(turns: DataFrame, values: DataFrame, history: History) -> DataFrame:
    """Return the `turns` that no assignment or rebalance explains.

    Added columns:

    - due: the expected offset, which is the target of the last seek between the two records, or
      else the offset after the earlier record.
    - kind: "lost" if the final read lacks either record at its offset, or did not reach it.
    - is_kept: a member of a group is known to have kept the partition between the two records, or
      a consumer that uses assign was reset from a position that the final log has.
    - reset_to: if `is_kept`, the target of the consumer's offset reset: that of its seek, or 0 for
      the start of the log. Null for a member that resets to the end.
    """
    placed, events = _with_final_position(turns, values), history.events
    within = _without_rebalance(placed.where("internal"), events)
    between = _without_reset(placed.where(~F.col("internal")), events)
    added = {"due": F.col("prev_offset") + 1, "is_kept": F.lit(False)}
    added["reset_to"] = F.lit(None).cast("long")
    between = _with_needless_resets(_with_kept(between, history), history)
    return between.unionByName(within.withColumns(added))


def may_be_reset(jumps: DataFrame, history: History) -> DataFrame:
    """Add `may_be_reset`: the jump went forward from an offset that was deleted during the run.

    Any offset may have been if the partition had no final read, or if that read did not get its
    log start offset, and left `low` at -1.
    """
    low = F.coalesce("low", F.lit(-1))
    is_below = (low < 0) | (F.col("due") < low)
    is_deleted = in_topics(history.removals.expiring) & is_below
    is_reset = F.coalesce(is_deleted & (F.col("offset") > F.col("due")), F.lit(False))
    placed = with_ends(jumps, history.ends, jumps["partition"])
    return placed.select(*jumps.columns, is_reset.alias("may_be_reset"))


def unexplained_jumps(jumps: DataFrame, log: DataFrame) -> DataFrame:
    """Return the `jumps` that went backwards or skipped known records.

    The added column `skipped` is the number of known records from `due` up to the later record.
    Only the final log counts if it has both records where they were read. `reset_to` stays
    only if the later record is the first known one from there.
    """
    back = jumps.where(F.col("offset") < F.col("due")).withColumn("skipped", F.lit(0).cast("long"))
    forward = _skipping_records(jumps.where(F.col("offset") > F.col("due")), log)
    rows, key = back.unionByName(forward), ["process", "topic", "partition", "op", "offset"]
    from_target = jumps.where(F.col("offset") > F.col("reset_to")).withColumn(
        "due", F.col("reset_to")
    )
    beyond = _skipping_records(from_target, log).groupBy(*key).agg(F.lit(True).alias("is_beyond"))
    is_reached = F.col("is_beyond").isNull() & (F.col("offset") >= F.col("reset_to"))
    return (
        rows.join(beyond, key, "left")
        .withColumn("reset_to", F.when(is_reached, F.col("reset_to")))
        .select(*(name for name in rows.columns if name != "lasting"))
    )


def _with_final_position(turns: DataFrame, values: DataFrame) -> DataFrame:
    """Add `kind`, and `lasting`: whether the final log has both records where they were read."""
    for prefix in ("", "prev_"):
        here = values.select(
            *("topic", F.col("value").alias(f"{prefix}value"), F.lit(True).alias("is_suspicious")),
            *("deleted", "final_first", "final_last"),
        )
        is_found = F.col(f"{prefix}offset").between(F.col("final_first"), F.col("final_last"))
        in_order = F.col("is_suspicious").isNull() & F.col(f"{prefix}value").isNotNull()
        lasts = F.coalesce(is_found, in_order)
        turns = turns.join(here, ["topic", f"{prefix}value"], "left").select(
            *turns.columns,
            lasts.alias(f"{prefix}lasts"),
            (F.coalesce(~F.col("deleted"), F.lit(False)) & ~lasts).alias(f"{prefix}gone"),
        )
    return turns.withColumns(
        {
            "lasting": F.col("lasts") & F.col("prev_lasts"),
            "kind": F.when(F.col("gone") | F.col("prev_gone"), "lost"),
        }
    ).drop("lasts", "prev_lasts", "gone", "prev_gone")


def _without_reset(turns: DataFrame, events: DataFrame) -> DataFrame:
    """Return the jumps with no reset of that partition between the two records.

    Add `due`, and `is_forced`: each of the seeks between them followed an error of the library.
    """
    resets = events.where(F.col("f").isin(*RESETS)).select(
        F.col("process").alias("reset_process"),
        F.col("topic").alias("reset_topic"),
        F.col("partition").alias("reset_partition"),
        F.col("time_ns").alias("reset_ns"),
        F.when(F.col("f") == "seek", F.col("offset")).alias("sought"),
        F.col("detail").eqNullSafe("reset").alias("is_forced"),
    )
    between = (
        (turns["process"] == F.col("reset_process"))
        & F.col("reset_ns").between(turns["prev_ns"], turns["time_ns"])
        & (F.col("reset_topic").isNull() | (F.col("reset_topic") == turns["topic"]))
        & (F.col("reset_partition").isNull() | (F.col("reset_partition") == turns["partition"]))
    )
    anywhere, somewhere = F.col("sought").isNull(), F.col("sought").isNotNull()
    unexcused = turns.join(resets.where(anywhere), between, "left_anti")
    last = F.max_by("sought", "reset_ns")
    return (
        unexcused.join(resets.where(somewhere), between, "left")
        .groupBy(*turns.columns)
        .agg(
            F.coalesce(last, F.col("prev_offset") + 1).alias("due"),
            F.bool_and("is_forced").alias("is_forced"),
        )
    )


def _with_needless_resets(turns: DataFrame, history: History) -> DataFrame:
    """Ignore the seeks after a library has reported a position as invalid that the log has."""
    is_valid = F.col("lasting") & ~in_topics(history.removals.topics)
    is_forced = F.col("is_forced") & (F.col("mode") == "assign")
    is_needless = F.coalesce(is_forced & is_valid, F.lit(False))
    from_start = F.col("is_kept") & ~is_among("process", history.resetting_to_end)
    return turns.withColumns(
        {
            "reset_to": F.when(is_needless, F.col("due")).when(from_start, 0),
            "due": F.when(is_needless, F.col("prev_offset") + 1).otherwise(F.col("due")),
            "is_kept": F.col("is_kept") | is_needless,
        }
    ).drop("is_forced")


def _with_kept(turns: DataFrame, history: History) -> DataFrame:
    """Add `is_kept`: the last rebalance before the later record assigned it the partition earlier.

    A poll during which a rebalance happened may still return records of the old assignment.
    """
    if not history.notified:
        return turns.withColumn("is_kept", F.lit(False))
    last = last_rebalance("time_ns")
    is_earlier = (last["op"] < F.col("prev_op")) & (last["time_ns"] < F.col("prev_ns"))
    is_told = is_among("process", history.notified)
    is_kept = F.coalesce(is_told & last["is_assigned"] & is_earlier, F.lit(False))
    return with_rebalances(turns, history.events).select(*turns.columns, is_kept.alias("is_kept"))


def _without_rebalance(turns: DataFrame, events: DataFrame) -> DataFrame:
    """Return the jumps within polls during which no partition was assigned, revoked or lost."""
    moved = events.where((F.col("f") == "rebalance") & F.col("op").isNotNull())
    return turns.join(moved.select("process", "op").distinct(), ["process", "op"], "left_anti")


def _skipping_records(turns: DataFrame, log: DataFrame) -> DataFrame:
    """Return the forward jumps that skipped records (not markers), adding `skipped`."""
    size = 1 << BLOCK_BITS
    blocks = F.sequence(
        F.shiftright(F.col("due"), BLOCK_BITS),
        F.shiftright(F.col("offset") - 1, BLOCK_BITS),
    )
    gaps = turns.select("*", F.explode(blocks).alias("block"))
    # Mask the bits from `due` up to `offset`. Unlike a difference of powers of two, shifting all
    # ones also works for bit 63.
    known = F.expr(
        "bit_count(if(lasting, coalesce(final_bits, 0L), bits)"
        f" & shiftleft(-1L, cast(greatest(due - block * {size}, 0) as int))"
        f" & shiftrightunsigned(-1L, cast({size} - least(offset - block * {size}, {size}) as int)))"
    )
    return (
        gaps.join(
            log.select("topic", "partition", "block", "bits", "final_bits"),
            ["topic", "partition", "block"],
        )
        .groupBy(*turns.columns)
        .agg(F.sum(known).alias("skipped"))
        .where(F.col("skipped") > 0)
    )


def jump_kind() -> Column:
    without_cause = F.when(F.col("mode") == "assign", "reset").otherwise("kept")
    return F.when(F.col("is_kept"), without_cause).otherwise(F.col("mode"))


def jump_span() -> Column:
    """Return the span of a `poll_jumps` row.

    A consumer can come across a lost record at any time. A gap next to one may even have been read
    before the loss: it held a marker, whose offset a record has reused since.
    """
    return (
        F.when(F.col("kind").isNull(), seen("prev_ns"))
        .when(F.col("skipped") > 0, written(None, "time_ns"))
        .otherwise(seen(None))
    )


def jump_details() -> dict[str, Column]:
    effect = F.when(F.col("reset_to").isNotNull(), Effect.OFFSET_RESET.value)
    return poll_details() | {"effect": effect}


def poll_details() -> dict[str, Column]:
    """Return the details of a `poll_jumps` row: both records, their polls and the count skipped."""
    before = {f"after_{name}": f"prev_{name}" for name in ("offset", "value", "ns")}
    skipped = F.when(F.col("skipped") > 0, F.col("skipped"))
    return columns(poll="op", after_poll="prev_op", **before) | {"skipped": skipped}
