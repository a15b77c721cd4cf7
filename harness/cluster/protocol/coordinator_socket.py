"""Connect to the coordinator of a group or of a transactional id."""

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address

GROUP, TRANSACTION = 0, 1
"""The key types of FindCoordinator."""


def coordinator_socket(
    key: str,
    key_type: int,
    *,
    addresses: Sequence[Address],
    security: Mapping[str, str],
    timeout_s: float,
) -> BrokerSocket:
    """Raises OSError if no broker names a coordinator that accepts a connection."""
    for address in addresses:
        with suppress(OSError):
            with closing(BrokerSocket(address, security, timeout_s=timeout_s)) as broker:
                found = broker.send("FindCoordinator", 1, Key=key, KeyType=key_type)
            if not found["ErrorCode"]:
                return BrokerSocket((found["Host"], found["Port"]), security, timeout_s=timeout_s)
    raise ConnectionRefusedError(f"No coordinator of {key} is available.")
