"""Classify a producer error as FAIL (certainly not written) or INFO (unknown).

A wrong FAIL causes a false anomaly, because reading a failed record is G1a. A wrong INFO only makes
the checks slightly weaker. INFO is therefore the default, and FAIL has two conditions.

**The error must be definite**: the broker rejected the request before appending, or the record
never left this process. `DEFINITE` lists these errors. It excludes on purpose:

- NOT_LEADER_FOR_PARTITION: a leader that loses leadership while it waits for its followers returns
  this after appending (KAFKA-13574).
- REQUEST_TIMED_OUT, NOT_ENOUGH_REPLICAS_AFTER_APPEND: appended but not acknowledged.
- _MSG_TIMED_OUT: librdkafka knows whether the record may have been persisted
  (`rd_kafka_message_status`), but confluent-kafka does not expose that.
- _TRANSPORT, _TIMED_OUT, _PURGE_INFLIGHT: the request was in flight.
- OUT_OF_ORDER_SEQUENCE_NUMBER and similar errors: they describe the producer, not the record.
- KAFKA_STORAGE_ERROR, UNKNOWN: the broker does not know the outcome either.

**No earlier attempt may have succeeded.** A delivery report has only the last attempt's error. A
record that timed out, was appended, and was rejected on retry is reported as NOT_ENOUGH_REPLICAS.
retries=0 is not enough: librdkafka resends after NOT_LEADER_FOR_PARTITION without counting a retry
("no chance of duplicate delivery"), and with acks=all that error can follow an append. So the
reported attempt is the only possible append only with retries=0 and acks other than all.

**A library with an adapter needs its own source** for both conditions. `SINGLE_ATTEMPT` has them.

`workloads.clients.txn_outcome` classifies transactions.
"""

from collections.abc import Iterable
from functools import cache
from typing import NamedTuple

from harness.core.clients.adapters import ADAPTERS
from harness.core.contract import Contract
from harness.core.op import OpType

REFUSED = OpType.FAIL
"""The outcome under any contract when `produce()` raises: the record was never queued."""


class Definite(NamedTuple):
    """Why an error proves that the attempt appended nothing, and the source for that."""

    reason: str
    source: str


_VALIDATION = "Kafka: LogValidator runs before UnifiedLog appends"
_REQUEST = "Kafka: KafkaApis.handleProduceRequest checks before ReplicaManager.appendRecords"
_LOCAL = "librdkafka: CONFIGURATION.md, rdkafka.h (purge flags), rdkafka_msg.c"


DEFINITE: dict[str, Definite] = {
    "NOT_ENOUGH_REPLICAS": Definite(
        "The leader compares the ISR with min.insync.replicas before it appends.",
        "Kafka: Partition.appendRecordsToLeader",
    ),
    "MSG_SIZE_TOO_LARGE": Definite("The batch is larger than max.message.bytes.", _VALIDATION),
    "RECORD_LIST_TOO_LARGE": Definite("The batch is larger than a segment.", _VALIDATION),
    "INVALID_MSG": Definite("The batch is corrupt.", _VALIDATION),
    "INVALID_MSG_SIZE": Definite("The batch size is invalid.", _VALIDATION),
    "INVALID_TIMESTAMP": Definite("The timestamp is out of range.", _VALIDATION),
    "INVALID_RECORD": Definite("The record failed the leader's validation.", _VALIDATION),
    "UNSUPPORTED_FOR_MESSAGE_FORMAT": Definite("The log format cannot store it.", _VALIDATION),
    "UNSUPPORTED_COMPRESSION_TYPE": Definite("The broker cannot read it.", _VALIDATION),
    "INVALID_REQUIRED_ACKS": Definite(
        "acks is not 0, 1 or all.", "Kafka: ReplicaManager.appendRecords"
    ),
    "TOPIC_EXCEPTION": Definite("The topic name is invalid or internal.", _REQUEST),
    "TOPIC_AUTHORIZATION_FAILED": Definite("The client may not write to the topic.", _REQUEST),
    "CLUSTER_AUTHORIZATION_FAILED": Definite("The client lacks a cluster permission.", _REQUEST),
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED": Definite("The client may not use this id.", _REQUEST),
    "UNSUPPORTED_VERSION": Definite("The broker does not support the request.", _REQUEST),
    "POLICY_VIOLATION": Definite("A policy forbids the request.", _REQUEST),
    "_QUEUE_FULL": Definite("The local queue was full.", _LOCAL),
    "_PURGE_QUEUE": Definite("The record was purged before it was sent.", _LOCAL),
    "_UNKNOWN_TOPIC": Definite("The topic does not exist.", _LOCAL),
    "_UNKNOWN_PARTITION": Definite("The partition does not exist.", _LOCAL),
    "_BAD_COMPRESSION": Definite("The batch could not be compressed.", _LOCAL),
    "_INVALID_ARG": Definite("The record cannot be serialized.", _LOCAL),
}
"""The definite errors, by their names in `confluent_kafka.KafkaError`."""


SINGLE_ATTEMPT: dict[str, str] = {
    "kafka-python": "Sender._can_retry counts every attempt",
    "sarama": "brokerProducer.handleSuccess and asyncProducer.retryMessage, with Retry.Max=0",
    "kafkajs": "producer/sendMessages.js sends inside the retrier of retry/index.js",
}
"""The adapters' libraries that send a record once with retries=0, each with the source.

aiokafka cannot turn retries off. franz-go fails all buffered records of a partition with the error
of the first batch, although later ones may be in flight.
"""

_OF_PRODUCE_ONLY = (
    "NOT_ENOUGH_REPLICAS",
    "MSG_SIZE_TOO_LARGE",
    "RECORD_LIST_TOO_LARGE",
    "INVALID_TIMESTAMP",
    "INVALID_RECORD",
)
"""The definite errors for those libraries. Any other may come from a later metadata request."""


@cache
def _definite_codes(library: str) -> frozenset[int]:
    # Imported here because `plan` and `--help` load this module.
    from confluent_kafka import KafkaError

    names: Iterable[str] = DEFINITE
    if library in ADAPTERS:
        names = _OF_PRODUCE_ONLY if library in SINGLE_ATTEMPT else ()
    return frozenset(getattr(KafkaError, name) for name in names)


def single_attempt(contract: Contract) -> bool:
    """Return whether the reported attempt is the only one that can have appended."""
    return contract.retries == 0 and contract.acks != "all"


def outcome_of(code: int, *, single: bool, library: str = "librdkafka") -> OpType:
    """Classify a delivery error code. `single` is the result of `single_attempt`."""
    return OpType.FAIL if single and code in _definite_codes(library) else OpType.INFO
