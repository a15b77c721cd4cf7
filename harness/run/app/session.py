"""One program during a run: its instances, what is seen of it, and what faults can do to it."""

import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.protocol.admin import Admin
from harness.core.app import needs
from harness.core.app.dependencies import Dependency
from harness.core.app.model import AppSpec, BadInput, Expiry
from harness.core.app.traffic import Membership, Traffic
from harness.core.cluster import Cluster
from harness.core.wait import pause
from harness.journals.app import OF_STAGE, AppCommits, AppEvent, AppHang
from harness.run.app.command_runtime import CommandRuntime
from harness.run.app.commits import CommitWatch
from harness.run.app.connections import ConnectionWatch
from harness.run.app.evictions import Evictions
from harness.run.app.first_reads import FirstReads
from harness.run.app.groups import Groups
from harness.run.app.guarding import name_of
from harness.run.app.inputs import Inputs
from harness.run.app.instances import InstanceSet
from harness.run.app.matching import Matching
from harness.run.app.members import SILENT_S, MemberWatch
from harness.run.app.recovery import Recovery
from harness.run.app.surroundings import Surroundings
from harness.run.app.traffic import TrafficWatch
from harness.run.context import RunContext
from harness.run.watcher import Watcher

_REBALANCE_S, _LONGEST_JOIN_S = 3.0, 30.0
"""The other members learn of a new one within the default heartbeat interval."""
_OBSERVED_NS = 1_000_000_000
"""The run may see a record of another stage this long after it was written."""


@dataclass(slots=True, kw_only=True)
class Shared:
    """What all stages of a path have in common.

    Attributes:
        has_other_tracks: operations or dense faults run beside a recovery, so it cannot be judged.
        matching, expiry: set once the stages exist, because they follow the stages' commits.
    """

    inputs: Inputs
    around: Surroundings
    hangs: list[AppHang]
    can_transact: bool
    record: Callable[[AppEvent], None]
    has_other_tracks: bool = False
    matching: Matching = field(init=False)
    expiry: Expiry = field(init=False)


