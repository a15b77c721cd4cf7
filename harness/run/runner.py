"""Executes one run: start-up, load and faults, recovery, final read and sealing."""

import logging
import math
import secrets
import sys
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from importlib import metadata
from pathlib import Path
from typing import Any, Literal

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.pool import ClusterPool
from harness.cluster.protocol.metadata import Shortfall
from harness.core.clients.library import ClientRuntime
from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec, clean_command
from harness.core.errors import HealFailed, KafkaChaosError, WaitTimeout, is_disk_full
from harness.core.secrets.settings import reject_broker_secrets
from harness.core.support.progress import Progress
from harness.core.wait import StopOf, occurs, wait_until
from harness.core.workload import ClientSpec
from harness.history.manifest import write_manifest
from harness.history.seal import seal
from harness.host.own_runs import record_own_run
from harness.journals.clock import clock_name
from harness.journals.machine import MACHINE
from harness.journals.operations import OPERATIONS_JOURNAL
from harness.journals.plan import PLAN
from harness.journals.run_dir import FOLDER_SCHEMA, RunDir, write_atomically
from harness.journals.run_info import RecoveryInfo, TopicInfo, UnrecoveredPartition
from harness.journals.samples import SAMPLES
from harness.journals.timeline import INTERNAL_TIMELINE, TIMELINE
from harness.operations.change_checks import HEALTHY_BOUND_S, check_at_end
from harness.provision.agent_check import require_checks
from harness.provision.client_packages import ensure_client
from harness.provision.versions import reject_unknown_versions
from harness.run.broker_exits import BrokerExits
from harness.run.context import Phases, Run, RunContext
from harness.run.disk_watch import DiskWatch
from harness.run.existing_topics import create_topics
from harness.run.machine_watch import MachineWatch
from harness.run.monitor import Monitor
from harness.run.outside_watch import outside_watcher
from harness.run.replica_limit import limit_warning, replica_limit_bytes
from harness.run.sampler import Sampler
from harness.run.step_limits import had_no_time_for_faults
from harness.run.thread_watch import ThreadWatch
from harness.run.watcher import Watcher

log = logging.getLogger(__name__)

KeepCluster = Literal["never", "failed", "always"]

_STEADY_S = 60.0
_UNRESPONSIVE_GRACE_S = 10.0
_CATCH_UP_S = 2.0
_HUNG_CONSUMER_S = 45.0
"""Within a budget, a consumer that has not stopped after this time is killed."""
_REFUSALS_EVERY_S = 10.0
_READERS_S = 600.0
_OVERTIME_S = 10.0
"""A run is stopped this long after its deadline, and its final read then gets as long."""
_READ_BACK_S = 1.5 * HEALTHY_BOUND_S


