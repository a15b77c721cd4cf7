"""Choose a small subset of all faults for each run of a search.

A fault that is in every run hides the bugs that need its absence: after a power loss, for example,
most lost records are permitted.

Source: A. Groce et al., Swarm Testing, ISSTA 2012.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain
from random import Random

from faults.failpoints.catalog import built_in_failpoints
from faults.gc_pause import GcPause
from faults.support.request_selection import busy_apis
from harness.configuration.descriptions import call, parse_fault
from harness.core.deployment.needs import cluster_for_workload
from harness.core.fault import FAULTS, Fault, describe, fault_traits, unmet_requirement
from harness.core.fault_hooks import fault_hooks
from harness.core.scenario import Scenario
from harness.core.schedule import Mix
from harness.core.support.rotation import cycled
from harness.core.workload import WORKLOADS, transactional_ids_of
from harness.core.workload_hooks import workload_hooks
from harness.security.access import has_client_tls

OUTAGES = (
    "broker_kill", "broker_stop", "broker_pause", "gc_pause", "partition",
    "partition(listener=replication)", "host_vanish", "address_change", "interrupted_restart",
)  # fmt: skip
"""Every run has one of these, which make the cluster elect leaders."""

ISOLATIONS = ("partition", "partition(listener=replication)")
"""They cut a broker off from its peers while its clients still reach it."""

FAMILIES = (
    OUTAGES,
    ("link", "fetch_stall", "client_link", "partition(shape=bridge)"),
    ("crash_at", "crash_at", "pause_at"),
    ("disk_stall", "disk_slow", "disk_full", "disk_error", "io_error_at"),
    (
        "latency(jitter=50)", "packet_loss", "bandwidth", "cpu_limit", "clock_jump",
        "clock_jump(by_s=2)",
    ),
    (
        "reassign", "reassign(how=cancel)", "reassign(how=add)", "leader_election",
        "add_partitions", "config_change", "rolling_restart", "broker_replace",
    ),
    (
        "age_coordinators", "reassign(internal=on)", "topic_recreate", "log_dir_move",
        "config_change(min.insync.replicas)", "voter_change", "voter_change(how=replace)",
    ),
)  # fmt: skip
"""A run has one fault from each of one or two families."""

DESTRUCTIVE = (
    *["power_loss"] * 3, "power_loss(how=device)", "crash_at(power_loss=true)", "disk_wipe",
    "corrupt_batch",
)  # fmt: skip

BURST = "burst"
DELAYS = "thread_delay"
_DELAYED_AREAS = {
    "consumer_group": ("group_coordinator", "all"),
    "transactional": ("transaction_coordinator", "group_coordinator", "all"),
    "share_group": ("share_coordinator", "all"),
}
_DELAYED_BY_DEFAULT = ("storage", "replication", "quorum", "all")

ON_REQUEST = "on_request"
_EFFECTS = ("request_hold", "response_drop", "response_delay")
_PATTERNS_OF_OPENINGS = ("each_role", "brief_leader")
"""Those that the scenario `search` lacks."""
_MAX_FAULTS = 4
_MIN_DENSE_PER_RUN = 3
_RUNS_TO_COVER = 4
"""A workload with more APIs gets more dense faults per run, to use most in this many runs."""
_REBALANCE_APIS = ("JoinGroup", "SyncGroup")
_TRIPWIRES = ("isr_change_sent", "leader_epoch_checkpoint")
"""The failpoints that need another fault, and that `tripwire` is sure to reach."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Swarm:
    """Samples the fault flags of one run.

    Attributes:
        scenario: the run without them.
        random: differs between the candidates for a run.
        stream, index: the search's seed and the run's position from 0. They rotate the families,
            which a comparison of candidates would rank by the number of their steps.
        uses: by the text of a dense fault, the number of earlier runs that had it.
        failed_checks: the `doctor` checks that this machine does not pass.
        impossible: the names of the faults that earlier runs could not inject.
        avoided: the dense faults that would only reproduce a known defect of transactions.
    """

    scenario: Scenario
    random: Random
    stream: str
    index: int
    uses: Mapping[str, int]
    failed_checks: Collection[str] = ()
    impossible: Collection[str] = ()
    avoided: Collection[str] = ()

    def faults(self, *, is_destructive: bool, required: Sequence[str] = ()) -> list[str]:
        """Return two to four faults, including the required ones."""
        # Members send these only during a rebalance, which is too rare for a dense fault.
        apis = _REBALANCE_APIS if "Heartbeat" in busy_apis(self.scenario) else ()
        rebalances = [f"{effect}(api={api},every=2)" for effect in _EFFECTS for api in apis]
        families = [each for each in (*FAMILIES, rebalances) if any(map(self.can_inject, each))]
        chosen = [*required]
        if not set(required) & set(OUTAGES):
            chosen += self._outage()
        if is_destructive and not set(required) & set(DESTRUCTIVE):
            # Not this candidate's choice: the one with the most failpoints would always win.
            possible = self._possible(DESTRUCTIVE)
            chosen += [cycled(possible, f"{self.stream}/destroy", self.index)] if possible else []
        if families and len(required) < 2:
            chosen += self._one_of(cycled(families, f"{self.stream}/family", self.index))
        chosen += self._common_faults(chosen)[: max(0, _MAX_FAULTS - len(chosen))]
        if families and len(chosen) < 3:
            chosen += self._one_of(cycled(families, f"{self.stream}/second family", self.index))
        return list(dict.fromkeys(chosen))

    def delays(self, area: str = "") -> list[str]:
        """Return thread delays in `area`, or else for three runs of four in changing areas."""
        if area:
            return self._possible([f"{DELAYS}({area})"])
        areas = _DELAYED_AREAS.get(WORKLOADS.name_of(self.scenario.workload), _DELAYED_BY_DEFAULT)
        text = f"{DELAYS}({cycled(areas, f'{self.stream}/area', self.index)})"
        has_turn = cycled((True, True, True, False), f"{self.stream}/delays", self.index)
        return self._possible([text] if has_turn else [])

    def _common_faults(self, chosen: Sequence[str]) -> list[str]:
        """Return an isolation in one run of two, and a trigger for `on_request` in one of three."""
        common = []
        is_isolated = cycled((True, False), f"{self.stream}/isolation", self.index)
        if is_isolated and set(chosen).isdisjoint(ISOLATIONS):
            common += self._one_of(ISOLATIONS)
        if cycled((True, False, False), f"{self.stream}/trigger", self.index):
            common += self.triggers(1)
        return common

    def triggers(self, count: int) -> list[str]:
        """Return request faults for `on_request`, on the workload's own APIs if it has any."""
        busy, own = busy_apis(self.scenario), workload_hooks(self.scenario.workload).search_apis
        apis = [api for api in busy if api in own] or busy
        texts = [f"{effect}(api={api})" for effect in _EFFECTS for api in apis]
        possible = self._possible(texts)
        return self.random.sample(possible, min(count, len(possible)))

    def _one_of(self, texts: Sequence[str]) -> list[str]:
        """Return one of the faults, or none if none can be injected."""
        possible = self._possible(texts)
        return [self.random.choice(possible)] if possible else []

    def _outage(self) -> list[str]:
        # A crash is the only outage that is followed by log recovery.
        is_crash = cycled((True, False), f"{self.stream}/crash", self.index)
        return self._one_of(OUTAGES[:1] if is_crash else OUTAGES[1:]) or self._one_of(OUTAGES)

    def dense_faults(self, *, required: Sequence[str] = ()) -> list[str]:
        """Return the required request faults, and those that earlier runs have used least.

        Faults on the workload's `search_apis` come first, and twice as often.
        """
        own_apis = workload_hooks(self.scenario.workload).search_apis
        own = {f"{effect}(api={api})" for effect in _EFFECTS for api in own_apis}
        subjects = [f"api={api}" for api in busy_apis(self.scenario)]
        subjects += ["listener=replication", "listener=controller"]
        texts = [f"{effect}({subject})" for effect in _EFFECTS for subject in subjects]
        texts += ["connection_reset", "connection_reset(listener=replication)"]
        possible = self._possible(texts)
        self.random.shuffle(possible)
        possible.sort(key=lambda text: (self.uses.get(text, 0) + 0.5) / (1 + (text in own)))
        count = max(_MIN_DENSE_PER_RUN, len(possible) // _RUNS_TO_COVER)
        return list(dict.fromkeys((*required, *possible)))[:count]

    def patterns(self, faults: Sequence[str], *, required: Sequence[str] = ()) -> list[str]:
        """Return the required patterns or else the scenario's, adapted to the faults."""
        schedule, cluster = self.scenario.schedule, self.scenario.cluster
        own = schedule.patterns if isinstance(schedule, Mix) else ()
        usual = [*(call(describe(each)) for each in own), *_PATTERNS_OF_OPENINGS]
        names = [*required, "recovering"] if required else usual
        traits = [fault_traits(parse_fault(text)) for text in faults]
        # Without a live controller no shutdown completes, and without a leader no point is reached.
        if any(each.ends_lead_by == "shutdown" or each.hits_code for each in traits):
            names = [name for name in names if name != "blackout"]
        points = [
            name
            for name in _TRIPWIRES
            if built_in_failpoints()[name].sites_in(cluster.kafka, cluster.mode)
        ]
        if points and self.scenario.max_at_once > 1 and any(each.hits_code for each in traits):
            names.append(f"tripwire({self.random.choice(points)})")
        if any(each.hits_requests for each in traits):
            names.append(ON_REQUEST)
        return list(dict.fromkeys((*names, "alone")))

    def can_inject(self, text: str) -> bool:
        """Return whether a fault is built in, and the run's cluster and this machine support it."""
        if not _is_built_in(text) or _name_in(text) in self.impossible:
            return False
        fault = parse_fault(text)
        cluster = cluster_for_workload(self.scenario.cluster, self.scenario.workload)
        if fault_traits(fault).reads_requests and has_client_tls(cluster):
            return False
        needs = _checks_for(fault, self.scenario)
        return unmet_requirement(fault, cluster) is None and needs.isdisjoint(self.failed_checks)

    def _possible(self, texts: Sequence[str]) -> list[str]:
        avoided = self.avoided if transactional_ids_of(self.scenario.workload) else ()
        return [text for text in texts if text not in avoided and self.can_inject(text)]


def checks_of_swarm(scenario: Scenario) -> set[str]:
    """Return the `doctor` checks that decide which faults a search of this scenario can use."""
    texts = filter(_is_built_in, (*chain(*FAMILIES), *DESTRUCTIVE, *_EFFECTS, BURST, DELAYS))
    return {name for text in texts for name in _checks_for(parse_fault(text), scenario)}


def _name_in(text: str) -> str:
    return text.partition("(")[0]


def _is_built_in(text: str) -> bool:
    """Return false if a custom fault has taken the name; only the user may choose that one."""
    return FAULTS.is_built_in(FAULTS[_name_in(text)])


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
    return {describe(fault)["name"], traits.doctor_check, *used} - {""}
