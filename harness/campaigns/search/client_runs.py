"""The runs of a search whose subject is a client library: many clients, and what stresses them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from harness.campaigns.search.sampled_settings import Flags, is_built_in
from harness.campaigns.search.steering import Recipe
from harness.campaigns.search.swarm import BURST, Swarm
from harness.core.support.rotation import cycled

CLIENT_WORKLOADS = ("send_poll", "consumer_group", "transactional")
"""They take turns, unless the user chooses a workload."""

_MEMBERS = {"send_poll": 6, "consumer_group": 4, "transactional": 6}
_LOAD = {
    "producers": 6, "consumers": 12, "clients_per_process": 8, "flush_every": None,
    "split_batches": None,
}  # fmt: skip
_CONSUMERS = ["fetch.min.bytes=65536", "fetch.max.wait.ms=250", "max.poll.interval.ms=20000"]
"""Otherwise each batch would complete a fetch of every consumer, and a stuck member take long."""
_RATES = ("10", "60", "300")
"""Every consumer reads every record, and each of those reads is verified."""
_ROLES = {
    "send_poll": "leader_of",
    "consumer_group": "coordinator_of",
    "transactional": "transaction_coordinator_of",
}
# An isolated controller still elects leaders while brokers are down. The cluster is the same for
# all these runs, so that it can be reused.
_CLUSTER = {
    "controllers": 1, "feature": None, "replication_factor": 3, "min_isr": 2,
    "unclean_election": None, "topic_partitions": 6, "record_size": 100, "think_time": None,
    "quiet": None,
}  # fmt: skip
_TIMING = {"duration": "60s", "max_at_once": 1}
_OUTAGES = {"duration": "75s", "hold": "6s-24s", "gap": "2s"}
CLIENT_FAMILIES = (
    ("broker_kill", "broker_stop"),
    ("broker_pause", "host_vanish", "client_link", "client_link(direction=to_client)"),
    ("handshake_failure", "handshake_failure(how=silence)"),
    ("error_sweep",),
)
"""Connections are refused, silent or unusable, or requests fail. A run has a fault of each."""
_TURNS = (*("bursts", "outages") * 3, None)
"""Each of three workloads gets both. The seventh run is chosen as in a search of the brokers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientRecipe(Recipe):
    """`clients` has the number of each kind of client, and their rate, by flag name."""

    clients: Flags

    def with_clients(self, sampled: Flags, user_flags: Flags) -> dict[str, Any]:
        """Replace the sampled values. As `settings`, they would exclude the Java client's own."""
        return {**sampled, **{k: v for k, v in self.clients.items() if k not in user_flags}}


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSwarm(Swarm):
    """Never destroys data, and leaves the time between faults free, so that a hang shows."""

    def faults(self, *, is_destructive: bool, required: Sequence[str] = ()) -> list[str]:
        del is_destructive
        return [*required] or [text for family in CLIENT_FAMILIES for text in self._one_of(family)]

    def patterns(self, faults: Sequence[str], *, required: Sequence[str] = ()) -> list[str]:
        del faults, required
        return ["alone"]

    def delays(self, area: str = "") -> list[str]:
        del area
        return []

    def dense_faults(self, *, required: Sequence[str] = ()) -> list[str]:
        return [*required]


def names_client(flags: Flags) -> bool:
    return bool(flags.get("client") or flags.get("client_cmd"))


def is_of_client(flags: Flags, index: int) -> bool:
    """Return whether a run, counted from 0, is reserved for the client library."""
    is_suited = (flags.get("workload") or "send_poll") in _MEMBERS
    return names_client(flags) and is_suited and _TURNS[index % len(_TURNS)] is not None


def client_recipes(flags: Flags, *, stream: str, index: int) -> Iterator[ClientRecipe]:
    """Yield the recipes for a run that `is_of_client`, in the order to try.

    `stream` and `index` are as in `Swarm`. The user's timing and targets take precedence.
    """
    kind, workload = _TURNS[index % len(_TURNS)], flags.get("workload") or "send_poll"
    rate = Random(f"{stream}/{index}/rate").choice(_RATES)  # noqa: S311 (seeded, not a secret)
    outages = {**_OUTAGES, "targets": f"all,two_followers,{_ROLES[workload]},receivers"}
    plans = [((), outages)] if kind == "outages" else [((BURST,), {}), ((), outages)]
    # Few faults can read encrypted requests, but a handshake has failures of its own.
    has_tls = is_built_in(flags) and cycled((True, False, False, False), f"{stream}/tls", index)
    for faults, timing in plans:
        settings = {k: v for k, v in {**_TIMING, **timing}.items() if k not in flags}
        settings["consumer_config"] = _CONSUMERS
        recipe = ClientRecipe(
            faults=faults, settings=settings, preferred=_CLUSTER,
            clients={**_LOAD, "subscribers": _MEMBERS[workload], "rate": rate},
        )  # fmt: skip
        if has_tls and "security" not in flags:
            yield replace(recipe, settings={**settings, "security": "ssl"})
        yield recipe
