"""The admin client: topics, leaders, ISRs, offsets and effective configuration."""

import logging
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Any, TypeVar

from confluent_kafka import (
    Consumer,
    ElectionType,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ClusterMetadata,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    NewTopic,
    OffsetSpec,
    ResourceType,
)

from harness.cluster.protocol.admin_requests import (
    NO_RESPONSE,
    STALE_CONTROLLER,
    STALE_LEADER,
    await_result,
    error_code,
    retry_request,
)
from harness.cluster.protocol.effective_config import reject_ignored_config, takes_effect
from harness.cluster.protocol.metadata import Scope, Watermark
from harness.cluster.protocol.zookeeper import ZooKeeper
from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import NAME_PREFIX
from harness.core.errors import ClusterBroken, UsageError, WaitTimeout
from harness.core.version import (
    FIRST_DELETIONS,
    FIRST_ELECTIONS,
    FIRST_IDEMPOTENCE,
    FIRST_INCREMENTAL_CONFIGS,
    numbers,
)
from harness.core.view import PartitionState
from harness.core.wait import occurs, wait_until
from harness.security.access import Access

log = logging.getLogger(__name__)

T = TypeVar("T")

CLIENT_CONFIG = {
    # Request faults spare this client id.
    "client.id": "kafka-chaos",
    # Short timeouts, so that a request is soon retried on another broker during a fault.
    "socket.timeout.ms": "3000",
    "socket.connection.setup.timeout.ms": "2000",
    "reconnect.backoff.ms": "50",
    "reconnect.backoff.max.ms": "500",
    "topic.metadata.refresh.interval.ms": "-1",
    # Dropped connections are expected here and not worth logging.
    "log_level": "2",
}

NO_TOPIC = f"{NAME_PREFIX}?"
"""Asking for this invalid name gives only the brokers, and can create nothing. `describe_cluster`
would too, but in confluent-kafka 2.16 it crashes the process if the cluster has no id."""

_REFRESH_TIMEOUT_S = 1.0  # high watermarks are polled once a second
# After more polls of one kind without a response, the client is replaced. Metadata gets more,
# because it fails during every outage.
_MAX_FAILED_POLLS = {"watermarks": 3, "metadata": 10}
_CONTROLLER_TIMEOUT_S = 10.0  # the controller may have moved, so the request is repeated
_DESCRIBE_TIMEOUT_S = 5.0  # librdkafka can miss that the broker it waits for has come up
_UNLISTED = (
    KafkaError.UNKNOWN_TOPIC_OR_PART,
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
    KafkaError.TOPIC_EXCEPTION,
)
_EMPTY_GROUP_S = 90.0
_REGISTRATION_S = 5.0  # time for a new registration to reach the controller and every broker


