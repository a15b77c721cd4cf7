"""The protocols and registries of faults and targets, and what they declare about themselves."""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from random import Random
from typing import Any, Literal, Protocol, runtime_checkable

from harness.core.cluster import Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.evidence import EvidenceLabels
from harness.core.support.registry import Registry, registered_name

ALSO_AFFECTED = "also_affected"
"""A key of an injection's details: ids of further nodes that the verifier treats as victims."""


@dataclass(frozen=True, slots=True)
class Evidence:
    """What independent checks observed after an injection or a heal.

    Attributes:
        observed: the effect was seen. A fault is confirmed if both phases were observed.
        details: the observations, as JSON values. The fault's `evidence_labels` describe the keys.
        question: a hint for the user, shown if the effect was not observed.
    """

    phase: Literal["inject", "heal"]
    observed: bool
    details: Mapping[str, Any] = field(default_factory=dict)
    question: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultTraits:
    """Properties of a fault that the planner and the verifier use instead of its class.

    They are written to faults.jsonl, so a run can be verified where the fault is not installed.

    Attributes:
        hits_pairs: it needs exactly two victims, the ends of a link.
        cuts_links: it drops traffic between nodes, so it needs more than one node.
        cuts_clients: it drops only client traffic, so no broker loses a role.
        reads_requests: it inspects requests, which TLS prevents outside the gateway.
        hits_requests: it affects single requests or connections, and its victims keep running.
        hits_code: it is a failpoint. It affects only the victims with a hit, from that moment.
        hits_app: it affects the user's application, and no broker.
        stops_process: the victims are dead or frozen while it is active.
        stops_twice: it may start a victim's process, and end that one too.
        replaces_metadata: the victims lose their copy of the KRaft metadata log.
        destroys_data: it may remove data from a broker's disk.
        damages_data: it may corrupt bytes, in transit or on disk.
        fails_disk: the victims' disks may return I/O errors while it is active.
        slows_disk: the victims' disk I/O may be slow or blocked while it is active.
        slows_links: it delays, drops or throttles part of the victims' packets.
        slows_cpu: it withholds CPU time from the victims.
        delays_threads: it only changes the order in which threads run. Its victims stay healthy,
            any other fault may overlap it, and a mix holds it for the whole run.
        changes_address: the victims get new IP addresses.
        clock_shift_s: how far the victims' wall clocks are ahead while it is active.
        exclusive: the mechanisms that it cannot share with another fault on the same node.
        doctor_check: the optional check of the fault agent that the machine must pass.
        ends_lead_by: how a victim loses leadership; "shutdown" is a controlled shutdown.
        needs_container: the victims must run in containers that the fault agent can reach.
        is_operation: it is administrative work (`harness.operations`), which other faults may
            overlap. Its victims stay healthy.
        once_per_run: a mix plans this operation once, with a hold of most of the run.
        moves_partitions: brokers gain or lose partitions, so a client may ask the wrong one.
        moves_coordinators: this operation moves coordinators, which excuses as much as a fault.
        is_survivable: once it is injected, the clients must work although it is active. It is
            held until each has, or is stuck.
        proof: what confirms the fault, as a clause that follows "To count,".
    """

    hits_pairs: bool = False
    cuts_links: bool = False
    cuts_clients: bool = False
    reads_requests: bool = False
    hits_requests: bool = False
    hits_code: bool = False
    hits_app: bool = False
    stops_process: bool = False
    destroys_data: bool = False
    damages_data: bool = False
    fails_disk: bool = False
    slows_disk: bool = False
    slows_links: bool = False
    slows_cpu: bool = False
    delays_threads: bool = False
    changes_address: bool = False
    clock_shift_s: float = 0
    exclusive: tuple[str, ...] = ()
    doctor_check: str = ""
    ends_lead_by: Literal["crash", "session end", "shutdown", "power loss", "disk failure"] = (
        "session end"
    )
    needs_container: bool = True
    is_operation: bool = False
    once_per_run: bool = False
    moves_partitions: bool = False
    stops_twice: bool = False
    replaces_metadata: bool = False
    moves_coordinators: bool = False
    is_survivable: bool = False
    proof: str = "independent checks must observe the effect and its end"

    @property
    def may_silence(self) -> bool:
        """Whether a victim may stop responding, so that no other fault on it can be confirmed."""
        return self.stops_process or self.fails_disk or self.slows_disk

    @property
    def is_harmless(self) -> bool:
        """Whether its victims stay healthy, so that it explains no error and blocks no fault."""
        return self.is_operation or self.delays_threads

    @property
    def is_crash(self) -> bool:
        """Whether it ends its victims' processes at once."""
        return self.stops_process and self.ends_lead_by in ("crash", "power loss")

    @property
    def takes_roles(self) -> bool:
        """Whether a victim can lose leadership, a coordinator role or its place in the ISR."""
        return not (self.hits_pairs or self.cuts_clients or self.hits_app or self.delays_threads)

    @property
    def causes_elections(self) -> bool:
        """Whether a victim is sure to lose its roles if the fault lasts long enough."""
        is_slow = self.slows_links or self.slows_cpu or self.slows_disk
        is_partial = self.hits_requests or (self.hits_code and not self.stops_process)
        return self.takes_roles and not (is_slow or is_partial or self.clock_shift_s)

    @property
    def deposes_silently(self) -> bool:
        """Whether a victim can lose its roles while its process and connections survive."""
        return self.causes_elections and self.ends_lead_by == "session end"


