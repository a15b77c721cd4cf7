"""The built-in targets. Each is resolved at injection time, because leaders move."""

from collections.abc import Sequence
from dataclasses import dataclass
from random import Random
from typing import ClassVar

from faults.scheduling.events import (
    ControllerElected,
    CoordinatorElected,
    LeaderElected,
    ShareCoordinatorElected,
    TransactionCoordinatorElected,
)
from harness.core.app.model import Program
from harness.core.cluster import Broker, Cluster, ClusterMetadata, Nodes, Processes
from harness.core.coordinators import (
    OFFSETS_TOPIC,
    SHARE_TOPIC,
    TRANSACTIONS_TOPIC,
    coordinating_partition,
    share_partition_key,
)
from harness.core.deployment.spec import FIRST_ZOOKEEPER
from harness.core.errors import UsageError
from harness.core.event import Event
from harness.core.fault import TargetTraits, target


@target("leader_of")
@dataclass(frozen=True, slots=True)
class LeaderOf:
    """The leader of a partition."""

    topic: str
    partition: int = 0

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        leader = cluster.leader_of(self.topic, self.partition)
        return (leader,) if leader else ()

    def election(self) -> Event:
        return LeaderElected(self.topic, self.partition)


@target("follower_of")
@dataclass(frozen=True, slots=True)
class FollowerOf:
    """A random in-sync follower of a partition."""

    traits: ClassVar[TargetTraits] = TargetTraits(needs_followers=1)

    topic: str
    partition: int = 0

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:
        _, followers = _leader_and_followers(cluster, self.topic, self.partition)
        return (_draw(followers, random),) if followers else ()


@target("whole_isr")
@dataclass(frozen=True, slots=True)
class WholeIsr:
    """Every in-sync replica of a partition. Expect unavailability."""

    topic: str
    partition: int = 0

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        return tuple(_sorted(cluster.isr_of(self.topic, self.partition)))


@target("out_of_sync")
@dataclass(frozen=True, slots=True)
class OutOfSync:
    """A random out-of-sync replica of a partition, or an in-sync follower if there is none."""

    traits: ClassVar[TargetTraits] = TargetTraits(needs_followers=1)

    topic: str
    partition: int = 0

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:
        leader = cluster.leader_of(self.topic, self.partition)
        isr = cluster.isr_of(self.topic, self.partition)
        others = [b for b in cluster.replicas_of(self.topic, self.partition) if b != leader]
        chosen = [b for b in others if b not in isr] or others
        return (_draw(chosen, random),) if chosen else ()


@target("leader_and_follower")
@dataclass(frozen=True, slots=True)
class LeaderAndFollower:
    """The leader of a partition and a random in-sync follower, in that order: a link's ends."""

    traits: ClassVar[TargetTraits] = TargetTraits(hits_pairs=True, needs_followers=1)

    topic: str
    partition: int = 0

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:
        leader = LeaderOf(self.topic, self.partition).choose(cluster, random)
        follower = FollowerOf(self.topic, self.partition).choose(cluster, random)
        return (*leader, *follower) if leader and follower else ()


@target("two_followers")
@dataclass(frozen=True, slots=True)
class TwoFollowers:
    """Two random in-sync followers of a partition: a link that an election may start to use."""

    traits: ClassVar[TargetTraits] = TargetTraits(hits_pairs=True, needs_followers=2)

    topic: str
    partition: int = 0

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:
        leader, followers = _leader_and_followers(cluster, self.topic, self.partition)
        return _draw_many(followers, 2, random) if leader and len(followers) >= 2 else ()


@target("controller")
@dataclass(frozen=True, slots=True)
class Controller:
    """The active controller, which is a broker unless the cluster has separate controllers."""

    capability: ClassVar[str] = "sees_nodes"
    traits: ClassVar[TargetTraits] = TargetTraits(hits_controllers=True, needs_container=True)

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        active = cluster.controller()
        return (active,) if active else ()

    def election(self) -> Event:
        return ControllerElected()


