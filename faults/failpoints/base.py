"""What crash_at, pause_at and io_error_at share: parameters, arming and hits."""

import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, ClassVar

from faults.failpoints.armed import Armed, armed_in, forget
from faults.failpoints.catalog import built_in_failpoint
from faults.failpoints.choice import reach_of
from faults.failpoints.definition import Failpoint, parse_failpoint
from faults.scheduling.targets import CoordinatorOf, TransactionCoordinatorOf
from faults.support.checks import answers, restarted
from harness.core.cluster import Answer, Broker, Cluster
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels
from harness.core.fault import Evidence, Target
from harness.core.hit import Hit, hit_details
from harness.core.scenario import Scenario, Step
from harness.core.version import numbers
from harness.core.wait import occurs

_DEFAULT_POINT = "high_watermark_checkpoint"
"""For a fault that is injected without a plan: it needs neither load nor a role."""
_HIT_S = 10.0
"""Twice the default interval of high-watermark checkpoints and of automatic offset commits."""
_START_S = 60.0
"""On a busy machine, a JVM needs over half a minute to reach log recovery."""
_NOT_INTERNAL = "(?!__).*"
_NEEDS = {
    "time": "",
    "writes": "writes",
    "transactions": "transactions",
    "offset_commits": "offset commits",
    "compaction": "a compacted topic",
    "restart": "a log to recover",
}
LABELS: EvidenceLabels = {
    "point": EvidenceLabel("", "failpoint {}"),
    "armed": EvidenceLabel("Byteman rule", "armed in broker {}"),
    "ended": EvidenceLabel("", "ended a process of broker {}"),
}


