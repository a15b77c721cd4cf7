"""Another application on the cluster: it uses the coordinators, and reads and writes no records.

Its requests come in all sizes up to more than a batch of an internal topic can hold. It ignores
errors, and leaves groups, offsets and transactional ids behind for the coordinators to expire.
"""

import struct
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any

from harness.cluster.protocol import flexible_requests
from harness.cluster.protocol import kafka_messages as messages
from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.coordinator_socket import GROUP, TRANSACTION, coordinator_socket
from harness.cluster.protocol.flexible_requests import GroupMember
from harness.cluster.protocol.share_groups import request_description
from harness.core.cluster import Address
from harness.core.support.grouping import by_key
from harness.core.version import FIRST_CONSUMER_PROTOCOL, numbers
from harness.core.view import Partition
from harness.core.wait import pause

_FIRST_LISTED_TRANSACTIONS = (3, 0)
_TIMEOUT_S = 2.0
_NAMES = 6
"""Groups and transactional ids are used again, so that compaction has records to remove."""
_BATCH_BYTES = 1 << 20
"""About the default of `message.max.bytes`, which limits a coordinator's batch."""
_LARGE_SHARE = 0.05
_LONGEST_TOPIC = 249
_LONGEST_METADATA = 4096
_MAX_MEMBERS = 20
_SESSION_MS = 6000
_RETENTION_MS = 3000
_LONGEST_TRANSACTION_MS = 900_000
"""A transaction that timed out would count as one of the workload's."""


