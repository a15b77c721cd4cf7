"""A user's application during one run: its start, its baseline, and the waits for it."""

import os
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from datetime import UTC, datetime
from functools import partial

from harness.app_records.finder import IdFinder
from harness.app_records.render import Renderer
from harness.cluster.kafka_cluster import for_faults
from harness.cluster.protocol.admin import Admin
from harness.cluster.protocol.kafka_python import group_members
from harness.core.app.dependencies import Dependency
from harness.core.app.formats import AppSetup
from harness.core.app.frameworks import framework_in_log
from harness.core.app.model import DUMP, FEED, AppSpec, BadInput
from harness.core.app.outputs import rule_text
from harness.core.app.traffic import Traffic
from harness.core.errors import KafkaChaosError, UsageError, WaitTimeout
from harness.core.wait import StopOf, occurs, pause
from harness.core.workload import ClientSpec
from harness.journals.app import (
    APP_EVENTS,
    AppEvent,
    AppPending,
    AppProgress,
    AppReady,
    AppSeen,
    BadInputs,
)
from harness.run.app import preparation, probes, readiness
from harness.run.app.bad_inputs import send_bad_inputs, write_markers
from harness.run.app.catch_up import CatchUp
from harness.run.app.command_runtime import CommandRuntime, log_file
from harness.run.app.commits import MAX_GROUPS, CommitWatch
from harness.run.app.connections import ConnectionWatch
from harness.run.app.control import Control, observe_control
from harness.run.app.ending import Ending
from harness.run.app.evictions import Evictions
from harness.run.app.expiry import InputExpiry
from harness.run.app.first_reads import FirstReads
from harness.run.app.instances import InstanceSet
from harness.run.app.ledger import Input, Ledger
from harness.run.app.members import MemberWatch
from harness.run.app.other_topics import OtherTopics
from harness.run.app.partitioning import check_partitioner
from harness.run.app.progress import ProgressLedger
from harness.run.app.recovery import Recovery
from harness.run.app.results import ResultWatch
from harness.run.app.surroundings import Surroundings
from harness.run.app.throttle import Throttle
from harness.run.app.traffic import TrafficWatch
from harness.run.client_process import ClientProcess
from harness.run.context import RunContext
from harness.run.watcher import Watcher

STARTING = "the program to start and pass the baseline"
"""What a run waits for before its faults."""

_POLL_S = 0.25
_PROGRESS_EVERY_S = 1.0
_RECENT_NS = 2_000_000_000
"""The program counts as processing if its outputs are at most this old."""
_ALL_PARTITIONS_S = 30.0
"""After its first output, the program gets this long to start on the other partitions."""
_LATE_INSTANCE_S = 15.0
_REBALANCE_S, _LONGEST_JOIN_S = 3.0, 30.0
"""The other members learn of a new one within the default heartbeat interval."""
_DUMP_S = 20.0
_FIRST_INPUTS_S = 15.0
_OVERRUN, _OVERRUN_S = 20, 3600.0
"""Each fault waits for the program, so the proxy must stay for far longer than the plan."""
_IDLE_RETRY_S = 5.0
"""The wait before a fault, once the program has not resumed in time."""
_EARLY_SHARE = 1 / 3
"""After this share of --app-ready-within, an idle program must have connected, and a silent one
gets its input at the full rate."""


