"""Write a commit marker without a record, which no client library can do."""

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from uuid import uuid4

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.coordinator_socket import TRANSACTION, coordinator_socket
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
        "InitProducerId", 1, TransactionalId=name, TransactionTimeoutMs=60_000
    )
    if granted["ErrorCode"]:
        return False
    producer = {"TransactionalId": name} | {k: granted[k] for k in ("ProducerId", "ProducerEpoch")}
    added = [{"Name": topic, "Partitions": range(partitions)} for topic in topics]
    fields = {f"V3AndBelow{key}": value for key, value in {**producer, "Topics": added}.items()}
    coordinator.send("AddPartitionsToTxn", 1, **fields)
    # The coordinator adds all partitions or none, and refuses to end a transaction without any.
    return not coordinator.send("EndTxn", 1, **producer, Committed=True)["ErrorCode"]
