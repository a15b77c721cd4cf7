"""Starts the program, runs its baseline, and measures how often it commits."""

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from harness.core.app.formats import AppSetup
from harness.core.app.frameworks import framework_in_log
from harness.core.app.model import FEED
from harness.core.app.outputs import least_rule, rule_text
from harness.core.app.traffic import Traffic
from harness.core.errors import UsageError
from harness.core.wait import occurs, pause
from harness.core.workload import ClientSpec
from harness.journals.app import AppMeasured, AppReady, AppSeen, program_folder
from harness.run.app import probes, readiness
from harness.run.app.command_runtime import log_file
from harness.run.app.commits import MAX_GROUPS
from harness.run.app.control import Control
from harness.run.app.ending import Ending
from harness.run.app.pipeline import Pipeline
from harness.run.app.session import AppSession
from harness.run.context import RunContext
from harness.run.steady import unusable_features

STARTING = "the program to start and pass the baseline"
"""What a run waits for before its faults."""

_UNSEEN = (
    "The program works, but none of its requests could be read, so most faults would miss it. A "
    "service must use a listener without TLS. To test it with TLS, run it as a command with --app."
)
_POLL_S = 0.25
_ALL_PARTITIONS_S = 30.0
"""After its first output, the program gets this long to start on the other partitions."""
_LATE_INSTANCE_S = 15.0
_DIVISION_S = 30.0
_EARLY_SHARE = 1 / 3
"""After this share of --app-ready-within, an idle program must have connected, and a silent one
gets its input at the full rate."""
_RAREST_COMMIT_S = 200.0
"""How long to wait for the next commit of a group member, unless --app-stuck-after is longer."""
_AUTO_COMMIT_S = 6.0


