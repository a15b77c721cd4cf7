"""Which peers a user's commands may connect to."""

import errno
import os
from collections import defaultdict
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field

import psutil

from harness.core.cluster import Address
from harness.core.errors import UsageError
from harness.processes.connect_filter import Peer
from harness.processes.launchers import remote_start_of
from harness.run.guard.addresses import normal, resolved
from harness.run.guard.kafka_probe import Server, identify

_ENGINE_SOCKETS = ("docker.sock", "podman.sock", "containerd.sock")
_ENGINE_PORTS = (2375, 2376)
_SERVERS = {
    Server.KAFKA: "another Kafka",
    Server.KAFKA_PORT: "a port of another Kafka",
    Server.LOCKED: "a server that requires a client certificate, and so may be another Kafka,",
}

Addresses = Callable[[], Iterable[Address]]


@dataclass(slots=True, kw_only=True)
class ConnectionRules:
    """Decides the connections of all commands of one run, from any thread.

    Attributes:
        brokers: returns the addresses at which the commands are meant to reach Kafka.
        brokers_of: replaces `brokers` for the commands that have an entrance of their own.
        real_brokers: returns those behind the gateway, which give no prefix and have no faults.
        permitted: returns what the user has named, and the run's own servers.
        registry: an outside schema registry, which they may only read through its proxy.
        is_own_server: whether one of the commands listens at an address. It gets no request from
            us, because it may accept only one connection.
        unguarded: is told of a command whose further connections cannot be seen, and of the
            reason. It raises UsageError unless that is acceptable.
        advice: what to do about a refused broker, with `{address}`.
        connected: the names of the commands that have connected to `brokers`.
        others: the other addresses that each has connected to.
    """

    brokers: Addresses
    advice: str
    brokers_of: dict[str, Addresses] = field(default_factory=dict)
    real_brokers: Addresses = tuple
    permitted: Addresses = tuple
    registry: Address | None = None
    is_own_server: Callable[[Address], bool] = lambda _: False
    unguarded: Callable[[str, str], None] = lambda *_: None
    connected: set[str] = field(default_factory=set)
    others: dict[str, set[Address]] = field(default_factory=lambda: defaultdict(set))
    _harmless: set[Peer] = field(default_factory=set)

    def decide(self, name: str, peer: Peer) -> int:
        """Return 0, or the errno of a peer that cannot be reached. Raises UsageError to refuse."""
        if peer.kind == "unknown":
            self.unguarded(name, "it has a process whose memory the run may not read")
        elif _is_engine(peer):
            self.unguarded(name, "it uses a container engine")
        elif peer.kind == "tcp":
            if launcher := _launcher_at(peer.thread):
                self.unguarded(name, f"`{launcher}` starts a process outside the run")
            return self._decide_tcp(name, peer)
        return 0

    def _decide_tcp(self, name: str, peer: Peer) -> int:
        address = normal(peer.address, peer.port)
        brokers = self.brokers_of.get(name, self.brokers)
        # A broker may have joined, and a name may lead to other addresses than before.
        if peer not in self._harmless and address in resolved(brokers()):
            self.connected.add(name)
            return 0
        self.others[name].add(address)
        if peer not in self._harmless and address not in resolved(self.permitted()):
            try:
                self._reject_if_forbidden(name, peer, address)
            except OSError as error:
                # What starts to listen there later must be examined too.
                return error.errno or errno.ETIMEDOUT
        self._harmless.add(peer)
        return 0

    def _reject_if_forbidden(self, name: str, peer: Peer, address: Address) -> None:
        shown = f"[{address[0]}]:{peer.port}" if ":" in address[0] else f"{address[0]}:{peer.port}"
        advice = self.advice.format(address=shown)
        if address in resolved(self.real_brokers()):
            what = "a real broker, without the gateway,"
        elif self.registry and address in resolved([self.registry]):
            what = "the schema registry itself"
            advice = advice.replace("KAFKA_BOOTSTRAP_SERVERS", "SCHEMA_REGISTRY_URL")
        else:
            is_own = self.is_own_server(address)
            server = Server.OTHER if is_own else identify((peer.address, peer.port))
            if server is Server.OTHER:
                return
            what = _SERVERS[server]
        raise UsageError(
            f"{name} tried to connect to {what} at {shown}. The connection was refused, so nothing "
            f"was sent, and the run was stopped. {advice}"
        )


def _launcher_at(thread: int) -> str | None:
    """A script may call what the text of its command does not show."""
    with suppress(psutil.Error):
        return remote_start_of(psutil.Process(thread).cmdline())
    return None


def _is_engine(peer: Peer) -> bool:
    if peer.kind == "tcp":
        return peer.port in _ENGINE_PORTS
    is_chosen = os.environ.get("DOCKER_HOST") == f"unix://{peer.address}"
    return is_chosen or os.path.basename(peer.address) in _ENGINE_SOCKETS
