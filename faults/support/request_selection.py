"""The parameters with which a request fault selects requests."""

from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, Self

from faults.support.request_proxy import ProxiedListener, ProxyFault, check_listener
from harness.core.app.model import FEED
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import FaultTraits
from harness.core.kafka.apis import BETWEEN_BROKERS, TO_CONTROLLERS, api_key
from harness.core.scenario import Scenario
from harness.core.support.registry import registered_name
from harness.core.workload import Grouped, Sharing, transactional_ids_of
from harness.core.workload_hooks import workload_hooks

MAX_MS = 3_600_000
_EVERY = 5
"""Leaves the senders enough successful requests to make progress."""
_INTERNAL_APIS = {"replication": ("Fetch",), "controller": ("BrokerHeartbeat",)}


@dataclass(frozen=True, slots=True)
class RequestFault(ProxyFault):
    """A fault that hits some requests of one API.

    docs/reference/faults.md describes the parameters.
    """

    api: str | None = None
    listener: ProxiedListener | None = field(default=None, kw_only=True)
    every: int | None = field(default=None, kw_only=True)
    share: float | None = field(default=None, kw_only=True)
    seed: int | None = field(default=None, kw_only=True)
    limit: int | None = field(default=None, kw_only=True)

    def __post_init__(self) -> None:
        check_listener(self.listener)
        if self.api is not None:
            api_key(self.api)
        if self.every is not None and self.share is not None:
            raise UsageError("every and share both choose the requests to hit: leave one out.")
        if self.share is not None and not 0 < self.share <= 1:
            raise UsageError(f"share must be above 0 and at most 1, not {self.share:g}.")
        for name, value in (("every", self.every), ("limit", self.limit)):
            if value is not None and value < 1:
                raise UsageError(f"{name} must be at least 1, not {value}.")

    @property
    def traits(self) -> FaultTraits:
        is_client = self.listener_on(None) == "client"
        return FaultTraits(
            hits_requests=True,
            cuts_clients=is_client,
            needs_container=not is_client,
            reads_requests=is_client,
            proof="a request must be hit, and the effect must be seen outside the proxy",
        )

    def listener_on(self, cluster: ClusterSpec | None) -> ProxiedListener:
        if self.listener is not None:
            return self.listener
        if self.api in TO_CONTROLLERS:
            return "replication" if cluster and cluster.mode == "zookeeper" else "controller"
        return "replication" if self.api in BETWEEN_BROKERS else "client"

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        listener = self.listener_on(cluster)
        if listener in cluster.internal_tls:
            return (
                f"{registered_name(self)} must read requests, which TLS encrypts: use a "
                f"{listener} listener without TLS, another listener, or connection_reset."
            )
        return ProxyFault.unmet_requirement(self, cluster)

    def resolve(self, random: Random, scenario: Scenario) -> Self:
        """Return the fault with an API that the workload uses, and a seed for `share`."""
        api, seed = self.api, self.seed
        if api is None:
            apis = _INTERNAL_APIS.get(self.listener or "client") or busy_apis(scenario)
            api = random.choice(apis) if apis else None
        if seed is None and self.share is not None:
            seed = random.randrange(2**31)
        return replace(self, api=api, seed=seed)

    def selection(self) -> dict[str, Any]:
        """Return the rule settings that select requests."""
        return {
            "api_key": None if self.api is None else api_key(self.api),
            "every": self.every or _EVERY,
            "share": self.share,
            "seed": self.seed,
            "limit": self.limit,
        }


def check_ms(name: str, milliseconds: int | None) -> None:
    if milliseconds is not None and not 1 <= milliseconds <= MAX_MS:
        raise UsageError(f"{name} must be from 1 to {MAX_MS:,}, not {milliseconds}.")


def busy_apis(scenario: Scenario) -> tuple[str, ...]:
    """Return the APIs that the workload sends often enough to be hit within a few seconds."""
    workload = scenario.workload
    roles = {client.role for client in workload.clients(scenario.contract)}
    apis = ["Produce"] if "producer" in roles else []
    app = workload_hooks(workload).application
    is_share = bool(isinstance(workload, Sharing))
    if is_share:
        apis += ["ShareFetch", "ShareAcknowledge", "ShareGroupHeartbeat"]
    elif "consumer" in roles or isinstance(workload, Grouped) or (app and app.input != FEED):
        apis.append("Fetch")
    if transactional_ids_of(workload):
        apis.append("EndTxn")
        if workload_hooks(workload).transformers:
            apis.append("TxnOffsetCommit")
        # Java clients do not send it under transaction version 2.
        if scenario.client is None:
            apis.append("AddPartitionsToTxn")
    if isinstance(workload, Grouped) and not is_share:
        is_kip_848 = workload_hooks(workload).assignor == "consumer"
        apis += ["OffsetCommit", "ConsumerGroupHeartbeat" if is_kip_848 else "Heartbeat"]
    return tuple(apis)
