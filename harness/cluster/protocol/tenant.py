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

from harness.cluster.protocol.broker_socket import BrokerSocket
from harness.cluster.protocol.coordinator_socket import GROUP, TRANSACTION, coordinator_socket
from harness.core.cluster import Address
from harness.core.support.grouping import by_key
from harness.core.version import FIRST_CONSUMER_PROTOCOL, numbers
from harness.core.view import Partition
from harness.core.wait import pause
from harness.gateway.codec import Message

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
_REBALANCE_MS = 10_000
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
        self._send(
            coordinator,
            "OffsetCommit",
            2,
            GroupId=group,
            GenerationIdOrMemberEpoch=generation,
            MemberId=member_id,
            RetentionTimeMs=_RETENTION_MS,
            Topics=self._offsets(),
        )

    def _join_classic_group(self, coordinator: BrokerSocket, group: str) -> None:
        joined = self._send(
            coordinator,
            "JoinGroup",
            2,
            GroupId=group,
            SessionTimeoutMs=_SESSION_MS,
            RebalanceTimeoutMs=100,
            ProtocolType="consumer",
            Protocols=[{"Name": "range", "Metadata": self._subscription()}],
        )
        if joined is None:
            return
        member_id, generation = joined["MemberId"], joined["GenerationId"]
        # A ConsumerProtocolAssignment of version 0, without partitions or user data.
        nothing = struct.pack(">hii", 0, 0, -1)
        self._send(
            coordinator,
            "SyncGroup",
            1,
            GroupId=group,
            MemberId=member_id,
            GenerationId=generation,
            Assignments=[{"MemberId": member_id, "Assignment": nothing}],
        )
        self._commit(coordinator, group, member_id, generation)
        if self.random.getrandbits(1):
            self._send(coordinator, "LeaveGroup", 1, GroupId=group, MemberId=member_id)

    def _rebalance_consumer_group(self, coordinator: BrokerSocket, group: str) -> None:
        """Let members join one by one and reconcile. Some leave, and the others' sessions end."""
        random, topics = self.random, sorted({topic for topic, _ in self.partitions})
        assignor, members = random.choice(("uniform", "range")), list[Message]()
        for number in range(random.randint(2, _MAX_MEMBERS)):
            member: Message = {
                "GroupId": group,
                "MemberId": f"{random.getrandbits(64):x}",
                "MemberEpoch": 0,
                "SubscribedTopicNames": topics if number else self._padded(topics),
                "SubscribedTopicRegex": random.choice((None, None, f"{topics[0]}.*")),
                "InstanceId": random.choice((None, None, f"static-{number}")),
                "ServerAssignor": assignor,
                "RebalanceTimeoutMs": _REBALANCE_MS,
                "TopicPartitions": [],
            }
            members.append(member)
            self._heartbeat(coordinator, member)
        for member in (*members, *members):
            self._heartbeat(coordinator, member)
        coordinator.send("ConsumerGroupDescribe", 0, GroupIds=[group])
        for member in members:
            if member["MemberEpoch"] > 0 and (member["InstanceId"] or random.random() < 0.8):
                # An epoch of -1 leaves the group; -2 is a static member's temporary leave.
                member["MemberEpoch"] = random.choice((-1, -2)) if member["InstanceId"] else -1
                self._heartbeat(coordinator, member)

    def _use_share_group(self, coordinator: BrokerSocket, group: str) -> None:
        """Let members with different subscriptions come and go, and then change the empty group."""
        topic, number = self.random.choice(self.partitions)
        members = {f"member-{n}": [topic, *["missing"] * (n % 2)] for n in range(3)}
        for epoch in (0, -1):
            for member, topics in members.items():
                self._send(
                    coordinator,
                    "ShareGroupHeartbeat",
                    1,
                    GroupId=group,
                    MemberId=member,
                    MemberEpoch=epoch,
                    SubscribedTopicNames=topics,
                )
            coordinator.send("ShareGroupDescribe", 1, GroupIds=[group])
            all_offsets = [{"GroupId": group, "Topics": None}]
            coordinator.send("DescribeShareGroupOffsets", 0, Groups=all_offsets)
        start = {"TopicName": topic, "Partitions": [{"PartitionIndex": number, "StartOffset": 0}]}
        self.random.choice(
            (
                lambda: coordinator.send(
                    "AlterShareGroupOffsets", 0, GroupId=group, Topics=[start]
                ),
                lambda: coordinator.send(
                    "DeleteShareGroupOffsets", 0, GroupId=group, Topics=[{"TopicName": topic}]
                ),
                lambda: self._send(coordinator, "DeleteGroups", 0, GroupsNames=[group]),
            )
        )()

    def _transact(self, group_coordinator: BrokerSocket, group: str) -> None:
        """Commit offsets in a transaction that commits, aborts, or is fenced."""
        with self._coordinator(group, TRANSACTION) as coordinator:
            init = {"TransactionalId": group, "TransactionTimeoutMs": _LONGEST_TRANSACTION_MS}
            if (granted := self._send(coordinator, "InitProducerId", 1, **init)) is None:
                return
            producer = {key: granted[key] for key in ("ProducerId", "ProducerEpoch")}
            producer["TransactionalId"] = group
            if self._send(coordinator, "AddOffsetsToTxn", 1, **producer, GroupId=group):
                commit = {**producer, "GroupId": group, "Topics": self._offsets()}
                self._send(group_coordinator, "TxnOffsetCommit", 1, **commit)
            if numbers(self.kafka) >= _FIRST_LISTED_TRANSACTIONS:
                coordinator.send("ListTransactions", 0, StateFilters=["Ongoing"])
                coordinator.send("DescribeTransactions", 0, TransactionalIds=[group])
            if (commits := self.random.choice((True, False, None))) is None:
                self._send(coordinator, "InitProducerId", 1, **init)
            else:
                self._send(coordinator, "EndTxn", 1, **producer, Committed=commits)

    def _administer(self, coordinator: BrokerSocket, group: str) -> None:
        topic, number = self.random.choice(self.partitions)
        deleted = [{"Name": topic, "Partitions": [{"PartitionIndex": number}]}]
        requests: list[tuple[str, int, Message]] = [
            ("ListGroups", 1, {}),
            ("DescribeGroups", 1, {"Groups": [group]}),
            ("OffsetFetch", 3, {"GroupId": group, "Topics": None}),
            ("OffsetDelete", 0, {"GroupId": group, "Topics": deleted}),
            ("DeleteGroups", 0, {"GroupsNames": [group]}),
        ]
        for api, version, fields in self.random.sample(requests, 2):
            self._send(coordinator, api, version, **fields)

    def _size_bytes(self) -> int:
        """Return the size of a write. Most are small, and the large ones are near a batch's."""
        if self.random.random() < _LARGE_SHARE:
            return int(_BATCH_BYTES * self.random.uniform(0.5, 1.2))
        return int(2 ** self.random.uniform(4, 14))

    def _offsets(self) -> list[Message]:
        """Return the topics of a commit. A large one repeats partitions; each is a record."""
        count, rest = divmod(self._size_bytes(), _LONGEST_METADATA)
        metadata = "m" * (_LONGEST_METADATA if count else rest)
        chosen = self.random.choices(self.partitions, k=count + 1)
        offset = {"CommittedOffset": 0, "CommittedMetadata": metadata}
        return [
            {"Name": topic, "Partitions": [{"PartitionIndex": n, **offset} for _, n in own]}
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

    def _heartbeat(self, coordinator: BrokerSocket, member: Message) -> None:
        """Send a member's request (KIP-848), and update it to accept the epoch and assignment."""
        if self._is_over():
            return
        if response := self._send(coordinator, "ConsumerGroupHeartbeat", 1, **member):
            member.update(response["Assignment"] or {}, MemberEpoch=response["MemberEpoch"])

    def _send(
        self, coordinator: BrokerSocket, api: str, version: int, **fields: object
    ) -> Message | None:
        """Return the response, or None if it has an error for the request or for a partition."""
        response = coordinator.send(api, version, **fields)
        partitions = (p for topic in response.get("Topics", ()) for p in topic["Partitions"])
        if any(each.get("ErrorCode") for each in (response, *partitions)):
            return None
        self._succeeded[api] += 1
        return response


_Task = Callable[[Tenant, BrokerSocket, str], None]
