"""What the requests of a user's program show about it."""

from collections import Counter
from collections.abc import Callable
from typing import Any

from fault_agent.proxy.fields import PRODUCE, fields_of, partitions_read
from fault_agent.proxy.framing import Request

_MAX_VALUES = 20
_MAX_MEMBERS = 500
_MAX_READS = 1_000


class Census:
    """Keeps counts and the latest distinct values, and never the content of a record."""

    def __init__(self) -> None:
        self._apis = Counter[int]()
        self._writes = Counter[int]()
        self._reads: dict[tuple[int, str, int], int] = {}
        self._values: dict[str, dict[str | int, None]] = {}
        # By group and member id: whether its latest connection is open; None for a static member.
        self._members: dict[tuple[str | int, str | int], Callable[[], bool] | None] = {}

    def count(self, node: int, request: Request, is_open: Callable[[], bool]) -> None:
        self._apis[request.api_key] += 1
        self._writes[node] += request.api_key == PRODUCE
        for place in partitions_read(request.api_key, request.head):
            read = request.api_key, *place
            _put(self._reads, read, self._reads.get(read, 0) + 1, _MAX_READS)
        fields = fields_of(request.api_key, request.head) | {"client_id": request.client_id}
        fields.pop("acks_at", None)
        is_static = fields.pop("instance_id", None) is not None
        if member := fields.pop("member", None):
            key = fields.get("group", ""), member
            # With KIP-848, only a member's first heartbeat must have its instance id.
            is_static |= self._members.get(key, is_open) is None
            _put(self._members, key, None if is_static else is_open, _MAX_MEMBERS)
        for name, value in fields.items():
            _put(self._values.setdefault(name, {}), value, None, _MAX_VALUES)

    def summary(self) -> dict[str, Any]:
        return {
            "apis": self._apis,
            "writes": self._writes,
            "reads": [(*read, count) for read, count in self._reads.items()],
            "values": {name: list(values) for name, values in self._values.items()},
            "members": [key for key, is_open in self._members.items() if is_open],
            "disconnected": [
                key for key, is_open in self._members.items() if is_open and not is_open()
            ],
        }


def _put(entries: dict[Any, Any], key: object, value: object, limit: int) -> None:
    """Make an entry the newest, and drop the oldest beyond the limit."""
    entries.pop(key, None)
    entries[key] = value
    if len(entries) > limit:
        del entries[next(iter(entries))]
