"""Transactions that read a record which they had sent and not yet committed."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker, offences
from verifiers.checks.details import columns


@checker(
    "precommitted-read",
    severity=Severity.TOO_EARLY,
    one="transaction read its own uncommitted record",
    many="transactions read their own uncommitted records",
    skip_if_empty=("txns", "txn_reads"),
)
def precommitted_read(txns: DataFrame, txn_reads: DataFrame) -> DataFrame:
    """Find transactions that read a record that they had sent themselves.

    One row per transaction, with the lowest such value; `records` counts them. The kind is always
    read_committed, which is the isolation level of clients that poll within transactions.

    Source: the precommitted-read analysis of jepsen.tests.kafka.
    """
    is_own = (F.col("process") == F.col("sent_by")) & (F.col("txn") == F.col("sent_in"))
    own = (
        txn_reads.where(is_own)
        .groupBy("process", "txn", "topic")
        .agg(
            F.min(F.struct("value", "partition", "offset", "time_ns")).alias("first"),
            F.count("*").alias("records"),
        )
        .join(txns.select("process", "txn", F.col("type").alias("outcome")), ["process", "txn"])
    )
    return offences(
        own.select("*", "first.*"),
        kind=F.lit("read_committed"),
        detail=columns("txn", "records", type="outcome"),
    )