@dataclass(slots=True)
class Runner:
    """Executes one run and writes all of its results to the run folder.

    Attributes:
        store: the parent folder of the run folders.
        folder: the run's folder in it. By default, the name has the time and the seed.
        cause: why the run has given up, if it has.
        replica_limit_mib: the replica logs are not copied if their total size exceeds this. By
            default it depends on the free disk space.
        stop: set to end early: the load stops, faults are healed and the history is sealed.
        why_stopped: returns a sentence for the run's reasons, if `stop` was not set by the user.
        deadline_s: when the run must have ended, on the monotonic clock. Steps that no longer fit
            are skipped. If it is still not over soon afterwards, it is stopped.
    """

    run: Run
    seed: int
    store: Path
    keep_cluster: KeepCluster = "never"
    replica_limit_mib: int | None = None
    progress: Progress = field(default_factory=Progress)
    stop: threading.Event = field(default_factory=threading.Event)
    why_stopped: Callable[[], str | None] = lambda: None
    pool: ClusterPool = field(default_factory=ClusterPool)
    deadline_s: float = math.inf
    folder: Path | None = None
    _limit_bytes: int = field(default=0, init=False)
    cause: KafkaChaosError | None = field(default=None, init=False)
    _is_overdue: bool = False
    _is_reusable: bool = True
    _ended_early: bool = False
    _has_recovered: bool = True
    _reasons: list[str] = field(default_factory=list)
    _run_id: str = field(default_factory=lambda: secrets.token_hex(8))

    def execute(self) -> RunDir:
        """Execute the run and return its sealed folder.

        Raises:
            UsageError: no plan can be made, a query is wrong, or the Kafka or client version does
                not exist. Nothing was started and no folder was created.
            EnvironmentBroken: the versions could not be checked. Nothing was started.
            ClusterBroken: the cluster did not start, or was unhealthy before any fault.
            NoSpace: the store's disk is nearly full. The cluster has been released.
            HealFailed: a fault could not be healed. The history is still sealed.
        """
        plan = self.run.plan_json(self.seed)
        reject_unknown_versions(self.run.cluster, self.run.client, say=self.progress.say)
        reject_broker_secrets(self.run.cluster.config)
        getattr(self.run, "preflight", lambda _: None)(self.progress.say)
        if self.folder:
            run_dir = RunDir.create_at(self.store / self.folder)
        else:
            run_dir = RunDir.create(self.store, scenario=self.run.name, seed=self.seed)
        # The caller's event may also stop other runs.
        self.stop = StopOf(self.stop)
        disk, phases = DiskWatch(run_dir.path, self._give_up), Phases(run_dir, self.progress)
        try:
            write_atomically(run_dir.path / PLAN, plan)
            self._write_metadata(run_dir)
            record_own_run(run_dir)
            self._limit_bytes = replica_limit_bytes(self.replica_limit_mib, run_dir.path)
            if warning := limit_warning(getattr(self.run, "replica_bytes", 0), self._limit_bytes):
                self.progress.say(warning)
            disk.poll()
            self._raise_cause()
            with ExitStack() as stack:
                self._stop_when_overdue(stack)
                self._execute(run_dir, phases, disk, stack)
            run_dir.update(phases=phases.entries)
            self._complete(run_dir)
        except BaseException as error:
            disk.note(error)
            # A fault that is still active matters more than the cause.
            if self.cause is None or isinstance(error, HealFailed | KeyboardInterrupt):
                self._abort(run_dir, error)
                raise
            self._abort(run_dir, self.cause)
            raise self.cause from None
        return run_dir

    def _give_up(self, cause: KafkaChaosError) -> None:
        self.cause = self.cause or cause
        self.stop.set()

    def _raise_cause(self) -> None:
        if self.cause:
            raise self.cause

    def _abort(self, run_dir: RunDir, error: BaseException) -> None:
        if isinstance(error, KafkaChaosError):
            self._reasons.append(str(error))
        self._reasons += filter(None, [self.why_stopped()])
        # `verify` seals a run that had no room for it.
        with suppress(OSError):
            run_dir.update(
                state="aborted",
                stopped=self.stop.is_set() and not self.cause,
                reasons=self._reasons,
                ended_ns=time.monotonic_ns(),
            )
            _seal(run_dir)

    def _complete(self, run_dir: RunDir) -> None:
        is_overdue = self._is_overdue or had_no_time_for_faults(run_dir)
        stopped = self.stop.is_set() or is_overdue
        if is_overdue:
            self._reasons.append("The campaign's budget ended before the run did.")
        elif stopped:
            interrupted = "The run was interrupted before its plan was carried out."
            self._reasons += filter(None, (interrupted, self.why_stopped()))
        elif self._ended_early:
            self._reasons.append("The run was ended before its plan was carried out.")
        run_dir.update(
            state="aborted" if stopped or self._ended_early else "complete",
            stopped=stopped,
            reasons=self._reasons,
            ended_ns=time.monotonic_ns(),
        )
        _seal(run_dir)

    def _stop_when_overdue(self, stack: ExitStack) -> None:
        if self.deadline_s == math.inf:
            return

        def stop() -> None:
            self.progress.say("The campaign's budget is spent, so the run is stopped.")
            self._is_overdue = True
            self.stop.set()

        timer = threading.Timer(self.deadline_s + _OVERTIME_S - time.monotonic(), stop)
        timer.daemon = True
        timer.start()
        stack.callback(timer.cancel)

    def _time_left_s(self, limit_s: float) -> float:
        """Shorten the timeout of a wait that a stop does not end."""
        left_s = self.deadline_s + _OVERTIME_S - time.monotonic()
        return min(limit_s, max(left_s, _OVERTIME_S))

    def _execute(self, run_dir: RunDir, phase: Phases, disk: DiskWatch, stack: ExitStack) -> None:
        topics = self.run.topics(self.seed)
        names = [topic.name for topic in topics]
        client, runtime = self.run.client, ClientRuntime()
        with phase("start"):
            if client is not None:
                runtime = ensure_client(client, say=self.progress.say)
            if self.run.cluster.backend.engine == "docker":
                require_checks(getattr(self.run, "doctor_checks", ()), say=self.progress.say)
            cluster = self.pool.acquire(self.run.cluster, run_dir, say=self.progress.say)
            # The machine is watched until the brokers' files have been copied.
            until_disposed = stack.enter_context(ExitStack())
            stack.callback(self._dispose, cluster, phase)
            stack.callback(cluster.require_routes)
            unreplicated = create_topics(cluster, topics, self.progress.say)
            cluster.await_full_isr(names, timeout_s=_STEADY_S)
            # With a custom Compose file, the Kafka version is known only after start-up.
            run_dir.update(cluster_timing_s=cluster.timing_s, **_cluster_fields(cluster.spec))
        disk.watcher.start()
        stack.callback(disk.watcher.stop)
        self._watch_machine(run_dir, until_disposed)
        timeline = stack.enter_context(closing(TIMELINE.open(run_dir.path)))
        internal = None
        if cluster.zookeeper is not None or cluster.spec.is_shared:
            internal = stack.enter_context(closing(INTERNAL_TIMELINE.open(run_dir.path)))
        monitor = Monitor(cluster.metadata(), names, timeline, internal)
        samples = stack.enter_context(closing(SAMPLES.open(run_dir.path)))
        sampler = Sampler(cluster, lambda: monitor.states, self.run.contract.min_isr, samples)
        refusals = Watcher(
            "rejected batch counter", cluster.save_refusals, every_s=_REFUSALS_EVERY_S
        )
        threads = ThreadWatch(cluster.dump_threads, run_dir.path)
        stack.callback(self._finish_dumps, threads)
        for watcher in (monitor.watcher, sampler.watcher, refusals, threads.watcher):
            watcher.start()
            stack.callback(self._stop_watching, watcher)
        _await_first_poll(monitor, (sampler.watcher, refusals), topics)
        context = RunContext(
            cluster=cluster,
            run_dir=run_dir,
            run_id=self._run_id,
            seed=self.seed,
            topics=tuple(names),
            phase=phase,
            progress=self.progress,
            stop=self.stop,
            reasons=self._reasons,
            client=client,
            runtime=runtime,
            deadline_s=self.deadline_s,
            replaced_unreplicated=tuple(unreplicated),
            give_up=self._give_up,
        )
        if outside := outside_watcher(self.run, context):
            outside.start()
            stack.callback(self._stop_watching, outside)
        # Clients are stopped before the cluster is released, even after an error.
        stack.callback(context.abandon_clients)
        self.run.carry_out(context)
        self._raise_cause()
        threads.healed_s = time.monotonic()
        self._is_reusable = not context.left_down and (
            self.pool.resets or not context.spoils_cluster
        )
        self._ended_early = context.ended_early
        self._recover(context)
        self._raise_cause()
        if (run_dir.path / OPERATIONS_JOURNAL).exists():
            timeout_s = _READ_BACK_S if self._has_recovered else 0
            check_at_end(cluster.operations, timeout_s=timeout_s, stop=self.stop)
            unread = cluster.operations.read_commits_back(timeout_s=timeout_s, stop=self.stop)
            context.note([f"The offsets of group {name} were not read back." for name in unread])
        # Kafka creates an internal topic when a client first needs it, so they are read late.
        settings = cluster.internal_topics()
        run_dir.update(internal_topics=settings)
        self._final_reads(context)
        self._raise_cause()

    def _watch_machine(self, run_dir: RunDir, stack: ExitStack) -> None:
        journal = stack.enter_context(closing(MACHINE.open(run_dir.path)))
        watcher = MachineWatch(journal.append).watcher
        watcher.start()
        stack.callback(self._stop_watching, watcher)

    def _stop_watching(self, watcher: Watcher) -> None:
        watcher.stop()
        if watcher.failure:
            self._reasons.append(watcher.failure)

    def _finish_dumps(self, threads: ThreadWatch) -> None:
        threads.finish(self.stop)
        self._is_reusable &= not threads.has_stuck_threads

    def _recover(self, context: RunContext) -> None:
        """Stop the load, in the order that `harness.run.parts` lists."""
        parts = context.parts
        with context.phase("recover"):
            ended = self._await_recovery(context)
            self._raise_cause()
            serves = self._has_recovered and parts.await_working()
            if self._has_recovered:
                parts.await_progress(is_served=serves)
            context.report_counts()
            limit_s = self.run.contract.delivery_timeout_ms / 1000 + 20
            # A cluster that has not recovered by now will not respond to in-flight requests.
            patience_s = None if serves else _UNRESPONSIVE_GRACE_S
            left_s = min(self._time_left_s(limit_s), context.wait_limit_s)
            if serves and left_s < limit_s:
                patience_s = left_s
            context.stop_clients("producer", limit_s=limit_s, patience_s=patience_s)
            parts.after_load()
            if any(client.is_running for client in context.clients):
                if not ended:
                    parts.catch_up()
                occurs(
                    parts.has_read_all,
                    timeout_s=_CATCH_UP_S,
                    stop=self.stop,
                    what="the consumers to poll the last acknowledged records",
                )
                if self.deadline_s < math.inf:
                    limit_s = min(limit_s, _HUNG_CONSUMER_S)
                context.stop_clients("consumer", limit_s=limit_s)

    def _await_recovery(self, context: RunContext) -> tuple[int, ...]:
        """Wait for full ISRs and record the result for the isr-not-whole checker.

        Returns the node ids of the brokers whose unexpected exit ended the wait.
        """
        begin_ns = time.monotonic_ns()
        missing: Shortfall | None = None
        ended = BrokerExits(
            context.cluster, context.left_down, restart=context.parts.restart_broker
        )
        try:
            context.cluster.await_full_isr(
                context.topics,
                timeout_s=self.run.full_isr_within_s,
                without=context.left_down,
                is_vain=lambda: bool(self._is_overdue or self.cause) or ended.is_permanent(),
            )
        except WaitTimeout:
            if self._is_overdue or self.cause:
                # The cluster has not had its time to recover, so there is no result to record.
                self._has_recovered = False
                return ()
            missing = context.cluster.shortfall(context.topics, without=context.left_down)
        # The cluster may have recovered since the last poll.
        self._has_recovered = missing is None or missing.is_whole
        short = sorted(missing.partitions.items()) if missing else []
        recovery = RecoveryInfo(
            bound_s=self.run.full_isr_within_s,
            from_ns=begin_ns,
            to_ns=time.monotonic_ns(),
            left_down=frozenset(context.left_down),
            whole=self._has_recovered,
            answered=missing is None or missing.answered,
            unregistered=frozenset(missing.unregistered if missing else ()),
            partitions=tuple(
                UnrecoveredPartition(
                    topic=topic,
                    partition=number,
                    leader=state.leader,
                    isr=tuple(state.isr),
                    replicas=tuple(state.replicas),
                )
                for (topic, number), state in short
            ),
        )
        context.run_dir.update(recovery=recovery)
        if not self._has_recovered:
            after_s = (time.monotonic_ns() - begin_ns) / 1e9
            why = f": node {', '.join(map(str, ended.nodes))} has exited" if ended.nodes else ""
            context.progress.say(
                f"The cluster has not recovered {after_s:,.0f} s after healing{why}."
            )
        return () if self._has_recovered else ended.nodes

    def _final_reads(self, context: RunContext) -> None:
        with context.phase("final"):
            for reader in context.start_clients(self._readers(context)):
                limit_s = self._time_left_s(_READERS_S)
                if not reader.await_end(timeout_s=limit_s):
                    reader.kill_stuck()
                    context.note(
                        [f"Reader {reader.spec.process} did not end within {limit_s:.0f} s."]
                    )
            context.note_failures()

    def _readers(self, context: RunContext) -> list[ClientSpec]:
        """Return the final readers, configured with the log end offsets.

        Also records the cluster's actual partitions in run.json, since the plan may be wrong.
        """
        ends = {
            topic: {str(number): end for number, end in context.cluster.log_ends(topic).items()}
            for topic in context.topics
        }
        metadata = context.cluster.metadata()
        context.run_dir.update(
            partitions_at_end={
                topic: {
                    str(number): ends[topic].get(str(number))
                    for _, number in sorted(metadata.partitions(topic))
                }
                for topic in context.topics
            }
        )
        specs = []
        for spec in with_added_partitions(
            self.run.readers(), self._partition_counts(context.cluster)
        ):
            known = ends.get(str(spec.settings.get("topic")), {})
            specs.append(spec.with_settings(log_ends=known))
        return specs

    def _partition_counts(self, cluster: KafkaCluster) -> dict[str, int]:
        """Return the partition count of each topic, including the partitions that were added."""
        return {
            topic.name: max(topic.partitions, cluster.partition_count(topic.name))
            for topic in self.run.topics(self.seed)
        }

    def _write_metadata(self, run_dir: RunDir) -> None:
        contract = self.run.contract
        run_dir.update(
            schema=FOLDER_SCHEMA,
            run=run_dir.name,
            run_id=self._run_id,
            seed=self.seed,
            command=self.run.again(self.store / run_dir.name, self.seed),
            started_utc=datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ"),
            origin_ns=time.monotonic_ns(),
            clock=clock_name(),
            ended_ns=None,
            contract={**asdict(contract), "idempotence": contract.idempotent},
            **_cluster_fields(self.run.cluster),
            **self.run.described(),
            topics=[
                TopicInfo(
                    name=topic.name,
                    partitions=topic.partitions,
                    replication_factor=topic.replication_factor,
                    config=dict(topic.config),
                    record_bytes=topic.record_bytes,
                    keys=topic.keys,
                    delete_records_s=topic.delete_records_s,
                )
                for topic in self.run.topics(self.seed)
            ],
            phases=[],
            versions=_versions(),
            state="running",
            reasons=[],
        )

    def _dispose(self, cluster: KafkaCluster, phase: Phases) -> None:
        """Copy the brokers' files, then release the cluster even if copying fails."""
        with phase("stop"):
            try:
                cluster.save_processes()
                cluster.save_refusals()
                topics = self._partition_counts(cluster)
                cluster.copy_replicas(topics, limit_bytes=self._limit_bytes)
                cluster.save_logs()
                self._reasons += cluster.missing_evidence()
            except Exception as error:
                if is_disk_full(error):
                    raise
                # A failed copy must not prevent the verdict or the removal of the cluster.
                log.debug("could not copy the brokers' files", exc_info=True)
                self.progress.say(f"Some of the brokers' files could not be copied: {error}")
                if cluster.spec.backend.manages_pods:
                    # The verifier excuses the logs that a user's cluster lacks.
                    self._reasons.append("The evidence in the pods could not be copied.")
            finally:
                self._release(cluster)

    def _release(self, cluster: KafkaCluster) -> None:
        cluster.close_entrance()
        failed = bool(self._reasons) or not self._has_recovered or sys.exc_info()[0] is not None
        is_kept = self.keep_cluster == "always" or (self.keep_cluster == "failed" and failed)
        if is_kept and not (cluster.spec.backend.manages_pods or cluster.spec.is_prefixed):
            self.progress.say(
                f"The cluster is kept at {cluster.bootstrap}; `{clean_command(cluster.spec)}` "
                f"removes {'it' if cluster.spec.backend.owns_cluster else 'the topics'}."
            )
            return
        is_sound = not failed and self._is_reusable
        topics = [topic.name for topic in self.run.topics(self.seed)]
        self.pool.release(cluster, topics, is_sound=is_sound, say=self.progress.say)


