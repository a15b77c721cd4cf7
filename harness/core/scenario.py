"""Scenarios and their steps."""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import MISSING, dataclass, field
from random import Random
from typing import Any, Protocol

from harness.core.app.case import Case
from harness.core.clients.library import ClientLibrary
from harness.core.cluster import LEASE_MARGIN_S
from harness.core.contract import Contract, ContractSource
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.event import Event
from harness.core.fault import Fault, Target, Track, brief, describe, fault_traits, phrase, track_of
from harness.core.settings.declaration import setting
from harness.core.support.input_limits import DAY_S, MAX_RUN_S
from harness.core.support.registry import Registry
from harness.core.workload import Grouped, Move, Workload
from harness.core.workload_hooks import workload_hooks

LONGEST_WAIT_S = 30.0
"""The default time that a step waits for its event."""


@dataclass(frozen=True, slots=True, kw_only=True)
class After:
    """The event that a step waits for.

    Attributes:
        event: watched for from the moment the preceding step is injected.
        delay_s: the time from the event to the injection.
        within_s: the timeout, after which the fault is injected anyway.
    """

    event: Event
    delay_s: float = 0.0
    within_s: float = LONGEST_WAIT_S

    def __post_init__(self) -> None:
        if self.delay_s < 0 or self.within_s <= 0:
            raise UsageError(
                f"A step needs a delay of 0 or more and a timeout above 0, not {self.delay_s:g} s "
                f"and {self.within_s:g} s."
            )


@dataclass(frozen=True, slots=True, kw_only=True)
class Step:
    """One planned fault.

    Attributes:
        at_s: the injection time, counted from when the workload is steady. With `after`, it is the
            earliest time.
        target: resolved to brokers at injection time.
        hold_s: the duration, counted from when the fault is confirmed to be active.
        after: an event to wait for.
        pattern: the name of the pattern that generated the step, if any. Ignored by `==`.
        dense: it is a request fault that runs beside the other steps. It neither waits for them nor
            counts towards `max_at_once`.
        case: the case of a program's checklist that it tries. The case then chooses the time and
            the victim.
    """

    at_s: float
    fault: Fault
    target: Target
    hold_s: float
    after: After | None = None
    pattern: str = field(default="", compare=False)
    dense: bool = False
    case: Case | None = None

    def __post_init__(self) -> None:
        if self.dense:
            check_dense(self.fault)

    @property
    def track(self) -> Track:
        return "dense" if self.dense else track_of(self.fault)

    def words(self) -> tuple[str, str, str, str]:
        """Return the time, fault, target and duration for display."""
        when = f"{self.at_s:g} s"
        if self.after is not None:
            when = f"{self.after.delay_s:g} s after {phrase(describe(self.after.event))}"
        fault, target = brief(self.fault), phrase(describe(self.target))
        if self.case:
            when, target = "in turn", f"case {self.case.name}"
        return when, fault, target, f"{self.hold_s:g} s"


def step_json(step: Step) -> dict[str, Any]:
    """Return a step as stored in plan.json, without its id."""
    after = step.after
    waits = after and {
        "after": {
            "event": describe(after.event),
            "delay_s": after.delay_s,
            "within_s": after.within_s,
        }
    }
    return {
        "at_s": float(step.at_s),
        "hold_s": float(step.hold_s),
        "fault": describe(step.fault),
        "target": describe(step.target),
        **(waits or {}),
        **({"pattern": step.pattern} if step.pattern else {}),
        **({"dense": True} if step.dense else {}),
        **({"case": step.case.name} if step.case else {}),
    }


def check_dense(fault: Fault) -> None:
    """Raise UsageError unless a fault can be active together with any other."""
    if not fault_traits(fault).hits_requests:
        raise UsageError(
            f"{describe(fault)['name']} cannot be a dense fault: choose one that hits single "
            "requests or connections, such as response_drop."
        )