@dataclass(frozen=True, slots=True, kw_only=True)
class TargetTraits:
    """Properties of a target that the planner uses instead of its class.

    Attributes:
        hits_pairs: it chooses exactly two nodes, the ends of a link.
        needs_followers: the minimum number of replicas besides the leader.
        hits_all: it chooses every broker, which leaves no link to partition.
        needs_group: it needs a workload with a consumer group.
        needs_share_group: it needs a workload with a share group, unless it names a group.
        needs_transactions: it needs a workload with transactions.
        hits_controllers: it may choose an isolated controller, which holds no topic data.
        needs_container: it cannot be resolved on a cluster outside Docker.
        for_requests: a mix uses it for the faults that hit requests, and for no others.
        follows_hit: the nemesis chooses for it the node that the latest request fault hit first.
        is_app: it is the user's application, which only the faults with `hits_app` can hit.
    """

    hits_pairs: bool = False
    needs_followers: int = 0
    hits_all: bool = False
    needs_group: bool = False
    needs_share_group: bool = False
    needs_transactions: bool = False
    hits_controllers: bool = False
    needs_container: bool = False
    for_requests: bool = False
    follows_hit: bool = False
    is_app: bool = False


@runtime_checkable
class Fault(Protocol):
    """A failure that can be injected and healed: a frozen dataclass whose fields are parameters.

    `harness.core.fault_hooks.FaultHooks` declares its optional members.
    """

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        """Inject the fault and check its effect."""

    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        """Undo the fault and check the result. Must be idempotent, and safe before `inject`."""


@runtime_checkable
class Target(Protocol):
    """Chooses a fault's victims at injection time.

    It may have `traits`, a `TargetTraits`, and `unmet_requirement`, as a fault may. A field
    `topic`, `group` or `transactional_id` that a plan omits defaults to the run's.
    """

    def choose(self, cluster: Cluster, random: Random) -> tuple[Broker, ...]:
        """Return the victims, or an empty tuple if no node qualifies now."""


# Shared instances, because planning looks up traits tens of thousands of times.
_DEFAULT_FAULT, _DEFAULT_TARGET = FaultTraits(), TargetTraits()


def fault_traits(fault: Fault) -> FaultTraits:
    """Return the traits that a fault declares, or the default ones."""
    traits: FaultTraits = getattr(fault, "traits", _DEFAULT_FAULT)
    return traits


Track = Literal["faults", "dense", "operations", "once", "delays"]
"""A sequence of faults in a plan. Its steps follow each other, and overlap other tracks."""


def track_of(fault: Fault) -> Track:
    traits = fault_traits(fault)
    if not traits.is_operation:
        return "delays" if traits.delays_threads else "faults"
    return "once" if traits.once_per_run else "operations"


