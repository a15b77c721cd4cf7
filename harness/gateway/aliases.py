"""Shows each real broker as three, among which the roles of leader and coordinator can move.

A role moves only among the aliases of the broker that really has it. So a request stays on its
connection, and the broker's authentication holds.
"""

import string
import time
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field

from harness.gateway import refusal
from harness.gateway.batches import Batch
from harness.gateway.codec import Message
from harness.gateway.framing import Change, Request
from harness.gateway.node_ids import NodeIds
from harness.gateway.partitions import Topic, first_of, partitions
from harness.gateway.rules import MAX_JOURNAL, Route, Rule
from harness.gateway.share_sessions import ShareSessions

ALIASES = range(3)
Role = tuple[str, int]
"""The leadership of a partition, or one of the two below. A topic's name has no parentheses."""
GROUPS, TRANSACTIONS = ("(groups)", 1), ("(transactions)", 2)

_TO_COORDINATOR = {
    **dict.fromkeys(
        (
            "JoinGroup",
            "SyncGroup",
            "Heartbeat",
            "LeaveGroup",
            "OffsetCommit",
            "OffsetFetch",
            "TxnOffsetCommit",
            "ConsumerGroupHeartbeat",
            "ShareGroupHeartbeat",
            "StreamsGroupHeartbeat",
        ),
        GROUPS,
    ),
    **dict.fromkeys(
        ("InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "EndTxn"), TRANSACTIONS
    ),
}
_READS = ("Fetch", "ListOffsets", "OffsetForLeaderEpoch")
_LEADERLESS, _NOT_LEADER, _NOT_COORDINATOR = 5, 6, 16
_BROKER_RESOURCE = 4
_BASE64 = f"{string.ascii_letters}{string.digits}-_"
_NO_LEADER = {"LeaderId": -1, "LeaderEpoch": -1}


@dataclass(slots=True, kw_only=True)
class Aliases:
    """The state of the aliases, which a failover changes.

    Attributes:
        down: the aliases that accept no connection.
        fenced: those that the metadata does not list.
        away: those whose roles the next alias has.
        shifts: by how many aliases each role has moved besides.
        epoch: what is added to the real leader epochs. It rises with every move.
        deposed: the partitions that an isolated alias still believes to lead, with that alias.
        offline: the number of the partition that has no leader, in each topic of the clients.
        rule: journals the requests that reach the wrong alias.
        replicas: the real number for each partition that a client has learnt of.
        ends: the end offset of each partition that a client has written to.
        brokers: the real number.
    """

    ids: NodeIds
    brokers: int
    down: Collection[int] = ()
    fenced: Collection[int] = ()
    away: Collection[int] = ()
    shifts: Counter[Role] = field(default_factory=Counter)
    epoch: int = 0
    deposed: dict[Role, int] = field(default_factory=dict)
    offline: int | None = None
    rule: Rule | None = None
    replicas: dict[Role, int] = field(default_factory=dict)
    ends: dict[Role, int] = field(default_factory=dict)
    _topics: dict[Topic, str] = field(default_factory=dict)
    _shares: ShareSessions = field(default_factory=ShareSessions)

    def leads(self, route: Route, role: Role) -> bool:
        return self.owner(role) == route[1] and not self._is_offline(role)

    def _is_offline(self, role: Role) -> bool:
        return role[1] == self.offline and not role[0].startswith("__")

    def owner(self, role: Role) -> int:
        first = role[1] + self.shifts[role]
        return next(a for n in ALIASES if (a := (first + n) % len(ALIASES)) not in self.away)

    def note(self, route: Route, sender: str, request: Request | None) -> None:
        if self.rule:
            self.rule.record(route, sender, request)

    def is_at_deposed(self, request: Request, route: Route) -> bool:
        """Return whether a Produce request has a batch for a leader that is isolated."""
        roles = (self._role(topic, index) for topic, index, _ in partitions(request.body))
        return any(self.deposed.get(role) == route[1] for role in roles)

    def refusal(self, request: Request, route: Route) -> Change | None:
        """Keep a write or an acquisition from the broker if this alias lacks the role for it."""
        if request.api == "ShareFetch":
            change, is_refused = self._shares.diverted(
                request, route, lambda *place: self.leads(route, self._role(*place)), _NOT_LEADER
            )
            if is_refused:
                self.note(route, request.client_id, request)
            return change
        return self._refused_write(request, route)

    def _refused_write(self, request: Request, route: Route) -> Change | None:
        if request.api == "Produce":
            results = {
                (topic, index): result
                for topic, index, partition in partitions(request.body)
                if (result := self._unwritten(request, self._role(topic, index), partition, route))
            }
            change = refusal.diverted(request, results) if results else None
        else:
            role = _TO_COORDINATOR.get(request.api)
            # Any broker gives a producer without transactions its id.
            is_plain = request.api == "InitProducerId" and not request.body.get("TransactionalId")
            is_wrong = role and request.body and not is_plain and self.owner(role) != route[1]
            change = refusal.refused(request, _NOT_COORDINATOR) if is_wrong else None
        if change:
            self.note(route, request.client_id, request)
        return change

    def _unwritten(self, request: Request, role: Role, batch: Message, route: Route) -> Message:
        """Return the result of a batch that is not appended; nothing for one that is."""
        if not 0 <= role[1] < refusal.ABSENT:
            return {}
        is_weak = request.body["Acks"] != -1
        if self.rule is None or self.deposed.get(role) != route[1]:
            # With acks=0, a refusal would be a loss that no journal has.
            is_taken = self.leads(route, role) or request.body["Acks"] == 0
            return {} if is_taken else {"ErrorCode": _NOT_LEADER}
        facts = self.rule.facts
        if is_weak and self.replicas.get(role, 1) == 1:
            # A log without followers is never truncated.
            facts["unreplicated"] = True
            return {}
        facts["writes"] += 1
        if not is_weak:
            return {"ErrorCode": _NOT_LEADER}
        if len(facts["dropped"]) == MAX_JOURNAL:
            return {}
        offset, records = self.ends.get(role, 0), Batch.of(batch).records
        self.ends[role] = offset + records
        facts["dropped"].append(
            {
                "topic": role[0],
                "partition": role[1],
                "offset": offset,
                "records": records,
                "at_ns": time.monotonic_ns(),
            }
        )
        return {"ErrorCode": 0, "BaseOffset": offset, "LogStartOffset": 0}

    def to_broker(self, api: str, body: Message, route: Route) -> None:
        for _, _, partition in partitions(body) if api in _READS else ():
            if (epoch := partition.get("CurrentLeaderEpoch", -1)) >= 0:
                # The broker fences an epoch that is too old, but takes -1 for none.
                partition["CurrentLeaderEpoch"] = epoch - self.epoch if epoch >= self.epoch else -2
        if api == "Fetch":
            # No alias is a follower that could serve a rack.
            body["RackId"] = ""
        elif api == "ApiVersions" and body.get("NodeId", -1) >= 0:
            body["NodeId"] = self.ids.route_of(body["NodeId"])[0]
        elif api in ("ShareFetch", "ShareAcknowledge") and (member := body["MemberId"]):
            # A broker has one share session for each member.
            first = (_BASE64.find(member[0]) + route[1]) % len(_BASE64)
            body["MemberId"] = _BASE64[first] + member[1:]
        for topic in body["Topics"] if api == "CreateTopics" else ():
            # A program may ask for as many replicas as it sees brokers.
            if topic["ReplicationFactor"] <= self.brokers * len(ALIASES):
                topic["ReplicationFactor"] = min(topic["ReplicationFactor"], self.brokers)
        for resource in body["Resources"] if api == "DescribeConfigs" else ():
            if resource["ResourceType"] == _BROKER_RESOURCE and resource["ResourceName"].isdigit():
                node, _ = self.ids.route_of(int(resource["ResourceName"]))
                resource["ResourceName"] = str(node)

    def to_client(self, request: Request, body: Message, route: Route) -> None:
        api = request.api
        if api in ("Metadata", "DescribeCluster", "DescribeTopicPartitions"):
            self._describe(body)
        elif api == "FindCoordinator":
            role = TRANSACTIONS if request.body.get("KeyType") == 1 else GROUPS
            for found in (
                each for each in body.get("Coordinators", [body]) if not each["ErrorCode"]
            ):
                found["NodeId"] = self.ids.id_of(found["NodeId"], self.owner(role))
        elif api == "DescribeConfigs":
            # A client matches the results with its resources by name.
            for asked, result in zip(_of_brokers(request.body), _of_brokers(body), strict=False):
                result["ResourceName"] = asked["ResourceName"]
        elif api in ("Produce", "ShareFetch", "ShareAcknowledge", *_READS):
            self._from_leader(request, body, route)

    def _describe(self, body: Message) -> None:
        listed, id_of = [alias for alias in ALIASES if alias not in self.fenced], self.ids.id_of
        body["Brokers"] = [
            broker | dict.fromkeys(("NodeId", "BrokerId"), id_of(node, alias))
            for broker in body.get("Brokers", ())
            for node in [first_of(broker, "NodeId", "BrokerId")]
            for alias in listed
        ]
        if body.get("ControllerId", -1) >= 0:
            body["ControllerId"] = id_of(body["ControllerId"], listed[0])
        self._topics |= {t["TopicId"]: t["Name"] for t in body.get("Topics", ()) if "TopicId" in t}
        for topic, index, partition in partitions(body):
            role, leader = self._role(topic, index), partition["LeaderId"]
            self.replicas[role] = len(partition["ReplicaNodes"])
            if partition.get("LeaderEpoch", -1) >= 0:
                partition["LeaderEpoch"] += self.epoch
            if leader >= 0:
                partition["LeaderId"] = id_of(leader, self.owner(role))
                partition["ReplicaNodes"] = [id_of(leader, alias) for alias in ALIASES]
                partition["IsrNodes"] = [id_of(leader, alias) for alias in listed]
            if self._is_offline(role):
                partition.update(ErrorCode=_LEADERLESS, LeaderId=-1, IsrNodes=[])
                if self.rule:
                    self.rule.facts["is_shown_offline"] = True

    def _from_leader(self, request: Request, body: Message, route: Route) -> None:
        """A read is performed in any case, so that the broker's fetch session stays intact."""
        # The hints of KIP-951 would lead to the real broker's first alias.
        body.pop("NodeEndpoints", None)
        is_write = request.api == "Produce"
        sent = {(t, n): each for t, n, each in partitions(request.body)} if is_write else {}
        for topic, index, partition in partitions(body):
            role = self._role(topic, index)
            if is_write and not partition["ErrorCode"]:
                self.ends[role] = partition["BaseOffset"] + Batch.of(sent[topic, index]).records
            elif request.api in _READS and not self.leads(route, role):
                refusal.fail(partition, _NOT_LEADER)
                self.note(route, request.client_id, request)
            if request.api.startswith("Share"):
                partition["CurrentLeader"] = _NO_LEADER
            else:
                partition.pop("CurrentLeader", None)

    def _role(self, topic: Topic, index: int) -> Role:
        return topic if isinstance(topic, str) else self._topics.get(topic, ""), index


def _of_brokers(message: Message) -> list[Message]:
    resources = first_of(message, "Resources", "Results")
    return [each for each in resources if each["ResourceType"] == _BROKER_RESOURCE]
