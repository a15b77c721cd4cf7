"""Adapts the frames by block of 64 offsets (offsets.py) to topics that remove records."""

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import History
from verifiers.facts.history.removals import Removals, in_topics
from verifiers.facts.scanning import block_digests
from verifiers.facts.scanning.block_digests import BLOCK_BITS, PRODUCERS

BLOCK = ["topic", "partition", "block"]

_SIZE = 1 << BLOCK_BITS


def block_of(offset: Column | str) -> Column:
    return F.shiftright(offset, BLOCK_BITS)


def key_blocks(updates: DataFrame) -> DataFrame:
    """Return the acknowledged `updates` by block.

    Columns:
        acked_bits: their offsets.
        required_bits: those that the cleaner may never remove.
        is_reused: two of them have the same offset.
        removable_ns: the time from which it may remove all the others.
    """
    bit = F.expr(f"shiftleft(1L, cast(offset & {_SIZE - 1} as int))")
    return (
        updates.where((F.col("type") == "ok") & F.col("offset").isNotNull())
        .groupBy("topic", "partition", block_of("offset").alias("block"))
        .agg(
            F.bit_or(bit).alias("acked_bits"),
            F.bit_or(F.when(F.col("removable_ns").isNull(), bit).otherwise(0)).alias(
                "required_bits"
            ),
            (F.count("*") > F.bit_count(F.bit_or(bit))).alias("is_reused"),
            F.max("removable_ns").alias("removable_ns"),
        )
    )


def required_log(log: DataFrame, removals: Removals) -> DataFrame:
    """Return `log` with only the offsets of compacted topics that no consumer may skip.

    Replicas compact independently, so a replaced record may be skipped even if the final read has
    it.
    """
    if removals.key_blocks is None:
        return log
    required = F.when(~F.col("is_reused"), F.col("required_bits").bitwiseAND(F.col("final_bits")))
    masked = {
        name: F.when(in_topics(removals.compacted), F.coalesce(required, F.lit(0))).otherwise(
            F.col(name)
        )
        for name in ("bits", "final_bits")
    }
    joined = log.join(F.broadcast(removals.key_blocks), BLOCK, "left")
    return joined.withColumns(masked).select(*log.columns)


def without_compacted_gaps(turns: DataFrame, removals: Removals) -> DataFrame:
    """Drop the `turns` that only passed over records which the cleaner was free to remove."""
    if removals.key_blocks is None:
        return turns
    is_gap = in_topics(removals.compacted) & (F.col("offset") > F.col("prev_offset"))
    # Such a row spans one block or more. Any other row is kept under a block that does not exist.
    blocks = F.when(is_gap, F.sequence(block_of("prev_offset"), block_of("offset")))
    skipped = F.col("required_bits").bitwiseAND(_bits_from("prev_offset + 1"))
    skipped = skipped.bitwiseAND(F.bitwise_not(_bits_from("offset")))
    return (
        turns.select("*", F.explode(F.coalesce(blocks, F.array(F.lit(-1)))).alias("block"))
        .join(F.broadcast(removals.key_blocks), BLOCK, "left")
        .where(~is_gap | (skipped != 0) | (F.col("time_ns") < F.col("removable_ns")))
        .select(*turns.columns)
        .distinct()
    )


def _bits_from(offset: str) -> Column:
    """Return the bits of a row's block at and above an offset, given in SQL."""
    place = f"greatest({offset} - block * {_SIZE}, 0)"
    return F.expr(f"if({place} >= {_SIZE}, 0L, shiftleft(-1L, cast({place} as int)))")


def with_partial_agreement(log: DataFrame, scanned: DataFrame, history: History) -> DataFrame:
    """Return `log` with `alike` also set for the blocks that only lack removable records.

    Digests cannot compare a source that has part of a block, so the hash of each of its reads is
    looked up among the acknowledgements. Most consumers have the whole block, and need no lookup.
    `scanned` is the `block_digests.blocks` that `log` was made from.
    """
    removals = history.removals
    by_source = scanned.where(in_topics(removals.topics))
    content = F.struct("bits", "records", "legible", "digest")
    acked = by_source.where(F.col("source") == PRODUCERS).select(
        *BLOCK,
        content.alias("acked"),
        F.col("bits").alias("acked_bits"),
        (F.col("records") > F.bit_count("bits")).alias("is_reused"),
    )
    partial = by_source.join(acked, BLOCK, "left").where(~content.eqNullSafe(F.col("acked")))
    unmatched = _unmatched_blocks(history, partial.select(*BLOCK, "source"))
    missing = F.col("acked_bits").bitwiseAND(F.bitwise_not(F.coalesce("final_bits", F.lit(0))))
    agrees = (
        ~F.col("is_reused")
        & F.col("unmatched").isNull()
        & (F.col("final_reads") == F.bit_count(F.coalesce("final_bits", F.lit(0))))
        & (missing.bitwiseAND(F.col("required_bits")) == 0)
    )
    return (
        _with_required_bits(log, history)
        .join(acked, BLOCK, "left")
        .join(unmatched, BLOCK, "left")
        .withColumn("alike", F.col("alike") | F.coalesce(agrees, F.lit(False)))
        .select(*log.columns)
    )


def _unmatched_blocks(history: History, partial: DataFrame) -> DataFrame:
    """Return the blocks in which a partial source read what was not acknowledged there."""
    sent, read = block_digests.block_hashes(history)
    acked = (
        sent.repartition(*BLOCK)
        .groupBy(*BLOCK)
        .agg(F.flatten(F.collect_list("hashes")).alias("acked"))
    )
    return (
        read.join(F.broadcast(partial), [*BLOCK, "source"], "left_semi")
        .join(acked, BLOCK, "left")
        .where(F.col("acked").isNull() | (F.size(F.array_except("hashes", "acked")) > 0))
        .select(*BLOCK, F.lit(True).alias("unmatched"))
        .distinct()
    )


def _with_required_bits(log: DataFrame, history: History) -> DataFrame:
    starts = F.broadcast(history.ends.select("topic", "partition", "low"))
    is_expired = in_topics(history.removals.expiring) & (F.col("block") < block_of("low"))
    required = F.when(is_expired, 0).otherwise(F.lit(-1).cast("long"))
    rows = log.join(starts, ["topic", "partition"], "left")
    if (blocks := history.removals.key_blocks) is not None:
        rows = rows.join(F.broadcast(blocks.select(*BLOCK, "required_bits")), BLOCK, "left")
        required = F.coalesce("required_bits", required)
    return rows.withColumn("required_bits", required)
