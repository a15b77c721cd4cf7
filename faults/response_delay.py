"""Deliver responses late."""

from dataclasses import dataclass
from typing import Any

from faults.support.request_selection import RequestFault, check_ms
from harness.core.fault import fault


@fault("response_delay")
@dataclass(frozen=True, slots=True)
class ResponseDelay(RequestFault):
    """Deliver a response late, keeping the order within its connection.

    Models a slow return path. The sender acts on stale information, or times out after the broker
    has performed the request.

    Evidence: the proxy journals each delayed response, and the kernel's TCP statistics show the
    silence or the sender disconnects. Healing delivers what is still delayed.

    Limits: later responses on the connection wait too, and their own delays add to that.

    Attributes:
        api: the API to hit, such as `Produce`. By default the seed chooses.
        listener: `client`, `replication` or `controller`. By default the one that receives `api`.
        every: hit the first matching request and then every n-th. By default 5.
        share: instead of `every`, the probability of a hit, from 0 to 1.
        seed: for `share`. By default it is derived from the run's seed.
        limit: the maximum number of hits.
        ms: the delay in milliseconds.
    """

    ms: int = 500

    def __post_init__(self) -> None:
        RequestFault.__post_init__(self)
        check_ms("ms", self.ms)

    def rule_settings(self) -> dict[str, Any]:
        return self.selection() | {"effect": "delay", "ms": self.ms}

    def describe_hit(self, api: str | None, sender: str) -> str:
        return f"delayed {api} response to {sender}"
