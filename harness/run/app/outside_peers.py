"""Notices that a program has connected to another Kafka, or to an outside schema registry."""

from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from dataclasses import dataclass, field

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.core.cluster import Address
from harness.core.errors import UsageError
from harness.run.app.connections import resolved

_KAFKA_PORTS = frozenset(
    {*range(9092, 9099), 9194, 9196, 9198}
    | {high + port for high in range(10_000, 60_000, 10_000) for port in (9092, 9093, 9094)}
)
"""Those of Kafka's usual listeners and of the managed services, which may require a certificate."""
_OTHER_PORTS = frozenset({22, 25, 53, 80, 1433, 1521, 3306, 5432, 5672, 6379, 9042, 9200, 27017})
"""Their usual servers are not asked, because they log or count a request that they cannot read."""
_RESPONSE_S = 1.0


def is_kafka(address: Address) -> bool:
    """Decide by the port, or else by the response to ApiVersions, which needs no login."""
    if address[1] in _KAFKA_PORTS or address[1] in _OTHER_PORTS:
        return address[1] in _KAFKA_PORTS
    for security in ({}, {"security.protocol": "SSL"}):
        with (
            suppress(OSError),
            closing(BrokerSocket(address, security, timeout_s=_RESPONSE_S)) as peer,
        ):
            return not peer.send("ApiVersions", 0)["ErrorCode"]
    return False


@dataclass(slots=True, kw_only=True)
class OutsidePeers:
    """Checks each address once, when the program is first seen to connect to it.

    Attributes:
        peers: returns the addresses that the program has connections to.
        brokers: returns the run's own brokers, of which there may be more later.
        permitted: what the user has named, and the run's own servers.
        registry: an outside schema registry, which the program may only read.
        is_prefixed: the peer may be the run's own cluster, reached without the gateway.
    """

    peers: Callable[[], Iterable[Address]]
    brokers: Callable[[], Iterable[Address]]
    permitted: Iterable[Address] = ()
    registry: Address | None = None
    is_prefixed: bool = False
    _harmless: set[Address] = field(default_factory=set)

    def check(self) -> None:
        """Raise UsageError if the program is connected to something that it must not write to."""
        if not (new := set(self.peers()) - self._harmless):
            return
        # A name may lead to other addresses than before.
        self._harmless |= resolved([*self.permitted, *self.brokers()])
        for host, port in sorted(new - self._harmless, key=lambda a: a[1] not in _KAFKA_PORTS):
            if self.registry and (host, port) in resolved([self.registry]):
                what, variable = "the schema registry itself", "SCHEMA_REGISTRY_URL"
            elif is_kafka((host, port)):
                what = "a port of another Kafka" if port in _KAFKA_PORTS else "another Kafka"
                variable = "KAFKA_BOOTSTRAP_SERVERS"
            else:
                self._harmless.add((host, port))
                continue
            if self.is_prefixed and variable == "KAFKA_BOOTSTRAP_SERVERS":
                raise UsageError(
                    f"The program was stopped, because it has connected to {host}:{port} without "
                    "the gateway, so it may already have written to real topics. Let all of its "
                    f"clients use {variable}. Only if it is meant to use that Kafka's real "
                    f"topics, give --app-may-reach {host}:{port}."
                )
            raise UsageError(
                f"The program was stopped, because it has connected to {what} at {host}:{port}, "
                f"where it may already have written. Let all of its clients use {variable}, or "
                f"permit the connection with --app-may-reach {host}:{port}."
            )
