"""Write a commit marker without a record, which no client library can do."""

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from uuid import uuid4

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.coordinator_socket import TRANSACTION, coordinator_socket
from harness.cluster.protocol.kafka_messages import (
    AddPartitionsToTxnRequest,
    EndTxnRequest,
    InitProducerIdRequest,
)
from harness.core.cluster import Address
from harness.core.wait import occurs

_REQUEST_S = 5.0
_COORDINATOR_S = 30.0
"""The first transaction of a cluster waits for `__transaction_state` to be created."""


def commit_empty_transaction(
    topics: Sequence[str],
    partitions: int,
    *,
    addresses: Sequence[Address],
    security: Mapping[str, str],
) -> bool:
    """Return whether the coordinator has committed a transaction with all partitions."""
    name = f"kafka-chaos-{uuid4().hex}"

    def is_committed() -> bool:
        with suppress(OSError):
            coordinator = coordinator_socket(
                name, TRANSACTION, addresses=addresses, security=security, timeout_s=_REQUEST_S
            )
            with closing(coordinator):
                return _commit(coordinator, name, topics, partitions)
        return False

    return occurs(is_committed, timeout_s=_COORDINATOR_S, what="an empty transaction to commit")


def _commit(coordinator: BrokerSocket, name: str, topics: Sequence[str], partitions: int) -> bool:
    granted = coordinator.send(
        InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=60_000, version=1)
    )
    if granted.error_code:
        return False
    producer = {
        "transactional_id": name,
        "producer_id": granted.producer_id,
        "producer_epoch": granted.producer_epoch,
    }
    add = AddPartitionsToTxnRequest
    added = [add.AddPartitionsToTxnTopic(name=t, partitions=[*range(partitions)]) for t in topics]
    fields = {f"v3_and_below_{key}": value for key, value in {**producer, "topics": added}.items()}
    coordinator.send(add(**fields, version=1))
    # The coordinator adds all partitions or none, and refuses to end a transaction without any.
    return not coordinator.send(EndTxnRequest(**producer, committed=True, version=1)).error_code