@dataclass(slots=True, kw_only=True)
class Startup:
    """The steps before the faults. `run` takes them all, and a checklist adds its first case."""

    path: Pipeline
    setup: AppSetup
    context: RunContext
    clients: Sequence[ClientSpec]
    _calm: dict[AppSession, Traffic] = field(default_factory=dict)

    def run(self, *, is_hit: bool) -> Control:
        self.launch()
        self.begin_inputs()
        control = self.baseline(is_hit=is_hit)
        if not control.sentence:
            self.measure()
        return control

    def launch(self) -> None:
        """Start the programs and the clients."""
        path, spec = self.path, self.path.spec
        for app in path.stages:
            app.say(f"Starting {app.spec.instances} × {app.spec.command or app.spec.service}")
        if spec.input != FEED and not path.matching.waits_for_reads:
            # If these first inputs come out, the program reads its topics from their start.
            self.start_producers()
        for ledger in path.ledgers:
            ledger.launched_ns = time.monotonic_ns()
        path.follow_reads()
        for app in path.stages:
            for number in range(app.spec.instances):
                app.instances.start(number)
        path.around.start_followers()
        if self.setup.feed_url and path.around.is_program(self.setup.feed_url) and not spec.links:
            # The program itself confirms each input.
            self._require_from_now()
        if spec.input == FEED:
            self.start_producers()
        path.clients.start_others(self.clients)
        of_stages = (each for app in path.stages for each in app.watchers)
        for watcher in (*of_stages, *path.watchers):
            watcher.start()

    def start_producers(self) -> None:
        self.path.clients.start_producers(self.clients)

    def begin_inputs(self) -> None:
        """Send inputs once the programs are ready for them, and wait for their first outputs."""
        path = self.path
        if path.matching.waits_for_reads and not path.ledger.arrived:
            self.await_first_output(path.stages, lambda app: app.reads.has_begun())
            occurs(
                lambda: all([app.reads.is_settled() for app in path.stages]),
                timeout_s=_DIVISION_S,
                interval_s=_POLL_S,
                stop=path.stop,
                what="the program's instances to divide the partitions",
            )
        if path.matching.waits_for_reads:
            self.start_producers()
            path.inputs.pause_inputs(is_paused=False)
        # With queries, the stage before it may write nothing until a window closes.
        self.await_first_output(
            path.stages,
            lambda app: (
                bool(path.spec.queries and app.spec.upstream) and not app.ledger.acknowledged
            ),
        )

    def mark_ready(self) -> None:
        """Require the inputs that are sent from the first call on, and send at the high rate."""
        self._require_from_now()
        self.path.throttle.follow_backlog()

    def baseline(self, *, is_hit: bool) -> Control:
        """Run the baseline, and prepare for the faults. `is_hit` means that some are faults on it.

        Raises:
            UsageError: faults on the program would prove nothing.
        """
        path, context = self.path, self.context
        occurs(
            path.ledger.has_begun_everywhere,
            timeout_s=_ALL_PARTITIONS_S,
            stop=context.stop,
            what="the program to process every partition",
        )
        self.mark_ready()
        for app in path.stages:
            output = app.runtime.last_output(0).decode(errors="replace")
            app.logged_framework = framework_in_log(output)
        control = self._observe()
        for app in path.stages:
            try:
                self._examine(app, control, is_hit=is_hit)
            except UsageError as error:
                raise UsageError(app.named(str(error))) from error
        if control.sentence:
            context.progress.say(control.sentence)
            context.note([control.sentence])
        context.parts.add(Ending(path, context, control))
        return control

    def _examine(self, app: AppSession, control: Control, *, is_hit: bool) -> None:
        stop = self.context.stop
        if is_hit and not (control.lost or stop.is_set()):
            self._probe(app, control)
        app.record(seen := AppSeen(time_ns=time.monotonic_ns(), profile=app.traffic().profile))
        if not (seen.profile.apis or stop.is_set()):
            raise UsageError(_UNSEEN)
        app.say(f"The program: {seen.profile}")
        # A program that fails later may no longer have its connections.
        app.dependencies()

    def measure(self) -> None:
        """After the baseline, find the commit interval and the requests that a program repeats."""
        for app in self.path.stages:
            self._measure(app)
        self.path.throttle.end_calm()

    def _measure(self, app: AppSession) -> None:
        """A stalled program commits nothing either, so it must keep working meanwhile."""
        rhythm, begin_ns = app.commits.rhythm, time.monotonic_ns()
        before, calm = app.traffic(), self._calm.get(app) or app.traffic()
        may_commit = app.uses_offsets()
        # A transactional listener may send OffsetCommit only when it gets a partition.
        sends_both = {"OffsetCommit", "TxnOffsetCommit"} <= set(before.requests)
        limit_s = max(_RAREST_COMMIT_S, app.spec.stuck_after_s)

        def is_known() -> bool:
            if rhythm.interval_s or not may_commit:
                return True
            is_late = time.monotonic_ns() > max(begin_ns, rhythm.latest_ns) + limit_s * 1e9
            return is_late or not self.path.recovery.catch_up()

        pause(_AUTO_COMMIT_S * sends_both, app.stop)
        occurs(
            is_known,
            timeout_s=4 * limit_s,
            interval_s=_POLL_S,
            stop=app.stop,
            what=f"two commits of {app.spec.title}, to measure their interval",
        )
        after, earlier = app.traffic().requests, dict(calm.requests)
        earlier |= {"OffsetCommit": before.requests["OffsetCommit"]} if sends_both else {}
        app.regular_apis = tuple(
            api for api in after if after[api] > earlier.get(api, 0) or api.endswith("Heartbeat")
        )
        rhythm.calm_from_ns = math.inf
        app.measured_commit_s = app.commit_s
        app.record(AppMeasured(time_ns=time.monotonic_ns(), commit_s=app.measured_commit_s))
        if (app.commit_s or 0) > _AUTO_COMMIT_S:
            app.say(
                f"The program commits every {app.commit_s:.0f} s, and most cases wait for a "
                "commit. A shorter interval would shorten the run."
            )

    def await_first_output(
        self, apps: Sequence[AppSession], unless: Callable[[AppSession], bool]
    ) -> None:
        """Wait for an output of each or for `unless`, or raise a UsageError with what was seen."""
        begin_s = time.monotonic()
        for app in apps:
            self._await_output(app, partial(unless, app))
            app.startup_s = max(app.startup_s, time.monotonic() - begin_s)

    def _await_output(self, app: AppSession, unless: Callable[[], bool]) -> None:
        context = self.context
        early_s, begin_s = _EARLY_SHARE * app.spec.ready_within_s, time.monotonic()

        def is_decided() -> bool:
            context.report_counts()
            if app.connections:
                app.connections.measure_idle_time()
            if time.monotonic() > begin_s + early_s:
                self.path.throttle.lift()
            exits = app.instances.unexpected_exits
            cannot_run = len(exits) > app.spec.instances and set(exits) <= readiness.CANNOT_RUN
            has_failed = cannot_run or self._ignores_brokers(app) or context.note_failures()
            return bool(app.ledger.arrived) or has_failed or unless()

        occurs(
            is_decided,
            timeout_s=app.spec.ready_within_s,
            stop=context.stop,
            interval_s=_POLL_S,
            what=f"the first input to reach the output of {app.spec.title}",
        )
        if not (app.ledger.arrived or context.stop.is_set() or unless()):
            lines = self._why_no_output(app, time.monotonic() - begin_s)
            raise UsageError(app.named("\n".join(lines)))
        # A source may store an input before it first uses Kafka, so the baseline checks it.
        if app.ledger.arrived and app.spec.input != FEED and not app.traffic().requests:
            raise UsageError(app.named(_UNSEEN))

    def _require_from_now(self) -> None:
        if not self.path.ledger.ready_ns:
            ready = AppReady(time_ns=time.monotonic_ns())
            for ledger in self.path.ledgers:
                ledger.ready_ns = ready.time_ns
            self.path.record(ready)

    def _observe(self) -> Control:
        path, context = self.path, self.context
        if divided := [app for app in path.stages if app.spec.instances > 1]:
            # The first outputs may all be those of the instance that started first.
            pause(
                min(_LATE_INSTANCE_S, 1 + max(app.startup_s for app in divided) / 2), context.stop
            )
        for app in divided:
            app.await_members()
        context.progress.say("Baseline: a period without any fault")
        for app in path.stages:
            app.commits.list_groups()
            app.members.begin_baseline(app.commits.groups[:MAX_GROUPS])
            self._calm[app], app.commits.rhythm.calm_from_ns = app.traffic(), time.monotonic_ns()
        path.throttle.begin_calm()
        control = path.matching.baseline()
        for doubt in filter(None, (each.counts.get("doubt") for each in path.clients.observers)):
            raise UsageError(doubt)
        path.record(baseline := control.baseline)
        for app in path.stages:
            app.recovery.has_baseline = True
            app.members.end_baseline()
            if app.ledger is not path.ledger and not path.spec.queries:
                inputs = app.ledger.sent_between(baseline.from_ns or 0, baseline.until_ns).values()
                app.ledger.require(least_rule({each.route for each in inputs}, app.spec.outputs))
                app.ledger.lacks_in_control = path.ledger.lacks_in_control
        if len(path.spec.outputs) > 1 and baseline.rule:
            context.progress.say(f"Each input must reach {rule_text(baseline.rule)}")
        return control

    def _probe(self, app: AppSession, control: Control) -> None:
        """Check that faults on the program can show a loss."""
        if app.may_be_launcher():
            probes.reject_launcher(app, app.ledger)
        app.commits.list_groups()
        profile = app.traffic().profile
        is_repeated = self.path.matching.may_repeat(control, profile)
        probes.reject_redundant_instances(app, app.ledger, profile.groups, is_repeated=is_repeated)

    def _ignores_brokers(self, app: AppSession) -> bool:
        if app.connections is None or app.commits.groups or app.ledger.outputs:
            return False
        return app.connections.ignores_brokers(_EARLY_SHARE * app.spec.ready_within_s)

    def _why_no_output(self, app: AppSession, waited_s: float) -> list[str]:
        """Stop the program, and return the lines of the error."""
        clients, spec, exits = self.path.clients, app.spec, app.instances.unexpected_exits
        app.commits.list_groups()
        requests = app.traffic().requests
        seen = [*readiness.observations(spec, app.ledger, app.commits, exits, requests)]
        seen += [text for each in clients.observers if (text := each.counts.get("problem"))]
        seen += entrance.gateway.warnings() if (entrance := self.context.cluster.entrance) else []
        if self.context.cluster.spec.is_prefixed:
            seen += readiness.hidden_topics(self.path.spec, app.traffic().topics)
        seen += unusable_features(self.context.cluster.admin, self.context.cluster.spec.kafka)
        app.instances.close()
        logs = [log_file(self.context.run_dir.path / program_folder(spec.name), 0)]
        logs += [p.log_file for p in clients.producers if spec.input == FEED or p.failure()]
        lines = [
            f"No input reached {spec.output_names} within {waited_s:.0f} s "
            "(--app-ready-within), so no fault was injected."
        ]
        if app.connections and self._ignores_brokers(app):
            lines = readiness.not_connected(
                app.connections.others, waited_s, has_exited=bool(exits)
            )
        return [
            *lines,
            *(f"  {line}" for line in (*seen, *self.context.reasons)),
            *(line for file in logs for line in readiness.log_tail(file)),
        ]
