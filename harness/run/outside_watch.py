"""Ends a run whose cluster, reached with --bootstrap, fails although no fault has touched it.

Waiting on would take minutes, and could blame the program or Kafka for a lost network.
"""

import time

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.outside_cluster import JudgedCluster, PrefixedCluster
from harness.core.errors import ClusterBroken
from harness.core.fault import FAULTS, Fault, fault_traits
from harness.core.schedule import CHECKLIST_S, Checklist
from harness.run.context import Run, RunContext
from harness.run.nemesis import plan
from harness.run.scenario_run import ScenarioRun
from harness.run.watcher import Watcher

_REQUEST_S, _EVERY_S = 2.0, 1.0
_WARN_S, _GIVE_UP_S = 2.0, 15.0
"""Counted from the first failed request. An election takes up to a broker's session of 9 s."""
_OVERRUN_S = 600.0
"""For the start, the recovery and the final read."""


def outside_watcher(run: Run, context: RunContext) -> Watcher | None:
    """Return None for other clusters. Raises ClusterBroken if records would expire too soon."""
    cluster = context.cluster
    if not (isinstance(cluster, JudgedCluster | PrefixedCluster) and isinstance(run, ScenarioRun)):
        return None
    scenario = run.scenario
    # The checklist's default duration is only a limit.
    is_open = isinstance(scenario.schedule, Checklist) and scenario.duration_s == CHECKLIST_S
    if cluster.retention_s < _OVERRUN_S + (0 if is_open else scenario.duration_s):
        raise _too_short(cluster)
    faults = (step.fault for step in plan(scenario, context.seed))
    watch = _OutsideWatch(context, may_be_down=any(map(_may_stop_brokers, faults)))
    return Watcher("watch of the cluster", watch.poll, every_s=_EVERY_S)


def _may_stop_brokers(fault: Fault) -> bool:
    """A fault that needs a container is only imitated here. A custom one may do anything."""
    traits = fault_traits(fault)
    is_real = (traits.stops_process or traits.cuts_links) and not traits.needs_container
    return is_real or not FAULTS.is_built_in(fault)


def _too_short(cluster: KafkaCluster) -> ClusterBroken:
    return ClusterBroken(
        f"The cluster keeps records for only {cluster.retention_s:,.0f} s, which is too short for "
        "this run: raise retention.ms with --topic-config, or shorten the run."
    )


class _OutsideWatch:
    """With `may_be_down`, the user's own faults may stop the brokers, so an outage is no error."""

    def __init__(self, context: RunContext, *, may_be_down: bool) -> None:
        self._context, self._may_be_down = context, may_be_down
        self._source = context.cluster.metadata()
        self._begin_s = time.monotonic()
        self._failing_since_s: float | None = None
        self._has_warned = self._has_given_up = False

    def poll(self) -> None:
        if not self._has_given_up and (cause := self._cause()):
            self._context.give_up(cause)
            self._has_given_up = True
        # The run would wait minutes for clients, including later ones, that cannot finish.
        for client in self._context.clients.copy() if self._has_given_up else ():
            if client.is_running:
                client.kill()

    def _cause(self) -> ClusterBroken | None:
        cluster, say = self._context.cluster, self._context.progress.say
        if time.monotonic() - self._begin_s > cluster.retention_s:
            return _too_short(cluster)
        if self._may_be_down or not (problem := self._problem()):
            if self._has_warned:
                say("The cluster works again.")
            self._failing_since_s, self._has_warned = None, False
            return None
        if self._failing_since_s is None:
            self._failing_since_s = time.monotonic()
        failing_s = time.monotonic() - self._failing_since_s
        if failing_s >= _WARN_S and not self._has_warned:
            self._has_warned = True
            say(f"{problem}. The run ends if that lasts for {_GIVE_UP_S:g} s.")
        if failing_s < _GIVE_UP_S:
            return None
        return ClusterBroken(f"{problem}, and no fault has caused that, so the run has no verdict.")

    def _problem(self) -> str | None:
        spec, states = self._context.cluster.spec, self._source.partitions(timeout_s=_REQUEST_S)
        if not (states or self._source.broker_ids(timeout_s=_REQUEST_S)):
            return f"No broker at {spec.bootstrap} responds"
        # A run that judges the cluster reports a partition without a leader in its verdict.
        for topic in self._context.topics if spec.is_prefixed else ():
            leaders = [state.leader for (name, _), state in states.items() if name == topic]
            if not leaders or None in leaders:
                return f"A partition of {topic} has no leader on the cluster at {spec.bootstrap}"
        return None
