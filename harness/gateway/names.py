"""Puts a prefix before every topic, group and transactional id, and hides those without it."""

import re
from collections.abc import Callable, Collection
from functools import cache, partial
from itertools import accumulate
from typing import Any

from harness.gateway.codec import Codec, Message
from harness.gateway.definitions import Field, Side
from harness.gateway.framing import Request
from harness.gateway.partitions import partitions

READING = frozenset(
    """
    Metadata Fetch ListOffsets OffsetForLeaderEpoch DescribeConfigs DescribeProducers OffsetCommit
    OffsetFetch OffsetDelete TxnOffsetCommit ConsumerGroupHeartbeat ConsumerGroupDescribe
    ShareGroupHeartbeat ShareGroupDescribe ShareFetch ShareAcknowledge DescribeShareGroupOffsets
    AlterShareGroupOffsets DeleteShareGroupOffsets StreamsGroupHeartbeat StreamsGroupDescribe
    StreamsGroupTopologyDescriptionUpdate
    """.split()  # noqa: SIM905 (a list would take a line per name)
)
"""The APIs that change no topic."""
FOR_PROGRAMS = READING | frozenset(
    """
    ApiVersions SaslHandshake SaslAuthenticate GetTelemetrySubscriptions PushTelemetry
    DescribeCluster Produce FindCoordinator JoinGroup SyncGroup Heartbeat LeaveGroup ListGroups
    DescribeGroups DeleteGroups InitProducerId AddPartitionsToTxn AddOffsetsToTxn EndTxn
    ListTransactions DescribeTransactions CreateTopics CreatePartitions DeleteTopics DeleteRecords
    AlterConfigs IncrementalAlterConfigs
    """.split()  # noqa: SIM905 (as above)
)
"""The others could change the cluster, or show what is not the run's."""
_WITH_CURSOR = "DescribeTopicPartitions"
"""Its cursor may be a hidden topic. Without it, clients use Metadata."""

KINDS = {
    "topicName": "topic", "groupId": "group", "transactionalId": "transaction", "TopicId": "id",
    "CoordinatorKeys": "group", "ResourceName": "resource", "SubscribedTopicRegex": "pattern",
    "SourceTopicRegex": "pattern", "TransactionalIdPattern": "pattern",
}  # fmt: skip
"""The fields with a name, by their `entityType` or, if they have none, by their own name."""
_INTERNAL = (
    "__consumer_offsets",
    "__transaction_state",
    "__share_group_state",
    "__cluster_metadata",
)
_DESCRIBING = ("Metadata", "DescribeConfigs", "DescribeQuorum")
"""These may name an internal topic, as sarama does while it looks for a coordinator."""
_TOPIC, _GROUP = 2, 32
"""The types of the resources that have a name of the run."""
_TOPIC_AUTHORIZATION_FAILED = 29
_PART = re.compile(r"\\.|\[\^?\]?(?:\\.|[^\]])*\]|.", re.DOTALL)
"""An escape, a class or one character of a pattern."""
_NO_ID = bytes(16)
_HIDDEN = object()

_Rename = Callable[[str, Any, Message], object]
"""Takes the kind of a field, one of its values, and the structure that has it."""
_Plan = tuple[tuple[Field, "str | _Plan"], ...]
"""The fields that have a name, each with its kind, and the structures that lead to such fields."""


