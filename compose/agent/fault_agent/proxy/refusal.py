"""Make a broker refuse a Produce request with a chosen error.

The request gets an invalid `acks`, so the broker appends nothing and builds an error response in
the client's version. Only the error code of that response is then replaced.
"""

from fault_agent.proxy.fields import PRODUCE, fields_of
from fault_agent.proxy.framing import Request

_INVALID_ACKS = (2).to_bytes(2)
_NO_OFFSET = b"\xff" * 8
_INVALID_REQUIRED_ACKS = (21).to_bytes(2) + _NO_OFFSET
"""In every version, a partition's error code is followed by its base offset."""


def can_refuse(request: Request) -> bool:
    """With acks=0, a client expects no response."""
    return request.api_key == PRODUCE and bool(fields_of(PRODUCE, request.head).get("acks"))


def invalidate(start: bytearray, request: Request) -> None:
    at = int(fields_of(PRODUCE, request.head)["acks_at"])
    start[at : at + 2] = _INVALID_ACKS


def replace_errors(response: bytearray, error_code: int) -> int:
    """Change a whole response, and return the number of partitions that the broker refused."""
    count = response.count(_INVALID_REQUIRED_ACKS)
    response[:] = response.replace(_INVALID_REQUIRED_ACKS, error_code.to_bytes(2) + _NO_OFFSET)
    return count
