"""The runs of a search whose subject is a client library: many clients, and what stresses them."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random

from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.client_link import ClientLink
from faults.error_sweep import ErrorSweep
from faults.handshake_failure import HandshakeFailure
from faults.host_vanish import HostVanish
from faults.operations.burst import Burst
from faults.scheduling.targets import (
    AllBrokers,
    CoordinatorOf,
    LeaderOf,
    Receivers,
    TransactionCoordinatorOf,
    TwoFollowers,
)
from harness.campaigns.search.sampled_settings import is_built_in, workload_of
from harness.campaigns.search.steering import Recipe
from harness.campaigns.search.swarm import Swarm
from harness.campaigns.search.turns import Turn
from harness.configuration.client_capabilities import Unsupported
from harness.configuration.configure import MakeScenario
from harness.core.fault import Fault, Target
from harness.core.pattern import Alone, Pattern
from harness.core.scenario import Scenario
from harness.core.settings.record import RUN_TOPIC, RunSettings, all_settings, settings
from harness.core.support.rotation import cycled

CLIENT_WORKLOADS = ("send_poll", "consumer_group", "transactional")
"""They take turns, unless the user chooses a workload."""

_MEMBERS = {"send_poll": 6, "consumer_group": 4, "transactional": 6}
_LOAD = {
    "producers": 6, "consumers": 12, "clients_per_process": 8, "flush_every": None,
    "split_batches": None,
}  # fmt: skip
_CONSUMERS = (
    ("fetch.min.bytes", "65536"), ("fetch.max.wait.ms", "250"), ("max.poll.interval.ms", "20000"),
)  # fmt: skip
"""Otherwise each batch would complete a fetch of every consumer, and a stuck member take long."""
_RATES = (10.0, 60.0, 300.0)
"""Every consumer reads every record, and each of those reads is verified."""
_ROLES: Mapping[str, Target] = {
    "send_poll": LeaderOf(RUN_TOPIC),
    "consumer_group": CoordinatorOf(),
    "transactional": TransactionCoordinatorOf(),
}
# An isolated controller still elects leaders while brokers are down. The cluster is the same for
# all these runs, so that it can be reused.
_CLUSTER = {
    "controllers": 1, "features": None, "replication_factor": 3, "min_isr": 2,
    "unclean_election": None, "partitions": 6, "record_size_bytes": 100, "think_s": None,
    "quiet_s": None,
}  # fmt: skip
_TIMING = settings(duration_s=60.0, max_at_once=1)
_OUTAGES = _TIMING.replace(duration_s=75.0, hold_s=(6.0, 24.0), gap_s=2.0)
CLIENT_FAMILIES: tuple[tuple[Fault, ...], ...] = (
    (BrokerKill(), BrokerStop()),
    (BrokerPause(), HostVanish(), ClientLink(), ClientLink(direction="to_client")),
    (HandshakeFailure(), HandshakeFailure(how="silence")),
    (ErrorSweep(),),
)
"""Connections are refused, silent or unusable, or requests fail. A run has a fault of each."""
_TURNS = (*("bursts", "outages") * 3, None)
"""Each of three workloads gets both. The seventh run is chosen as in a search of the brokers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ClientSwarm(Swarm):
    """Never destroys data, and leaves the time between faults free, so that a hang shows."""

    def faults(self, *, is_destructive: bool, required: Sequence[Fault] = ()) -> list[Fault]:
        del is_destructive
        return [*required] or [each for family in CLIENT_FAMILIES for each in self._one_of(family)]

    def patterns(
        self, faults: Sequence[Fault], *, required: Sequence[Pattern] = ()
    ) -> tuple[Pattern, ...]:
        del faults, required
        return (Alone(),)

    def dense_faults(self, *, required: Sequence[Fault] = ()) -> tuple[Fault, ...]:
        return tuple(required)


def is_of_client(turn: Turn) -> bool:
    """Return whether a run is reserved for the client library."""
    is_suited = workload_of(turn.fixed) in _MEMBERS
    has_turn = _TURNS[turn.index % len(_TURNS)] is not None
    return turn.fixed.has("client", "client_cmd") and is_suited and has_turn


def client_recipes(turn: Turn, *, stream: str) -> Iterator[Recipe]:
    """Yield the recipes for a run that `is_of_client`, in the order to try.

    The user's timing and targets take precedence.
    """
    fixed, index = turn.fixed, turn.index
    workload = workload_of(fixed)
    rate = Random(f"{stream}/{index}/rate").choice(_RATES)  # noqa: S311 (seeded, not a secret)
    targets = (AllBrokers(), TwoFollowers(RUN_TOPIC), _ROLES[workload], Receivers())
    plans: list[tuple[tuple[Fault, ...], RunSettings]] = [((), _OUTAGES.replace(targets=targets))]
    if _TURNS[index % len(_TURNS)] == "bursts":
        plans.insert(0, ((Burst(),), _TIMING))
    # Few faults can read encrypted requests, but a handshake has failures of its own.
    has_tls = is_built_in(fixed) and cycled((True, False, False, False), f"{stream}/tls", index)
    for faults, timing in plans:
        own = timing.without(*fixed.given()).replace(consumer_config=_CONSUMERS)
        recipe = Recipe(
            faults=faults, settings=own, preferred=_CLUSTER, swarm=ClientSwarm, delays=(),
            load={**_LOAD, "subscribers": _MEMBERS[workload], "rate_per_s": rate}, borrows=False,
        )  # fmt: skip
        if has_tls and not fixed.has("security"):
            yield replace(recipe, settings=own.replace(security="ssl"))
        yield recipe


def without_unsupported(make: MakeScenario, given: RunSettings) -> MakeScenario:
    """Return `make` for sampled settings: it drops those that the library does not support.

    `given` are the user's settings, which are never dropped.
    """

    def make_supported(chosen: RunSettings) -> Scenario:
        try:
            return make(chosen)
        except Unsupported as error:
            sampled = chosen.without(*given.given()).given()
            names = [each.field for each in all_settings() if each.flag == error.flag]
            if sampled.keys().isdisjoint(names):
                raise
            return make_supported(chosen.without(*names))

    return make_supported