class Names:
    """`readable` are topics that keep their names, and cannot be changed.

    With `is_restricted`, the APIs beyond FOR_PROGRAMS are not offered.
    """

    def __init__(self, prefix: str, readable: Collection[str], *, is_restricted: bool) -> None:
        self._prefix, self._readable, self._is_restricted = prefix, readable, is_restricted
        # The topics that a response has shown, by id, and the ids that were sent instead of others.
        self._topics: dict[bytes, str] = {}
        self._scrambled: dict[bytes, bytes] = {}

    def offers(self, api: str) -> bool:
        return api in FOR_PROGRAMS if self._is_restricted else api != _WITH_CURSOR

    def to_broker(self, request: Request, body: Message) -> None:
        plan = _plan_of(request.codec, request.api_key, request.version, "request")
        _rename(plan, body, partial(self._real, request.api))

    def to_client(self, request: Request, body: Message) -> None:
        plan = _plan_of(request.codec, request.api_key, request.version, "response")
        _rename(plan, body, partial(self._shown, request.api))
        for topic in body["Topics"] if request.api == "Metadata" else ():
            if topic["Name"] and topic.get("TopicId", _NO_ID) != _NO_ID:
                self._topics[topic["TopicId"]] = topic["Name"]
        for name, _, partition in partitions(body) if request.api == "Produce" else ():
            if (self._topics.get(name) if isinstance(name, bytes) else name) in self._readable:
                partition["ErrorCode"] = _TOPIC_AUTHORIZATION_FAILED

    def _is_shared(self, api: str, topic: str) -> bool:
        is_described = topic in _INTERNAL and api in _DESCRIBING
        return is_described or (topic in self._readable and api in READING)

    def _real(self, api: str, kind: str, value: Any, holder: Message) -> object:  # noqa: ANN401 (a name or an id)
        if kind == "id":
            return self._real_id(api, value)
        if kind == "resource":
            if holder["ResourceType"] not in (_TOPIC, _GROUP):
                # A broker refuses the type 0.
                holder["ResourceType"] *= api in READING or not self._is_restricted
                return value
            kind = "topic" if holder["ResourceType"] == _TOPIC else "group"
        # Only a group can have an empty name.
        if (not value and kind != "group") or (kind == "topic" and self._is_shared(api, value)):
            return value
        return _prefixed_pattern(self._prefix, value) if kind == "pattern" else self._prefix + value

    def _real_id(self, api: str, topic_id: bytes) -> bytes:
        """An id that the client has not got from this entrance must lead to no topic."""
        topic = self._topics.get(topic_id)
        is_permitted = topic not in (None, *_INTERNAL) and (
            api in READING or topic not in self._readable
        )
        # The response to Metadata is filtered, and a heartbeat only confirms an assignment.
        if is_permitted or topic_id == _NO_ID or api in ("Metadata", "ConsumerGroupHeartbeat"):
            return topic_id
        scrambled = bytes(byte ^ 0xFF for byte in topic_id)
        self._scrambled[scrambled] = topic_id
        return scrambled

    def _shown(self, api: str, kind: str, value: Any, holder: Message) -> object:  # noqa: ANN401 (a name or an id)
        if kind == "id":
            return self._scrambled.get(value, value)
        if kind == "resource" and holder["ResourceType"] in (_TOPIC, _GROUP):
            kind = "topic" if holder["ResourceType"] == _TOPIC else "group"
        if not value or kind in ("resource", "pattern"):
            return value
        name = value.removeprefix(self._prefix)
        # A topic of the run does not show beside a readable one of the same name.
        is_shared = kind == "topic" and self._is_shared(api, name)
        return name if is_shared == (name == value) else _HIDDEN


def _prefixed_pattern(prefix: str, pattern: str) -> str:
    """A broker matches the whole name. A pattern that would close the added group stays invalid."""
    parts = [part for part in _PART.findall(pattern) if part != "^"]
    depths = accumulate((part == "(") - (part == ")") for part in parts)
    return "(" if min(depths, default=0) < 0 else f"{prefix}(?:{''.join(parts)})"


def kind_of(api: str, field: Field) -> str | None:
    """Return the kind of name that a field has, if any."""
    if (api, field.name) == ("FindCoordinator", "Key"):
        return "group"
    # In a topology of Kafka Streams, arrays of indexes have the names of the arrays of topics.
    is_named = field.type in ("string", "uuid")
    return KINDS.get(field.entity) or KINDS.get(field.name) if is_named else None


@cache
def _plan_of(codec: Codec, api_key: int, version: int, side: Side) -> _Plan:
    def plan(structure: Field) -> _Plan:
        api, fields = codec.definitions.names[api_key], structure.fields or ()
        return tuple((f, own) for f in fields if (own := kind_of(api, f) or plan(f)))

    return plan(codec.definitions.message(api_key, version, side))


def _rename(plan: _Plan, structure: Message, rename: _Rename) -> object:
    """Change a structure in place. One with a hidden name is left out of the nearest array."""
    result: object = structure
    for field, inner in plan:
        if (value := structure.get(field.name)) is None:
            continue
        values = [
            rename(inner, each, structure)
            if isinstance(inner, str)
            else _rename(inner, each, rename)
            for each in (value if field.is_array else [value])
        ]
        shown = [each for each in values if each is not _HIDDEN]
        if field.is_array or shown:
            structure[field.name] = shown if field.is_array else shown[0]
        else:
            structure[field.name], result = "" if isinstance(inner, str) else {}, _HIDDEN
    return result
