"""A user's application during one run: its parts, and what faults can do with it."""

import threading
import time
from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime

from harness.app_records.finder import IdFinder
from harness.app_records.render import Renderer
from harness.cluster.protocol.admin import Admin
from harness.core.app import needs
from harness.core.app.dependencies import Dependency
from harness.core.app.formats import AppSetup
from harness.core.app.model import DUMP, FEED, AppSpec, BadInput
from harness.core.app.traffic import Membership, Traffic
from harness.core.errors import UsageError
from harness.core.wait import StopOf, pause
from harness.journals.app import APP_EVENTS, AppEvent, AppPending, AppProgress, BadInputs
from harness.run.app import preparation
from harness.run.app.bad_inputs import send_bad_inputs, write_markers
from harness.run.app.by_ids import ByIds
from harness.run.app.by_queries import ByQueries
from harness.run.app.catch_up import CatchUp
from harness.run.app.command_runtime import CommandRuntime
from harness.run.app.commits import MAX_GROUPS, CommitWatch
from harness.run.app.connections import ConnectionWatch
from harness.run.app.evictions import Evictions
from harness.run.app.expiry import InputExpiry
from harness.run.app.first_reads import FirstReads
from harness.run.app.groups import Groups
from harness.run.app.input_gaps import make_gaps, permits_transactions
from harness.run.app.instances import InstanceSet
from harness.run.app.ledger import Ledger
from harness.run.app.matching import Matching
from harness.run.app.members import SILENT_S, MemberWatch
from harness.run.app.named_topics import NamedTopics
from harness.run.app.other_topics import OtherTopics
from harness.run.app.outside_peers import OutsidePeers
from harness.run.app.own_clients import OwnClients
from harness.run.app.partitioning import check_partitioner
from harness.run.app.progress import ProgressLedger
from harness.run.app.recovery import Recovery
from harness.run.app.results import ResultWatch
from harness.run.app.surroundings import Surroundings
from harness.run.app.throttle import Throttle
from harness.run.app.traffic import TrafficWatch
from harness.run.context import RunContext
from harness.run.watcher import Watcher

_PEERS_S = 0.25
_POLL_S = 0.25
_REBALANCE_S, _LONGEST_JOIN_S = 3.0, 30.0
"""The other members learn of a new one within the default heartbeat interval."""
_OVERRUN, _OVERRUN_S = 20, 36_000.0
"""Each fault waits for the program, so the proxy must stay for far longer than the plan."""


