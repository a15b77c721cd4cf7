"""What a user's application calls, as faults see it: other services, and the recording endpoint."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, Protocol

from harness.core.cluster import Answer, Lease
from harness.core.errors import UsageError

EndpointMode = Literal["accept", "error", "timeout"]
ServiceAction = Literal["kill", "start", "pause", "unpause"]

UNAVAILABLE = 503
"""The status of the endpoint's errors, unless another is chosen."""

ENDPOINT_SERVICE = "kafka-chaos-endpoint"
AUTO_ENDPOINT = f"{ENDPOINT_SERVICE}:8080"
"""Where a service calls the recording endpoint with `--app-endpoint auto`."""

RELAY_GREETING = "+"
"""What the relay sends to the feeder first, once the service has accepted the connection."""

KILLED_SERVICE = "killed_service"
"""The key, in a fault's evidence, of a service that may have lost data."""
DUMPED_NS = "dumped_ns"
"""The key, in that evidence, of the time at which the dump just before the kill had ended."""


def require_error_status(status: object) -> int:
    """Return an HTTP status of an error as a number, or raise UsageError."""
    if not re.fullmatch(r"[45][0-9][0-9]", str(status)):
        raise UsageError(f"The endpoint's status must be from 400 to 599, not {status}.")
    return int(str(status))


class Dependency(Protocol):
    """A service of the program's Compose file. Methods raise ClusterBroken."""

    name: str

    def state(self) -> str:
        """Return the container's status, or its health while that is starting or unhealthy."""

    def probe(self) -> Answer:
        """Connect to its port from the program's network."""

    def cut(self, lease: Lease, *, resets: bool) -> None:
        """Drop or reset the program's packets to it, until the lease's rules are removed."""

    def command(self, action: ServiceAction) -> Sequence[str]:
        """Return the command for an action, which also works without the harness."""

    def apply(self, action: ServiceAction) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class EndpointState:
    """Since its start, it has `accepted` this many writes, and `refused` this many requests."""

    mode: EndpointMode
    accepted: int
    refused: int


class Endpoint(Protocol):
    """The recording endpoint. Methods raise ClusterBroken if it has exited."""

    def state(self) -> EndpointState: ...

    def switch(
        self, mode: EndpointMode, limit_s: float, status: int = UNAVAILABLE
    ) -> EndpointState:
        """Treat requests in another way for `limit_s`. An error has this status."""
