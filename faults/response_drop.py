"""Lose the responses to requests that the broker has performed."""

from dataclasses import dataclass
from typing import Any

from faults.support.request_selection import RequestFault
from harness.core.fault import fault


@fault("response_drop")
@dataclass(frozen=True, slots=True)
class ResponseDrop(RequestFault):
    """Let the broker perform a request, then drop its response and reset the connection.

    Models a connection that fails at the worst moment: the sender cannot know the outcome. A
    producer without idempotence then writes duplicates.

    Evidence: the proxy journals each dropped response, and the sender reconnects.

    Limits: the responses to requests pipelined behind it are lost too. A Produce request with
    acks=0 has no response and is never hit.

    Attributes:
        api: the API to hit, such as `Produce`. By default the seed chooses.
        listener: `client`, `replication` or `controller`. By default the one that receives `api`.
        every: hit the first matching request and then every n-th. By default 5.
        share: instead of `every`, the probability of a hit, from 0 to 1.
        seed: for `share`. By default it is derived from the run's seed.
        limit: the maximum number of hits.
    """

    def rule_settings(self) -> dict[str, Any]:
        return self.selection() | {"effect": "drop", "ms": 0}

    def describe_hit(self, api: str | None, sender: str) -> str:
        return f"dropped {api} response to {sender}"
