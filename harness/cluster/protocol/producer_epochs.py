"""Raise the epoch of a transactional id as a producer that restarts many times would."""

import threading
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress

from harness.cluster.protocol.coordinator_socket import TRANSACTION, coordinator_socket
from harness.core.cluster import Address
from harness.core.wait import wait_until, waiting_for

LAST_EPOCH = 2**15 - 2
"""After this one, the coordinator gives the id a new producer id (KIP-98, KIP-890)."""

_REQUEST_S = 5.0
_STALLED_S = 60.0
_EPOCHS_PER_WAIT = 1000


def raise_epoch(
    transactional_id: str,
    epoch: int,
    *,
    addresses: Sequence[Address],
    security: Mapping[str, str],
    stop: threading.Event,
) -> None:
    """Send InitProducerId until it returns `epoch`. Raises WaitTimeout if progress stops."""
    request = {"TransactionalId": transactional_id, "TransactionTimeoutMs": 60_000}
    reached = -1

    def has_advanced() -> bool:
        nonlocal reached
        before = reached
        with suppress(OSError):
            coordinator = coordinator_socket(
                transactional_id,
                TRANSACTION,
                addresses=addresses,
                security=security,
                timeout_s=_REQUEST_S,
            )
            with closing(coordinator):
                while reached < min(epoch, before + _EPOCHS_PER_WAIT) and not stop.is_set():
                    if (response := coordinator.send("InitProducerId", 1, **request))["ErrorCode"]:
                        break
                    reached = response["ProducerEpoch"]
        return reached > before

    what = f"a new epoch of {transactional_id}"
    with waiting_for(f"epoch {epoch:,} of {transactional_id}"):
        while reached < epoch:
            wait_until(has_advanced, timeout_s=_STALLED_S, stop=stop, what=what)
