"""Delay the brokers' threads at seeded points, to widen races."""

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any, ClassVar, Literal, get_args

from faults.failpoints.armed import armed_in, forget
from faults.scheduling.targets import Receivers
from harness.core.cluster import Broker, Cluster, Nodes
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.evidence import EvidenceLabel, EvidenceLabels, per_broker
from harness.core.fault import Evidence, FaultTraits, Target, fault
from harness.core.hit import DELAYED_S, HIT_COUNT, POINT_HITS
from harness.core.kafka.areas import AREA_PATTERNS
from harness.core.scenario import Scenario
from harness.core.wait import occurs

Area = Literal[
    "all",
    "replication",
    "storage",
    "quorum",
    "controller",
    "group_coordinator",
    "transaction_coordinator",
    "share_coordinator",
    "tiered_storage",
    "server",
]

_PATTERNS = {name.replace(" ", "_"): pattern for name, pattern in AREA_PATTERNS.items()} | {
    "server": r"^\.kafka\.(server|utils)\.|\.kafka\.(server|queue|deferred|image)\.|\.FileRecords"
}
_LEFT_OUT = r"\.generated\.|Metrics|\.metrics\.|Quota|Log4j|Config(\$|$)"
"""Their points would take the turns of classes in which a race can harm the data."""
_NAME = re.compile(r"\w+(\.[\w$]+:\d+:[a-z]+)?", re.ASCII)
_MAX_MS = 200
"""A JVM's delays can add up to six times this at once, which must stay below every timeout."""
_WAIT_S = 45.0
_DELAYING = ("installing", "active")


def _most_hit(_: str, hits: Mapping[str, int]) -> str:
    points = ", ".join(f"{point} ({count:,})" for point, count in Counter(hits).most_common(2))
    return f"{len(hits):,} points were hit" + (f", most often {points}" if points else "")