class Admin:
    """An admin client that sends each request to any broker that responds.

    `kafka` is the brokers' version, which selects the protocol for old brokers. `place_on`
    restricts replicas to those brokers. With a `scope`, "all topics" are those that it returns, and
    no request asks for any other's metadata. Methods raise UsageError if Kafka rejects a request as
    invalid, and ClusterBroken if it fails or times out.
    """

    def __init__(
        self,
        access: Access,
        *,
        kafka: str = "unknown",
        zookeeper: ZooKeeper | None = None,
        place_on: Sequence[int] = (),
        scope: Scope | None = None,
    ) -> None:
        self._scope = scope
        # An unknown version is treated as the newest.
        self._version = numbers(kafka) or (999,)
        self._zookeeper = zookeeper
        self._place_on = tuple(place_on)
        self._config: dict[str, str | int | float | bool] = {
            **CLIENT_CONFIG,
            **access.config(),
            # By default, requesting the metadata of a missing topic lets the broker create it.
            "allow.auto.create.topics": False,
        }
        self._client = AdminClient(self._config, logger=log)
        self._consumers: dict[str, Consumer] = {}
        self._retired: list[AdminClient] = []
        self._failed_polls: dict[str, int] = {}

    def close(self) -> None:
        """End its threads and connections. This can block on a paused broker."""
        for consumer in self._consumers.values():
            consumer.close()
        for client in (*self._retired, self._client):
            client.__exit__(None, None, None)

    def broker_ids(self, *, timeout_s: float = 3.0) -> set[int]:
        """Return the ids of the registered, unfenced brokers; empty if no broker responds."""
        metadata = self._metadata(timeout_s=timeout_s)
        return set(metadata.brokers) if metadata else set()

    def addresses(self, *, timeout_s: float = 3.0) -> dict[int, tuple[str, int]]:
        """Return each registered broker's host and port; empty if no broker responds."""
        metadata = self._metadata(timeout_s=timeout_s)
        brokers = metadata.brokers if metadata else {}
        return {node_id: (broker.host, broker.port) for node_id, broker in brokers.items()}

    def partitions(
        self, topic: str | None = None, *, timeout_s: float = 3.0
    ) -> dict[tuple[str, int], PartitionState]:
        """Return the partition states of one topic or all topics; empty if no broker responds."""
        metadata = self._metadata(topic, timeout_s=timeout_s)
        self._count_poll("metadata", has_failed=metadata is None)
        if metadata is None:
            return {}
        return {
            (name, number): PartitionState(
                leader=None if state.leader < 0 else state.leader,
                isr=tuple(state.isrs),
                replicas=tuple(state.replicas),
            )
            for name, entry in metadata.topics.items()
            if entry.error is None
            for number, state in entry.partitions.items()
        }

    def group_offsets(
        self, group: str, topic: str, partitions: Collection[int], *, timeout_s: float = 5.0
    ) -> dict[int, int]:
        """Return a group's committed offsets; empty if its coordinator does not respond."""
        requested = [TopicPartition(topic, partition) for partition in partitions]
        if group not in self._consumers:
            # The admin client cannot be used: librdkafka 2.16 aborts the process when
            # ListConsumerGroupOffsets times out (docs/results/findings.md).
            config = {**self._config, "group.id": group}
            self._consumers[group] = Consumer(config, logger=log)
        try:
            offsets = self._consumers[group].committed(requested, timeout=timeout_s)
        except KafkaException as error:
            log.debug("No offsets of %s: %s", group, error)
            return {}
        return {
            offset.partition: offset.offset
            for offset in offsets
            if offset.error is None and offset.offset >= 0
        }

    def set_group_offsets(self, group: str, topic: str, offsets: Mapping[int, int]) -> None:
        """Wait until a group has no member, and commit for it."""
        wanted = [TopicPartition(topic, partition, offset) for partition, offset in offsets.items()]

        def is_committed() -> bool:
            with closing(Consumer({**self._config, "group.id": group}, logger=log)) as consumer:
                with suppress(KafkaException):
                    consumer.commit(offsets=wanted, asynchronous=False)
                return self.group_offsets(group, topic, offsets) == offsets

        wait_until(
            is_committed, timeout_s=_EMPTY_GROUP_S, interval_s=1, what=f"{group} to be empty"
        )

    def topic_names(self) -> list[str]:
        """Return the topics that are not Kafka's own; none if no broker responds."""
        return sorted(name for name in self.all_topic_names() or () if name[:2] != "__")

    def all_topic_names(self) -> set[str] | None:
        """Return every topic, or None if no broker responds."""
        metadata = self._metadata()
        return set(metadata.topics) if metadata else None

    def create_topic(self, topic: TopicSpec, *, timeout_s: float = 30.0) -> None:
        """Create a topic, and check that its configuration took effect."""
        self.add_topic(topic, timeout_s=timeout_s)
        self.check_topic(topic, timeout_s=timeout_s)

    def check_topic(self, topic: TopicSpec, *, timeout_s: float = 30.0) -> None:
        """Raise ClusterBroken unless a new topic has the configuration that was requested."""
        if topic.config:
            effective = self.new_topic_config(topic.name, timeout_s=timeout_s)
            reject_ignored_config(f"topic {topic.name!r}", dict(topic.config), effective)

    def new_topic_config(self, topic: str, *, timeout_s: float = 30.0) -> dict[str, str]:
        # A new topic reaches the brokers one by one, and any of them may get this request.
        unknown = {KafkaError.UNKNOWN_TOPIC_OR_PART}
        return self._retry(lambda: self.topic_config(topic), unknown, timeout_s)

    def add_topic(
        self,
        topic: TopicSpec,
        *,
        timeout_s: float = 30.0,
        validate_only: bool = False,
        awaits_brokers: bool = True,
    ) -> None:
        """Create a topic without reading it back. A replication factor of -1 is the brokers'.

        With `awaits_brokers`, a refused replication factor may mean that some are still starting.
        """
        assignment: Sequence[Sequence[int]] = topic.assignment
        if self._place_on and not assignment:
            assignment = round_robin(self._place_on, topic.partitions, topic.replication_factor)
        assigned = [list(replicas) for replicas in assignment]
        new = NewTopic(
            topic.name,
            num_partitions=topic.partitions,
            config=dict(topic.config),
            **(
                {"replica_assignment": assigned}
                if assigned
                else {"replication_factor": topic.replication_factor}
            ),
        )

        lost_response = False

        def create() -> None:
            nonlocal lost_response
            self._await_controller(timeout_s)
            attempt_s = min(timeout_s, _CONTROLLER_TIMEOUT_S)
            futures = self._client.create_topics(
                [new], request_timeout=attempt_s, validate_only=validate_only
            )
            try:
                await_result(futures[topic.name], f"create topic {topic.name!r}", attempt_s)
            except ClusterBroken as error:
                lost_response |= error_code(error) in NO_RESPONSE
                raise
            except UsageError as error:
                # An earlier request may have succeeded although its response was lost.
                if lost_response and error_code(error) == KafkaError.TOPIC_ALREADY_EXISTS:
                    return
                too_few_brokers = error_code(error) == KafkaError.INVALID_REPLICATION_FACTOR
                if (
                    too_few_brokers
                    and awaits_brokers
                    and self._has_brokers(topic.replication_factor)
                ):
                    raise ClusterBroken(str(error)) from error.__cause__
                raise

        self._retry(create, STALE_CONTROLLER | NO_RESPONSE, timeout_s)

    def _has_brokers(self, count: int) -> bool:
        return occurs(
            lambda: len(self.broker_ids()) >= count,
            timeout_s=_REGISTRATION_S,
            what=f"{count} brokers to be registered",
        )

    @property
    def deletes_topics(self) -> bool:
        """Whether topic deletion is enabled by default in this Kafka version."""
        return self._version >= FIRST_DELETIONS

    def delete_topics(self, names: Collection[str], *, timeout_s: float = 30.0) -> None:
        """Delete topics; does nothing unless `deletes_topics`."""
        if not self.deletes_topics:
            return

        def delete() -> None:
            self._await_controller(timeout_s)
            futures = self._client.delete_topics(list(names), request_timeout=timeout_s)
            for name, future in futures.items():
                await_result(future, f"delete topic {name!r}", timeout_s)

        self._retry(delete, STALE_CONTROLLER, timeout_s)

    def _await_controller(self, timeout_s: float) -> None:
        # librdkafka does not refresh metadata that predates the controller's election, so every
        # controller request would time out.
        wait_until(
            self._knows_controller,
            timeout_s=timeout_s,
            what="the brokers to report a controller",
        )

    def _knows_controller(self) -> bool:
        metadata = self._metadata()
        return metadata is not None and metadata.controller_id in metadata.brokers

    def _metadata(self, topic: str | None = None, *, timeout_s: float = 3.0) -> Any | None:  # noqa: ANN401 (the client has no types)
        try:
            if topic is None and self._scope:
                return self._metadata_of(self._scope(), timeout_s=timeout_s)
            return self._client.list_topics(topic, timeout=timeout_s)
        except KafkaException as error:
            log.debug("No metadata: %s", error)
            return None

    def _metadata_of(self, topics: Collection[str], *, timeout_s: float) -> ClusterMetadata:
        """Return what a listing would, if the cluster had no topics besides these."""
        names = topics or [NO_TOPIC]
        responses = [self._client.list_topics(name, timeout=timeout_s) for name in names]
        merged = responses[-1]
        merged.topics = {
            name: entry
            for response in responses
            for name, entry in response.topics.items()
            if entry.error is None or entry.error.code() not in _UNLISTED
        }
        return merged

    def topic_config(self, topic: str) -> dict[str, str]:
        """Return a topic's effective configuration; before Kafka 0.11, only its overrides."""
        if self._version < FIRST_IDEMPOTENCE and self._zookeeper:
            return self._zookeeper.topic_config(topic)
        return self._describe(ResourceType.TOPIC, topic)

    def topic_id(self, topic: str, *, timeout_s: float = 3.0) -> str | None:
        """Return a topic's id as Kafka prints it; None if no broker describes the topic."""
        futures = self._client.describe_topics(TopicCollection([topic]), request_timeout=timeout_s)
        try:
            described = await_result(futures[topic], f"describe topic {topic!r}", timeout_s)
        except ClusterBroken as error:
            log.debug("No topic id: %s", error)
            return None
        # librdkafka prints standard base64, and Kafka the URL-safe alphabet.
        return str(described.topic_id).replace("+", "-").replace("/", "_")

    def awaited_topic_id(self, topic: str) -> str | None:
        """As `topic_id`, for a topic that may not have reached every broker yet."""
        with suppress(WaitTimeout):
            what = f"the id of {topic}"
            return wait_until(partial(self.topic_id, topic), timeout_s=_REGISTRATION_S, what=what)
        return None

    def broker_config(self, node_id: int) -> dict[str, str]:
        """Return the effective configuration of a running broker; secrets are left out."""
        return self._describe(ResourceType.BROKER, str(node_id))

    def end_offset(self, topic: str, partition: int, *, timeout_s: float = 10.0) -> int:
        """Return the leader's high watermark."""
        requested = TopicPartition(topic, partition)
        latest = OffsetSpec.latest()  # type: ignore[no-untyped-call]  # the library has no types
        action = f"return the end offset of {topic}-{partition}"

        def request() -> int:
            futures = self._client.list_offsets({requested: latest}, request_timeout=timeout_s)
            return int(await_result(next(iter(futures.values())), action, timeout_s).offset)

        return self._retry(request, STALE_LEADER, timeout_s)

    def high_watermarks(
        self, partitions: Sequence[tuple[str, int]], *, timeout_s: float = 3.0, stable: bool = False
    ) -> dict[tuple[str, int], Watermark]:
        """Request high watermarks in parallel; omit partitions whose leader does not respond.

        With `stable`, they are the last stable offsets.
        """
        latest = OffsetSpec.latest()  # type: ignore[no-untyped-call]  # the library has no types
        requested = {TopicPartition(topic, number): latest for topic, number in partitions}
        answered_ns: dict[tuple[str, int], int] = {}
        asked_ns = time.monotonic_ns()

        def record_time(key: tuple[str, int], _: object) -> None:
            answered_ns[key] = time.monotonic_ns()

        level = IsolationLevel.READ_COMMITTED if stable else IsolationLevel.READ_UNCOMMITTED
        request = partial(self._client.list_offsets, isolation_level=level)
        futures = request(requested, request_timeout=timeout_s) if requested else {}
        for partition, future in futures.items():
            future.add_done_callback(partial(record_time, (partition.topic, partition.partition)))
        watermarks = {}
        for partition, future in futures.items():
            key = (partition.topic, partition.partition)
            try:
                response = future.result(timeout=timeout_s + 1)
            except (KafkaException, TimeoutError) as error:
                log.debug("No high watermark of %s: %s", key, error)
                continue
            epoch = response.leader_epoch
            watermarks[key] = Watermark(
                asked_ns=asked_ns,
                answered_ns=answered_ns.get(key) or time.monotonic_ns(),
                offset=int(response.offset),
                leader_epoch=None if epoch is None or epoch < 0 else int(epoch),
            )
        if len(watermarks) < len(requested):
            # Otherwise librdkafka keeps using the leaders in its cached metadata.
            self._metadata(timeout_s=_REFRESH_TIMEOUT_S)
        self._count_poll("watermarks", has_failed=bool(requested) and not watermarks)
        return watermarks

    def _count_poll(self, kind: str, *, has_failed: bool) -> None:
        count = self._failed_polls[kind] = self._failed_polls.get(kind, 0) + 1 if has_failed else 0
        if count > _MAX_FAILED_POLLS[kind]:
            log.debug("No broker has responded recently: replacing the client.")
            # Keep a reference: destroying the client can block on a paused broker.
            self._retired.append(self._client)
            self._client, self._failed_polls = AdminClient(self._config, logger=log), {}

    def alter_topic_config(
        self, topic: str, settings: Mapping[str, str], *, timeout_s: float = 30.0
    ) -> None:
        """Change the given topic settings, keep the others, and wait until they take effect."""
        if self._version < FIRST_IDEMPOTENCE and self._zookeeper:
            self._zookeeper.alter_topic_config(topic, settings, timeout_s=timeout_s)
        elif self._version < FIRST_INCREMENTAL_CONFIGS:
            # AlterConfigs replaces all of the topic's overrides.
            entries = self._entries(ResourceType.TOPIC, topic, timeout_s)
            overrides = {
                k: e.value or "" for k, e in entries.items() if _is_topic_override(e)
            } | dict(settings)
            resource = ConfigResource(ResourceType.TOPIC, topic, set_config=overrides)
            self._alter(self._client.alter_configs, resource, timeout_s)
        else:
            self._set(ResourceType.TOPIC, topic, settings, timeout_s)
        wait_until(
            lambda: takes_effect(settings, self.topic_config(topic)),
            timeout_s=timeout_s,
            what=f"the changed configuration of topic {topic!r}",
        )

    def group_config(self, group: str) -> dict[str, str]:
        """Return a group's effective configuration (Kafka 4.0 or later)."""
        return self._describe(ResourceType.GROUP, group)

    def alter_group_config(
        self, group: str, settings: Mapping[str, str], *, timeout_s: float = 30.0
    ) -> None:
        """Change the given group settings, and wait until they take effect."""
        self._set(ResourceType.GROUP, group, settings, timeout_s)
        wait_until(
            lambda: takes_effect(settings, self.group_config(group)),
            timeout_s=timeout_s,
            what=f"the changed configuration of group {group!r}",
        )

    def _set(
        self, kind: ResourceType, name: str, settings: Mapping[str, str], timeout_s: float
    ) -> None:
        changes = [
            ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
            for key, value in settings.items()
        ]
        resource = ConfigResource(kind, name, incremental_configs=changes)
        self._alter(self._client.incremental_alter_configs, resource, timeout_s)

    def _alter(
        self, alter: Callable[..., Mapping[Any, Any]], resource: ConfigResource, timeout_s: float
    ) -> None:
        def request() -> None:
            (future,) = alter([resource], request_timeout=timeout_s).values()
            await_result(future, f"alter the config of {resource.name}", timeout_s)

        self._retry(request, (), timeout_s)

    def elect_leader(
        self, topic: str, partition: int, *, unclean: bool, timeout_s: float = 30.0
    ) -> None:
        """Run a preferred or unclean leader election; an unnecessary election is not an error.

        Unclean elections can be requested from Kafka 2.4 (KIP-460).
        """
        if self._version < FIRST_ELECTIONS:
            if unclean or self._zookeeper is None:
                raise UsageError("Requesting an unclean election needs Kafka 2.4 or later.")
            self._zookeeper.elect_preferred_leader(topic, partition, timeout_s=timeout_s)
            return
        kind = ElectionType.UNCLEAN if unclean else ElectionType.PREFERRED
        requested = TopicPartition(topic, partition)
        action = f"elect a leader for {topic}-{partition}"

        def request() -> Mapping[TopicPartition, KafkaError | None]:
            # confluent-kafka 2.16 rejects keyword arguments here, so its default timeouts apply.
            future = self._client.elect_leaders(kind, [requested])
            errors: Mapping[TopicPartition, KafkaError | None] = await_result(
                future, action, timeout_s
            )
            return errors

        for error in self._retry(request, (), timeout_s).values():
            if error is not None and error.code() != KafkaError.ELECTION_NOT_NEEDED:
                raise ClusterBroken(f"Kafka failed to {action}: {error.str()}")

    def _entries(self, kind: ResourceType, name: str, timeout_s: float) -> dict[str, ConfigEntry]:
        resource = ConfigResource(kind, name)
        attempt_s = min(timeout_s, _DESCRIBE_TIMEOUT_S)

        def request() -> dict[str, ConfigEntry]:
            futures = self._client.describe_configs([resource], request_timeout=attempt_s)
            (future,) = futures.values()
            entries: dict[str, ConfigEntry] = await_result(
                future, f"describe the config of {name}", attempt_s
            )
            return entries

        return self._retry(request, NO_RESPONSE, timeout_s)

    def _describe(self, kind: ResourceType, name: str, timeout_s: float = 15.0) -> dict[str, str]:
        entries = self._entries(kind, name, timeout_s)
        return {key: entry.value for key, entry in entries.items() if entry.value is not None}

    def _retry(self, request: Callable[[], T], retriable: Collection[int], timeout_s: float) -> T:
        return retry_request(request, retriable, timeout_s, refresh_metadata=self.broker_ids)


def _is_topic_override(entry: ConfigEntry) -> bool:
    source = ConfigSource(entry.source)
    if source is ConfigSource.UNKNOWN_CONFIG:
        # Kafka 0.11 and 1.0 report only whether a value is the default.
        return not entry.is_default
    return source is ConfigSource.DYNAMIC_TOPIC_CONFIG


def round_robin(
    brokers: Sequence[int], partitions: int, replication_factor: int
) -> list[tuple[int, ...]]:
    """Return a replica assignment in which each partition starts one broker further on."""
    count = len(brokers)
    return [
        tuple(brokers[(number + copy) % count] for copy in range(replication_factor))
        for number in range(partitions)
    ]