@target("standby_controller")
@dataclass(frozen=True, slots=True)
class StandbyController:
    """A random voter of the KRaft quorum other than the active controller."""

    capability: ClassVar[str] = "sees_nodes"
    traits: ClassVar[TargetTraits] = Controller.traits

    def choose(self, cluster: Cluster, random: Random) -> tuple[Broker, ...]:
        active = cluster.controller()
        others = [n for n in cluster.nodes if n.node_id in cluster.spec.voter_ids and n != active]
        return (_draw(others, random),) if active and others else ()


@target("coordinator_of")
@dataclass(frozen=True, slots=True)
class CoordinatorOf:
    """The coordinator of a consumer group; by default, of the run's group."""

    group: str | None = None

    @property
    def traits(self) -> TargetTraits:
        return TargetTraits(needs_group=self.group is None)

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        if self.group is None:
            raise UsageError("coordinator_of names no group: write coordinator_of(group=…).")
        return _coordinator(cluster, OFFSETS_TOPIC, self.group)

    def election(self) -> Event:
        return CoordinatorElected(self.group)


@target("transaction_coordinator_of")
@dataclass(frozen=True, slots=True)
class TransactionCoordinatorOf:
    """The coordinator of a transactional id; by default, of the run's first."""

    transactional_id: str | None = None

    @property
    def traits(self) -> TargetTraits:
        return TargetTraits(needs_transactions=self.transactional_id is None)

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        if self.transactional_id is None:
            raise UsageError(
                "transaction_coordinator_of names no transactional id: write "
                "transaction_coordinator_of(transactional_id=…)."
            )
        return _coordinator(cluster, TRANSACTIONS_TOPIC, self.transactional_id)

    def election(self) -> Event:
        return TransactionCoordinatorElected(self.transactional_id)


@target("share_coordinator_of")
@dataclass(frozen=True, slots=True)
class ShareCoordinatorOf:
    """The broker that stores a share group's state for a partition; by default, the run's group."""

    traits: ClassVar[TargetTraits] = TargetTraits(needs_share_group=True)

    topic: str
    partition: int = 0
    group: str | None = None

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        if self.group is None:
            raise UsageError(
                "share_coordinator_of names no group: write share_coordinator_of(group=…)."
            )
        topic_id = cluster.topic_id(self.topic)
        if topic_id is None:
            return ()
        key = share_partition_key(self.group, topic_id, self.partition)
        return _coordinator(cluster, SHARE_TOPIC, key)

    def election(self) -> Event:
        return ShareCoordinatorElected()


@target("random")
@dataclass(frozen=True, slots=True)
class RandomBroker:
    """A random broker whose process is alive."""

    def choose(self, cluster: Nodes, random: Random) -> tuple[Broker, ...]:
        running = cluster.running()
        return (_draw(running, random),) if running else ()


