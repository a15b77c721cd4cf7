"""Choose a failpoint and a target on which the scenario is sure to reach it."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from random import Random

from faults.failpoints.catalog import built_in_failpoints
from faults.failpoints.definition import Failpoint, Role, Trigger
from faults.scheduling import targets
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError
from harness.core.fault import Target, brief
from harness.core.pattern import fitting
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Mix
from harness.core.version import numbers
from harness.core.workload import Grouped, transactional_ids_of

_ROLES: dict[type, tuple[Role, ...]] = {
    targets.LeaderOf: ("leader", "replica"),
    targets.WholeIsr: ("leader", "replica"),
    targets.IsrButOneFollower: ("leader", "replica"),
    targets.FollowerOf: ("follower", "replica"),
    targets.OutOfSync: ("follower", "replica"),
    targets.IsrDownTo: ("follower", "replica"),
    targets.AllBrokers: ("leader", "replica", "group_coordinator", "transaction_coordinator"),
    targets.Controller: ("controller",),
    targets.CoordinatorOf: ("group_coordinator",),
    targets.TransactionCoordinatorOf: ("transaction_coordinator",),
}
_INTERVALS = {
    "high_watermark_checkpoint": "replica.high.watermark.checkpoint.interval.ms",
    "metadata_committed": "metadata.max.idle.interval.ms",
}
"""The seed skips a periodic point if the cluster changes its interval."""
_WORKLOAD_TRIGGERS, _WORKLOAD_WEIGHT = ("transactions", "offset_commits", "compaction"), 3
"""A point that only some workloads reach is this many times as likely as one that all reach."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Reach:
    """What a scenario reaches without any other fault."""

    scenario: Scenario
    triggers: frozenset[Trigger]
    points: tuple[Failpoint, ...]
    every_broker_has_a_replica: bool

    def choose(
        self, step: Step, random: Random, can_use: Callable[[Failpoint], bool]
    ) -> tuple[Failpoint, Target]:
        """Return a built-in point, and a target that reaches it."""
        by_role = self._targets_by_role(step)
        candidates = [point for point in self.points if point.role in by_role and can_use(point)]
        if not candidates:
            raise UsageError(
                f"The target {brief(step.target)} may reach no failpoint of {brief(step.fault)} in "
                "this scenario: name one with point=, or choose a leader or a follower."
            )
        own = [point for point in candidates if point.reached_by in _WORKLOAD_TRIGGERS]
        point = random.choice(candidates + own * (_WORKLOAD_WEIGHT - 1))
        return point, _one_of(by_role[point.role], step, random)

    def target_for(self, point: Failpoint, step: Step, random: Random) -> Target:
        """Return a target with the point's role if the mix offers one, or else the step's own."""
        return _one_of(self._targets_by_role(step).get(point.role, [step.target]), step, random)

    def _targets_by_role(self, step: Step) -> dict[Role, list[Target]]:
        schedule = self.scenario.schedule
        offered: Sequence[Target] = (step.target,)
        # The targets of a script and of a pattern are related to their other steps.
        if isinstance(schedule, Mix) and step.pattern == "alone":
            offered = fitting(step.fault, schedule.targets)
        by_role: dict[Role, list[Target]] = {}
        for target in offered:
            roles = set(_ROLES.get(type(target), ()))
            is_broker = not ("controller" in roles and self.scenario.cluster.controllers)
            if is_broker and self.every_broker_has_a_replica:
                roles.add("replica")
            for role in roles:
                by_role.setdefault(role, []).append(target)
        return by_role


_latest: list[Reach] = []


def reach_of(scenario: Scenario) -> Reach:
    """Return a scenario's reach. The latest is kept, because a plan can have 10,000 steps."""
    for reach in _latest[:1]:
        if reach.scenario is scenario:
            return reach
    triggers, cluster = _triggers_of(scenario), scenario.cluster
    reach = Reach(
        scenario=scenario,
        triggers=triggers,
        points=tuple(
            point
            for point in built_in_failpoints().values()
            if point.reached_by in triggers and _is_certain(point, cluster)
        ),
        # Kafka spreads a topic's leaders over the brokers, but not necessarily its followers.
        every_broker_has_a_replica=any(
            max(topic.partitions, topic.replication_factor) >= cluster.brokers
            for topic in scenario.workload.topics(scenario.contract)
        ),
    )
    _latest[:] = [reach]
    return reach


def _triggers_of(scenario: Scenario) -> frozenset[Trigger]:
    workload = scenario.workload
    triggers: set[Trigger] = {"time", "restart"}
    if any(client.role == "producer" for client in workload.clients(scenario.contract)):
        triggers.add("writes")
    if transactional_ids_of(workload):
        triggers.add("transactions")
    # A share group commits no offsets.
    if isinstance(workload, Grouped) and hasattr(workload, "commits"):
        triggers.add("offset_commits")
    if any(topic.keys for topic in workload.topics(scenario.contract)):
        triggers.add("compaction")
    return frozenset(triggers)


def _is_certain(point: Failpoint, cluster: ClusterSpec) -> bool:
    if point.broker_config or _INTERVALS.get(point.name) in dict(cluster.config):
        return False
    if numbers(cluster.kafka):
        return bool(point.sites_in(cluster.kafka, cluster.mode))
    # A Compose file's version is unknown until it starts.
    return not point.availability or point.reached_by == "transactions"


def _one_of(suitable: Sequence[Target], step: Step, random: Random) -> Target:
    return step.target if step.target in suitable else random.choice(suitable)
