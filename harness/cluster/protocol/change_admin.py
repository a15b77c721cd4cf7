"""Apply and read back the changes of operations."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from functools import cache
from operator import attrgetter

from confluent_kafka import KafkaError
from confluent_kafka.admin import (
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    ResourceType,
)
from confluent_kafka.cimpl import NewPartitions

from harness.cluster.protocol import kafka_python
from harness.cluster.protocol.admin import Admin, round_robin
from harness.cluster.protocol.admin_requests import await_result, error_code
from harness.cluster.protocol.broker_metadata import BrokerMetadata
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.effective_config import takes_effect
from harness.core.changes import Change, FeatureLevels, Reading, Voter
from harness.core.cluster import TopicSpec
from harness.core.errors import ClusterBroken, UsageError
from harness.core.kafka.uuids import uuid_bytes
from harness.core.support.grouping import by_key
from harness.core.view import Partition, PartitionState
from harness.security.access import Access

_TIMEOUT_S = 5.0
_DYNAMIC = {
    ResourceType.TOPIC: ConfigSource.DYNAMIC_TOPIC_CONFIG,
    ResourceType.BROKER: ConfigSource.DYNAMIC_BROKER_CONFIG,
}
_BROKER_ID_NOT_REGISTERED, _DUPLICATE_VOTER, _VOTER_NOT_FOUND = 102, 126, 127
_NO_BROKER = 2**31 - 1

_Resource = tuple[ResourceType, str]


class ChangeAdmin(Admin):
    """Sends each request once; the caller retries. `is_kraft` is needed only to remove a broker."""

    def __init__(
        self,
        access: Access,
        *,
        kafka: str = "unknown",
        place_on: Sequence[int] = (),
        is_kraft: bool = True,
    ) -> None:
        super().__init__(access, kafka=kafka, place_on=place_on)
        self._access = access
        self._is_kraft = is_kraft

    def cluster_id(self) -> str | None:
        """Return the cluster's id; None if no broker responds."""
        metadata = self._metadata()
        return None if metadata is None else str(metadata.cluster_id)

    def reassigning(self) -> frozenset[Partition]:
        return kafka_python.reassigning(self._access)

    def features(self) -> Mapping[str, FeatureLevels]:
        return kafka_python.features(self._access)

    def update_features(self, levels: Mapping[str, int]) -> None:
        kafka_python.update_features(self._access, levels)

    def voters(self) -> Sequence[Voter]:
        try:
            return kafka_python.voters(self._access)
        except (ClusterBroken, UsageError):
            return ()

    # -- requests ----------------------------------------------------------------------------------

    def apply(self, changes: Sequence[Change]) -> None:
        """Request the changes, one kind after another in the order given."""
        senders: dict[str, Callable[[Sequence[Change]], None]] = {
            "replicas": self._reassign,
            "cancelled": self._cancel,
            "leader": self._elect,
            "partitions": self._add_partitions,
            "topic_config": self._configure,
            "broker_config": self._configure,
            "feature": lambda each: self.update_features({c.name: c.numbers[0] for c in each}),
            "broker": self._unregister,
            "topic": self._create_or_delete,
            "log_dir": self._move_replicas,
            "voter": self._change_voters,
        }
        # The client never refreshes its metadata by itself. It would wait for ever for a broker
        # that was down at the last refresh.
        self.broker_ids()
        for kind, of_kind in by_key(changes, attrgetter("kind")).items():
            senders[kind](of_kind)

    def _reassign(self, changes: Sequence[Change]) -> None:
        kafka_python.reassign(self._access, {c.topic_partition: c.numbers for c in changes})

    def _cancel(self, changes: Sequence[Change]) -> None:
        """Cancel reassignments, and reverse those that have already completed."""
        cancelled = dict.fromkeys(change.topic_partition for change in changes)
        completed = kafka_python.reassign(self._access, cancelled)
        if completed:
            self._reassign([c for c in changes if c.topic_partition in completed])

    def _elect(self, changes: Sequence[Change]) -> None:
        for change in changes:
            self.elect_leader(*change.topic_partition, unclean=False, timeout_s=2 * _TIMEOUT_S)

    def _add_partitions(self, changes: Sequence[Change]) -> None:
        for change in changes:
            states, (count,) = self.partitions(change.topic), change.numbers
            if not states:
                raise ClusterBroken(f"No broker describes the topic {change.topic!r}.")
            if len(states) >= count:
                continue
            new = NewPartitions(change.topic, count)
            if self._place_on:
                copies = len(states[change.topic, 0].replicas)
                placed = round_robin(self._place_on, count, copies)[len(states) :]
                new = NewPartitions(change.topic, count, [list(replicas) for replicas in placed])
            (future,) = self._client.create_partitions([new], request_timeout=_TIMEOUT_S).values()
            try:
                await_result(future, f"add partitions to {change.topic!r}", _TIMEOUT_S)
            except UsageError as error:
                if error_code(error) == KafkaError.POLICY_VIOLATION:
                    raise
                # Brokers are down, or an earlier attempt has added the partitions.
                raise ClusterBroken(str(error)) from error

    def _configure(self, changes: Sequence[Change]) -> None:
        for (kind, name), of_resource in by_key(changes, _resource).items():
            entries = [
                ConfigEntry(
                    change.name,
                    None if change.value is None else str(change.value),
                    incremental_operation=AlterConfigOpType.DELETE
                    if change.value is None
                    else AlterConfigOpType.SET,
                )
                for change in of_resource
            ]
            resource = ConfigResource(kind, name, incremental_configs=entries)
            self._alter(self._client.incremental_alter_configs, resource, _TIMEOUT_S)

    def _unregister(self, changes: Sequence[Change]) -> None:
        """Remove stopped brokers from KRaft (KIP-631)."""
        for change in changes if self._is_kraft else ():
            self._forward(
                "UnregisterBroker", change, _BROKER_ID_NOT_REGISTERED, BrokerId=change.broker or 0
            )

    def _change_voters(self, changes: Sequence[Change]) -> None:
        """Add and remove voters of a dynamic quorum (KIP-853)."""
        for change in changes:
            voter = {
                "ClusterId": None,
                "VoterId": change.broker or 0,
                "VoterDirectoryId": uuid_bytes(change.name),
            }
            if change.value is None:
                self._forward("RemoveRaftVoter", change, _VOTER_NOT_FOUND, **voter)
                continue
            host, _, port = str(change.value).rpartition(":")
            self._forward(
                "AddRaftVoter",
                change,
                _DUPLICATE_VOTER,
                **voter,
                TimeoutMs=int((_TIMEOUT_S - 1) * 1000),
                Listeners=[{"Name": "CONTROLLER", "Host": host, "Port": int(port)}],
            )

    def _forward(self, api: str, change: Change, done_before: int, **fields: object) -> None:
        """Send a request for the controller to the first broker that responds.

        `done_before` is the error code which shows that an earlier attempt has succeeded.
        """
        code: int | None = None
        security = self._access.security()
        for address in self.addresses().values():
            with (
                suppress(OSError),
                closing(BrokerSocket(address, security, timeout_s=_TIMEOUT_S)) as broker,
            ):
                code = broker.send(api, 0, **fields)["ErrorCode"]
                if code == KafkaError.NOT_LEADER_FOR_PARTITION:
                    # A broker keeps forwarding to a former controller until that one responds with
                    # NOT_CONTROLLER, as it does to this request, which changes nothing.
                    broker.send("UnregisterBroker", 0, BrokerId=_NO_BROKER)
                    code = broker.send(api, 0, **fields)["ErrorCode"]
                break
        if code not in (0, done_before):
            problem = "no broker responded" if code is None else KafkaError(code).name()
            raise ClusterBroken(f"Kafka failed to change the {change.what}: {problem}")

    def _move_replicas(self, changes: Sequence[Change]) -> None:
        for broker, own in by_key(changes, attrgetter("broker")).items():
            directories = {change.topic_partition: str(change.value) for change in own}
            kafka_python.move_replicas(self._access, broker, directories)

    def _create_or_delete(self, changes: Sequence[Change]) -> None:
        for change in changes:
            try:
                if change.numbers:
                    self._create(change.topic, change.numbers[0])
                else:
                    self.delete_topics([change.topic], timeout_s=_TIMEOUT_S)
            except (ClusterBroken, UsageError) as error:
                if not self._was_done_before(change, error_code(error)):
                    # Brokers are down, or the previous topic of that name is being deleted.
                    raise ClusterBroken(str(error)) from error

    def _was_done_before(self, change: Change, code: int | None) -> bool:
        if not change.numbers:
            return code == KafkaError.UNKNOWN_TOPIC_OR_PART
        exists = code == KafkaError.TOPIC_ALREADY_EXISTS
        # A request that names the topic could create it.
        return exists and len(_of_topic(change.topic, self.partitions())) == change.numbers[0]

    def _create(self, topic: str, partitions: int) -> None:
        """Create a topic with a replica on every broker, even on a stopped one."""
        nodes = self._replica_holders()
        assignment = tuple(round_robin(nodes, partitions, len(nodes)))
        spec = TopicSpec(
            name=topic, partitions=partitions, replication_factor=len(nodes), assignment=assignment
        )
        self.create_topic(spec, timeout_s=_TIMEOUT_S)

    def _replica_holders(self) -> Sequence[int]:
        return self._place_on or sorted(self.broker_ids())

    # -- readings ----------------------------------------------------------------------------------

    def read(self, changes: Sequence[Change]) -> list[Reading | None]:
        """Return the current value of each change's subject; None where there was no response."""
        # One request serves all changes that need it.
        partitions, configs = cache(self.partitions), cache(self._dynamic_config)
        reassigning, voters = cache(self._reassigning_if_known), cache(self.voters)
        directories = cache(self._directories_if_known)

        def of_replicas(change: Change) -> Reading | None:
            # In this order, the metadata is not older than the list.
            pending = frozenset() if change.kind == "leader" else reassigning()
            return _of_partition(change, partitions().get(change.topic_partition), pending)

        def of_config(change: Change) -> Reading | None:
            return _of_config(change, configs(_resource(change)))

        readers: dict[str, Callable[[Change], Reading | None]] = {
            "topic_config": of_config,
            "broker_config": of_config,
            "partitions": lambda change: self._partition_count(change.topic),
            "feature": lambda change: self._feature_level(change.name),
            "broker": self._registration,
            "topic": lambda change: self._topic_size(change, partitions()),
            "log_dir": lambda change: directories(change.broker).get(change.topic_partition),
            "voter": lambda change: _of_voter(change, voters()),
        }
        return [readers.get(change.kind, of_replicas)(change) for change in changes]

    def _registration(self, change: Change) -> Reading | None:
        ids = self.broker_ids()
        return Reading(value=tuple(ids & {change.broker})) if ids else None

    def _topic_size(
        self, change: Change, partitions: Mapping[Partition, PartitionState]
    ) -> Reading | None:
        states = _of_topic(change.topic, partitions)
        if not states:
            return Reading(value=()) if partitions else None
        is_pending = any(s.leader is None or set(s.isr) != set(s.replicas) for s in states.values())
        if len(change.numbers) < 2:
            return Reading(value=(len(states),), is_pending=is_pending)
        ends = {} if is_pending else self.high_watermarks(list(states), timeout_s=_TIMEOUT_S)
        records = sum(end.offset for end in ends.values())
        return Reading(value=(len(states), records), is_pending=len(ends) < len(states))

    def _directories_if_known(self, broker: int) -> Mapping[Partition, Reading]:
        try:
            return kafka_python.replica_directories(self._access, broker)
        except (ClusterBroken, UsageError):
            return {}

    def _reassigning_if_known(self) -> frozenset[Partition] | None:
        try:
            return self.reassigning()
        except (ClusterBroken, UsageError):
            return None

    def _dynamic_config(self, resource: _Resource) -> dict[str, str | None] | None:
        try:
            entries = self._entries(*resource, _TIMEOUT_S)
        except (ClusterBroken, UsageError):
            return None
        source = _DYNAMIC[resource[0]]
        return {
            k: entry.value for k, entry in entries.items() if ConfigSource(entry.source) is source
        }

    def _partition_count(self, topic: str) -> Reading | None:
        """Return the lowest count of any registered broker, since clients may ask any of them."""
        counts = []
        for address in self.addresses().values():
            metadata = BrokerMetadata(
                address, self._version, timeout_s=_TIMEOUT_S, security=self._access.security()
            )
            with closing(metadata):
                states = metadata.partitions()
            if states is None:
                return None
            counts.append(sum(name == topic for name, _ in states))
        return Reading(value=(min(counts),)) if counts else None

    def _feature_level(self, name: str) -> Reading | None:
        try:
            levels = self.features().get(name)
        except (ClusterBroken, UsageError):
            return None
        return Reading(value=(levels.finalized if levels else 0,))


