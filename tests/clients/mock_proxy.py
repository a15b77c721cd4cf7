"""A proxy in front of a mock cluster of one broker that corrupts one payload."""

from workloads.clients.conformance import mock_cluster

CORRUPTED_PAYLOAD = b"changed on its way to a consumer"
"""The proxy changes these bytes in every response, so their batch fails its checksum."""


def proxy(kafka):
    """Send all new connections to the cluster through the proxy."""
    return mock_cluster.proxy(
        kafka, lambda response: response.replace(CORRUPTED_PAYLOAD, CORRUPTED_PAYLOAD.upper())
    )