@dataclass(frozen=True, slots=True)
class FailpointFault(ABC):
    """A fault that fires once in each victim.

    docs/reference/failpoints.md describes the parameters.
    """

    action: ClassVar[str]
    """For the agent command `failpoint_arm`."""
    noun: ClassVar[str]
    """For display, followed by "at" and the point."""

    point: str | None = None
    topic: str | None = field(default=None, kw_only=True)
    partition: int | None = field(default=None, kw_only=True)
    skip: int | None = field(default=None, kw_only=True)
    file: str | None = field(default=None, kw_only=True)
    definition: Mapping[str, Any] | None = field(default=None, kw_only=True, hash=False)

    def __post_init__(self) -> None:
        if self.partition is not None and self.topic is None:
            raise UsageError("A partition needs its topic: add topic=.")
        if self.topic is not None and not re.fullmatch(r"[\w.-]+", self.topic, re.ASCII):
            raise UsageError(f"{self.topic!r} is not a topic name.")
        for name, value in (("partition", self.partition), ("skip", self.skip)):
            if value is not None and value < 0:
                raise UsageError(f"{name} must be 0 or more, not {value}.")
        if self.point is None:
            if self.file is not None or self.definition is not None:
                raise UsageError("A custom failpoint needs its name: add point=.")
        elif self.file is not None and self.definition is None:
            raise UsageError(
                f"In Python, pass definition=read_failpoints({self.file!r})[{self.point!r}]."
            )
        elif reason := self._why_unusable(self.failpoint):
            raise UsageError(reason)

    @property
    def failpoint(self) -> Failpoint:
        if self.definition is not None:
            return parse_failpoint(self.point, self.definition)
        return built_in_failpoint(self.point or _DEFAULT_POINT)

    @property
    def restarts_first(self) -> bool:
        return self.point is not None and self.failpoint.reached_by == "restart"

    @property
    def extra_lease_s(self) -> float:
        return _START_S if self.restarts_first else 0.0

    @property
    def extra_targets(self) -> tuple[Target, ...]:
        """The coordinators, unless the point has another role."""
        by_role: dict[str, Target] = {
            "group_coordinator": CoordinatorOf(),
            "transaction_coordinator": TransactionCoordinatorOf(),
        }
        role = self.failpoint.role
        return tuple(by_role[each] for each in by_role if self.point is None or each == role)

    def _why_unusable(self, point: Failpoint) -> str | None:
        if self.topic is not None and not point.has_partition:
            return f"The failpoint {point.name} belongs to no partition: leave out topic=."
        return None

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        point = self.failpoint
        if reason := cluster.why_no_jvm(f"The failpoint {point.name}"):
            return reason
        if not numbers(cluster.kafka) or point.sites_in(cluster.kafka, cluster.mode):
            return None
        mode = " in this metadata mode" if point.sites_in(cluster.kafka, None) else ""
        only = f" ({point.availability})" if point.availability else ""
        return (
            f"Kafka {cluster.kafka} lacks the failpoint {point.name}{only}{mode}: choose another "
            "point or version."
        )

    def adapt_cluster(self, cluster: ClusterSpec) -> ClusterSpec:
        own = dict(cluster.config)
        added = [item for item in self.failpoint.broker_config.items() if item[0] not in own]
        return replace(cluster, config=(*cluster.config, *added))

    def resolve_step(self, step: Step, random: Random, scenario: Scenario) -> Step:
        """Return the step with a point that the scenario reaches, and a target for that point."""
        reach = reach_of(scenario)
        if self.point is None:
            point, target = reach.choose(step, random, self._can_be_chosen)
            return replace(step, fault=replace(self, point=point.name), target=target)
        point = self.failpoint
        # Without built-in producers, the user's own clients may use transactions.
        has_plain_writes = "writes" in reach.triggers and "transactions" not in reach.triggers
        if point.reached_by == "transactions" and has_plain_writes:
            raise UsageError(
                f"Only transactions reach the failpoint {point.name}: use --workload transactional."
            )
        return replace(step, target=reach.target_for(point, step, random))

    def _can_be_chosen(self, point: Failpoint) -> bool:
        return self._why_unusable(point) is None and not (
            self.skip and point.reached_by != "writes"
        )

    def inject(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence:
        """Arm the point. Unless it needs another fault, also wait for the first hit."""
        forget(cluster)
        point, armed = self.failpoint, armed_in(cluster)
        number = r"\d+" if self.partition is None else self.partition
        partitions = _NOT_INTERNAL if self.topic is None else f"{re.escape(self.topic)}-{number}"
        armed.arm(
            cluster, victims, point, action=self.action, partitions=partitions, skip=self.skip
        )
        if point.reached_by != "event":
            occurs(
                lambda: self._is_hit_or_missed(cluster, victims),
                timeout_s=_START_S if self.restarts_first else _HIT_S,
                what=f"a hit of the failpoint {point.name}",
                interval_s=0.05,
            )
        hits = list(armed.hits.values())
        details = {"point": point.name, "armed": [victim.node_id for victim in victims]}
        return Evidence(
            "inject", observed=True, details=details | (hit_details(hits) if hits else {})
        )

    def _is_hit_or_missed(self, cluster: Cluster, victims: Sequence[Broker]) -> bool:
        # A broker that responds has finished its startup, and will not reach the point any more.
        has_started = self.restarts_first and (
            set(answers(cluster, victims).values()) == {Answer.ANSWERED}
        )
        return bool(self.hits(cluster, victims) or armed_in(cluster).rule_errors or has_started)

    @abstractmethod
    def heal(self, cluster: Cluster, victims: Sequence[Broker]) -> Evidence: ...

    def hits(self, cluster: Cluster, victims: Sequence[Broker]) -> Sequence[Hit]:
        armed = armed_in(cluster)
        for hit in armed.new_hits(cluster, victims, f"{self.noun} at {self.failpoint.name}"):
            (victim,) = (each for each in victims if each.node_id == hit.node)
            self._on_hit(cluster, victim, armed)
            armed.hits[hit.node] = hit
        return tuple(armed.hits.values())

    def _on_hit(self, cluster: Cluster, victim: Broker, armed: Armed) -> None:  # noqa: B027 (optional)
        """Collect evidence that the next step could destroy."""

    def _disarm(self, cluster: Cluster, victims: Sequence[Broker]) -> Armed:
        """Disarm the point; the returned state has all hits."""
        for victim in victims:
            cluster.ask_agent(victim, "failpoint_disarm")
        self.hits(cluster, victims)
        return armed_in(cluster)

    def _healed(
        self,
        cluster: Cluster,
        victims: Sequence[Broker],
        *,
        restart: Sequence[Broker] = (),
        question: str,
    ) -> Evidence:
        """Restart some victims and those that were killed first, and return the heal's evidence."""
        armed = armed_in(cluster)
        is_confirmed, details = armed.outcome or (False, {})
        down = [v for v in victims if v in restart or v.node_id in armed.killed_first]
        started = restarted(cluster, down) if down else Evidence("heal", observed=True)
        ended = [*armed.killed_first, *details.get("ended", ())]
        return Evidence(
            "heal",
            observed=bool(armed.hits) and is_confirmed and started.observed,
            details={
                "point": self.failpoint.name,
                **hit_details(armed.hits.values()),
                **{key: value for key, value in {**details, "ended": ended}.items() if value},
                **started.details,
            },
            question=started.question or (question if armed.hits else self._why_missed(armed)),
        )

    def _why_missed(self, armed: Armed) -> str:
        if armed.rule_errors:
            return f"{next(iter(armed.rule_errors.values()))}. Is the definition right?"
        point = self.failpoint
        if point.reached_by == "event":
            return f"did another step cause {point.event or 'the event that leads to the point'}?"
        role = "a node with a replica" if point.role == "replica" else f"a {point.role}"
        needs = _NEEDS[point.reached_by]
        config = ", ".join(f"{key}={value}" for key, value in point.broker_config.items())
        conditions = [role.replace("_", " "), needs, config]
        return f"the point needs {', '.join(filter(None, conditions))}: was that so?"
