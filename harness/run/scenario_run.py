"""Runs a scenario: the nemesis injects faults while the workload's clients run."""

import math
import shlex
import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from harness.core.app.model import Application
from harness.core.clients.library import ClientLibrary, known_defaults
from harness.core.clients.producer_settings import require_settings
from harness.core.cluster import TopicSpec
from harness.core.contract import Contract
from harness.core.deployment.needs import cluster_to_start, doctor_checks
from harness.core.deployment.spec import ClusterSpec
from harness.core.fault import brief
from harness.core.scenario import Scenario, Step
from harness.core.schedule import Mix, longest_outage_s
from harness.core.secrets.commands import require_passwords
from harness.core.settings.record import settings_of
from harness.core.workload import (
    WORKLOADS,
    ClientSpec,
    Demanding,
    Grouped,
    Sharing,
    transactional_ids_of,
)
from harness.core.workload_hooks import workload_hooks
from harness.journals.fault_table import FaultJournal
from harness.run.backlog import end_full_speed, limit_backlog
from harness.run.broker_exits import BrokerExits, Restarter
from harness.run.churn import Churn
from harness.run.cleanup_control import control_cleanup
from harness.run.client_parts import Consumers, Group, Producers, WatchedClients
from harness.run.cluster_watch import ClusterWatch
from harness.run.context import RunContext
from harness.run.group_watch import EVERY_S, LANE_EVERY_S, GroupWatch
from harness.run.injector import Injector
from harness.run.nemesis import Nemesis, never_heard, plan, plan_json, with_run_ids
from harness.run.old_epochs import use_up_epochs
from harness.run.operation_hosting import host_operations
from harness.run.parts import Closing
from harness.run.preparation import prepare_faults
from harness.run.progress_watch import ProgressWatch
from harness.run.replica_limit import expected_replica_bytes
from harness.run.share_progress import ShareProgress, configure_share_group
from harness.run.steady import await_steady
from harness.run.step_limits import WIND_DOWN_S, StepLimits
from harness.run.user_commands import commands_of

_POLL_S = 0.5
_CONFIRM_MOVES_S = 60.0
"""Timeout for confirming the last membership change of a consumer group."""
_OVERRUN = 1.1
"""In a run with a deadline, no pattern begins after this multiple of its duration."""