class AppSession:
    """Implements `harness.core.app.model.Application` for one stage of a path.

    Its requests are watched for at most `limit_s`.

    Attributes:
        ledger: follows its own inputs to its own outputs.
        measured_commit_s: `commit_s` as a checklist has measured it before its cases.
        logged_framework: the framework that the start of its log shows.
    """

    def __init__(self, spec: AppSpec, shared: Shared, context: RunContext, limit_s: float) -> None:
        self.spec, self._shared, self._context = spec, shared, context
        inputs = self._inputs = shared.inputs
        self.stop, self.can_transact, self.tally = inputs.stop, shared.can_transact, Counter[str]()
        self.startup_s, self.logged_framework = 0.0, ""
        self.regular_apis: tuple[str, ...] = ()
        self.measured_commit_s: float | None = None
        self.endpoint = shared.around.endpoint if spec.endpoint else None
        self.ledger = type(inputs.ledger)(spec, inputs.spec) if spec.name else inputs.ledger
        self.entrance, access = context.cluster.entrance, context.cluster.access
        if spec.name:
            self.entrance = context.cluster.add_entrance() if spec.command else None
        cluster, admin = self._view, Admin(access)
        runtime = self.runtime = shared.around.runtime_of(spec, cluster.bootstrap)
        self.watch = TrafficWatch(cluster, admin, runtime.addresses(), limit_s, context.run_id)
        self.routes = self.watch.routes
        self.commits = CommitWatch(access, admin, spec, self.record, self._may_be_own)
        self.instances = InstanceSet(runtime, self.record, self.say)
        self.connections = None
        if isinstance(runtime, CommandRuntime) and (entrance := self.entrance):
            if rules := shared.around.rules_of(spec):
                # Through the entrance of another stage, it would escape its own faults.
                rules.brokers_of[name_of(spec)] = lambda: entrance.listeners().values()
            self.connections = ConnectionWatch(name_of(spec), rules, runtime.cpu_s, entrance)
        self.evictions = Evictions(access, self.record)
        self._groups = Groups(spec, access, admin, self.commits, self.traffic)
        self.members = MemberWatch(
            lambda group: self._groups.describe(group).members,
            self._groups.reading,
            lambda: self.instances.count_older(self._join_s),
            spec.instances,
            self._has_silent_instance,
        )
        self.recovery = Recovery(
            app=self,
            instances=self.instances,
            ledger=self.ledger,
            throttle=inputs.throttle,
            rhythm=self.commits.rhythm,
            members=self.members,
            clients=inputs.clients,
            can_judge=self._can_judge,
            record=self.record,
            say=self.say,
            hangs=shared.hangs,
        )
        self.watchers = [
            self.instances.watcher,
            Watcher("watch of the program's offsets", self._sample_commits, every_s=1.0),
        ]

    def say(self, line: str) -> None:
        self._context.progress.say(self.named(line))

    def named(self, line: str) -> str:
        return f"stage {self.spec.name}: {line}" if self.spec.name else line

    def record(self, event: AppEvent) -> None:
        if self.spec.name and isinstance(event, OF_STAGE):
            event = replace(event, stage=self.spec.name)
            if isinstance(event, AppCommits):
                event = replace(event, topic=event.topic or self.spec.input)
            self.ledger.note(event)
        self._shared.record(event)

    def follow_reads(self) -> None:
        self.reads = FirstReads(self.spec, self.watch)

    def may_be_launcher(self) -> bool:
        """Return whether it is a command none of whose processes has connected to a broker."""
        return self.connections is not None and not self.connections.has_connected

    def cpu_s(self) -> float:
        """Return the CPU time of the present processes of a command."""
        return self.runtime.cpu_s() if isinstance(self.runtime, CommandRuntime) else 0.0

    def uses_offsets(self) -> bool:
        has_committed = bool(self.commits.committing)
        return needs.uses_offsets(self.traffic().profile, has_committed=has_committed)

    def have_joined(self) -> bool:
        """Return whether every instance has had the time to join its group."""
        return self.instances.since_start_s() >= self._join_s

    # -- for faults and cases ----------------------------------------------------------------------

    @property
    def commit_s(self) -> float | None:
        return self.commits.rhythm.interval_s

    @property
    def expiry(self) -> Expiry:
        return self._shared.expiry

    def view_of(self, cluster: Cluster) -> Cluster:
        return self._view if self.spec.name else cluster

    def traffic(self) -> Traffic:
        traffic = self.watch.sample()
        profile = traffic.profile
        framework = profile.framework or self.logged_framework
        return replace(traffic, profile=replace(profile, framework=framework))

    def membership(self) -> Membership:
        return self._groups.membership()

    def await_members(self) -> None:
        pause(self._join_s - self.instances.since_start_s(), self.stop)

    def remove_members(self, per_group: int | None = None) -> int:
        return self.evictions.remove_seen(self.traffic(), per_group)

    def send_bad_inputs(self, kind: BadInput) -> int:
        return self._inputs.send_bad_inputs(kind)

    def write_markers(self) -> int:
        return self._inputs.write_markers()

    def send_transactions(self) -> dict[str, bool]:
        return self._inputs.send_transactions()

    def pause_inputs(self, *, is_paused: bool) -> None:
        self._inputs.pause_inputs(is_paused=is_paused)

    def hold_inputs(self) -> None:
        self._shared.matching.hold_inputs()

    def keep_pace(self, *, is_on: bool) -> None:
        self._inputs.throttle.keep_pace(is_on=is_on)

    def acknowledged_inputs(self) -> int:
        return self._inputs.acknowledged_inputs()

    def dependencies(self) -> list[str]:
        return self._shared.around.used_services(self.spec)

    def dependency(self, service: str) -> Dependency:
        return self._shared.around.dependency(self.spec, service)

    def await_dump(self) -> bool:
        return self._inputs.await_dump()

    def processed_since(self, time_ns: int) -> list[bool]:
        if not self.spec.upstream:
            return self.ledger.processed_since(time_ns)
        return self.ledger.processed_since(time_ns + _OBSERVED_NS) or [False]

    def has_processed_since(self, time_ns: int) -> bool:
        return all(self.processed_since(time_ns))

    # -- between its parts -------------------------------------------------------------------------

    @property
    def _view(self) -> KafkaCluster:
        cluster = self._context.cluster
        return cluster.through(self.entrance) if self.spec.name else cluster

    @property
    def _join_s(self) -> float:
        return min(self.startup_s + _REBALANCE_S, _LONGEST_JOIN_S)

    def _may_be_own(self, group: str) -> bool:
        return not self.spec.name or group in self.watch.sample().profile.groups

    def _sample_commits(self) -> None:
        self.commits.sample(lambda: self.watch.sample().requests)

    def _has_silent_instance(self) -> bool:
        runtime, connections = self.runtime, self.connections
        if connections is None or not isinstance(runtime, CommandRuntime):
            return False
        running = self.instances.running()
        return any(connections.is_silent(runtime.pids_of(number), SILENT_S) for number in running)

    def _can_judge(self, acknowledged_ns: int) -> bool:
        """Return whether only the program can be the reason why nothing has come out for long."""
        context, began_s = self._context, time.monotonic() - self.spec.stuck_after_s
        clients = self._inputs.clients
        # A program that hangs acknowledges no request of an HTTP feed.
        is_called = "urls" in clients.settings and not self.spec.upstream
        is_fed = is_called or self.ledger.await_acknowledged() > acknowledged_ns
        is_read = all(
            each.counts.get("dump_began_s", began_s) >= began_s and not each.counts.get("problem")
            for each in clients.observers
        )
        is_read &= self.commits.is_current() or not self.commits.rhythm.interval_s
        is_healthy = context.cluster.has_full_isr(context.topics) and not context.note_failures()
        return is_fed and is_read and is_healthy and not self._shared.has_other_tracks