class AppSession:
    """Implements `harness.core.app.model.Application`.

    Attributes:
        control_failure: why no fault may follow the baseline; empty if they may.
        is_stalled: it did not catch up in the latest wait of `await_caught_up`.
        has_other_lanes: operations or dense faults run beside its recovery, so it cannot be judged.
        results: None unless the user has given queries.
    """

    def __init__(
        self, spec: AppSpec, setup: AppSetup, context: RunContext, duration_s: float
    ) -> None:
        self.spec, self._setup, self._context = spec, setup, context
        self.startup_s = 0.0
        self.stop: threading.Event = StopOf(context.stop)
        self.tally = Counter[str]()
        self._folder = context.run_dir.path / "app"
        (self._folder / "state").mkdir(parents=True)
        context.spoils_cluster = True
        around = self._around = Surroundings(spec, setup, context, self._folder)
        clock = setup.formats.clock and setup.formats.clock.starting(datetime.now(UTC))
        self.endpoint = around.endpoint
        self._formats = replace(setup.formats, seed=context.seed, clock=clock)
        self._journal = APP_EVENTS.open(context.run_dir.path)
        self.ledger = ProgressLedger(spec) if spec.queries else Ledger(spec)
        admin, runtime = Admin(context.cluster.access), around.runtime
        self._commits = CommitWatch(
            context.cluster.access, admin, spec, self.record,
            is_shared=context.cluster.spec.allow_other_topics,
        )  # fmt: skip
        self._other_topics = OtherTopics(spec, context, admin)
        self.instances = InstanceSet(runtime, self.record, context.progress.say)
        self.connections = None
        if isinstance(runtime, CommandRuntime) and (brokers := admin.addresses()):
            self.connections = ConnectionWatch(runtime.pids, brokers.values())
        self._throttle = Throttle(spec, self.ledger)
        self.evictions = Evictions(context.cluster.access, self.record)
        self._members = MemberWatch(
            partial(group_members, context.cluster.access), lambda: self._commits.committing,
            lambda: self.instances.count_older(self._join_s), spec.instances,
        )  # fmt: skip
        self.recovery = Recovery(
            app=self, instances=self.instances, ledger=self.ledger, throttle=self._throttle,
            rhythm=self._commits.rhythm, can_judge=self._can_judge, record=self.record,
            members=self._members, say=context.progress.say,
        )  # fmt: skip
        self.control_failure, self.is_stalled, self.has_other_lanes = "", False, False
        self._logged_framework = ""
        self._watchers = [self.instances.watcher]
        self._observers: list[ClientProcess] = []
        self._producers: list[ClientProcess] = []
        self._unstarted: list[ClientSpec] = []
        self._reported_s = 0.0
        self._has_been_idle = self._has_baseline = False
        context.at_end.append(self._close)
        self._prepare()
        # The requests of --app-setup are not the program's.
        limit_s = _OVERRUN * duration_s + _OVERRUN_S
        self.watch = TrafficWatch(
            for_faults(context.cluster), admin, runtime.addresses(), limit_s, context.run_id
        )
        self.routes = self.watch.routes
        self.expiry = InputExpiry(spec, context, self._commits, self.record, self._save_inputs)
        self.results: ResultWatch | None = None
        if isinstance(self.ledger, ProgressLedger):
            self.results = ResultWatch(
                app=self, context=context, formats=self._formats, ledger=self.ledger,
                recovery=self.recovery, endpoint=self.endpoint, record=self.record,
                dump_problem=lambda: self._dump.counts.get("problem", "") if self._dump else "",
            )  # fmt: skip
            context.at_end.append(self.results.close)

    def record(self, event: AppEvent) -> None:
        self._journal.append(event)
        self.ledger.note(event)

    def _prepare(self) -> None:
        context, url = self._context, self._around.registry_url
        preparation.create_internal_topics(context)
        if url:
            preparation.await_registry(url, self.spec, context)
        if command := self._setup.command:
            preparation.run_setup(
                command, self._around.variables, self._folder / "setup.log", context
            )
        if url:
            self._formats = preparation.register_schemas(
                self._formats, url, context.run_id, is_own=bool(self._around.registries)
            )
        preparation.write_reference_data(self.spec, self._formats, context)

    @property
    def waits_for_reads(self) -> bool:
        """Without ids, no input may be sent until it is certain that the program will read it."""
        return self.results is not None and self.spec.input != FEED

    def launch(self, clients: Sequence[ClientSpec]) -> None:
        """Start the program and the clients. `begin_inputs` and `finish_start` follow."""
        context, spec = self._context, self.spec
        context.progress.say(f"Starting {spec.instances} × {spec.command or spec.service}")
        self._unstarted = [client for client in clients if client.role == "producer"]
        if spec.input != FEED and not self.waits_for_reads:
            # If these first inputs come out, the program reads its topics from their start.
            self.start_producers()
        self.ledger.launched_ns = time.monotonic_ns()
        self.follow_reads()
        for number in range(spec.instances):
            self.instances.start(number)
        if self._setup.feed_url and self._around.is_program(self._setup.feed_url):
            # The program itself confirms each input.
            self._require_from_now()
        if spec.input == FEED:
            self.start_producers()
        others = self._start_clients([client for client in clients if client.role != "producer"])
        self._observers = [client for client in others if client.spec.role == "observer"]
        self.ledger.follow(client.history for client in self._observers)
        self._watchers += [
            Watcher("watch of the program's output", self._follow, every_s=_POLL_S),
            Watcher("watch of the program's offsets", self._sample_commits, every_s=1.0),
        ]
        for watcher in self._watchers:
            watcher.start()

    def _sample_commits(self) -> None:
        def count_fetches() -> int | None:
            traffic = self.watch.sample()
            return None if traffic.profile.unseen else traffic.requests.get("OffsetFetch", 0)

        self._commits.sample(count_fetches)

    def follow_reads(self) -> None:
        """Call this before the instances start."""
        self.reads = FirstReads(self.spec, self.watch, lambda: self._commits.groups)

    def begin_inputs(self) -> None:
        """Send inputs once the program is ready for them, and wait for its first output."""
        if self.waits_for_reads and not self.ledger.arrived:
            self.await_first_output(unless=self.reads.has_begun)
            occurs(
                self.reads.is_settled, timeout_s=_LONGEST_JOIN_S, interval_s=_POLL_S,
                stop=self.stop, what="the program's instances to divide the partitions",
            )  # fmt: skip
        if self.waits_for_reads:
            self.start_producers()
            self.pause_inputs(is_paused=False)
        self.await_first_output()

    def start_producers(self) -> None:
        """Later calls do nothing."""
        if not self._unstarted:
            return
        self._producers, self._unstarted = self._start_clients(self._unstarted), []
        self.ledger.follow(client.history for client in self._producers)
        self._throttle.take(self._producers)
        if self.spec.input != FEED:
            occurs(
                lambda: all(each.counts.get("ok") or each.failure() for each in self._producers),
                timeout_s=_FIRST_INPUTS_S, stop=self._context.stop, what="the first inputs",
            )  # fmt: skip

    def _save_inputs(self) -> None:
        if self.results:
            self.results.save_input()

    def _start_clients(self, clients: Sequence[ClientSpec]) -> list[ClientProcess]:
        shared = {
            "variables": self._around.variables,
            "cwd": os.getcwd(),
            "app_formats": asdict(self._formats),
            **(self._around.feed_settings(self._setup.feed_url) if self._setup.feed_url else {}),
        }
        clients = [client.with_settings(**shared) for client in clients]
        return self._context.start_clients(
            list(map(self.results.prepared, clients)) if self.results else clients
        )

    def finish_start(self, *, is_hit: bool) -> None:
        """Run the baseline, and prepare for the faults. `is_hit` means that some are faults on it.

        Raises:
            UsageError: faults on the program would prove nothing.
        """
        context = self._context
        occurs(
            self.ledger.has_begun_everywhere, timeout_s=_ALL_PARTITIONS_S,
            stop=context.stop, what="the program to process every partition",
        )  # fmt: skip
        if (silent := self.ledger.silent_inputs()) and not (self.results or context.stop.is_set()):
            raise UsageError(
                f"No id of {', '.join(silent)} reached {self.spec.output_names}. For reference "
                "data, give the topic a template without an id. For a join by id, use --app-joined."
            )
        self.mark_ready()
        output = self._around.runtime.last_output(0).decode(errors="replace")
        self._logged_framework = framework_in_log(output)
        control = self._examine(is_hit=is_hit)
        self.record(seen := AppSeen(time_ns=time.monotonic_ns(), profile=self.traffic().profile))
        context.progress.say(f"The program: {seen.profile}")
        # A program that fails later may no longer have its connections.
        self.dependencies()
        if control.sentence:
            self.control_failure = control.sentence
            context.progress.say(control.sentence)
            context.note([control.sentence])
        Ending(
            app=self, context=context, control=control, recovery=self.recovery,
            catch_up=CatchUp(self.spec, self.ledger, self._throttle, context),
            results=self.results, other_topics=self._other_topics, endpoint=self.endpoint,
            observers=self._observers, find_pending=self._find_pending, record=self.record,
        ).schedule()  # fmt: skip
        context.after_load.append(self._close_program)

    def mark_ready(self) -> None:
        """Require the inputs that are sent from the first call on, and send at the full rate."""
        self._require_from_now()
        self._throttle.follow_backlog()

    def _require_from_now(self) -> None:
        if not self.ledger.ready_ns:
            self.ledger.ready_ns = time.monotonic_ns()
            self.record(AppReady(time_ns=self.ledger.ready_ns))

    def traffic(self) -> Traffic:
        traffic = self.watch.sample()
        profile = traffic.profile
        profile = replace(profile, framework=profile.framework or self._logged_framework)
        if not profile.unseen:
            return replace(traffic, profile=profile)
        return Traffic(profile=replace(profile, groups=tuple(self._commits.groups)))

    def may_be_launcher(self) -> bool:
        """Return whether it is a command none of whose processes has connected to a broker."""
        if self.connections is None:
            return False
        self.connections.sample()
        return not self.connections.has_connected

    def remove_members(self, per_group: int | None = None) -> int:
        return self.evictions.remove_seen(self.traffic(), per_group)

    def send_bad_inputs(self, kind: BadInput) -> int:
        context = self._context
        render = Renderer(self._formats, self.spec.input, context.run_id)
        written = tuple(send_bad_inputs(kind, self.spec, context.cluster.access, render))
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind=kind, partitions=written))
        return len(written)

    def pause_inputs(self, *, is_paused: bool) -> None:
        self._throttle.pause(is_paused=is_paused)

    def hold_inputs(self) -> None:
        if self.results:
            self.results.hold_inputs()

    def acknowledged_inputs(self) -> int:
        self.ledger.refresh()
        return self.ledger.acknowledged

    def write_markers(self) -> int:
        # The verifier must expect gaps in the offsets even if the markers come late.
        self.record(BadInputs(time_ns=time.monotonic_ns(), kind="marker", partitions=()))
        return write_markers(self.spec, self._context.cluster.access)

    def dependencies(self) -> list[str]:
        return self._around.used_services()

    def dependency(self, service: str) -> Dependency:
        return self._around.dependency(service)

    @property
    def _dump(self) -> ClientProcess | None:
        return next((o for o in self._observers if DUMP in o.spec.settings["outputs"]), None)

    def vanished(self) -> int:
        """Count the ids that the dump has had, and that the latest complete one lacks."""
        return int(self._dump.counts.get("vanished", 0)) if self._dump else 0

    def await_dump(self) -> bool:
        dump, since_s = self._dump, time.monotonic()
        return dump is not None and occurs(
            lambda: dump.counts.get("dump_began_s", 0) > since_s and not dump.counts["problem"],
            timeout_s=_DUMP_S, stop=self.stop, what="another dump",
        )  # fmt: skip

    @property
    def _join_s(self) -> float:
        return min(self.startup_s + _REBALANCE_S, _LONGEST_JOIN_S)

    def await_members(self) -> None:
        pause(self._join_s - self.instances.since_start_s(), self.stop)

    def has_all_members(self) -> bool:
        return self._members.is_complete()

    def await_caught_up(self, since_ns: int) -> bool:
        """Wait until it processes inputs from after a time in every partition, and none stalls.

        Return whether it has. Once it has not, later calls do not wait.
        """
        if not self.is_stalled:
            self.is_stalled = not self.recovery.wait(
                lambda: self.has_processed_since(since_ns) and not self._holds_back(since_ns)
            )
        return not self.is_stalled

    def _holds_back(self, since_ns: int) -> bool:
        """Until the baseline has passed, the program may leave keys or outputs out on purpose."""
        return self._has_baseline and (self.ledger.holds_back(since_ns) or self._owes_commit())

    def _owes_commit(self) -> bool:
        return bool(self._commits.rhythm.overdue(self.ledger.arrival_ns))

    def _can_judge(self, acknowledged_ns: int) -> bool:
        """Return whether only the program can be the reason why nothing has come out for long."""
        context, began_s = self._context, time.monotonic() - self.spec.stuck_after_s
        # A program that hangs acknowledges no request of an HTTP feed.
        is_fed = self._setup.feed_url or self.ledger.await_acknowledged() > acknowledged_ns
        is_read = all(
            each.counts.get("dump_began_s", began_s) >= began_s and not each.counts.get("problem")
            for each in self._observers
        )
        is_read &= self._commits.is_current() or not self._owes_commit()
        is_healthy = context.cluster.has_full_isr(context.topics) and not context.note_failures()
        return bool(is_fed) and is_read and is_healthy and not self.has_other_lanes

    def processed_since(self, time_ns: int) -> list[bool]:
        return self.ledger.processed_since(time_ns)

    def has_processed_since(self, time_ns: int) -> bool:
        return all(self.processed_since(time_ns))

    def await_processing(self, limit_s: float) -> None:
        """Between faults, wait until the program works in every partition.

        Raises WaitTimeout if it does not, because the next fault could hide the stall.
        """
        ledger, recent_ns = self.ledger, time.monotonic_ns() - _RECENT_NS

        def has_recovered() -> bool:
            # Outputs from before the signal may still be on their way.
            since_ns = max(recent_ns, self.instances.signalled_ns + _RECENT_NS)
            is_active = any(ledger.active_since(time.monotonic_ns() - _RECENT_NS))
            return (
                is_active and all(ledger.active_since(since_ns)) and not self._holds_back(since_ns)
            )

        # Waiting for as long before every fault would make the run many times longer.
        limit_s = min(limit_s, _IDLE_RETRY_S) if self._has_been_idle else limit_s
        self._has_been_idle = not self.recovery.wait(has_recovered, limit_s)
        if self._has_been_idle and not self.stop.is_set():
            raise WaitTimeout("The program had not resumed its work in every partition.")

    def _follow(self) -> None:
        ledger = self.ledger
        ledger.refresh()
        if time.monotonic() >= self._reported_s + _PROGRESS_EVERY_S:
            self._reported_s, now_ns = time.monotonic(), time.monotonic_ns()
            self.record(AppProgress(time_ns=now_ns, arrived=ledger.arrived, waiting=ledger.waiting))
        self._throttle.adjust()

    def _examine(self, *, is_hit: bool) -> Control:
        """Run the baseline, and check that faults can show a loss."""
        context, ledger = self._context, self.ledger
        if self.spec.instances > 1:
            # The first outputs may all be those of the instance that started first.
            pause(min(_LATE_INSTANCE_S, 1 + self.startup_s / 2), context.stop)
            self.await_members()
        context.progress.say("Baseline: a period without any fault")
        self._members.begin_baseline(self._commits.groups[:MAX_GROUPS])
        control = self.results.control(self._check_placement) if self.results else observe_control(
            self.spec, ledger, self.stop, await_past=self.await_caught_up,
            count_lost=self._count_lost,
        )  # fmt: skip
        if not self.results and self.spec.guarantee == "exactly-once":
            self._check_placement()
        for doubt in filter(None, (each.counts.get("doubt") for each in self._observers)):
            raise UsageError(doubt)
        self.record(control.baseline)
        self._has_baseline = True
        self._members.end_baseline()
        if len(self.spec.outputs) > 1 and control.baseline.rule:
            context.progress.say(f"Each input must reach {rule_text(control.baseline.rule)}")
        if is_hit and not (control.lost or context.stop.is_set()):
            if self.may_be_launcher():
                probes.reject_launcher(self, ledger)
            self._commits.list_groups()
            profile = self.traffic().profile
            # Without ids, only a group that assigns the partitions rules repeats out.
            may_repeat = self.results and self.spec.input != FEED and not profile.is_member
            is_repeated = bool(may_repeat) or probes.repeats_inputs(control)
            probes.reject_redundant_instances(self, ledger, profile.groups, is_repeated=is_repeated)
        return control

    def _check_placement(self) -> None:
        def is_read(topic: str) -> bool:
            return bool(self.watch.reads_of(topic)) or not self.routes.ports

        # Other topics of running brokers are not the program's.
        is_own = self._context.cluster.spec.backend.owns_cluster
        if self._formats.partitioner is None and self.spec.input != FEED and is_own:
            # A dump's requests look like the program's.
            is_certain = bool(self.routes.ports) and DUMP not in self.spec.outputs
            check_partitioner(self.spec, self._context, is_read, is_certain=is_certain)

    def _count_lost(self, missing: dict[int, Input]) -> int:
        """Count the inputs that are neither uncommitted nor in another topic, as for a retry."""
        self._commits.list_groups()
        may_get_again = self._commits.may_get_again
        lost = {v for v, each in missing.items() if not may_get_again(each.place, each.offset)}
        try:
            return len(lost.difference(*(each.values for each in self._find_pending() if lost)))
        except KafkaChaosError:
            # The final read repeats the search, and reports its failure.
            return 0

    def await_first_output(self, unless: Callable[[], bool] = lambda: False) -> None:
        """Wait for an output or for `unless`, or raise a UsageError that says what was seen."""
        context, exits = self._context, self.instances.unexpected_exits
        watch, early_s = self.connections, _EARLY_SHARE * self.spec.ready_within_s
        begin_s = time.monotonic()

        def ignores_brokers() -> bool:
            # Only the proxy is sure to see the connections of a process that soon exits.
            may_have_connected = exits and (not self.routes.ports or self.traffic().requests)
            is_seen = self._commits.groups or self.ledger.outputs or may_have_connected
            return watch is not None and not is_seen and watch.ignores_brokers(early_s)

        def is_decided() -> bool:
            context.report_counts()
            if watch:
                watch.sample()
            if time.monotonic() > begin_s + early_s:
                self._throttle.lift()
            cannot_run = len(exits) > self.spec.instances and set(exits) <= readiness.CANNOT_RUN
            has_failed = cannot_run or ignores_brokers() or context.note_failures()
            return bool(self.ledger.arrived) or has_failed or unless()

        occurs(
            is_decided, timeout_s=self.spec.ready_within_s, stop=context.stop,
            interval_s=_POLL_S, what="the first input to reach the program's output",
        )  # fmt: skip
        waited_s = time.monotonic() - begin_s
        self.startup_s = max(self.startup_s, waited_s)
        if self.ledger.arrived or context.stop.is_set() or unless():
            return
        self._commits.list_groups()
        requests = self.traffic().requests
        seen = [*readiness.observations(self.spec, self.ledger, self._commits, exits, requests)]
        seen += [text for each in self._observers if (text := each.counts.get("problem"))]
        self.instances.close()
        logs = [log_file(self._folder, 0)]
        logs += [
            each.log_file for each in self._producers if self.spec.input == FEED or each.failure()
        ]
        lines = [
            f"No input reached {self.spec.output_names} within {waited_s:.0f} s "
            "(--app-ready-within), so no fault was injected."
        ]
        if watch and ignores_brokers():
            lines = readiness.not_connected(watch.others, waited_s, has_exited=bool(exits))
        lines += [
            *(f"  {line}" for line in (*seen, *context.reasons)),
            *(line for file in logs for line in readiness.log_tail(file)),
        ]
        raise UsageError("\n".join(lines))

    def _find_pending(self) -> list[AppPending]:
        groups = self._commits.groups[:MAX_GROUPS]
        finder = IdFinder(self._formats, self._context.run_id)
        return list(self._other_topics.pending(groups, self.ledger.arrived, finder))

    def _close_program(self) -> None:
        for watcher in self._watchers:
            watcher.stop()
            self._context.note([watcher.failure] if watcher.failure else [])
        self.instances.close()

    def _close(self) -> None:
        try:
            self._close_program()
        finally:
            self._journal.close()
