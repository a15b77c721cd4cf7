"""Replaces the brokers' addresses in their responses, so that clients stay with the gateway.

Every response names a broker by its id, host and port, in that order. So the bytes are replaced
without decoding the rest, which also works for versions that do not exist yet.

Source: the message definitions of Metadata, FindCoordinator and DescribeCluster; KIP-482; KIP-951.
"""

import struct
from collections.abc import Iterator, Mapping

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
            head = head.removesuffix(_varint(len(response) - begin)) + _varint(len(leaders))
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
            try:
                count, end = response[at - 1] - 1, at
                for _ in range(count):
                    end = _broker_at(response, end, is_flexible=True)[2]
            except (IndexError, struct.error):
                continue
            size = _varint(len(response) - at + 1)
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


def _brokers_in(version: int, response: bytes) -> Iterator[tuple[int, Address]]:
    is_flexible, at = version >= _FIRST_FLEXIBLE, _INT.size
    at = _after_tags(response, at) if is_flexible else at
    at += _INT.size * (version >= _FIRST_THROTTLED)
    if is_flexible:
        count, at = _read_varint(response, at)
    else:
        count, at = _INT.unpack_from(response, at)[0] + 1, at + _INT.size
    for _ in range(count - 1):
        node_id, address, at = _broker_at(
            response, at, is_flexible=is_flexible, has_rack=version > 0
        )
        yield node_id, address


def _broker_at(
    content: bytes, at: int, *, is_flexible: bool, has_rack: bool = True
) -> tuple[int, Address, int]:
    """Return a broker's id and address, and the position after it."""
    (node_id,) = _INT.unpack_from(content, at)
    host, at = _text_at(content, at + _INT.size, is_flexible=is_flexible)
    (port,), at = _INT.unpack_from(content, at), at + _INT.size
    at = _text_at(content, at, is_flexible=is_flexible)[1] if has_rack else at
    return node_id, (host, port), _after_tags(content, at) if is_flexible else at


def _text_at(content: bytes, at: int, *, is_flexible: bool) -> tuple[str, int]:
    if is_flexible:
        size, at = _read_varint(content, at)
    else:
        size, at = _SHORT.unpack_from(content, at)[0] + 1, at + _SHORT.size
    end = at + max(0, size - 1)
    return content[at:end].decode(errors="replace"), end


def _after_tags(content: bytes, at: int) -> int:
    count, at = _read_varint(content, at)
    for _ in range(count):
        size, at = _read_varint(content, _read_varint(content, at)[1])
        at += size
    return at


def _encoded(node_id: int, address: Address, *, is_flexible: bool) -> bytes:
    host = address[0].encode()
    size = _varint(len(host) + 1) if is_flexible else _SHORT.pack(len(host))
    return _INT.pack(node_id) + size + host + _INT.pack(address[1])


def _read_varint(content: bytes, at: int) -> tuple[int, int]:
    number = shift = 0
    while content[at] & 0x80:
        number, shift, at = number | (content[at] & 0x7F) << shift, shift + 7, at + 1
    return number | content[at] << shift, at + 1


def _varint(number: int) -> bytes:
    return (
        bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + _varint(number >> 7)
    )