@dataclass(slots=True, kw_only=True)
class Tenant:
    """`partitions` are those whose offsets it commits, under its own groups."""

    name: str
    addresses: Sequence[Address]
    security: Mapping[str, str]
    random: Random
    partitions: Sequence[Partition]
    kafka: str
    has_share_groups: bool = False
    _succeeded: Counter[str] = field(default_factory=Counter)
    _end_s: float = 0.0

    def act(self, *, for_s: float, pause_s: float) -> Mapping[str, int]:
        """Repeat each kind of work in its own thread, and return the successful requests by API."""
        # Tasks with the same prefix share their groups, so a group also changes its protocol.
        tasks: list[tuple[_Task, tuple[str, ...]]] = [
            (Tenant._commit, ("offsets",)),
            (Tenant._transact, ("offsets",)),
            (Tenant._join_classic_group, ("members",)),
            (Tenant._administer, ("offsets", "members")),
        ]
        if numbers(self.kafka) >= FIRST_CONSUMER_PROTOCOL:
            tasks.append((Tenant._rebalance_consumer_group, ("members",)))
        if self.has_share_groups:
            tasks.append((Tenant._use_share_group, ("shared",)))
        end_s = time.monotonic() + for_s
        with ThreadPoolExecutor(len(tasks), "tenant") as executor:
            counts = [
                executor.submit(self._copy(end_s)._repeat, *task, pause_s=pause_s) for task in tasks
            ]
        return sum((each.result() for each in counts), Counter[str]())

    def _copy(self, end_s: float) -> "Tenant":
        random = Random(self.random.random())  # noqa: S311 (seeded, not a secret)
        return replace(self, random=random, _succeeded=Counter(), _end_s=end_s)

    def _repeat(self, task: "_Task", prefixes: Sequence[str], *, pause_s: float) -> Counter[str]:
        while not self._is_over():
            group = f"{self.name}-{self.random.choice(prefixes)}-{self.random.randrange(_NAMES)}"
            with suppress(OSError), self._coordinator(group, GROUP) as coordinator:
                task(self, coordinator, group)
            pause(min(pause_s, self._end_s - time.monotonic()))
        return self._succeeded

    def _is_over(self) -> bool:
        return time.monotonic() >= self._end_s

    def _commit(
        self, coordinator: BrokerSocket, group: str, member_id: str = "", generation: int = -1
    ) -> None:
        """Commit offsets with a retention time, which only old versions of the request have."""
        request = messages.OffsetCommitRequest(
            group_id=group, generation_id_or_member_epoch=generation, member_id=member_id,
            retention_time_ms=_RETENTION_MS, version=2,
            topics=self._offsets(messages.OffsetCommitRequest.OffsetCommitRequestTopic),
        )  # fmt: skip
        self._send(coordinator, request)

    def _join_classic_group(self, coordinator: BrokerSocket, group: str) -> None:
        join = messages.JoinGroupRequest
        protocol = join.JoinGroupRequestProtocol(name="range", metadata=self._subscription())
        request = join(
            group_id=group, session_timeout_ms=_SESSION_MS, rebalance_timeout_ms=100,
            member_id="", protocol_type="consumer", protocols=[protocol], version=2,
        )  # fmt: skip
        if (joined := self._send(coordinator, request)) is None:
            return
        member = {"group_id": group, "member_id": joined.member_id}
        sync = messages.SyncGroupRequest
        # A ConsumerProtocolAssignment of version 0, without partitions or user data.
        nothing = struct.pack(">hii", 0, 0, -1)
        assignment = sync.SyncGroupRequestAssignment(member_id=joined.member_id, assignment=nothing)
        self._send(
            coordinator,
            sync(**member, generation_id=joined.generation_id, assignments=[assignment], version=1),
        )
        self._commit(coordinator, group, joined.member_id, joined.generation_id)
        if self.random.getrandbits(1):
            self._send(coordinator, messages.LeaveGroupRequest(**member, version=1))

    def _rebalance_consumer_group(self, coordinator: BrokerSocket, group: str) -> None:
        """Let members join one by one and reconcile. Some leave, and the others' sessions end."""
        random, topics = self.random, sorted({topic for topic, _ in self.partitions})
        assignor, members = random.choice(("uniform", "range")), list[GroupMember]()
        for number in range(random.randint(2, _MAX_MEMBERS)):
            member = GroupMember(
                group=group, member_id=f"{random.getrandbits(64):x}", assignor=assignor,
                topics=topics if number else self._padded(topics),
                pattern=random.choice((None, None, f"{topics[0]}.*")),
                instance_id=random.choice((None, None, f"static-{number}")),
            )  # fmt: skip
            members.append(member)
            self._heartbeat(coordinator, member)
        for member in (*members, *members):
            self._heartbeat(coordinator, member)
        flexible_requests.describe_consumer_group(coordinator, group)
        for member in members:
            if member.epoch > 0 and (member.instance_id or random.random() < 0.8):
                member.epoch = random.choice((-1, -2)) if member.instance_id else -1
                self._heartbeat(coordinator, member)

    def _use_share_group(self, coordinator: BrokerSocket, group: str) -> None:
        """Let members with different subscriptions come and go, and then change the empty group."""
        topic, number = self.random.choice(self.partitions)
        members = {f"member-{n}": [topic, *["missing"] * (n % 2)] for n in range(3)}
        for leaves in (False, True):
            for member, topics in members.items():
                self._succeeded["ShareGroupHeartbeat"] += not flexible_requests.share_heartbeat(
                    coordinator, group, member, topics, leaves=leaves
                )
            request_description(coordinator, group)
            flexible_requests.describe_share_offsets(coordinator, group)
        self.random.choice(
            (
                lambda: flexible_requests.rewind_share_group(coordinator, group, topic, number),
                lambda: flexible_requests.delete_share_offsets(coordinator, group, topic),
                lambda: self._send(coordinator, _deletion(group)),
            )
        )()

    def _transact(self, group_coordinator: BrokerSocket, group: str) -> None:
        """Commit offsets in a transaction that commits, aborts, or is fenced."""
        with self._coordinator(group, TRANSACTION) as coordinator:
            init = messages.InitProducerIdRequest(
                transactional_id=group, transaction_timeout_ms=_LONGEST_TRANSACTION_MS, version=1
            )
            if (granted := self._send(coordinator, init)) is None:
                return
            producer = {
                "transactional_id": group, "producer_id": granted.producer_id,
                "producer_epoch": granted.producer_epoch, "version": 1,
            }  # fmt: skip
            add = messages.AddOffsetsToTxnRequest(**producer, group_id=group)
            if self._send(coordinator, add) is not None:
                commit = messages.TxnOffsetCommitRequest
                topics = self._offsets(commit.TxnOffsetCommitRequestTopic)
                self._send(group_coordinator, commit(**producer, group_id=group, topics=topics))
            if numbers(self.kafka) >= _FIRST_LISTED_TRANSACTIONS:
                flexible_requests.describe_transactions(coordinator, group)
            ends = [messages.EndTxnRequest(**producer, committed=each) for each in (True, False)]
            self._send(coordinator, self.random.choice([*ends, init]))

    def _administer(self, coordinator: BrokerSocket, group: str) -> None:
        topic, number = self.random.choice(self.partitions)
        deleted = messages.OffsetDeleteRequest.OffsetDeleteRequestTopic
        offset = deleted.OffsetDeleteRequestPartition(partition_index=number)
        requests = [
            messages.ListGroupsRequest(version=1),
            messages.DescribeGroupsRequest(groups=[group], version=1),
            messages.OffsetFetchRequest(group_id=group, topics=None, version=3),
            messages.OffsetDeleteRequest(
                group_id=group, topics=[deleted(name=topic, partitions=[offset])], version=0
            ),
            _deletion(group),
        ]
        for request in self.random.sample(requests, 2):
            self._send(coordinator, request)

    def _size_bytes(self) -> int:
        """Return the size of a write. Most are small, and the large ones are near a batch's."""
        if self.random.random() < _LARGE_SHARE:
            return int(_BATCH_BYTES * self.random.uniform(0.5, 1.2))
        return int(2 ** self.random.uniform(4, 14))

    def _offsets(self, topic_class: Any) -> list[Any]:  # noqa: ANN401 (kafka-python's classes)
        """Return the topics of a commit. A large one repeats partitions; each is a record."""
        partition_class = getattr(topic_class, topic_class.__name__.replace("Topic", "Partition"))
        count, rest = divmod(self._size_bytes(), _LONGEST_METADATA)
        metadata = "m" * (_LONGEST_METADATA if count else rest)
        chosen = self.random.choices(self.partitions, k=count + 1)
        return [
            topic_class(
                name=topic,
                partitions=[
                    partition_class(
                        partition_index=number, committed_offset=0, committed_metadata=metadata
                    )
                    for _, number in own
                ],
            )
            for topic, own in by_key(chosen, lambda partition: partition[0]).items()
        ]

    def _padded(self, topics: Sequence[str]) -> list[str]:
        """Return a subscription that also has topics which do not exist."""
        count = self._size_bytes() // _LONGEST_TOPIC
        return [*topics, *(str(number).rjust(_LONGEST_TOPIC, "x") for number in range(count))]

    def _subscription(self) -> bytes:
        """Return a ConsumerProtocolSubscription of version 0, with user data."""
        topic, data = self.partitions[0][0].encode(), bytes(self._size_bytes())
        return struct.pack(f">hih{len(topic)}si", 0, 1, len(topic), topic, len(data)) + data

    def _coordinator(self, key: str, key_type: int) -> closing[BrokerSocket]:
        addresses = self.random.sample(self.addresses, len(self.addresses))
        return closing(
            coordinator_socket(
                key, key_type, addresses=addresses, security=self.security, timeout_s=_TIMEOUT_S
            )
        )

    def _heartbeat(self, coordinator: BrokerSocket, member: GroupMember) -> None:
        if not self._is_over():
            self._succeeded["ConsumerGroupHeartbeat"] += not member.heartbeat(coordinator)

    def _send(self, coordinator: BrokerSocket, request: Any) -> Any:  # noqa: ANN401 (kafka-python's classes)
        """Return the response, or None if it has an error for the request or for a partition."""
        response = coordinator.send(request)
        partitions = (p for topic in getattr(response, "topics", ()) for p in topic.partitions)
        if any(getattr(each, "error_code", 0) for each in (response, *partitions)):
            return None
        self._succeeded[request.name.removesuffix("Request")] += 1
        return response


_Task = Callable[[Tenant, BrokerSocket, str], None]


def _deletion(group: str) -> object:
    return messages.DeleteGroupsRequest(groups_names=[group], version=0)
