"""Choose a small subset of all faults for each run of a search.

A fault that is in every run hides the bugs that need its absence: after a power loss, for example,
most lost records are permitted.

Source: A. Groce et al., Swarm Testing, ISSTA 2012.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from random import Random
from typing import Any

from faults.address_change import AddressChange
from faults.bandwidth import Bandwidth
from faults.broker_kill import BrokerKill
from faults.broker_pause import BrokerPause
from faults.broker_stop import BrokerStop
from faults.client_link import ClientLink
from faults.clock_jump import ClockJump
from faults.connection_reset import ConnectionReset
from faults.corrupt_batch import CorruptBatch
from faults.cpu_limit import CpuLimit
from faults.crash_at import CrashAt
from faults.disk_error import DiskError
from faults.disk_full import DiskFull
from faults.disk_slow import DiskSlow
from faults.disk_stall import DiskStall
from faults.disk_wipe import DiskWipe
from faults.failpoints.catalog import built_in_failpoints
from faults.fetch_stall import FetchStall
from faults.gc_pause import GcPause
from faults.host_vanish import HostVanish
from faults.interrupted_restart import InterruptedRestart
from faults.io_error_at import IoErrorAt
from faults.latency import Latency
from faults.link import Link
from faults.operations.add_partitions import AddPartitions
from faults.operations.age_coordinators import AgeCoordinators
from faults.operations.broker_replace import BrokerReplace
from faults.operations.burst import Burst
from faults.operations.config_change import ConfigChange
from faults.operations.leader_election import LeaderElection
from faults.operations.log_dir_move import LogDirMove
from faults.operations.reassign import Reassign
from faults.operations.rolling_restart import RollingRestart
from faults.operations.topic_recreate import TopicRecreate
from faults.operations.voter_change import VoterChange
from faults.packet_loss import PacketLoss
from faults.partition import Partition
from faults.pause_at import PauseAt
from faults.power_loss import PowerLoss
from faults.request_hold import RequestHold
from faults.response_delay import ResponseDelay
from faults.response_drop import ResponseDrop
from faults.scheduling.patterns import (
    Blackout,
    BriefLeader,
    EachRole,
    OnRequest,
    Recovering,
    Tripwire,
)
from faults.support.request_selection import busy_apis
from faults.thread_delay import Area, ThreadDelay
from harness.core.deployment.needs import cluster_for_workload
from harness.core.fault import FAULTS, Fault, fault_traits, unmet_requirement
from harness.core.fault_hooks import fault_hooks
from harness.core.pattern import Alone, Pattern
from harness.core.scenario import Scenario
from harness.core.schedule import Mix
from harness.core.support.registry import registered_name
from harness.core.support.rotation import cycled
from harness.core.workload import WORKLOADS, transactional_ids_of
from harness.core.workload_hooks import workload_hooks

OUTAGES: tuple[Fault, ...] = (
    BrokerKill(),
    BrokerStop(),
    BrokerPause(),
    GcPause(),
    Partition(),
    Partition(listener="replication"),
    HostVanish(),
    AddressChange(),
    InterruptedRestart(),
)
"""Every run has one of these, which make the cluster elect leaders."""

ISOLATIONS = (Partition(), Partition(listener="replication"))
"""They cut a broker off from its peers while its clients still reach it."""

FAMILIES: tuple[tuple[Fault, ...], ...] = (
    OUTAGES,
    (Link(), FetchStall(), ClientLink(), Partition(shape="bridge")),
    (CrashAt(), CrashAt(), PauseAt()),
    (DiskStall(), DiskSlow(), DiskFull(), DiskError(), IoErrorAt()),
    (
        Latency(jitter=50),
        PacketLoss(),
        Bandwidth(),
        CpuLimit(),
        ClockJump(),
        ClockJump(by_s=2),
    ),
    (
        Reassign(),
        Reassign(how="cancel"),
        Reassign(how="add"),
        LeaderElection(),
        AddPartitions(),
        ConfigChange(),
        RollingRestart(),
        BrokerReplace(),
    ),
    (
        AgeCoordinators(),
        Reassign(internal=True),
        TopicRecreate(),
        LogDirMove(),
        ConfigChange(name="min.insync.replicas"),
        VoterChange(),
        VoterChange(how="replace"),
    ),
)
"""A run has one fault from each of one or two families."""

DESTRUCTIVE: tuple[Fault, ...] = (
    *[PowerLoss()] * 3,
    PowerLoss(how="device"),
    CrashAt(power_loss=True),
    DiskWipe(),
    CorruptBatch(),
)

_DELAYED_AREAS: Mapping[str, tuple[Area, ...]] = {
    "consumer_group": ("group_coordinator", "all"),
    "transactional": ("transaction_coordinator", "group_coordinator", "all"),
    "share_group": ("share_coordinator", "all"),
}
_DELAYED_BY_DEFAULT: tuple[Area, ...] = ("storage", "replication", "quorum", "all")

_EFFECTS = (RequestHold, ResponseDrop, ResponseDelay)
_PATTERNS_OF_OPENINGS = (EachRole(), BriefLeader())
"""Those that the scenario `search` lacks."""
CHOSEN = "chosen"
_UNUSED_WEIGHT = 20
"""By chance alone, even a long search would miss some members of the large families."""
_MAX_FAULTS = 4
_MIN_DENSE_PER_RUN = 3
_RUNS_TO_COVER = 4
"""A workload with more APIs gets more dense faults per run, to use most in this many runs."""
_REBALANCE_APIS = ("JoinGroup", "SyncGroup")
_TRIPWIRES = ("isr_change_sent", "leader_epoch_checkpoint")
"""The failpoints that need another fault, and that `tripwire` is sure to reach."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Swarm:
    """Samples the faults and patterns of one run.

    Attributes:
        scenario: the run without them.
        random: differs between the candidates for a run.
        stream, index: the search's seed and the run's position from 0. They rotate the families,
            which a comparison of candidates would rank by the number of their steps.
        uses: the number of earlier runs that had a dense fault, or another as `(CHOSEN, fault)`.
        failed_checks: the `doctor` checks that this machine does not pass.
        impossible: the names of the faults that earlier runs could not inject.
        avoided: the dense faults that would only reproduce a known defect of transactions.
    """

    scenario: Scenario
    random: Random
    stream: str
    index: int
    uses: Mapping[Any, int]
    failed_checks: Collection[str] = ()
    impossible: Collection[str] = ()
    avoided: Collection[Fault] = ()

    def faults(self, *, is_destructive: bool, required: Sequence[Fault] = ()) -> list[Fault]:
        """Return two to four faults, including the required ones."""
        # Members send these only during a rebalance, which is too rare for a dense fault.
        apis = _REBALANCE_APIS if "Heartbeat" in busy_apis(self.scenario) else ()
        rebalances = [effect(api=api, every=2) for effect in _EFFECTS for api in apis]
        families = [each for each in (*FAMILIES, rebalances) if any(map(self.can_inject, each))]
        chosen = [*required]
        if not set(required) & set(OUTAGES):
            chosen += self._outage()
        if is_destructive and not set(required) & set(DESTRUCTIVE):
            # Not this candidate's choice: the one with the most failpoints would always win.
            possible = self.possible(DESTRUCTIVE)
            chosen += [cycled(possible, f"{self.stream}/destroy", self.index)] if possible else []
        if families and len(required) < 2:
            chosen += self._one_of(cycled(families, f"{self.stream}/family", self.index))
        chosen += self._common_faults(chosen)[: max(0, _MAX_FAULTS - len(chosen))]
        if families and len(chosen) < 3:
            chosen += self._one_of(cycled(families, f"{self.stream}/second family", self.index))
        return list(dict.fromkeys(chosen))

    def delays(self) -> list[Fault]:
        """Return thread delays for three runs of four, in changing areas."""
        areas = _DELAYED_AREAS.get(WORKLOADS.name_of(self.scenario.workload), _DELAYED_BY_DEFAULT)
        delay = ThreadDelay(area=cycled(areas, f"{self.stream}/area", self.index))
        has_turn = cycled((True, True, True, False), f"{self.stream}/delays", self.index)
        return self.possible([delay] if has_turn else [])

    def _common_faults(self, chosen: Sequence[Fault]) -> list[Fault]:
        """Return an isolation in one run of two, and a trigger for `on_request` in one of three."""
        common = []
        is_isolated = cycled((True, False), f"{self.stream}/isolation", self.index)
        if is_isolated and set(chosen).isdisjoint(ISOLATIONS):
            common += self._one_of(ISOLATIONS)
        if cycled((True, False, False), f"{self.stream}/trigger", self.index):
            common += self.triggers(1)
        return common

    def triggers(self, count: int) -> list[Fault]:
        """Return request faults for `on_request`, on the workload's own APIs if it has any."""
        busy, own = busy_apis(self.scenario), workload_hooks(self.scenario.workload).search_apis
        apis = [api for api in busy if api in own] or busy
        faults = [effect(api=api) for effect in _EFFECTS for api in apis]
        possible = self.possible(faults)
        self.random.shuffle(possible)
        return sorted(possible, key=lambda each: bool(self.uses.get((CHOSEN, each))))[:count]

    def _one_of(self, faults: Sequence[Fault]) -> list[Fault]:
        """Return one of the faults, or none if none can be injected."""
        possible = self.possible(faults)
        weights = [1 if self.uses.get((CHOSEN, each)) else _UNUSED_WEIGHT for each in possible]
        return self.random.choices(possible, weights) if possible else []

    def _outage(self) -> list[Fault]:
        # A crash is the only outage that is followed by log recovery.
        is_crash = cycled((True, False), f"{self.stream}/crash", self.index)
        return self._one_of(OUTAGES[:1] if is_crash else OUTAGES[1:]) or self._one_of(OUTAGES)

    def dense_faults(self, *, required: Sequence[Fault] = ()) -> tuple[Fault, ...]:
        """Return the required request faults, and those that earlier runs have used least.

        Faults on the workload's `search_apis` come first, and twice as often.
        """
        own_apis = workload_hooks(self.scenario.workload).search_apis
        own = {effect(api=api) for effect in _EFFECTS for api in own_apis}
        faults: list[Fault] = [ConnectionReset(), ConnectionReset(listener="replication")]
        for effect in _EFFECTS:
            faults += [effect(api=api) for api in busy_apis(self.scenario)]
            faults += [effect(listener="replication"), effect(listener="controller")]
        possible = self.possible(faults)
        self.random.shuffle(possible)
        possible.sort(key=lambda fault: (self.uses.get(fault, 0) + 0.5) / (1 + (fault in own)))
        count = max(_MIN_DENSE_PER_RUN, len(possible) // _RUNS_TO_COVER)
        return tuple(dict.fromkeys((*required, *possible)))[:count]

    def patterns(
        self, faults: Sequence[Fault], *, required: Sequence[Pattern] = ()
    ) -> tuple[Pattern, ...]:
        """Return the required patterns or else the scenario's, adapted to the faults."""
        schedule, cluster = self.scenario.schedule, self.scenario.cluster
        own = schedule.patterns if isinstance(schedule, Mix) else ()
        patterns = [*required, Recovering()] if required else [*own, *_PATTERNS_OF_OPENINGS]
        traits = list(map(fault_traits, faults))
        # Without a live controller no shutdown completes, and without a leader no point is reached.
        if any(each.ends_lead_by == "shutdown" or each.hits_code for each in traits):
            patterns = [each for each in patterns if each != Blackout()]
        points = [
            name
            for name in _TRIPWIRES
            if built_in_failpoints()[name].sites_in(cluster.kafka, cluster.mode)
        ]
        if points and self.scenario.max_at_once > 1 and any(each.hits_code for each in traits):
            patterns.append(Tripwire(self.random.choice(points)))
        if any(each.hits_requests for each in traits):
            patterns.append(OnRequest())
        return tuple(dict.fromkeys((*patterns, Alone())))

    def can_inject(self, fault: Fault) -> bool:
        """Return whether a fault is built in, and the run's cluster and this machine support it."""
        if not _is_built_in(fault) or registered_name(fault) in self.impossible:
            return False
        cluster = cluster_for_workload(self.scenario.cluster, self.scenario.workload)
        needs = _checks_for(fault, self.scenario)
        return unmet_requirement(fault, cluster) is None and needs.isdisjoint(self.failed_checks)

    def possible(self, faults: Iterable[Fault]) -> list[Fault]:
        """Return the faults that can be injected, and that are not avoided."""
        avoided = self.avoided if transactional_ids_of(self.scenario.workload) else ()
        return [fault for fault in faults if fault not in avoided and self.can_inject(fault)]


def checks_of_swarm(scenario: Scenario) -> set[str]:
    """Return the `doctor` checks that decide which faults a search of this scenario can use."""
    others: list[Fault] = [*(effect() for effect in _EFFECTS), Burst(), ThreadDelay()]
    faults = filter(_is_built_in, chain(*FAMILIES, DESTRUCTIVE, others))
    return {name for fault in faults for name in _checks_for(fault, scenario)}


def _is_built_in(fault: Fault) -> bool:
    """Return false if a custom fault has taken the name; only the user may choose that one."""
    return FAULTS.is_built_in(FAULTS[registered_name(fault)])


def _checks_for(fault: Fault, scenario: Scenario) -> set[str]:
    """Return the names that a `doctor` check for one of a fault's mechanisms may have."""
    traits = fault_traits(fault)
    adapt = fault_hooks(fault).adapt_cluster
    is_possible = unmet_requirement(fault, scenario.cluster) is None
    adapted = adapt(scenario.cluster) if adapt and is_possible else scenario.cluster
    mechanisms = {
        "disk faults": adapted.disk_mib,
        "request proxy": traits.hits_requests,
        "failpoints": traits.hits_code,
        "GC pauses": isinstance(fault, GcPause),
    }
    used = {name for name, is_used in mechanisms.items() if is_used}
    return {registered_name(fault), traits.doctor_check, *used} - {""}