def target_traits(target: Target) -> TargetTraits:
    """Return the traits that a target declares, or the default ones."""
    traits: TargetTraits = getattr(target, "traits", _DEFAULT_TARGET)
    return traits


def unmet_requirement(fault: Fault | Target, cluster: ClusterSpec) -> str | None:
    """Return why a fault or target cannot run on a cluster, or None if it can."""
    check = getattr(fault, "unmet_requirement", None)
    reason: str | None = check(cluster) if check else None
    return lacking_capability(fault, cluster) or reason


def lacking_capability(fault: Fault | Target, cluster: ClusterSpec) -> str | None:
    """Return why a cluster's back end cannot have a fault or target, or None if it can."""
    traits = getattr(
        fault, "traits", _DEFAULT_FAULT if hasattr(fault, "inject") else _DEFAULT_TARGET
    )
    capability = getattr(fault, "capability", "reaches_nodes" if traits.needs_container else None)
    return capability and cluster.backend.why_not(capability, registered_name(fault))


def evidence_labels(fault: object) -> EvidenceLabels:
    """Return the labels that a fault or a fault class declares."""
    labels: EvidenceLabels = getattr(fault, "evidence_labels", {})
    return labels


def recorded_traits(name: str, recorded: Mapping[str, Any] | None = None) -> FaultTraits:
    """Return the traits that faults.jsonl records for a fault.

    Older runs record none. They get the traits of the installed fault, or the defaults.
    """
    if recorded is not None:
        known = {entry.name for entry in fields(FaultTraits)}
        return FaultTraits(**{key: value for key, value in recorded.items() if key in known})
    declared = getattr(FAULTS[name], "traits", None) if name in FAULTS else None
    # Traits that depend on a fault's parameters are a property, which needs an instance.
    return declared if isinstance(declared, FaultTraits) else _DEFAULT_FAULT


def describe(thing: object) -> dict[str, Any]:
    """Return the name and parameters of a fault, target, event or pattern, as in plan.json."""
    parameters = {
        entry.name: getattr(thing, entry.name)
        for entry in fields(thing)  # type: ignore[arg-type]  # the protocols ask for dataclasses
    }
    return {"name": registered_name(thing), "parameters": parameters}


def phrase(described: Mapping[str, Any]) -> str:
    """Return `name` or `name(value, value)` for what `describe` returned."""
    values = ", ".join(
        str(value)
        for value in described["parameters"].values()
        if value not in (None, (), []) and value is not False and not isinstance(value, Mapping)
    )
    return f"{described['name']}({values})" if values else str(described["name"])


def parameter_text(name: str, value: Any) -> str:  # noqa: ANN401 (any parameter)
    """Return a parameter's value as `--faults` takes it."""
    if name == "groups" and isinstance(value, tuple | list) and isinstance(value[0], tuple | list):
        return "/".join("+".join(map(str, group)) for group in value)
    if isinstance(value, str) and set(value) & set(",()"):
        return json.dumps(value, ensure_ascii=False)
    return ("on" if value else "off") if isinstance(value, bool) else str(value)


def brief(thing: object) -> str:
    """Return the short form that `--faults` takes, with the values that differ from the defaults.

    A value is named if an earlier parameter is left out or named, and so is a switch.
    """
    parts: list[str] = []
    unnamed = 0
    for position, entry in enumerate(fields(thing)):  # type: ignore[arg-type]  # as above
        value = getattr(thing, entry.name)
        if value in (entry.default, None, (), []) or isinstance(value, Mapping):
            continue
        text = parameter_text(entry.name, value)
        is_named = position > unnamed or isinstance(value, bool) or "=" in text or not text
        parts.append(f"{entry.name}={text}" if is_named else text)
        unnamed += not is_named
    return f"{registered_name(thing)}({', '.join(parts)})" if parts else registered_name(thing)


FAULTS: Registry[Callable[..., Fault]] = Registry("fault", "faults", is_replaceable=True)
TARGETS: Registry[Callable[..., Target]] = Registry(
    "target", "faults.scheduling", is_replaceable=True
)
fault = FAULTS.register
target = TARGETS.register
