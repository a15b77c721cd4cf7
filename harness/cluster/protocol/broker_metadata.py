"""Poll one specific broker's metadata, many times a second.

librdkafka picks any broker, and waits for a timeout if that broker is down. A fault that must
follow an election within milliseconds needs a direct connection to each broker.
"""

from collections.abc import Mapping

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address
from harness.core.view import Partition, PartitionState

# Metadata v7 has leader epochs (KIP-320). v1 (KIP-4) is the oldest common to 0.10.2 and 4.x.
_WITH_EPOCHS, _WITHOUT_EPOCHS = 7, 1
_FIRST_WITH_EPOCHS = (2, 1)


class BrokerMetadata:
    """A connection to one broker, opened on demand and closed when a request fails.

    `address` is None if unknown, and every request then fails. `timeout_s` applies to connecting
    and to each response. `security` holds librdkafka's security settings.
    """

    def __init__(
        self,
        address: Address | None,
        version: tuple[int, ...],
        *,
        timeout_s: float,
        security: Mapping[str, str] | None = None,
    ) -> None:
        self._address = address
        self._security = security or {}
        self._api_version = _WITH_EPOCHS if version >= _FIRST_WITH_EPOCHS else _WITHOUT_EPOCHS
        self._timeout_s = timeout_s
        self._socket: BrokerSocket | None = None

    def partitions(self) -> dict[Partition, PartitionState] | None:
        """Return the broker's view of every partition; None if it does not respond."""
        try:
            topics = self._connection().send("Metadata", self._api_version, Topics=None)["Topics"]
        except OSError:
            self.close()
            return None
        return {
            (topic["Name"], partition["PartitionIndex"]): PartitionState(
                leader=None if partition["LeaderId"] < 0 else partition["LeaderId"],
                isr=tuple(partition["IsrNodes"]),
                replicas=tuple(partition["ReplicaNodes"]),
                leader_epoch=partition.get("LeaderEpoch"),
            )
            for topic in topics
            for partition in topic["Partitions"]
        }

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _connection(self) -> BrokerSocket:
        if self._address is None:
            raise ConnectionRefusedError("The broker has no known published port.")
        if self._socket is None:
            self._socket = BrokerSocket(self._address, self._security, timeout_s=self._timeout_s)
        return self._socket
