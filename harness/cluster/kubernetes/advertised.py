"""Replaces the brokers' addresses in their responses, so that clients stay with the gateway.

Every response names a broker by its id, host and port, in that order. So the bytes are replaced
without decoding the rest, which also works for versions that do not exist yet.

Source: the message definitions of Metadata, FindCoordinator and DescribeCluster; KIP-482; KIP-951.
"""

import struct
from collections.abc import Mapping

from harness.cluster.protocol.compact import Reader, text, varint
from harness.core.cluster import Address

_METADATA = 3
_WITH_BROKERS = (_METADATA, 10, 60)
_WITH_NEW_LEADERS = {0: 10, 1: 16, 78: 0, 79: 0}
"""By API, the first version that ends with the addresses of new leaders. In Produce and Fetch,
they are a tagged field."""
_FIRST_THROTTLED, _FIRST_FLEXIBLE = 3, 9
_TAGGED = (0, 1)
_TAIL_BYTES = 16 * 1024
_INT, _SHORT = struct.Struct(">i"), struct.Struct(">h")


class Readdresser:
    """`local` has each broker's address at the gateway, by node id."""

    def __init__(self, local: Mapping[int, Address]) -> None:
        self._local = local
        self._replacements: dict[bytes, bytes] = {}

    def apply(self, api: int, version: int, response: bytes) -> bytes:
        """Return a response with local addresses. Neither has the size before it."""
        if api == _METADATA:
            self._learn(version, response)
        if api in _WITH_BROKERS:
            return self._replaced(response)
        if version < _WITH_NEW_LEADERS.get(api, version + 1):
            return response
        # Records come first, and must never change.
        begin = self._start_of_leaders(response, is_tagged=api in _TAGGED)
        if begin is None:
            return response
        head, leaders = response[:begin], self._replaced(response[begin:])
        if api in _TAGGED:
            head = head.removesuffix(varint(len(response) - begin)) + varint(len(leaders))
        return head + leaders

    def _replaced(self, content: bytes) -> bytes:
        for advertised, local in self._replacements.items():
            content = content.replace(advertised, local)
        return content

    def _start_of_leaders(self, response: bytes, *, is_tagged: bool) -> int | None:
        """Return where an array of known brokers begins that ends the response."""
        since = max(0, len(response) - _TAIL_BYTES)
        for at in sorted(response.rfind(each, since) for each in self._replacements):
            if at < 1:
                continue
            count, reader = response[at - 1] - 1, Reader(response[at:])
            try:
                for _ in range(count):
                    _broker(reader, is_flexible=True)
            except (OverflowError, RecursionError, struct.error):
                continue
            end = at + reader.tell()
            size = varint(len(response) - at + 1)
            is_field = response[: at - 1].endswith(b"\0" + size) and end == len(response)
            if count > 0 and (is_field if is_tagged else response[end:] == b"\0"):
                return at - 1
        return None

    def _learn(self, version: int, response: bytes) -> None:
        for node_id, advertised in _brokers_in(version, response):
            if node_id in self._local:
                for is_flexible in (False, True):
                    old, new = (
                        _encoded(node_id, each, is_flexible=is_flexible)
                        for each in (advertised, self._local[node_id])
                    )
                    self._replacements[old] = new


def _brokers_in(version: int, response: bytes) -> list[tuple[int, Address]]:
    reader, is_flexible = Reader(response), version >= _FIRST_FLEXIBLE
    reader.number("i")  # correlation id
    if is_flexible:
        reader.skip_tags()
    reader.read(_INT.size * (version >= _FIRST_THROTTLED))
    count = reader.varint() - 1 if is_flexible else reader.number("i")
    return [_broker(reader, is_flexible=is_flexible, has_rack=version > 0) for _ in range(count)]


def _broker(reader: Reader, *, is_flexible: bool, has_rack: bool = True) -> tuple[int, Address]:
    def string() -> str:
        return reader.text() if is_flexible else reader.read(max(0, reader.number("h"))).decode()

    node_id, host, port = reader.number("i"), string(), reader.number("i")
    if has_rack:
        string()
    if is_flexible:
        reader.skip_tags()
    return node_id, (host, port)


def _encoded(node_id: int, address: Address, *, is_flexible: bool) -> bytes:
    host = address[0].encode()
    string = text(address[0]) if is_flexible else _SHORT.pack(len(host)) + host
    return _INT.pack(node_id) + string + _INT.pack(address[1])
