"""Records that were read although their send failed or their transaction was aborted."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns, read_details
from verifiers.facts.causes.matching import MARKER_NS, written
from verifiers.facts.history.losses import damage_to

_FAILED = (
    "record was read although its send had failed",
    "records were read although their sends had failed",
)
_ABORTED = (
    "record of an aborted transaction was read",
    "records of aborted transactions were read",
)
_TRANSACTIONAL_KINDS = ("read_committed", "destroyed", "partly-destroyed", "read_uncommitted")


@checker(
    "G1a",
    severity=Severity.TOO_EARLY,
    one="record of a failed send or an aborted transaction was read",
    many="records of failed sends or aborted transactions were read",
    kind_phrases={None: _FAILED, **dict.fromkeys(_TRANSACTIONAL_KINDS, _ABORTED)},
    skip_if_all_empty=("suspect_records", "aborted_reads"),
)
def aborted_read(
    suspect_records: DataFrame,
    txn_processes: DataFrame,
    aborted_reads: DataFrame,
    loss_causes: DataFrame,
) -> DataFrame:
    """Find records that were read although their send definitely failed.

    One row per value, at the lowest offset where it was read. Only transactional sends have a kind:

    - read_committed: a read_committed consumer received the record.
    - destroyed, partly-destroyed: the same, but faults may have destroyed every copy, or one copy,
      of the transaction's outcome.
    - read_uncommitted: only read_uncommitted consumers received the aborted record.

    Source: G1a of Adya's isolation levels, as jepsen.tests.kafka applies it.
    """
    read = (F.col("polls") > 0) | (F.col("finals") > 0)
    transactional = F.broadcast(txn_processes.withColumn("transactional", F.lit(True)))
    failed = suspect_records.where((F.col("type") == "fail") & read).join(
        transactional, "process", "left"
    )
    partition = F.coalesce("final_partition", "poll_partition")
    offset = F.coalesce("final_first", "poll_first")
    seen = failed.select(
        "topic", "value", "invoke_ns", partition.alias("partition"), offset.alias("offset")
    )
    span = written("invoke_ns", F.col("complete_ns") + MARKER_NS)
    visible = offences(
        failed.join(damage_to(seen, loss_causes), ["topic", "value"], "left"),
        partition=partition,
        offset=offset,
        time_ns="complete_ns",
        kind=F.when(F.col("transactional"), F.coalesce("damage", F.lit("read_committed"))),
        span=span,
        detail=read_details(),
    )
    uncommitted_reads = (
        aborted_reads.groupBy("topic", "value", "sent_by", "txn")
        .agg(
            F.min(F.struct("offset", "partition")).alias("first"),
            F.count("*").alias("reads"),
            F.max_by("process", "time_ns").alias("reader"),
            F.min("complete_ns").alias("complete_ns"),
        )
        # Values that other consumers also received are already in `visible`.
        .join(failed.select("topic", "value"), ["topic", "value"], "left_anti")
    )
    return visible.unionByName(
        offences(
            uncommitted_reads.select("*", "first.*"),
            process="sent_by",
            time_ns="complete_ns",
            kind=F.lit("read_uncommitted"),
            span=written(None, None),
            detail=columns("txn", polled="reads", last_reader="reader"),
        )
    )