class Schedule(Protocol):
    """Generates the steps of one run."""

    def steps(self, seed: int, duration_s: float) -> Sequence[Step]:
        """Return the steps sorted by time. The same seed must give the same steps."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """An experiment: a cluster, a contract, a workload and a schedule of faults.

    Attributes:
        provokes: the anomalies that the faults must cause under a contract. If there are any, the
            run is a control, and is UNKNOWN unless they are found.
        full_isr_within_s: the time allowed from the heal until every ISR is full again.
        keeps_within_contract: make faults that destroy data spare as many replicas as the contract
            needs, so that any loss is Kafka's.
        keeps_going: restart a broker that exits unexpectedly, skip a step that has no eligible
            target, and slow the producers while a consumer group is far behind.
        wait_limit_s: end a wait for the cluster once no fault has been active for this long. The
            run then continues to its checks, which report the state that the wait ended in.
        broker_config: broker properties for a managed cluster. `cluster.config` overrides them.
        client: the library of the client processes; None for the harness's own.
        tests_own_client: the user has chosen the harness's own library, so its defects count.
        contract_sources: where replication, minimum ISR and unclean election came from, if the
            scenario was configured by name. Ignored by `==`.
    """

    name: str
    cluster: ClusterSpec
    contract: Contract
    workload: Workload
    schedule: Schedule
    duration_s: float = setting(
        MISSING,
        "How long to inject faults, such as 30s, 5m or 8h. With --app, the checklist comes first.",
    )
    max_at_once: int = setting(1, "Maximum number of faults active at the same time.")
    provokes: Callable[[Contract], frozenset[str]] = field(default=lambda _: frozenset())
    full_isr_within_s: float = 120.0
    available_within_s: float | None = setting(
        None,
        "Maximum time that a partition may acknowledge no writes while enough brokers are up, "
        "such as 30s. Default: not set (unlimited).",
    )
    lease_margin_s: float = setting(
        LEASE_MARGIN_S,
        "The fault agent heals a fault itself this long after its planned end.",
    )
    keeps_within_contract: bool = False
    broker_config: Callable[[ClusterSpec], Mapping[str, str]] = field(default=lambda _: {})
    client: ClientLibrary | None = None
    tests_own_client: bool = False
    keeps_going: bool = False
    wait_limit_s: float = math.inf
    skip: tuple[str, ...] = setting(
        (),
        "Checkers and cases that the run does not need in order to be VALID. Such a case is not "
        "tried. Such a checker may lack its evidence, but what it finds still counts.",
        "NAME,…",
        syntax="list",
    )
    contract_sources: tuple[ContractSource, ...] = field(default=(), compare=False, repr=False)

    def __post_init__(self) -> None:
        if self.contract.replication_factor > self.cluster.brokers:
            raise UsageError(
                f"Replication factor {self.contract.replication_factor} needs as many brokers, "
                f"and there are {self.cluster.brokers}: raise --brokers or lower "
                "--replication-factor."
            )
        if self.duration_s <= 0:
            raise UsageError(f"The duration of a run must be above 0, not {self.duration_s:g} s.")
        if not self.duration_s <= MAX_RUN_S:
            raise UsageError(
                f"A run of {self.duration_s / DAY_S:g}d is longer than the limit of "
                f"{MAX_RUN_S // DAY_S}d: use `nightly --budget` for a longer test."
            )
        if self.available_within_s is not None and self.available_within_s <= 0:
            raise UsageError(
                f"The availability limit must be above 0, not {self.available_within_s:g} s. "
                "Leave it out to disable the check."
            )
        if self.lease_margin_s <= 0:
            raise UsageError(f"The lease margin must be above 0, not {self.lease_margin_s:g} s.")
        if self.max_at_once < 1:
            raise UsageError(
                f"The number of concurrent faults must be at least 1, not {self.max_at_once}."
            )
        if check_topic := workload_hooks(self.workload).check_topic:
            check_topic(self.contract, kafka=self.cluster.kafka, duration_s=self.duration_s)

    @property
    def survivable_losses(self) -> int | None:
        """The number of brokers on which data may be destroyed at once; None for no limit."""
        return self.contract.survivable_losses if self.keeps_within_contract else None

    def moves(self, seed: int) -> tuple[Move, ...]:
        """Return the planned actions of the consumer group's members, if there is a group."""
        if not isinstance(self.workload, Grouped):
            return ()
        # A separate random stream keeps these choices independent of the faults.
        random = Random(f"{seed}/members")  # noqa: S311 (seeded, not a secret)
        return tuple(self.workload.moves(random, self.duration_s))


SCENARIOS: Registry[Callable[[], Scenario]] = Registry("scenario", "kafka_chaos.scenarios")
scenario = SCENARIOS.register
