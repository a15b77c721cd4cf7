"""Gives a request an error, in the form that a broker's response has."""

from collections.abc import Mapping

from harness.gateway.codec import Buffer, Message
from harness.gateway.framing import Change, Request
from harness.gateway.partitions import Topic, partitions

ABSENT = 1 << 30
"""No partition has so high an index."""

_IDENTIFYING = (
    "Index",
    "PartitionIndex",
    "Partition",
    "Key",
    "GroupId",
    "AcknowledgeErrorCode",
    "ReplicaNodes",
    "IsrNodes",
    "OfflineReplicas",
)
_WITH_ERROR = {
    "BaseOffset": -1, "HighWatermark": -1, "CommittedOffset": -1, "LeaderId": -1, "NodeId": -1,
    "Port": -1, "ProducerEpoch": -1, "ErrorMessage": None,
}  # fmt: skip
"""The values beside an error, where they are not the defaults of the definitions."""
_OF_PARTITIONS = (
    "Produce",
    "Fetch",
    "ListOffsets",
    "Metadata",
    "OffsetCommit",
    "OffsetFetch",
    "OffsetForLeaderEpoch",
    "AddPartitionsToTxn",
    "TxnOffsetCommit",
)


def fail(structure: Message, code: int) -> None:
    """Put an error into a structure, and remove the results that it had."""
    kept = {name: structure[name] for name in _IDENTIFYING if name in structure}
    if "ReplicaNodes" in kept:
        kept["LeaderEpoch"] = structure.get("LeaderEpoch", -1)
    structure.clear()
    structure.update(_WITH_ERROR, **kept, ErrorCode=code, PartitionErrorCode=code)


def with_error(request: Request, response: Message, code: int, *, is_top: bool) -> Message | None:
    """Put an error into each partition of a response, or else into the whole of it.

    Return None if nothing in it can take the error.
    """
    if request.api in _OF_PARTITIONS and not is_top:
        failing = [partition for _, _, partition in partitions(response)]
    else:
        failing = response.get("Groups") or response.get("Coordinators") or [response]
    for structure in failing:
        fail(structure, code)
        if request.api == "Produce":
            # Clients retry UNKNOWN_PRODUCER_ID unchanged if this is -1.
            structure["LogStartOffset"] = 0
        elif request.api == "JoinGroup":
            structure["MemberId"] = request.body["MemberId"]
    return response if failing else None


def has_error(value: object) -> bool:
    if not isinstance(value, dict):
        return isinstance(value, list) and any(map(has_error, value))
    is_failed = value.get("ErrorCode") or value.get("PartitionErrorCode")
    return bool(is_failed) or any(map(has_error, value.values()))


def empty_response(request: Request) -> Message:
    """Return a response with the partitions or groups of a request that is not performed."""

    def topics(own: str, field: str, returned: str) -> list[Message]:
        return [
            {name: topic[name] for name in ("Name", "TopicId") if name in topic}
            | {returned: [{"PartitionIndex": p} if type(p) is int else {**p} for p in topic[field]]}
            for topic in request.body.get(own) or ()
        ]

    match request.api:
        case "Produce":
            return {"Responses": topics("TopicData", "PartitionData", "PartitionResponses")}
        case "OffsetCommit" | "TxnOffsetCommit":
            return {"Topics": topics("Topics", "Partitions", "Partitions")}
        case "AddPartitionsToTxn":
            results = topics("V3AndBelowTopics", "Partitions", "ResultsByPartition")
            return {"ResultsByTopicV3AndBelow": results}
        case "OffsetFetch":
            groups = [{"GroupId": each["GroupId"]} for each in request.body.get("Groups", ())]
            return {"Groups": groups, "Topics": topics("Topics", "PartitionIndexes", "Partitions")}
    return {}


def refused(request: Request, code: int) -> Change:
    """Return an error for a whole request, which the broker does not get."""
    is_top = request.api == "OffsetFetch" and request.version >= 2
    response = with_error(request, empty_response(request), code, is_top=is_top)
    return request.placeholder(), lambda _: request.encode_response(response or {})


def diverted(request: Request, results: Mapping[tuple[Topic, int], Message]) -> Change:
    """Send some batches of a Produce request to partitions that do not exist.

    The broker then appends none of them, and responds for each. That becomes its `results`.
    """
    body = request.codec.decode_request(request.frame)
    for topic, index, partition in partitions(body):
        partition["Index"] += ABSENT * ((topic, index) in results)
    for written in body["TopicData"] if body["Acks"] == 0 else ():
        # Without a response to send, a broker reports an error by closing the connection.
        written["PartitionData"] = [p for p in written["PartitionData"] if p["Index"] < ABSENT]

    def restore(frame: Buffer) -> bytes:
        response = request.decode_response(frame)
        for topic, index, partition in partitions(response):
            if (result := results.get((topic, index - ABSENT))) and partition["ErrorCode"]:
                partition.update(result, Index=index - ABSENT, ErrorMessage=None)
        return request.encode_response(response)

    return request.with_body(body), restore