@target("id")
@dataclass(frozen=True, slots=True)
class BrokerOfId:
    """The broker with this node id."""

    node_id: int

    def choose(self, cluster: Nodes, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        known = {broker.node_id: broker for broker in cluster.brokers}
        if self.node_id not in known:
            raise UsageError(f"There is no broker {self.node_id}: the ids are {sorted(known)}.")
        return (known[self.node_id],)


@target("last_restarted")
@dataclass(frozen=True, slots=True)
class LastRestarted:
    """The running broker with the newest process."""

    traits: ClassVar[TargetTraits] = TargetTraits(needs_container=True)

    def choose(self, cluster: Processes, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        started = {
            broker: process.start_ticks
            for broker in cluster.brokers
            if (process := cluster.process_of(broker)) is not None
        }
        return (max(started, key=lambda broker: started[broker]),) if started else ()


@target("isr_down_to")
@dataclass(frozen=True, slots=True)
class IsrDownTo:
    """Enough random in-sync followers of a partition to shrink its ISR to `replicas`."""

    traits: ClassVar[TargetTraits] = TargetTraits(needs_followers=1)

    replicas: int
    topic: str
    partition: int = 0

    def __post_init__(self) -> None:
        if self.replicas < 1:
            raise UsageError(
                f"An ISR cannot be brought down to {self.replicas}: its leader stays, so choose "
                "1 or more."
            )

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:
        leader, followers = _leader_and_followers(cluster, self.topic, self.partition)
        surplus = len(followers) + 1 - self.replicas
        return _draw_many(followers, surplus, random) if leader and surplus > 0 else ()


@target("isr_but_one_follower")
@dataclass(frozen=True, slots=True)
class IsrButOneFollower:
    """The leader of a partition and all in-sync followers but a random one, which takes over."""

    traits: ClassVar[TargetTraits] = TargetTraits(needs_followers=1)

    topic: str
    partition: int = 0

    def choose(self, cluster: ClusterMetadata, random: Random) -> tuple[Broker, ...]:
        leader, followers = _leader_and_followers(cluster, self.topic, self.partition)
        if not leader or not followers:
            return ()
        return (leader, *_draw_many(followers, len(followers) - 1, random))


@target("minority")
@dataclass(frozen=True, slots=True)
class Minority:
    """A random largest minority of the brokers: 1 of 3, 2 of 5."""

    def choose(self, cluster: Nodes, random: Random) -> tuple[Broker, ...]:
        return _draw_many(cluster.brokers, (len(cluster.brokers) - 1) // 2, random)


@target("majority")
@dataclass(frozen=True, slots=True)
class Majority:
    """A random smallest majority of the brokers: 2 of 3, 3 of 5. Expect unavailability."""

    def choose(self, cluster: Nodes, random: Random) -> tuple[Broker, ...]:
        return _draw_many(cluster.brokers, len(cluster.brokers) // 2 + 1, random)


@target("all")
@dataclass(frozen=True, slots=True)
class AllBrokers:
    """Every broker at once. Expect unavailability."""

    traits: ClassVar[TargetTraits] = TargetTraits(hits_all=True)

    def choose(self, cluster: Nodes, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        return cluster.brokers


@target("receivers")
@dataclass(frozen=True, slots=True)
class Receivers:
    """Every Kafka node, so that a request fault finds its requests wherever they go."""

    traits: ClassVar[TargetTraits] = TargetTraits(for_requests=True)

    def choose(self, cluster: Processes, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        # Isolated controllers alone receive no request of a client or a broker.
        if not cluster.running():
            return ()
        # A stopped broker may restart, and become the coordinator, while the fault awaits a hit.
        return tuple(
            node
            for node in cluster.nodes
            if node.node_id < FIRST_ZOOKEEPER or node in cluster.brokers
        )


@target("last_hit")
@dataclass(frozen=True, slots=True)
class LastHit:
    """The node on which the latest request fault, other than a dense one, first hit a request."""

    traits: ClassVar[TargetTraits] = TargetTraits(follows_hit=True)

    def choose(self, cluster: Processes, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        raise UsageError("last_hit can only be the target of a step that follows a request fault.")


@target("app")
@dataclass(frozen=True, slots=True)
class TheApp:
    """The program of `--app` or `--mirror-maker`, for the faults `app_…` and `mirror_…`."""

    traits: ClassVar[TargetTraits] = TargetTraits(is_app=True)

    def choose(self, cluster: Nodes, random: Random) -> tuple[Broker, ...]:  # noqa: ARG002 (protocol signature)
        return (Program(),)


def _leader_and_followers(
    cluster: ClusterMetadata, topic: str, partition: int
) -> tuple[Broker | None, list[Broker]]:
    leader = cluster.leader_of(topic, partition)
    return leader, [broker for broker in cluster.isr_of(topic, partition) if broker != leader]


def _coordinator(cluster: ClusterMetadata, topic: str, name: str) -> tuple[Broker, ...]:
    """Return the leader of the internal topic's partition for a group or transactional id."""
    partitions = cluster.partition_count(topic)
    if not partitions:
        # Kafka creates the topic at the first request that needs it.
        return ()
    leader = cluster.leader_of(topic, coordinating_partition(name, partitions))
    return (leader,) if leader else ()


def _draw(brokers: Sequence[Broker], random: Random) -> Broker:
    return random.choice(_sorted(brokers))


def _draw_many(brokers: Sequence[Broker], count: int, random: Random) -> tuple[Broker, ...]:
    return tuple(_sorted(random.sample(_sorted(brokers), count)))


def _sorted(brokers: Sequence[Broker]) -> list[Broker]:
    # The choice must depend on the seed, not on the order in a Metadata response.
    return sorted(brokers, key=lambda broker: broker.node_id)