@fault("thread_delay")
@dataclass(frozen=True, slots=True)
class ThreadDelay:
    """Delay threads for milliseconds around locks, handoffs, shared writes and file operations.

    Models a scheduler that takes the CPU from a thread at a bad moment. In a mix it is active on
    every node for the whole run, including restarted JVMs, and does not count towards
    `--max-at-once`. [Failpoints](failpoints.md#thread-delays) describes the points.

    Evidence: each JVM counts the delays at each point, and there must be at least one. After
    healing, each running JVM reports that it has stopped.

    Limits: the seed fixes the order of the classes and the draws at each point, but not the
    interleaving of the threads. Delays explain no violation, except a narrowly missed time limit.

    Attributes:
        area: `replication`, `storage`, `quorum`, `controller`, `group_coordinator`,
            `transaction_coordinator`, `share_coordinator`, `tiered_storage`, `server` (request
            handling, purgatories, schedulers and metadata updates), or `all`.
        classes: the number of executing classes that are enabled at a time.
        max_ms: the longest delay, 1 to 200. A frequently passed point gets a twentieth of it.
        only: limit the delays to these classes or points, named as in the evidence and joined
            by `+`.
        seed: chooses the classes and the delays. By default it comes from the run's seed.
    """

    traits: ClassVar[FaultTraits] = FaultTraits(
        delays_threads=True,
        doctor_check="failpoints",
        proof="the JVMs must count at least one delay, and then report that they have stopped",
    )
    own_target: ClassVar[Target] = Receivers()
    evidence_labels: ClassVar[EvidenceLabels] = {
        "armed": EvidenceLabel("", "armed in node {}"),
        POINT_HITS: EvidenceLabel("counters in the JVMs", _most_hit),
        DELAYED_S: EvidenceLabel("counters in the JVMs", per_broker("node {} waited {} s")),
        "jvms": EvidenceLabel("", "in {} JVMs"),
        "still_active": EvidenceLabel("counters in the JVMs", "still active in node {}"),
    }

    area: Area = "all"
    classes: int = field(default=8, kw_only=True)
    max_ms: int = field(default=100, kw_only=True)
    only: str | None = field(default=None, kw_only=True)
    seed: int | None = field(default=None, kw_only=True)

    def __post_init__(self) -> None:
        if self.area not in get_args(Area):
            raise UsageError(f"area={self.area} is not one of {', '.join(get_args(Area))}.")
        if not 1 <= self.classes <= 1000:
            raise UsageError(f"classes={self.classes} is invalid: choose 1 to 1,000.")
        if not 1 <= self.max_ms <= _MAX_MS:
            raise UsageError(f"max_ms={self.max_ms} is invalid: choose 1 to {_MAX_MS}.")
        if not 0 <= (self.seed or 0) < 2**31:
            raise UsageError(f"seed={self.seed} is invalid: choose 0 to {2**31 - 1}.")
        for name in self.names:
            if not _NAME.fullmatch(name):
                raise UsageError(
                    f"only={name!r} is invalid: name a class without its package, such as "
                    "Partition, or a point from the evidence of a run."
                )

    @property
    def names(self) -> tuple[str, ...]:
        """The classes and points in `only`."""
        return () if self.only is None else tuple(self.only.split("+"))

    @property
    def class_pattern(self) -> str:
        """A regular expression that is found in a dot and the name of each class of the area."""
        areas = list(_PATTERNS)
        own = areas if self.area == "all" else [self.area]
        earlier = [_PATTERNS[area] for area in areas[: areas.index(own[0])]]
        wanted = "|".join(_PATTERNS[area] for area in own)
        return f"^(?!.*(?:{'|'.join([_LEFT_OUT, *earlier])})).*(?:{wanted})"

    def unmet_requirement(self, cluster: ClusterSpec) -> str | None:
        return cluster.why_no_jvm("thread_delay")

    def resolve(self, random: Random, scenario: Scenario) -> "ThreadDelay":  # noqa: ARG002 (hook)
        return self if self.seed is not None else replace(self, seed=random.randrange(10**6))

    def prepare(self, cluster: Cluster) -> None:
        """Insert the points, which takes seconds of CPU time and pauses each JVM several times."""
        nodes = self.own_target.choose(cluster, Random(0))  # noqa: S311 (it draws nothing)
        replace(self, only="NoSuchClass").inject(cluster, nodes)
        _await_reports(cluster, nodes, leaving=("unattached", "installing"))
        for node in nodes:
            cluster.ask_agent(node, "failpoint_disarm")

    def inject(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        forget(cluster)
        for victim in victims:
            cluster.ask_agent(
                victim,
                "delay_threads",
                name=armed_in(cluster).name,
                classes=self.class_pattern,
                class_count=self.classes,
                longest_ms=self.max_ms,
                seed=self.seed or 0,
                only=self.names,
            )
        return Evidence("inject", observed=True, details={"armed": [v.node_id for v in victims]})

    def heal(self, cluster: Nodes, victims: Sequence[Broker]) -> Evidence:
        for victim in victims:
            cluster.ask_agent(victim, "failpoint_disarm")
        reports = _await_reports(cluster, victims, leaving=_DELAYING)
        hits = sum((Counter(report["hits"]) for report in reports.values()), Counter[str]())
        active = [node for node, report in reports.items() if report["state"] in _DELAYING]
        error = next(filter(None, (report["rule_error"] for report in reports.values())), "")
        details = {
            HIT_COUNT: hits.total(),
            POINT_HITS: dict(sorted(hits.items())),
            DELAYED_S: {node: round(report["delayed_s"], 2) for node, report in reports.items()},
            "jvms": sum(report["jvms"] for report in reports.values()),
            **({"still_active": active} if active else {}),
            **({"error": error} if error else {}),
        }
        question = "" if hits or error else "does the workload execute these classes?"
        return Evidence("heal", bool(hits) and not active and not error, details, question)


def _await_reports(
    cluster: Nodes, victims: Sequence[Broker], *, leaving: Collection[str]
) -> dict[int, Mapping[str, Any]]:
    """Return each node's report once no JVM is in one of these states, or at the timeout."""
    name = armed_in(cluster).name
    reports: dict[int, Mapping[str, Any]] = {}

    def have_left() -> bool:
        for victim in victims:
            reports[victim.node_id] = cluster.ask_agent(victim, "thread_delays", name=name)
        return all(r["state"] not in leaving or r["rule_error"] for r in reports.values())

    occurs(have_left, timeout_s=_WAIT_S, interval_s=0.5, what="the JVMs' delay points")
    return reports
