"""Connect to the coordinator of a group or of a transactional id."""

from collections.abc import Mapping, Sequence
from contextlib import closing, suppress

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.kafka_messages import FindCoordinatorRequest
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
    request = FindCoordinatorRequest(key=key, key_type=key_type, version=1)
    for address in addresses:
        with suppress(OSError):
            with closing(BrokerSocket(address, security, timeout_s=timeout_s)) as broker:
                found = broker.send(request)
            if not found.error_code:
                return BrokerSocket((found.host, found.port), security, timeout_s=timeout_s)
    raise ConnectionRefusedError(f"No coordinator of {key} is available.")
