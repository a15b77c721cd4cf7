"""Deliver requests late, after their senders have retried."""

from dataclasses import dataclass
from typing import Any

from faults.support.request_selection import RequestFault, check_ms
from harness.core.fault import fault
from harness.core.kafka.apis import api_key

_DELAY_MS = 1000
_UNTIL_MS = 10_000


@fault("request_hold")
@dataclass(frozen=True, slots=True)
class RequestHold(RequestFault):
    """Keep a request, reset the sender's connection, and deliver the request later.

    Models a request that is delayed in the network or in a proxy while its sender retries on a new
    connection. The broker receives the original on the old connection. A late EndTxn can end the
    producer's next transaction (KAFKA-17754).

    Kafka permits some effects of a late request: OffsetCommit can move a group back, InitProducerId
    can fence its producer, and Produce without idempotence can reorder records. Such an anomaly has
    the kind `late` and is permitted, if a journalled request of that client explains it.

    Evidence: the proxy journals each held request, and the sender reconnects or the broker responds
    to the late request. Healing delivers what is still held.

    Limits: it holds at most 64 requests at once and 5,000 in total, each of up to 4 MiB.

    Attributes:
        api: the API to hit, such as `Produce`. By default the seed chooses.
        listener: `client`, `replication` or `controller`. By default the one that receives `api`.
        every: hit the first matching request and then every n-th. By default 5.
        share: instead of `every`, the probability of a hit, from 0 to 1.
        seed: for `share`. By default it is derived from the run's seed.
        limit: the maximum number of hits.
        ms: the delay in milliseconds, by default 1,000. With `until`, the longest wait, by
            default 10,000.
        until: deliver the request once a broker has responded to the sender's next request of
            this API. For EndTxn without `ms`, it is `Produce` by default.
    """

    ms: int | None = None
    until: str | None = None

    def __post_init__(self) -> None:
        RequestFault.__post_init__(self)
        check_ms("ms", self.ms)
        if self.until is not None:
            api_key(self.until)

    def rule_settings(self) -> dict[str, Any]:
        until = self.until or ("Produce" if self.api == "EndTxn" and self.ms is None else None)
        return self.selection() | {
            "effect": "hold",
            "ms": self.ms or (_UNTIL_MS if until else _DELAY_MS),
            "until_key": api_key(until) if until else None,
        }

    def describe_hit(self, api: str | None, sender: str) -> str:
        return f"held {api} request of {sender}"
