"""Frames about transactions: their reads, uncommitted reads, and partly visible writes."""

from collections.abc import Set as AbstractSet

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.recorded import (
    ANY_PARTITION,
    History,
    readable,
    was_searched,
    with_ends,
)
from verifiers.facts.history.removals import in_topics

_VALUE = ["topic", "value"]


def _is_read_by(uncommitted: AbstractSet[int]) -> Column:
    return F.col("process").isin(*sorted(uncommitted))


def committed_reads(
    polls: DataFrame, sends: DataFrame, final: DataFrame, uncommitted: AbstractSet[int]
) -> DataFrame:
    """Return the polls without read_uncommitted reads of transactions that did not commit.

    The processes in `uncommitted` receive records as they are appended. If the transaction never
    commits, these reads say nothing about the log that other consumers see, so no checker may use
    them. A record in the final read was committed, whatever response its producer received.
    """
    if not uncommitted:
        return polls
    # A corrupt record is kept, whichever consumer received it.
    uncommitted_reads = _is_read_by(uncommitted) & F.col("problem").isNull()
    # The transaction of a send that a killed client had only reserved is not known.
    reserved = (F.col("type") == "info") & F.col("invoke_ns").isNull()
    doubtful = (F.col("type") != "ok") & (F.col("txn").isNotNull() | reserved)
    unsure = sends.where(doubtful).select(*_VALUE)
    committed = readable(final).join(F.broadcast(unsure), _VALUE, "left_semi")
    undecided = unsure.join(committed, _VALUE, "left_anti")
    rest = polls.where(uncommitted_reads).join(undecided, _VALUE, "left_anti")
    return polls.where(~uncommitted_reads).unionByName(rest)


def aborted_reads(polls: DataFrame, sends: DataFrame, uncommitted: AbstractSet[int]) -> DataFrame:
    """Return read_uncommitted reads of records whose transaction was aborted.

    Columns: topic, partition, offset, value, process and time_ns of the poll; sent_by, txn and
    complete_ns of the transaction that sent the record.
    """
    aborted = sends.where((F.col("type") == "fail") & F.col("txn").isNotNull()).select(
        "topic", "value", F.col("process").alias("sent_by"), "txn", "complete_ns"
    )
    uncommitted_reads = polls.where(_is_read_by(uncommitted) if uncommitted else F.lit(False))
    return (
        uncommitted_reads.drop("txn")
        .join(aborted, _VALUE)
        .select(
            "topic",
            "partition",
            "offset",
            "value",
            "process",
            "time_ns",
            "sent_by",
            "txn",
            "complete_ns",
        )
    )


def transactors(txns: DataFrame) -> DataFrame:
    """Return the processes that ran transactions, in the column `process`."""
    return txns.select("process").distinct()


def parts(history: History, values: DataFrame) -> DataFrame:
    """Return the sends of transactions that the final read may contain only partly.

    These transactions have an acknowledged record that the final read lacks, or a record of unknown
    outcome that it has, or they committed without the acknowledgement of a record. Sends that the
    client rejected are ignored.

    Columns: process, txn, topic, partition, offset, value, type, invoke_ns and complete_ns of the
    send; found (the final read has it); searched (the final read covered its offset, and neither
    retention nor compaction may have removed it); and untraced (either may have removed it, and
    neither an acknowledgement nor a read shows that it was ever written).
    """
    # The literal lets Spark skip the scan if the run has no transactions.
    inside = F.lit(history.transactional) & F.col("txn").isNotNull()
    sends = history.sends.where(inside & F.col("type").isin("ok", "info")).select(
        "process",
        "txn",
        "topic",
        "partition",
        "offset",
        "value",
        "type",
        "invoke_ns",
        "complete_ns",
    )
    suspicious = values.where(
        ((F.col("type") == "ok") & (F.col("finals") == 0))
        | ((F.col("type") == "info") & (F.col("finals") > 0))
    ).select(*_VALUE)
    suspects = sends.join(suspicious, _VALUE).select("process", "txn")
    commits = history.txns.where(F.col("type") == "ok")
    unacknowledged = sends.where(F.col("type") == "info").select("process", "txn")
    suspects = suspects.unionByName(unacknowledged.join(commits, ["process", "txn"], "left_semi"))
    members = sends.join(suspects.distinct(), ["process", "txn"])
    read = (
        readable(history.final)
        .join(members.select(*_VALUE), _VALUE, "left_semi")
        .select("topic", "value", F.lit(True).alias("found"))
        .distinct()
    )
    polled = values.where(F.col("polls") > 0).select(*_VALUE, "polls")
    partition = F.coalesce("partition", F.lit(ANY_PARTITION))
    removals = history.removals
    seen = removals.with_compacted(members).join(read, _VALUE, "left").join(polled, _VALUE, "left")
    joined = with_ends(seen, history.ends, partition)
    # Without a delivery report, a send has no partition whose log start could be compared.
    is_unplaced = F.col("partition").isNull() & in_topics(removals.expiring)
    is_kept = ~(F.col("compacted") | is_unplaced | removals.may_have_expired(F.col("offset")))
    # In a transaction of unknown outcome, only its offset shows that a send was acknowledged.
    is_unacknowledged = (F.col("type") == "info") & F.col("offset").isNull()
    is_unseen = is_unacknowledged & F.col("found").isNull() & F.col("polls").isNull()
    return joined.select(
        *sends.columns,
        F.coalesce("found", F.lit(False)).alias("found"),
        (was_searched(F.col("offset")) & is_kept).alias("searched"),
        (is_unseen & ~is_kept).alias("untraced"),
    )


def is_missing_part() -> Column:
    """Return whether the final read should have found a row of `parts`, and did not."""
    return ~F.col("found") & F.col("searched")


def txn_reads(history: History) -> DataFrame:
    """Return the transactional records that were read inside a transaction.

    Columns: process and txn of the reader; sent_by and sent_in (process and txn) of the writer;
    topic, partition, offset, value and time_ns of the poll.
    """
    # The literal lets Spark skip the scan if the run has no transactions.
    inside = F.lit(history.transactional) & F.col("txn").isNotNull()
    sent = history.sends.where(inside).select(
        "topic", "value", F.col("process").alias("sent_by"), F.col("txn").alias("sent_in")
    )
    reads = readable(history.polls).where(inside)
    return reads.join(sent, _VALUE).select(
        "process", "txn", "sent_by", "sent_in", "topic", "partition", "offset", "value", "time_ns"
    )
