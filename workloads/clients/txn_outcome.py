"""Classify transaction errors and outcomes.

librdkafka marks an error as retriable, abortable (`txn_requires_abort`) or fatal (INTRODUCTION.md,
"Transactional producer"; rdkafka.h). An unmarked error is treated as fatal. Replacing the client is
always safe, because the new one's first call aborts any open transaction (KIP-98).

A transaction is OK only if its commit was acknowledged. It is FAIL if:

- no commit was attempted. Only EndTxn(commit) commits, and the coordinator aborts an abandoned
  transaction after transaction.timeout.ms (KIP-98).
- one of its sends failed. librdkafka then rejects the commit locally, before EndTxn
  (`rd_kafka_commit_transaction` in rdkafka_txnmgr.c). So does sarama
  (`transactionManager.finishTransaction`), and the client protocol requires it of an adapter.
  This does not hold for the libraries in `_MAY_COMMIT_FAILED_SENDS`.
- another client completed `init_transactions` with its id before the commit. That aborts the open
  transaction and bumps the epoch, so the coordinator fences the old client (KIP-98).

Everything else is INFO. A commit without a response may have been executed before the coordinator
died, and one that times out continues in the background. A rejected commit followed by a successful
abort is also INFO: librdkafka may have "aborted" by bumping the epoch (KIP-360), which waits for a
pending commit without reporting it.
"""

from typing import Literal

from confluent_kafka import KafkaError

from harness.core.op import OpType

Remedy = Literal["retry", "abort", "replace"]

_MAY_COMMIT_FAILED_SENDS = frozenset({"kafka-python"})
"""It fails an expired batch without failing the transaction (finding 58)."""


def remedy_of(error: KafkaError) -> Remedy:
    """Return whether to retry the call, abort the transaction or replace the client."""
    if error.fatal():
        return "replace"
    if error.txn_requires_abort():
        return "abort"
    return "retry" if error.retriable() else "replace"


def txn_outcome(
    *,
    committed: bool,
    commit_tried: bool,
    send_failed: bool,
    taken_over: bool,
    library: str = "librdkafka",
) -> OpType:
    """Classify a transaction. `send_failed` includes failures reported during the commit."""
    if committed:
        return OpType.OK
    is_refused = send_failed and library not in _MAY_COMMIT_FAILED_SENDS
    definite = not commit_tried or is_refused or taken_over
    return OpType.FAIL if definite else OpType.INFO
