"""What the requests of a user's program show about it."""

from base64 import urlsafe_b64encode
from collections import Counter
from collections.abc import Callable
from typing import Any

from harness.gateway.batches import Batch
from harness.gateway.framing import Request
from harness.gateway.partitions import first_of, partitions

_MAX_VALUES = 20
_MAX_MEMBERS = 500
_MAX_READS = 1_000
_OF_MEMBERS = ("JoinGroup", "Heartbeat", "SyncGroup", "ConsumerGroupHeartbeat")


class Census:
    """Keeps counts and the latest distinct values, and never the content of a record."""

    def __init__(self) -> None:
        self._apis = Counter[int]()
        self._writes = Counter[int]()
        self._reads: dict[tuple[int, str, int], int] = {}
        self._topics: dict[str, bool] = {}
        self._values: dict[str, dict[str | int, None]] = {}
        # By group and member id: whether its latest connection is open; None for a static member.
        self._members: dict[tuple[str, str], Callable[[], bool] | None] = {}

    def count(self, node: int, request: Request, is_open: Callable[[], bool]) -> None:
        api, body = request.api, request.body
        self._apis[request.api_key] += 1
        self._writes[node] += api == "Produce"
        for topic, index, _ in partitions(body) if api in ("Fetch", "ListOffsets") else ():
            name = topic if isinstance(topic, str) else urlsafe_b64encode(topic).decode()[:-2]
            read = request.api_key, name, index
            _put(self._reads, read, self._reads.get(read, 0) + 1, _MAX_READS)
        for topic in body.get("Topics") or () if api == "Metadata" else ():
            if name := topic["Name"]:
                may_create = body.get("AllowAutoTopicCreation", True) or self._topics.get(name)
                _put(self._topics, name, bool(may_create), _MAX_READS)
        if api in _OF_MEMBERS and body.get("MemberId"):
            key = body["GroupId"], body["MemberId"]
            # With KIP-848, only a member's first heartbeat must have its instance id.
            is_static = self._members.get(key, is_open) is None
            is_static |= bool(first_of(body, "GroupInstanceId", "InstanceId"))
            _put(self._members, key, None if is_static else is_open, _MAX_MEMBERS)
        settings = _settings(request) if body else {}
        for name, value in (settings | {"client_id": request.client_id}).items():
            if value not in (None, ""):
                _put(self._values.setdefault(name, {}), value, None, _MAX_VALUES)

    def summary(self) -> dict[str, Any]:
        return {
            "apis": self._apis,
            "writes": self._writes,
            "reads": [(*read, count) for read, count in self._reads.items()],
            "topics": self._topics,
            "values": {name: list(values) for name, values in self._values.items()},
            "members": [key for key, is_open in self._members.items() if is_open],
            "disconnected": [
                key for key, is_open in self._members.items() if is_open and not is_open()
            ],
        }


def _settings(request: Request) -> dict[str, object]:
    body = request.body
    match request.api:
        case "Produce":
            batch = next((Batch.of(each) for _, _, each in partitions(body)), None)
            return {
                "transactional_id": body.get("TransactionalId"),
                "acks": body["Acks"],
                "idempotence": batch and batch.producer_id >= 0,
            }
        case "Fetch":
            return {"isolation": body.get("IsolationLevel", 0)}
        case "JoinGroup":
            return {
                "group": body["GroupId"],
                "session_timeout_ms": body["SessionTimeoutMs"],
                "assignor": next((each["Name"] for each in body["Protocols"]), None),
            }
        case "OffsetCommit" | "Heartbeat" | "SyncGroup" | "ConsumerGroupHeartbeat":
            return {"group": body["GroupId"]}
        case "ShareGroupHeartbeat" | "StreamsGroupHeartbeat":
            return {"group": body["GroupId"], "other_member": body["MemberId"]}
        case "ApiVersions":
            return {"library": f"{body['ClientSoftwareName']} {body['ClientSoftwareVersion']}"}
        case "InitProducerId" if name := body["TransactionalId"]:
            return {
                "transactional_id": name,
                "transaction_timeout_ms": body["TransactionTimeoutMs"],
            }
    return {}


def _put(entries: dict[Any, Any], key: object, value: object, limit: int) -> None:
    """Make an entry the newest, and drop the oldest beyond the limit."""
    entries.pop(key, None)
    entries[key] = value
    if len(entries) > limit:
        del entries[next(iter(entries))]
