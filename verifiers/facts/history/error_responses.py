"""Unexpected error responses, and the faults that explain them.

Most errors are normal during faults: no leader, too small an ISR, a timeout. They are ignored here.
The errors in FAMILIES indicate a problem other than leadership or connectivity.
"""

from dataclasses import dataclass

from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F

from verifiers.facts.history.event_details import decoded

ANY_FAULT = "any fault"
"""A pseudo-trait that matches every fault that can do harm, while active and shortly after."""

SERVER, SERVER_AT_REST = "server", "server-at-rest"
"""The kinds for UNKNOWN_SERVER_ERROR with and without an active fault."""
TIMESTAMP = "timestamp"
"""A family that is reported as `settings` if no fault explains it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ErrorFamily:
    """Errors that the same faults explain.

    Attributes:
        errors: their names in `confluent_kafka.KafkaError`.
        explained_by: the names of the fault traits that explain them, or ANY_FAULT.
        lasting: a fault explains them until the end of the run, unless its damage was repaired.
    """

    name: str
    errors: tuple[str, ...]
    explained_by: tuple[str, ...] = ()
    lasting: bool = False
    source: str


FAMILIES: tuple[ErrorFamily, ...] = (
    ErrorFamily(
        name="bytes",
        errors=("INVALID_MSG", "INVALID_MSG_SIZE", "_BAD_MSG", "_BAD_COMPRESSION"),
        explained_by=("destroys_data", "damages_data"),
        lasting=True,
        source="Kafka protocol, error code 2 (CORRUPT_MESSAGE); librdkafka, check.crcs",
    ),
    ErrorFamily(
        name="storage",
        errors=("KAFKA_STORAGE_ERROR", "LOG_DIR_NOT_FOUND"),
        explained_by=("destroys_data", "damages_data", "fails_disk"),
        lasting=True,
        source="KIP-112, error code 56: the log's directory is offline",
    ),
    ErrorFamily(
        name="record",
        errors=(
            "INVALID_RECORD",
            "INVALID_REQUEST",
            "INVALID_REQUIRED_ACKS",
            "UNSUPPORTED_FOR_MESSAGE_FORMAT",
            "INVALID_PARTITIONS",
        ),
        source="KIP-467, error code 87; Kafka protocol, error codes 21, 37, 42 and 43",
    ),
    ErrorFamily(
        name=SERVER,
        errors=("UNKNOWN",),
        explained_by=(ANY_FAULT,),
        source="Kafka protocol, error code -1 (UNKNOWN_SERVER_ERROR)",
    ),
    ErrorFamily(
        name="topic",
        errors=(
            "UNKNOWN_TOPIC_OR_PART",
            "UNKNOWN_TOPIC_ID",
            "INCONSISTENT_TOPIC_ID",
            "_UNKNOWN_TOPIC",
            "_UNKNOWN_PARTITION",
        ),
        explained_by=(ANY_FAULT, "moves_partitions"),
        source="Kafka protocol, error codes 3, 100 and 103",
    ),
    ErrorFamily(
        name=TIMESTAMP,
        errors=("INVALID_TIMESTAMP",),
        explained_by=("clock_shift_s",),
        source="KIP-937, error code 32: a record's time is too far from the broker's",
    ),
    ErrorFamily(
        name="settings",
        errors=(
            "MSG_SIZE_TOO_LARGE",
            "RECORD_LIST_TOO_LARGE",
            "POLICY_VIOLATION",
            "UNSUPPORTED_VERSION",
            "UNSUPPORTED_COMPRESSION_TYPE",
            "TOPIC_EXCEPTION",
            "TOPIC_AUTHORIZATION_FAILED",
            "GROUP_AUTHORIZATION_FAILED",
            "CLUSTER_AUTHORIZATION_FAILED",
            "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
            "SASL_AUTHENTICATION_FAILED",
            "ILLEGAL_SASL_STATE",
            "UNSUPPORTED_SASL_MECHANISM",
            "SECURITY_DISABLED",
            "_AUTHENTICATION",
        ),
        source="Kafka protocol, error codes; message.max.bytes, message.timestamp.*, ACLs",
    ),
)


def answers(sends: DataFrame, txns: DataFrame, events: DataFrame) -> DataFrame:
    """Return one row for each recorded error that belongs to one of FAMILIES.

    Columns: process, error, family, time_ns, to (send, txn or event), topic, partition and value
    (null where unknown), and words (the client's message, for events).
    """
    ended = F.col("complete_ns").alias("time_ns")
    of_sends = sends.where(F.col("error").isNotNull()).select(
        "process", "error", F.lit("send").alias("to"), "topic", "partition", "value", ended
    )
    of_txns = txns.where(F.col("error").isNotNull()).select(
        "process", "error", F.lit("txn").alias("to"), ended
    )
    is_response = (F.col("f") == "error") & ~F.col("is_interrupted_login")
    of_events = (
        decoded(events, "error", "is_interrupted_login")
        .where(is_response)
        .select(
            "process",
            "error",
            F.lit("event").alias("to"),
            "topic",
            "partition",
            "time_ns",
            F.col("detail").alias("words"),
        )
    )
    errors = of_sends.unionByName(of_txns, allowMissingColumns=True)
    errors = errors.unionByName(of_events, allowMissingColumns=True)
    families = [F.when(F.col("error").isin(*each.errors), each.name) for each in FAMILIES]
    return errors.withColumn("family", F.coalesce(*families)).where(F.col("family").isNotNull())


def is_within(moment: Column, begins: Column, ends: Column) -> Column:
    """Return whether a time is in any of the closed intervals given by two parallel arrays."""
    return F.exists(
        F.arrays_zip(begins.alias("b"), ends.alias("e")),
        lambda interval: (interval["b"] <= moment) & (moment <= interval["e"]),
    )