@dataclass(frozen=True, slots=True)
class ScenarioRun:
    """Runs a scenario's workload while its schedule injects faults."""

    scenario: Scenario

    def __post_init__(self) -> None:
        require_passwords(commands_of(self.scenario))
        # A scenario built in Python has not passed through `configure`.
        self.contract.check_producer()
        if isinstance(self.scenario.workload, Demanding):
            self.scenario.workload.refuse(self.contract, kafka=self.cluster.kafka)
        if workload_hooks(self.scenario.workload).client_defaults:
            require_settings(self.contract, known_defaults(self.client))

    @property
    def name(self) -> str:
        return self.scenario.name

    @property
    def cluster(self) -> ClusterSpec:
        return cluster_to_start(self.scenario)

    @property
    def doctor_checks(self) -> set[str]:
        """The fault agent's optional checks that the machine must pass."""
        return doctor_checks(self.scenario)

    @property
    def replica_bytes(self) -> int:
        """The expected size of all replicas; 0 if it is unknown."""
        return expected_replica_bytes(self.scenario)

    @property
    def client(self) -> ClientLibrary | None:
        """The client library; None for the built-in one."""
        return self.scenario.client

    @property
    def contract(self) -> Contract:
        """The settings that determine Kafka's guarantees."""
        return self.scenario.contract

    @property
    def full_isr_within_s(self) -> float:
        """The time allowed for all ISRs to be full again after healing."""
        return self.scenario.full_isr_within_s

    def topics(self, seed: int) -> tuple[TopicSpec, ...]:
        """Return the workload's topics, for the plan of a seed."""
        workload = self.scenario.workload
        if outlasting := workload_hooks(workload).outlasting:
            steps = self.scenario.schedule.steps(seed, self.scenario.duration_s)
            workload = outlasting(longest_outage_s(steps))
        return workload.topics(self.contract)

    def readers(self) -> tuple[ClientSpec, ...]:
        return self.scenario.workload.readers(self.contract)

    def described(self) -> Mapping[str, Any]:
        """Return the run.json fields of a scenario."""
        workload = self.scenario.workload
        clients = [*workload.clients(self.contract), *self.readers()]
        return {
            "scenario": self.scenario.name,
            "workload": WORKLOADS.name_of(self.scenario.workload),
            "client": None if self.client is None else str(self.client),
            "provokes": sorted(self.scenario.provokes(self.contract)),
            "duration_s": self.scenario.duration_s,
            "available_within_s": self.scenario.available_within_s,
            "skip": list(self.scenario.skip),
            "clients": [client.described() for client in clients],
            "settings": settings_of(self.scenario).document(),
            **({"group": workload.described()} if isinstance(workload, Grouped) else {}),
        }

    def again(self, run: Path, seed: int) -> str:  # noqa: ARG002 (the folder holds the seed)
        """Return the command line that repeats the run from the settings in its folder."""
        cluster = self.scenario.cluster
        context = ["--context", cluster.kube_context] if cluster.kube_context else []
        allowed = ["--allow-other-topics", "on"] if cluster.allow_other_topics else []
        return shlex.join(["kafka-chaos", "run", "--again", str(run), *context, *allowed])

    def plan_json(self, seed: int) -> str:
        return plan_json(self.scenario, seed)

    def _possible_steps(self, seed: int) -> Sequence[Step]:
        return plan(self.scenario, seed)

    def prepare(self, context: RunContext) -> None:
        """Take the steps that must precede the clients' first connections. It is idempotent."""
        prepare_faults(self.scenario, context)

    def carry_out(self, context: RunContext) -> None:
        """Start the clients, wait for steady load, and inject the faults."""
        context.wait_limit_s = self.scenario.wait_limit_s
        context.parts.add(Producers(context, are_acknowledged=self.contract.acks != "0"))
        if not isinstance(self.scenario.workload, Grouped):
            context.parts.add(Consumers(context))
        if self.scenario.keeps_going and context.cluster.spec.backend.reaches_nodes:
            context.parts.add(Restarter(context.cluster, context.progress.say))
        if not context.cluster.spec.backend.owns_cluster:
            context.progress.say(_planned_faults(self._possible_steps(context.seed)))
        use_up_epochs(self.scenario.workload, context)
        self.prepare(context)
        control_cleanup(self.topics(context.seed), context)
        self._apply_load(context)

    def _apply_load(self, context: RunContext) -> None:
        workload = self.scenario.workload
        limits = configure_share_group(workload, context) if isinstance(workload, Sharing) else None
        context.start_clock()
        with context.phase("steady"):
            per_process = workload_hooks(workload).clients_per_process
            context.start_clients(workload.clients(self.contract), per_process=per_process)
            await_steady(context)
        progress_watch = ProgressWatch(context)
        # The watch must end before any part waits without load, or idle clients would seem stuck.
        context.parts.add(WatchedClients(context, progress_watch), is_first=True)
        context.parts.add(Closing(progress_watch.close))
        if not isinstance(workload, Grouped):
            is_flood = self.scenario.keeps_going and workload_hooks(workload).rate_per_s == 0
            tasks = [partial(end_full_speed, context, self.scenario.duration_s)] if is_flood else []
            self._inject_faults(context, *tasks, on_begin=progress_watch.start)
            return
        watch = GroupWatch(
            context.cluster.access,
            workload.group,
            is_share=limits is not None,
            every_s=LANE_EVERY_S if context.cluster.spec.is_shared else EVERY_S,
        )
        churn = Churn(
            workload, self.scenario.moves(context.seed), context, watch, seen_s=_CONFIRM_MOVES_S
        )
        context.parts.add(Closing(churn.close))
        progress_watch.moves = churn.disturbed_ns
        progress = None
        if limits is not None:
            transactional = bool(transactional_ids_of(workload))
            progress = ShareProgress(context, watch, limits, transactional=transactional)
        context.parts.add(Group(context, workload, churn, progress))
        if self.scenario.keeps_going and limits is None:
            load_over = threading.Event()
            context.parts.add(Closing(load_over.set))
            threading.Thread(
                target=limit_backlog, args=(context, load_over), name="backlog", daemon=True
            ).start()
        self._inject_faults(context, churn.run, on_begin=progress_watch.start)

    def _inject_faults(
        self,
        context: RunContext,
        *other_tasks: Callable[[threading.Event], None],
        apps: Sequence[Application] = (),
        from_s: float = 0.0,
        on_begin: Callable[[Injector], None] = lambda _: None,
    ) -> None:
        """Run the nemesis and the other tasks, each in a thread.

        An interrupt, a failed thread or a client failure heals all faults and ends the run.
        `from_s` is the part of the duration that is over. Its steps are left out.
        """
        steps = with_run_ids(plan(self.scenario, context.seed), self.scenario, context.run_id)
        past = {str(n) for n, step in enumerate(steps, 1) if step.at_s < from_s}
        if from_s:
            steps = tuple(replace(step, at_s=round(step.at_s - from_s, 2)) for step in steps)
        duration_s = self.scenario.duration_s - from_s
        journal, parts = FaultJournal(context.run_dir.path), context.parts
        await_load = parts.await_load if parts.watches_load else None
        ending = apps[0].stop if apps else threading.Event()
        injector = Injector(
            cluster=context.cluster,
            journal=journal,
            report=context.progress.say,
            lease_margin_s=self.scenario.lease_margin_s,
            apps=apps,
            state=context.fault_state,
            stop=ending,
            wait_limit_s=context.wait_limit_s,
        )
        on_begin(injector)
        watch = self._watch(context, steps, injector)
        limits = self._step_limits(context, duration_s)
        nemesis = Nemesis(
            injector=injector,
            seed=context.seed,
            max_at_once=self.scenario.max_at_once,
            has_full_isr=lambda: context.cluster.has_full_isr(context.topics),
            listen=never_heard if watch is None else watch.listen,
            destroys_at_most=self.scenario.survivable_losses,
            is_vain=BrokerExits(context.cluster, restart=parts.restart_broker).is_permanent,
            limits=limits,
            await_load=await_load,
            # Only one track may wait for a program.
            await_pause=await_load if _has_only_operations(steps) and apps else parts.await_pause,
            begun=past,
        )
        host_operations(nemesis, steps, context)
        nemeses = map(nemesis.for_track, sorted({nemesis.track, *(step.track for step in steps)}))
        failures: list[BaseException] = []
        tasks = (*(partial(each.run, steps) for each in nemeses), *other_tasks)
        with context.phase("faults"):
            end = min(time.monotonic() + duration_s, limits.end_by_s)
            watch_scope = ExitStack()
            if watch is not None:
                watch.start()
                watch_scope.enter_context(context.cluster.watched(watch.partitions))
            threads = [
                threading.Thread(target=_guarded, args=(task, ending, failures)) for task in tasks
            ]
            nemesis_threads = threads[: len(threads) - len(other_tasks)]
            for thread in threads:
                thread.start()
            try:
                while not nemesis.has_given_up and (
                    time.monotonic() < end
                    or any(thread.is_alive() for thread in nemesis_threads)
                    or (time.monotonic() < limits.end_by_s and any(t.is_alive() for t in threads))
                ):
                    context.report_counts()
                    context.ended_early = context.note_failures()
                    if context.ended_early or context.stop.is_set() or ending.wait(_POLL_S):
                        break
            finally:
                ending.set()
                with context.phase("heal"):
                    for thread in threads:
                        thread.join()
                    watch_scope.close()
                    if watch is not None:
                        watch.stop()
                        context.note(watch.failures)
                    journal.close()
                    if limits.skipped:
                        context.run_dir.update(skipped_steps=limits.skipped)
        if failures:
            raise failures[0]

    def _step_limits(self, context: RunContext, duration_s: float) -> StepLimits:
        """Return the limits for a plan that starts now."""
        # A control must complete its script, or it cannot cause its anomaly.
        has_deadline = context.deadline_s < math.inf and not self.scenario.provokes(self.contract)
        limits = StepLimits(skips_impossible=self.scenario.keeps_going, say=context.progress.say)
        if has_deadline:
            limits.end_by_s = context.deadline_s - WIND_DOWN_S
            if isinstance(self.scenario.schedule, Mix):
                limits.begin_by_s = time.monotonic() + _OVERRUN * duration_s
        return limits

    def _watch(
        self, context: RunContext, steps: Sequence[Step], injector: Injector
    ) -> ClusterWatch | None:
        """Return a watch for the events that steps wait for; None if no step does."""
        workload = self.scenario.workload
        events = [step.after.event for step in steps if step.after is not None]
        if not events:
            return None
        return ClusterWatch(
            context.cluster,
            events=events,
            topics=context.topics,
            group=workload.group if isinstance(workload, Grouped) else None,
            is_share=isinstance(workload, Sharing),
            healed=lambda: injector.healed,
            count_hits=injector.count_hits,
        )


def _guarded(
    task: Callable[[threading.Event], None], ending: threading.Event, failures: list[BaseException]
) -> None:
    try:
        task(ending)
    except BaseException as error:  # noqa: BLE001 (raised again by the main thread)
        failures.append(error)
        ending.set()


def _planned_faults(steps: Sequence[Step]) -> str:
    counts = Counter(brief(step.fault) for step in steps)
    listed = ", ".join(f"{count} × {name}" for name, count in counts.items())
    return f"Planned faults: {listed or 'none'}. Ctrl-C heals them and ends the run."


def _has_only_operations(steps: Sequence[Step]) -> bool:
    return all(step.track == "operations" for step in steps if not step.case)