def with_added_partitions(
    readers: Sequence[ClientSpec], counts: Mapping[str, int]
) -> list[ClientSpec]:
    """Return the readers, with the partitions that none of them reads given to the last one."""
    specs = list(readers)
    for topic, count in counts.items():
        places = [
            place
            for place, spec in enumerate(specs)
            if spec.settings.get("topic") == topic and "partitions" in spec.settings
        ]
        read = [number for place in places for number in specs[place].settings["partitions"]]
        if read and (added := range(max(read) + 1, count)):
            last = specs[places[-1]]
            partitions = [*last.settings["partitions"], *added]
            specs[places[-1]] = last.with_settings(partitions=partitions)
    return specs


def _seal(run_dir: RunDir) -> None:
    seal(run_dir.path)
    write_manifest(run_dir)


def _await_first_poll(
    monitor: Monitor, others: Sequence[Watcher], topics: Sequence[TopicSpec]
) -> None:
    """Wait for the initial state, which would be lost if a fault were injected first."""
    partitions = {(topic.name, number) for topic in topics for number in range(topic.partitions)}
    wait_until(
        lambda: (
            all(watcher.has_polled.is_set() for watcher in others)
            and (monitor.watcher.failure is not None or partitions <= monitor.states.keys())
        ),
        timeout_s=_STEADY_S,
        what="the initial leader and ISR of every partition",
    )


def _cluster_fields(spec: ClusterSpec) -> dict[str, Any]:
    cluster = {**asdict(spec), "config": dict(spec.config), "metadata": spec.mode}
    return {"kafka": spec.kafka, "cluster": cluster}


def _versions() -> dict[str, str]:
    names = ("kafka-chaos", "confluent-kafka", "docker", "testcontainers", "pyspark")
    versions = {name: metadata.version(name) for name in names}
    return {**versions, "python": sys.version.split()[0]}