def _of_topic(
    topic: str, partitions: Mapping[Partition, PartitionState]
) -> dict[Partition, PartitionState]:
    return {key: state for key, state in partitions.items() if key[0] == topic}


def _resource(change: Change) -> _Resource:
    if change.kind == "topic_config":
        return (ResourceType.TOPIC, change.topic)
    return (ResourceType.BROKER, str(change.broker))


def _of_config(change: Change, config: Mapping[str, str | None] | None) -> Reading | None:
    if config is None:
        return None
    if change.name not in config:
        return Reading(value=None)
    value = config[change.name]
    # Kafka hides the value of a setting whose type it does not know, and normalises the others.
    is_requested = isinstance(change.value, str) and (
        value is None or takes_effect({change.name: change.value}, {change.name: value})
    )
    return Reading(value=change.value if is_requested else value or "hidden")


def _of_voter(change: Change, voters: Sequence[Voter]) -> Reading | None:
    same = (v for v in voters if (v.node_id, v.directory_id) == (change.broker, change.name))
    return Reading(value=next((voter.address for voter in same), None)) if voters else None


def _of_partition(
    change: Change, state: PartitionState | None, pending: frozenset[Partition] | None
) -> Reading | None:
    if state is None or pending is None:
        return None
    is_copying = not set(change.numbers) & set(state.replicas) <= set(state.isr)
    if change.kind == "leader":
        return Reading(value=() if state.leader is None else (state.leader,), is_copying=is_copying)
    is_pending = change.topic_partition in pending
    return Reading(value=state.replicas, is_copying=is_copying, is_pending=is_pending)
