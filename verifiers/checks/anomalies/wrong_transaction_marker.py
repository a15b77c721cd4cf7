"""Transactional records of a compacted topic that a replica ends with the wrong marker."""

from pyspark.sql import DataFrame
from pyspark.sql import functions as F

from verifiers.checks.checker import Severity, checker
from verifiers.checks.replica_kinds import replica_offences
from verifiers.facts.causes.matching import MARKER_NS, written
from verifiers.facts.history.recorded import producer_of


@checker(
    "wrong-transaction-marker",
    severity=Severity.FALSE,
    one="record has the wrong transaction outcome on a replica",
    many="records have the wrong transaction outcome on a replica",
)
def wrong_transaction_marker(wrong_records: DataFrame, cause_windows: DataFrame) -> DataFrame:
    """Find aborted records that an in-sync replica would serve, and committed ones that it hides.

    A record takes the outcome of its producer's next marker in that replica: `marker`. If the
    producer does not know the outcome, the replicas must agree. One row per record.
    `replica_offences` gives the kinds.

    Source: KIP-98.
    """
    return replica_offences(
        wrong_records.where("wrong_outcome").withColumnsRenamed(
            {"outcome": "marker", "type": "send_type"}
        ),
        cause_windows,
        written("invoke_ns", F.col("complete_ns") + MARKER_NS),
        *("key", "marker", "send_type"),
        process=producer_of(F.col("value")),
        time_ns="complete_ns",
    )
