"""Turns a request for all topics into one for the topics of a run.

A shared cluster may have 100,000 partitions. Its brokers would send them all several times a
second, and decoding them only to hide them would stall every other client of the gateway.
"""

from collections.abc import Collection
from functools import cache
from typing import Any

from harness.gateway.codec import Message
from harness.gateway.framing import Request
from harness.gateway.names import Names

_CREATING = ("Metadata", "CreateTopics", "StreamsGroupHeartbeat")
"""The APIs through which a topic can come into being."""
_FIRST_WITHOUT_CREATION = 4
"""Before this version of Metadata, naming a missing topic may create it."""
_ABSENT = (3, 17, 29)
"""UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION and TOPIC_AUTHORIZATION_FAILED."""


class ListedNames(Names):
    """For a new prefix, each of whose topics was named in a request to this process.

    A listing has none of Kafka's internal topics.
    """

    def to_broker(self, request: Request, body: Message) -> None:
        if _lists_all(request):
            names = sorted({*_named_topics(self._prefix), *self._readable})
            body.update(Topics=[{"Name": name} for name in names], AllowAutoTopicCreation=False)
        super().to_broker(request, body)

    def to_client(self, request: Request, body: Message) -> None:
        if _lists_all(request):
            body["Topics"] = [each for each in body["Topics"] if each["ErrorCode"] not in _ABSENT]
        super().to_client(request, body)

    def _real(self, api: str, kind: str, value: Any, holder: Message) -> object:  # noqa: ANN401 (a name or an id)
        real = super()._real(api, kind, value, holder)
        if kind == "topic" and api in _CREATING and real != value:
            _named_topics(self._prefix).add(value)
        return real


def names_for(
    prefix: str, readable: Collection[str], *, is_restricted: bool, lists_own: bool = False
) -> Names:
    """Return the names of an entrance. With `lists_own`, they are `ListedNames`."""
    return (ListedNames if lists_own else Names)(prefix, readable, is_restricted=is_restricted)


@cache
def _named_topics(prefix: str) -> set[str]:  # noqa: ARG001 (the key of the cache)
    """Return the set that all entrances with a prefix share."""
    return set()


def _lists_all(request: Request) -> bool:
    is_safe = request.api == "Metadata" and request.version >= _FIRST_WITHOUT_CREATION
    return is_safe and request.body.get("Topics") is None
