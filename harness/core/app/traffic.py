"""What the gateway has seen of a user's program."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from harness.core.cluster import Broker

_DEFAULT_SESSION_S = 45.0
_HEARTBEATS = (
    "JoinGroup",
    "ConsumerGroupHeartbeat",
    "StreamsGroupHeartbeat",
    "ShareGroupHeartbeat",
)


def client_prefix(run_id: str) -> str:
    """Return the start of the client ids by which the proxy tells the run's from a program's."""
    return f"kafka-chaos-{run_id[:8]}-"


@dataclass(frozen=True, slots=True, kw_only=True)
class AppProfile:
    """The settings that a program's requests show. It may have several clients.

    Attributes:
        unseen: in runs before release 1.4.0, why its requests could not be read.
        libraries: names with versions, as the clients report them (KIP-511).
        framework: a name in `harness.core.app.frameworks`, if its requests show one.
        session_timeout_s, transaction_timeout_s: the longest of any client.
    """

    unseen: str = ""
    libraries: tuple[str, ...] = ()
    acks: tuple[str, ...] = ()
    idempotence: tuple[bool, ...] = ()
    transactional_ids: tuple[str, ...] = ()
    isolation: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    session_timeout_s: float | None = None
    transaction_timeout_s: float | None = None
    apis: tuple[str, ...] = ()
    framework: str = ""

    @property
    def is_member(self) -> bool:
        """Whether a group assigns its partitions."""
        return any(api in self.apis for api in _HEARTBEATS)

    @property
    def takeover_s(self) -> float:
        """How long Kafka waits for a silent instance. Its open transaction also blocks readers."""
        return max(self.session_timeout_s or _DEFAULT_SESSION_S, self.transaction_timeout_s or 0)

    def __str__(self) -> str:
        groups = [f"group {', '.join(self.groups[:3])}"] if self.groups else []
        if self.unseen:
            return " · ".join([f"settings not seen ({self.unseen})", *groups])
        idempotence = " and ".join("on" if each else "off" for each in self.idempotence)
        parts = (
            ", ".join(filter(None, (self.framework, *self.libraries))) or "library not seen",
            self.acks and f"acks={' and '.join(self.acks)}",
            "transactions"
            if self.transactional_ids
            else idempotence and f"idempotence {idempotence}",
            " and ".join(self.isolation),
            *groups,
            self.session_timeout_s and f"session timeout {self.session_timeout_s:g} s",
        )
        return " · ".join(str(part) for part in parts if part)


@dataclass(frozen=True, slots=True, kw_only=True)
class Traffic:
    """One sample.

    Attributes:
        requests: the number so far by API, and `writes` that of Produce requests by node id.
        reads: that of Fetch and ListOffsets requests by API, topic or topic id, and partition.
        members: the group and id of each dynamic member that was seen.
        disconnected: those whose connection has closed.
        other_members: the ids of the latest members of share groups and streams groups.
        topics: those that it has named in Metadata, and whether it lets the broker create each.
    """

    profile: AppProfile
    requests: Mapping[str, int] = field(default_factory=dict)
    writes: Mapping[int, int] = field(default_factory=dict)
    disconnected: tuple[tuple[str, str], ...] = ()
    members: tuple[tuple[str, str], ...] = ()
    reads: Mapping[tuple[str, str, int], int] = field(default_factory=dict)
    other_members: tuple[str, ...] = ()
    topics: Mapping[str, bool] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Membership:
    """The members of some groups, by id, each with its topics and partitions.

    `is_stable` unless a group is rebalancing, or could not be described.
    """

    members: Mapping[str, frozenset[tuple[str, int]]] = field(default_factory=dict)
    is_stable: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class ProgramRoutes:
    """Where the agent's proxy finds the requests of a service.

    Attributes:
        ports: the node id and port of each listener that it may use.
        addresses: those of its containers. Without them, it is recognised by its client ids.
        other_addresses: those of the brokers, whose followers are clients too.
        own_prefix: the run's `client_prefix`.
    """

    ports: tuple[tuple[int, int], ...] = ()
    addresses: tuple[str, ...] = ()
    other_addresses: tuple[str, ...] = ()
    own_prefix: str = "kafka-chaos-"

    def ports_of(self, nodes: Sequence[Broker]) -> list[tuple[Broker, int]]:
        return [(node, port) for node in nodes for own, port in self.ports if own == node.node_id]

    def senders(self) -> dict[str, object]:
        """Return the settings that limit a rule of the proxy to the program."""
        return {
            "of_program": True,
            "addresses": self.addresses,
            "other_addresses": self.other_addresses,
            "own_prefix": self.own_prefix,
        }
