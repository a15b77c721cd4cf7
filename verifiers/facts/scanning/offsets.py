"""DataFrames by offset: which offsets hold a record, and which hold several values."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import History, is_from_this_run, readable
from verifiers.facts.scanning.block_digests import BLOCK_BITS, FINAL_READ, PRODUCERS
from verifiers.spark.columns import INT, LONG, TEXT, struct

_BLOCK = ["topic", "partition", "block"]

SLOTS_SCHEMA = struct(
    topic=TEXT,
    partition=INT,
    offset=LONG,
    low=LONG,
    high=LONG,
    read_low=LONG,
    read_high=LONG,
    time_ns=LONG,
    first_ns=LONG,
    last=LONG,
)


def log(history: History, scanned: DataFrame | None = None) -> DataFrame:
    """Return the offsets known to hold a record, and whether all sources agree on each block.

    The sources are all producer acknowledgements together, each consumer, and the final read.
    `scanned` is the history's `block_digests.blocks`; without it, Spark aggregates the records. The
    result is the same, and the scan is faster from about a million records.

    Columns:
        topic, partition, block: the 64 offsets from `block << 6`.
        bits: bit i is set if any source reported offset `(block << 6) + i`.
        final_bits, final_reads: the same for the final read alone, and its record count, which
            exceeds the number of bits if an offset was returned twice.
        alike: whether the producers and the final read both report the block, and all its sources
            report the same offsets, once each, with the same values (digests.py).
        `witnessed`: total number of records over all sources.
    """
    by_source = _by_source(history) if scanned is None else scanned
    final = F.col("source") == FINAL_READ
    each_once = (F.col("records") == F.bit_count("bits")) & (F.col("legible") == F.col("records"))
    alike = (
        F.bool_or(F.col("source") == PRODUCERS)
        & F.bool_or(final)
        & F.bool_and(each_once)
        & (F.min("bits") == F.max("bits"))
        & (F.min("digest") == F.max("digest"))
    )
    return by_source.groupBy(*_BLOCK).agg(
        F.bit_or("bits").alias("bits"),
        F.bit_or(F.when(final, F.col("bits"))).alias("final_bits"),
        F.coalesce(F.max(F.when(final, F.col("records"))), F.lit(0)).alias("final_reads"),
        F.coalesce(alike, F.lit(False)).alias("alike"),
        F.sum("records").alias("witnessed"),
    )


def bounds(block: int, bits: int) -> tuple[int, int]:
    """Return the first and last offset in a non-empty block of `log`."""
    unsigned = bits & (1 << (1 << BLOCK_BITS)) - 1
    lowest = (unsigned & -unsigned).bit_length() - 1
    return (block << BLOCK_BITS) + lowest, (block << BLOCK_BITS) + unsigned.bit_length() - 1


def _by_source(history: History) -> DataFrame:
    place = ["topic", "partition", "offset"]
    acknowledged = _acknowledged(history).select(*place, "value", F.lit(PRODUCERS).alias("source"))
    polled, finally_read = (
        reads.select(*place, F.when(is_from_this_run(), F.col("value")).alias("value"), source)
        for reads, source in (
            (history.polls, F.col("process").alias("source")),
            (history.final, F.lit(FINAL_READ).alias("source")),
        )
    )
    bit = F.expr(f"shiftleft(1L, cast(offset & {(1 << BLOCK_BITS) - 1} as int))")
    return (
        acknowledged.unionByName(polled)
        .unionByName(finally_read)
        .groupBy("topic", "partition", F.shiftright("offset", BLOCK_BITS).alias("block"), "source")
        .agg(
            F.bit_or(bit).alias("bits"),
            F.count("*").alias("records"),
            F.count("value").alias("legible"),
            # `alike` requires each offset once, so XOR is as good as a sum and cannot overflow.
            F.bit_xor(F.when(F.col("value").isNotNull(), F.xxhash64("offset", "value"))).alias(
                "digest"
            ),
        )
    )


def _acknowledged(history: History) -> DataFrame:
    placed = F.col("offset").isNotNull() & F.col("partition").isNotNull()
    return history.sends.where((F.col("type") == "ok") & placed)


def suspects(values: DataFrame, log: DataFrame) -> DataFrame:
    """Return a row for each reason to compute `slots`; without any, `slots` is empty."""
    suspicious = values.where(values["first"].isNotNull()).select(F.lit(1).alias("one"))
    return suspicious.unionByName(_read_twice(log).select(F.lit(1).alias("one")))


def _read_twice(log: DataFrame) -> DataFrame:
    return log.where(F.col("final_reads") > F.bit_count("final_bits")).select(*_BLOCK)


def slots(history: History, values: DataFrame, log: DataFrame) -> DataFrame:
    """Return the offsets known to hold more than one value (SLOTS_SCHEMA).

    If two values share an offset, either one of them is suspect or the final read returned that
    offset twice. Only the blocks of such reads and of the values in `values` are therefore
    compared.

    Columns:
        topic, partition, offset: the key.
        low, high: the lowest and highest value at the offset.
        read_low, read_high: the same over polls and final reads; null if the offset was never read.
        time_ns: time of the last acknowledgement or, without one, of the last read.
        first_ns: the earliest time at which any of the values was sent or read.
        last: the value of the final read or, without one, of the last acknowledgement.
    """
    placed = ["topic", "partition", "offset", "value"]
    acknowledged = _acknowledged(history).select(
        *placed,
        F.lit(None).cast("long").alias("read"),
        F.col("complete_ns").alias("time_ns"),
        F.coalesce("invoke_ns", F.lit(0)).alias("first_ns"),
        F.lit(1).alias("authority"),
    )
    polled, finally_read = (
        readable(reads).select(
            *placed,
            F.col("value").alias("read"),
            "time_ns",
            F.col("time_ns").alias("first_ns"),
            F.lit(authority).alias("authority"),
        )
        for reads, authority in ((history.polls, 0), (history.final, 2))
    )
    reads = polled.unionByName(finally_read)
    evidence = acknowledged.unionByName(reads).withColumn(
        "block", F.shiftright("offset", BLOCK_BITS)
    )
    suspicious = values.select("topic", "value").where(values["first"].isNotNull())
    suspect_blocks = (
        evidence.join(suspicious, ["topic", "value"], "left_semi")
        .select(*_BLOCK)
        .unionByName(_read_twice(log))
        .distinct()
    )
    # There is at most one block for 64 offsets.
    suspects = F.broadcast(suspect_blocks)
    return (
        evidence.join(suspects, _BLOCK, "left_semi")
        .groupBy("topic", "partition", "offset")
        .agg(
            F.min("value").alias("low"),
            F.max("value").alias("high"),
            F.min("read").alias("read_low"),
            F.max("read").alias("read_high"),
            # The final read takes place long after the anomaly happened.
            F.coalesce(
                F.max(F.when(F.col("read").isNull(), F.col("time_ns"))), F.max("time_ns")
            ).alias("time_ns"),
            F.min("first_ns").alias("first_ns"),
            F.max(F.struct("authority", "time_ns", "value"))["value"].alias("last"),
        )
        .where(F.col("low") < F.col("high"))
    )
