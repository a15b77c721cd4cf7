"""The part of a running cluster that needs only the Kafka protocol."""

import copy
import logging
import math
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, Self

from harness.cluster.gateway import Gateway, GatewayEntrance, OwnNames
from harness.cluster.operation_undo import BrokerProcess
from harness.cluster.operations_admin import ClusterState, OperationsAdmin
from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.broker_metadata import BrokerMetadata
from harness.cluster.protocol.listener_probes import probe_listeners
from harness.cluster.protocol.metadata import MetadataSource, Shortfall, Watermark
from harness.cluster.protocol.zookeeper import ZooKeeper
from harness.core.cluster import (
    Address,
    Answer,
    Broker,
    ClusterMetadata,
    Lease,
    Links,
    Processes,
    TopicSpec,
)
from harness.core.deployment.spec import ClusterSpec, clean_command
from harness.core.errors import ClusterBroken, UsageError, WaitTimeout
from harness.core.version import numbers
from harness.core.view import Partition, PartitionState
from harness.core.wait import wait_until
from harness.journals.effective_config import write_effective_config
from harness.journals.internal_topics import INTERNAL_TOPICS, ReplicationSettings
from harness.journals.replicas import REPLICA_LIMIT_BYTES
from harness.journals.threads import ThreadDump
from harness.journals.topic_settings import TOPIC_SETTINGS, SettingsChange
from harness.security.access import Access

log = logging.getLogger(__name__)

_REQUEST_TIMEOUT_S = 3.0
_PROBE_TIMEOUT_S = 2.0
_UNKNOWN_VERSION = (999,)
_ABANDONED = "abandoned"