class AppSession:
    """Implements `harness.core.app.model.Application`. It connects the parts, and decides nothing.

    Attributes:
        has_other_lanes: operations or dense faults run beside its recovery, so it cannot be judged.
        measured_commit_s: `commit_s` as a checklist has measured it before its cases.
        logged_framework: the framework that the start of its log shows.
    """

    def __init__(
        self, spec: AppSpec, setup: AppSetup, context: RunContext, duration_s: float, lane: int = 0
    ) -> None:
        self.spec, self._context = spec, context
        self.startup_s, self.has_other_lanes, self.logged_framework = 0.0, False, ""
        self.regular_apis: tuple[str, ...] = ()
        self.measured_commit_s: float | None = None
        self.stop: threading.Event = StopOf(context.stop)
        self.tally = Counter[str]()
        folder, access = context.run_dir.path / "app", context.cluster.access
        (folder / "state").mkdir(parents=True)
        context.spoils_cluster = True
        around = self.around = Surroundings(spec, setup, context, folder, lane)
        self.endpoint = around.endpoint
        self._journal = APP_EVENTS.open(context.run_dir.path)
        self.ledger = ProgressLedger(spec) if spec.queries else Ledger(spec)
        admin, runtime = Admin(access), around.runtime
        self.commits = CommitWatch(access, admin, spec, self.record)
        self.other_topics = OtherTopics(spec, context, admin)
        self.instances = InstanceSet(runtime, self.record, context.progress.say)
        self.connections, entrance = None, context.cluster.entrance
        if isinstance(runtime, CommandRuntime) and entrance:
            self.connections = ConnectionWatch(runtime.pids, entrance)
        # A connection that bypasses the gateway would escape the faults, and have no prefix.
        brokers = entrance.listeners if entrance else admin.addresses
        self.outside_peers = OutsidePeers(
            peers=runtime.peers, brokers=lambda: brokers().values(),
            permitted=[*around.own_servers(), *setup.may_reach], registry=around.read_only_registry,
            is_prefixed=context.cluster.spec.is_prefixed,
        )  # fmt: skip
        name = "watch of the program's connections"
        self.peer_watch = Watcher(name, self._check_peers, every_s=_PEERS_S)
        self.can_transact = permits_transactions(admin, context.cluster.spec.kafka)
        self.watchers = [self.instances.watcher]
        context.at_end.append(self._close)
        clock = setup.formats.clock and setup.formats.clock.starting(datetime.now(UTC))
        formats = replace(setup.formats, seed=context.seed, clock=clock)
        formats = preparation.prepare(spec, setup.command, formats, around, context)
        # The requests of --app-setup are not the program's.
        self.watch = TrafficWatch(
            context.cluster, admin, runtime.addresses(),
            _OVERRUN * duration_s + _OVERRUN_S, context.run_id,
        )  # fmt: skip
        self.routes = self.watch.routes
        self.throttle = Throttle(spec, self.ledger)
        feed = around.feed_settings(setup.feed_url) if setup.feed_url else {}
        self.clients = OwnClients(
            spec=spec, context=context, admin=Admin(access), ledger=self.ledger, formats=formats,
            throttle=self.throttle, settings={"variables": around.variables, **feed},
            record=self.record,
        )  # fmt: skip
        self.evictions = Evictions(access, self.record)
        self._groups = Groups(spec, access, admin, self.commits, self.traffic)
        self.members = MemberWatch(
            lambda group: self._groups.describe(group).members, self._groups.reading,
            lambda: self.instances.count_older(self._join_s), spec.instances,
            self._has_silent_instance,
        )  # fmt: skip
        self.recovery = Recovery(
            app=self, instances=self.instances, ledger=self.ledger, throttle=self.throttle,
            rhythm=self.commits.rhythm, members=self.members, clients=self.clients,
            can_judge=self._can_judge, record=self.record, say=context.progress.say,
        )  # fmt: skip
        self.catch_up = CatchUp(spec, self.ledger, self.throttle, context)
        self.matching = self._choose_matching()
        self.clients.prepared = self.matching.prepared
        self.expiry = InputExpiry(
            spec, context, self.commits, self.record, self.matching.save_input
        )
        self.watchers += [
            Watcher("watch of the program's output", self._follow, every_s=_POLL_S),
            Watcher("record of the program's progress", self._record_progress, every_s=1.0),
            Watcher("watch of the program's offsets", self._sample_commits, every_s=1.0),
            Watcher("watch of the run's own clients", self.clients.replace_stopped, every_s=1.0),
        ]
        if context.cluster.spec.is_prefixed:
            create = NamedTopics(Admin(access), self.traffic, len(context.cluster.brokers))
            self.watchers += [Watcher("creation of topics", create.create_missing, every_s=0.5)]

    def _choose_matching(self) -> Matching:
        if not isinstance(self.ledger, ProgressLedger):
            return ByIds(
                app=self, ledger=self.ledger, recovery=self.recovery, commits=self.commits,
                catch_up=self.catch_up, find_pending=self._find_pending, record=self.record,
                check_placement=self._check_placement,
            )  # fmt: skip
        results = ResultWatch(
            app=self, context=self._context, formats=self.clients.formats, ledger=self.ledger,
            recovery=self.recovery, endpoint=self.endpoint, record=self.record,
            dump_problem=lambda: self.clients.dump.get("problem", ""),
        )  # fmt: skip
        self._context.at_end.append(results.close)
        return ByQueries(
            results=results, follow_reads=self.follow_reads, check_placement=self._check_placement
        )

    def record(self, event: AppEvent) -> None:
        self._journal.append(event)
        self.ledger.note(event)

    def follow_reads(self) -> None:
        """Call this before the instances start."""
        self.reads = FirstReads(self.spec, self.watch)

    def may_be_launcher(self) -> bool:
        """Return whether it is a command none of whose processes has connected to a broker."""
        if self.connections is None:
            return False
        self.connections.sample()
        return not self.connections.has_connected

    def cpu_s(self) -> float:
        """Return the CPU time of the present processes of a command."""
        runtime = self.around.runtime
        return runtime.cpu_s() if isinstance(runtime, CommandRuntime) else 0.0

    def uses_offsets(self) -> bool:
        has_committed = bool(self.commits.committing)
        return needs.uses_offsets(self.traffic().profile, has_committed=has_committed)

    def have_joined(self) -> bool:
        """Return whether every instance has had the time to join its group."""
        return self.instances.since_start_s() >= self._join_s

    def _check_peers(self) -> None:
        try:
            self.outside_peers.check()
        except UsageError as error:
            self._context.give_up(error)
            self.instances.close(kills=True)

    def close_program(self) -> None:
        for watcher in (self.peer_watch, *self.watchers):
            watcher.stop()
            self._context.note([watcher.failure] if watcher.failure else [])
        self.instances.close()

    # -- for faults and cases ----------------------------------------------------------------------

    @property
    def commit_s(self) -> float | None:
        return self.commits.rhythm.interval_s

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
        context = self._context
        render = Renderer(self.clients.formats, self.spec.input, context.run_id)
        written = tuple(send_bad_inputs(kind, self.spec, context.cluster.access, render))
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind=kind, partitions=written))
        return len(written)

    def write_markers(self) -> int:
        # The verifier must expect gaps in the offsets even if the markers come late.
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind="marker", partitions=()))
        return write_markers(self.spec, self._context.cluster.access)

    def send_transactions(self) -> dict[str, bool]:
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind="marker", partitions=()))
        spec, context, formats = self.spec, self._context, self.clients.formats
        renderers = {topic: Renderer(formats, topic, context.run_id) for topic in spec.inputs}
        access, transact = context.cluster.access, self.throttle.transact
        return make_gaps(renderers, spec.partitions, access, transact, self.stop)

    def pause_inputs(self, *, is_paused: bool) -> None:
        self.throttle.pause(is_paused=is_paused)

    def hold_inputs(self) -> None:
        self.matching.hold_inputs()

    def keep_pace(self, *, is_on: bool) -> None:
        self.throttle.keep_pace(is_on=is_on)

    def acknowledged_inputs(self) -> int:
        self.ledger.refresh()
        return self.ledger.acknowledged

    def dependencies(self) -> list[str]:
        return self.around.used_services()

    def dependency(self, service: str) -> Dependency:
        return self.around.dependency(service)

    def await_dump(self) -> bool:
        return self.clients.await_dump(self.stop)

    def processed_since(self, time_ns: int) -> list[bool]:
        return self.ledger.processed_since(time_ns)

    def has_processed_since(self, time_ns: int) -> bool:
        return all(self.processed_since(time_ns))

    # -- between its parts -------------------------------------------------------------------------

    @property
    def _join_s(self) -> float:
        return min(self.startup_s + _REBALANCE_S, _LONGEST_JOIN_S)

    def _follow(self) -> None:
        self.ledger.refresh()
        self.throttle.adjust()

    def _record_progress(self) -> None:
        ledger, now_ns = self.ledger, time.monotonic_ns()
        self.record(AppProgress(time_ns=now_ns, arrived=ledger.arrived, waiting=ledger.waiting))

    def _sample_commits(self) -> None:
        self.commits.sample(lambda: self.watch.sample().requests)

    def _has_silent_instance(self) -> bool:
        runtime, connections = self.around.runtime, self.connections
        if connections is None or not isinstance(runtime, CommandRuntime):
            return False
        running = self.instances.running()
        return any(connections.is_silent(runtime.pids_of(number), SILENT_S) for number in running)

    def _can_judge(self, acknowledged_ns: int) -> bool:
        """Return whether only the program can be the reason why nothing has come out for long."""
        context, began_s = self._context, time.monotonic() - self.spec.stuck_after_s
        # A program that hangs acknowledges no request of an HTTP feed.
        is_fed = (
            "urls" in self.clients.settings or self.ledger.await_acknowledged() > acknowledged_ns
        )
        is_read = all(
            each.counts.get("dump_began_s", began_s) >= began_s and not each.counts.get("problem")
            for each in self.clients.observers
        )
        is_read &= self.commits.is_current() or not self.commits.rhythm.interval_s
        is_healthy = context.cluster.has_full_isr(context.topics) and not context.note_failures()
        return is_fed and is_read and is_healthy and not self.has_other_lanes

    def _check_placement(self) -> None:
        def is_read(topic: str) -> bool:
            return bool(self.watch.reads_of(topic))

        if self.clients.formats.partitioner is None and self.spec.input != FEED:
            # A dump's requests look like the program's.
            is_certain = DUMP not in self.spec.outputs
            check_partitioner(self.spec, self._context, is_read, is_certain=is_certain)

    def _find_pending(self) -> list[AppPending]:
        groups = self.commits.groups[:MAX_GROUPS]
        finder = IdFinder(self.clients.formats, self._context.run_id)
        return list(self.other_topics.pending(groups, self.ledger.arrived, finder))

    def _close(self) -> None:
        try:
            self.close_program()
        finally:
            self._journal.close()