class KafkaCluster(Processes, Links, ClusterMetadata, ABC):
    """Base class of the back ends, each of which is a `Cluster`.

    mypy rejects a back end unless it implements each method, or declares it `unavailable`.

    `access` is for the harness's own clients, and `client_access` for those under test.

    `place_on` restricts replicas to these brokers; if empty, Kafka chooses. `timing_s` holds the
    duration of each startup and shutdown step. `retention_s` is for how long the run's topics keep
    a record, if the cluster has imposed a limit.
    """

    def __init__(
        self,
        spec: ClusterSpec,
        folder: Path,
        *,
        access: Access,
        admin_access: Access,
        zookeeper: ZooKeeper | None = None,
        place_on: Sequence[int] = (),
    ) -> None:
        self.spec = spec
        self.access = access
        self.zookeeper = zookeeper
        self.admin = Admin(admin_access, kafka=spec.kafka, zookeeper=zookeeper, place_on=place_on)
        self.timing_s: dict[str, float] = {}
        self.retention_s = math.inf
        self._folder = folder
        self._admin_access = admin_access
        # Cached, because metadata is polled many times a second and this reads a file.
        self._admin_security = admin_access.security()
        self._source: MetadataSource = zookeeper or self.admin
        # The effective configuration of each broker, by node id.
        self._settings: dict[int, Mapping[str, str]] = {}
        self._watermarks: Admin | None = None
        self._stable_ends: Admin | None = None
        self._seen: Callable[[], Mapping[Partition, PartitionState]] = dict
        self._lease: Lease | None = None
        # Shared by the copies that `leased` makes.
        self._fault_states: dict[str, dict[str, Any]] = {}
        self._created_topics: dict[str, TopicSpec] = {}
        self._operations: dict[Path, OperationsAdmin] = {}
        self._operations_lock = threading.Lock()
        self._entrances: list[GatewayEntrance] = []
        self._place_on = place_on
        # A back end may run the gateway for as long as it is connected.
        self._gateway: Gateway | None = None
        self._names: OwnNames | None = None
        self._adds_tls = False

    # -- nodes -------------------------------------------------------------------------------------

    @property
    def bootstrap(self) -> str:
        return self.client_access.bootstrap

    @property
    @abstractmethod
    def nodes(self) -> tuple[Broker, ...]: ...

    @property
    @abstractmethod
    def brokers(self) -> tuple[Broker, ...]: ...

    @property
    def spares(self) -> tuple[Broker, ...]:
        return ()

    @abstractmethod
    def admit(self, spare: Broker) -> None: ...

    @abstractmethod
    def retire(self, broker: Broker) -> None: ...

    @abstractmethod
    def record_address(self, broker: Broker, address: str) -> None: ...

    def running(self) -> tuple[Broker, ...]:
        answers = self.probe_from_outside(self.brokers, timeout_s=_PROBE_TIMEOUT_S)
        return tuple(b for b in self.brokers if answers[b.node_id] is Answer.ANSWERED)

    def shutting_down(self, running: Sequence[Broker]) -> tuple[Broker, ...]:
        del running
        return ()

    @abstractmethod
    def address_of(self, broker: Broker) -> Address | None:
        """Return a broker's address for clients on this machine, or None if it has none."""

    @abstractmethod
    def _folder_of(self, broker: Broker) -> Path:
        """Create and return a node's directory in the run folder."""

    @abstractmethod
    def shut_down(self) -> None:
        """Remove what the run has created."""

    def _broker(self, node_id: int) -> Broker:
        for node in self.nodes:
            if node.node_id == node_id:
                return node
        raise ClusterBroken(unknown_node(node_id))

    # -- the gateway -------------------------------------------------------------------------------

    @property
    def entrance(self) -> GatewayEntrance | None:
        return self._entrances[0] if self._entrances else None

    @property
    def client_access(self) -> Access:
        return self.entrance.access if self.entrance else self.access

    def open_entrance(self, *, has_aliases: bool = False) -> GatewayEntrance:
        if not self._entrances:
            addresses = {b.node_id: each for b in self.brokers if (each := self.address_of(b))}
            with ExitStack() as stack:
                gateway = self._gateway or stack.enter_context(
                    closing(Gateway(addresses, self.access))
                )
                entrance = gateway.open(
                    self._names,
                    is_restricted=True,
                    has_aliases=has_aliases,
                    adds_tls=self._adds_tls,
                    first_port=self.spec.gateway_port,
                )
                stack.pop_all()
            self._entrances.append(entrance)
        return self._entrances[0]

    def add_entrance(self) -> GatewayEntrance:
        """Open a further entrance like the first one, with rules of its own."""
        first = self.open_entrance()
        has_aliases = any(alias for _, alias in first.listeners())
        added = first.gateway.open(self._names, is_restricted=True, has_aliases=has_aliases)
        self._entrances.append(added)
        return added

    def through(self, entrance: GatewayEntrance | None) -> Self:
        """Return the cluster as the clients of an entrance see it, or those without any."""
        view = copy.copy(self)
        view._entrances = [entrance] if entrance else []
        return view

    def close_entrance(self) -> None:
        while self._entrances:
            entrance = self._entrances.pop()
            if entrance.gateway is not self._gateway and not self._entrances:
                entrance.gateway.close()
            else:
                with suppress(ClusterBroken):
                    entrance.ask("close")

    def require_routes(self) -> None:
        """Raise ClusterBroken if the harness's own path from the clients to the brokers failed."""
        if gateway := self.entrance.gateway if self.entrance else self._gateway:
            gateway.require_intact()

    # -- metadata ----------------------------------------------------------------------------------

    def controller(self) -> Broker | None:
        """Return None: under KRaft, a Metadata response names a random broker."""
        return None

    def log_ends(self, topic: str) -> dict[int, int]:
        """Return each partition's high watermark, because clients cannot see the log end offset."""
        partitions = list(self.admin.partitions(topic))
        return {key[1]: mark.offset for key, mark in self.high_watermarks(partitions).items()}

    def partition_count(self, topic: str) -> int:
        seen = sum(place[0] == topic for place in self._seen())
        return seen or len(self._source.partitions(topic))

    def topic_id(self, topic: str) -> str | None:
        return self.admin.topic_id(topic)

    def leader_of(self, topic: str, partition: int) -> Broker | None:
        state = self._partition(topic, partition)
        return self._broker(state.leader) if state and state.leader is not None else None

    def isr_of(self, topic: str, partition: int) -> tuple[Broker, ...]:
        state = self._partition(topic, partition)
        return tuple(self._broker(node_id) for node_id in state.isr) if state else ()

    def replicas_of(self, topic: str, partition: int) -> tuple[Broker, ...]:
        state = self._partition(topic, partition)
        return tuple(self._broker(node_id) for node_id in state.replicas) if state else ()

    def leader_known_by(self, broker: Broker, topic: str, partition: int) -> Broker | None:
        """Return the leader according to one broker's own metadata."""
        state = self._view_of(broker).get((topic, partition))
        return self._broker(state.leader) if state and state.leader is not None else None

    def _view_of(self, broker: Broker) -> Mapping[Partition, PartitionState]:
        """Return one broker's own metadata; empty if it does not respond."""
        with closing(self.metadata_of(broker, timeout_s=_REQUEST_TIMEOUT_S)) as metadata:
            return metadata.partitions() or {}

    def metadata_of(self, broker: Broker, *, timeout_s: float) -> BrokerMetadata:
        """Return a connection for one broker's own metadata; the timeout is per request."""
        version = numbers(self.spec.kafka) or _UNKNOWN_VERSION
        return BrokerMetadata(
            self.address_of(broker), version, timeout_s=timeout_s, security=self._admin_security
        )

    def metadata(self) -> MetadataSource:
        """Return a separate metadata source, so that a hung request blocks no other caller."""
        return self.zookeeper or Admin(self._admin_access)

    @contextmanager
    def watched(self, seen: Callable[[], Mapping[Partition, PartitionState]]) -> Iterator[None]:
        """Serve partition metadata from a watcher's latest states instead of sending requests.

        A librdkafka metadata request takes 0.1 s, or seconds if its broker is down. That is too
        slow for a fault that must follow an election.
        """
        self._seen = seen
        try:
            yield
        finally:
            self._seen = dict

    def _partition(self, topic: str, partition: int) -> PartitionState | None:
        if (seen := self._seen().get((topic, partition))) is not None:
            return seen
        states = self._source.partitions(topic)
        if states and (topic, partition) not in states:
            raise UsageError(f"The cluster has no partition {partition} of topic {topic!r}.")
        return states.get((topic, partition))

    def internal_topics(self) -> dict[str, ReplicationSettings]:
        """Return the effective settings of the internal topics, by topic name.

        A topic is left out if it does not exist or the cluster does not describe it.
        """
        # A metadata request that names a missing internal topic would create it.
        states = self._source.partitions()
        # Before 0.11 a topic's configuration holds its overrides only.
        broker_defaults = next(iter(self._settings.values()), {})
        settings = {}
        for topic in INTERNAL_TOPICS:
            replicas = [len(state.replicas) for (name, _), state in states.items() if name == topic]
            if not replicas:
                continue
            try:
                config = {**broker_defaults, **self.admin.topic_config(topic)}
                settings[topic] = ReplicationSettings.of(config, replication_factor=min(replicas))
            except (ClusterBroken, UsageError, KeyError) as error:
                log.warning("The settings of %s could not be read: %s", topic, error)
        return settings

    def registered(self, *, timeout_s: float = 3.0) -> frozenset[int]:
        """Return the ids of the registered brokers; empty if no broker responds."""
        return frozenset(self._source.broker_ids(timeout_s=timeout_s))

    def has_full_isr(self, topics: Sequence[str], *, without: Collection[int] = ()) -> bool:
        """Return whether all brokers not in `without` are registered and in the topics' ISRs."""
        return self.shortfall(topics, without=without).is_whole

    def shortfall(self, topics: Sequence[str], *, without: Collection[int] = ()) -> Shortfall:
        """Return the unregistered brokers and incomplete ISRs, ignoring brokers in `without`."""
        wanted = {broker.node_id for broker in self.brokers} - set(without)
        registered = self.registered()
        states = {k: s for k, s in self._source.partitions().items() if k[0] in topics}

        def incomplete(view: Mapping[Partition, PartitionState]) -> dict[Partition, PartitionState]:
            return {
                partition: state
                for partition, state in view.items()
                if partition in states
                and (state.leader is None or set(state.replicas).difference(state.isr, without))
            }

        shortfall = Shortfall(
            answered=bool(registered) and bool(states),
            unregistered=tuple(sorted(wanted - registered)) if registered else (),
            partitions=incomplete(states),
        )
        if shortfall.is_whole and self.zookeeper is None:
            for view in self._broker_views(without):
                if partitions := incomplete(view):
                    return replace(shortfall, partitions=partitions)
        return shortfall

    def _broker_views(
        self, without: Collection[int] = ()
    ) -> Iterator[Mapping[Partition, PartitionState]]:
        """Yield each broker's own metadata.

        One response cannot show that the ISRs are full: a broker that was cut off reports the
        earlier ISRs until it has caught up with the controller.
        """
        for broker in self.brokers:
            if broker.node_id not in without:
                yield self._view_of(broker)

    def await_full_isr(
        self,
        topics: Sequence[str],
        *,
        timeout_s: float,
        without: Collection[int] = (),
        is_vain: Callable[[], bool] = lambda: False,
    ) -> None:
        """Wait for `has_full_isr`.

        Raises:
            WaitTimeout: the timeout passed, or `is_vain` reported that the ISRs cannot recover.
        """
        what = f"full in-sync replicas of {', '.join(topics)}"
        is_full = wait_until(
            lambda: self.has_full_isr(topics, without=without) or (is_vain() and _ABANDONED),
            timeout_s=timeout_s,
            what=what,
        )
        if is_full is _ABANDONED:
            raise WaitTimeout(f"Stopped waiting for {what}: they cannot recover.")

    def high_watermarks(
        self, partitions: Sequence[tuple[str, int]], *, timeout_s: float = 3.0
    ) -> Mapping[tuple[str, int], Watermark]:
        """Return the high watermarks of the partitions whose leaders respond in time."""
        if self._watermarks is None:
            # A separate client, so that a hung request blocks no other caller.
            self._watermarks = Admin(self._admin_access)
        return self._watermarks.high_watermarks(partitions, timeout_s=timeout_s)

    def stable_ends(self, topic: str) -> dict[int, int]:
        """Return each partition's last stable offset; empty unless every leader responds."""
        if self._stable_ends is None:
            self._stable_ends = Admin(self._admin_access)
        partitions = list(self._stable_ends.partitions(topic))
        marks = self._stable_ends.high_watermarks(partitions, stable=True)
        ends = {number: mark.offset for (_, number), mark in marks.items()}
        return ends if len(ends) == len(partitions) else {}

    def probe_from_outside(
        self, brokers: Sequence[Broker], *, timeout_s: float
    ) -> dict[int, Answer]:
        addresses = {broker.node_id: self.address_of(broker) for broker in brokers}
        return probe_listeners(addresses, timeout_s=timeout_s, security=self._admin_security)

    # -- topics ------------------------------------------------------------------------------------

    def create_topic(self, topic: TopicSpec) -> None:
        """Create a topic and read its configuration back, as `Admin.create_topic` does."""
        self._reject_existing(topic)
        self.admin.add_topic(topic)
        # Before the check, so that a topic which fails it is deleted too.
        self._note_topic(topic)
        self.admin.check_topic(topic)

    def _note_topic(self, topic: TopicSpec) -> None:
        self._created_topics[topic.name] = topic

    def delete_topics(self, names: Collection[str]) -> None:
        """Delete topics that `create_topic` has created."""
        for name in names:
            del self._created_topics[name]
        self.admin.delete_topics(names)

    def _reject_existing(self, topic: TopicSpec) -> None:
        if not self.spec.backend.owns_cluster and self.partition_count(topic.name):
            raise UsageError(
                f"The cluster at {self.bootstrap} has a topic {topic.name!r} already, and a run "
                "deletes its topics at its end. If an ended run has left it behind, "
                f"`{clean_command(self.spec)}` removes it."
            )

    def alter_topic(self, topic: str, settings: Mapping[str, str]) -> None:
        """Change some settings of a topic and read them back.

        Raises:
            UsageError: Kafka rejects a setting.
            ClusterBroken: the change did not take effect.
        """
        # Journal first: the change may take effect before the response arrives.
        change = SettingsChange(time_ns=time.monotonic_ns(), topic=topic, settings=settings)
        TOPIC_SETTINGS.append(self._folder, [change])
        self.admin.alter_topic_config(topic, settings)

    # -- operations --------------------------------------------------------------------------------

    @property
    def operations(self) -> OperationsAdmin:
        """The admin client of the current run's operations; created on first use."""
        with self._operations_lock:
            if self._folder not in self._operations:
                state = ClusterState(
                    created=self._created_topics,
                    broker_ids=lambda: {broker.node_id for broker in self.brokers},
                    process_of=self._locate_process,
                    broker_views=self._broker_views,
                )
                self._operations.clear()
                self._operations[self._folder] = OperationsAdmin(
                    self._admin_access, self.spec, self._folder, state, place_on=self._place_on
                )
            return self._operations[self._folder]

    def _locate_process(self, node_id: int) -> BrokerProcess:
        raise ClusterBroken(f"The process of broker {node_id} is out of reach.")

    # -- leases ------------------------------------------------------------------------------------

    @property
    def lease(self) -> Lease:
        if self._lease is None:
            raise ClusterBroken("Cannot inject a fault without a lease: use cluster.leased(…).")
        return self._lease

    @property
    def fault_state(self) -> dict[str, Any]:
        return self._fault_states.setdefault(self.lease.fault_id, {})

    def leased(self, lease: Lease) -> Self:
        leased = copy.copy(self)
        leased._lease = lease
        return leased

    # -- the run folder ----------------------------------------------------------------------------

    def keep_settings(self, broker: Broker, settings: Mapping[str, str]) -> None:
        """Remember a broker's effective configuration, and write it into the run folder."""
        self._settings[broker.node_id] = settings
        write_effective_config(self._folder_of(broker), settings)

    # -- evidence: a back end saves what it can reach, and the verifier names the rest -------------

    def dump_threads(self) -> Iterator[tuple[ThreadDump, str]]:
        """Yield the record and the text of a thread dump of each broker and controller."""
        return iter(())

    def copy_remote_segments(self, topic: str) -> None:
        """Copy a topic's last segments in tiered storage into the run folder, if there are any."""

    def save_processes(self) -> None:
        """Write processes.json."""

    def save_refusals(self) -> None:
        """Record how many batches each broker rejected for a bad checksum."""

    def missing_evidence(self) -> list[str]:
        """After the `save_*` methods, return the gaps that the verifier cannot see by itself."""
        return []

    def save_logs(self) -> None:
        """Copy each node's logs into the run folder."""

    def copy_replicas(
        self, topics: Mapping[str, int], *, limit_bytes: int = REPLICA_LIMIT_BYTES
    ) -> None:
        """Copy the topics' replicas into the run folder. `topics` has their partition counts."""

    def copy_replicas_to(self, run: Path, topics: Mapping[str, int], *, limit_bytes: int) -> None:
        """Copy only the topics' replicas, into the folder of a run that shares the cluster."""


def unknown_node(node_id: int) -> str:
    """Return the error message for a broker that matches no Compose service."""
    return (
        f"Broker {node_id} belongs to the cluster, but no service of its Compose file is known as "
        f'broker {node_id}: label every broker\'s service kafka-chaos.broker: "<node id>".'
    )
