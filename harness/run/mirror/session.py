"""Starts the target, MirrorMaker and the source's added load, and waits for the mirror."""

import math
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from random import Random
from typing import Literal

from harness.cluster.kafka_cluster import KafkaCluster
from harness.cluster.pool import open_cluster, remove
from harness.core.cluster import TopicSpec
from harness.core.deployment.spec import ClusterSpec
from harness.core.errors import UsageError, WaitTimeout
from harness.core.mirror import MirrorSpec
from harness.core.wait import occurs
from harness.journals.mirror import MIRROR_EVENTS, MirrorStuck, TaskFailed
from harness.run.app.readiness import log_tail
from harness.run.context import RunContext
from harness.run.mirror.due_offsets import DueOffsets
from harness.run.mirror.follower import Follower
from harness.run.mirror.formats import now_ms
from harness.run.mirror.groups import AHEAD, CURRENT, IDLE, LAGGING, Groups, Place
from harness.run.mirror.shapes import (
    COMPACTED,
    DELETED,
    FEW,
    MANY,
    QUIET,
    SPARE_RECORDS,
    TRANSACTIONS,
    Shapes,
    ShapeWriter,
)
from harness.run.mirror.worker import Worker
from harness.run.watcher import Watcher

_START_S, _STUCK_S = 240.0, 120.0
_ROUNDS = 3
"""After this many further checkpoints of one group, the task has seen what came before them."""
_TARGET_CONFIG = (("log.retention.check.interval.ms", "1000"),)
"""What a topic's settings permit to delete is then gone before the run ends."""


class MirrorSession:
    """`scope` removes what it starts.

    Attributes:
        busy: the topics that keep getting records, and `due` those that have been copied in full.
        load: the watchers that write to the source.
    """

    def __init__(
        self, spec: MirrorSpec, main: TopicSpec, context: RunContext, scope: ExitStack
    ) -> None:
        self.spec, self._context, self._scope = spec, context, scope
        self.source, say = context.cluster, context.progress.say
        self.busy, self.due = (main.name, TRANSACTIONS), set[str]()
        self.topics = *self.busy, QUIET, COMPACTED
        self._random = Random(f"{context.seed}/mirror")  # noqa: S311 (seeded)
        self._shapes, folder = Shapes.draw(self._random), context.run_dir.path / "mirror"
        (folder / "target").mkdir(parents=True)
        self.record = scope.enter_context(closing(MIRROR_EVENTS.open(context.run_dir.path))).append
        own = ClusterSpec(
            kafka=self.source.spec.unpatched_kafka, brokers=spec.brokers, config=_TARGET_CONFIG
        )
        run = f"{context.run_dir.name}-target"
        self.target: KafkaCluster = open_cluster(own, run=run, folder=folder / "target", say=say)
        scope.callback(remove, self.target, say)
        scope.callback(self.target.save_logs)
        self.writer = ShapeWriter(self.source, main, self._shapes, Random(self._random.random()))  # noqa: S311 (seeded)
        lag_s = self._random.uniform(10, 40)
        self.groups = scope.enter_context(closing(Groups(self.source, self.busy, lag_s)))
        self.follower = scope.enter_context(closing(Follower(self.target, self.topics, self.busy)))
        self.worker = Worker(
            spec, {"source": self.source, "target": self.target}, folder, self.record, scope, say
        )
        self.load = [
            Watcher("writer of transactions", self.writer.transact, every_s=0.2),
            Watcher("commits of the groups", self.groups.follow, every_s=0.5),
        ]
        self._is_stuck = False
        self._due_offsets = DueOffsets(self.source, self.topics, self.groups, self.record)

    def start(self) -> None:
        """Raise UsageError if MirrorMaker does not begin to work."""
        self.writer.write_early()
        if not self.spec.refreshes_topics:
            self.writer.write_compacted()
        self.groups.join_once()
        # A group that appears later would restart the task, which may then forget earlier syncs.
        self.groups.commit(IDLE, {(QUIET, FEW): 0})
        self.groups.follow()
        self.worker.start(self.topics)
        for watcher in (
            *self.load,
            Watcher("watch of the target", self.follower.poll, every_s=0.2),
        ):
            watcher.start()
            self._scope.callback(self._stop, watcher)
        exits, stop = self.worker.instances.unexpected_exits, self._context.stop

        def is_working() -> bool:
            return bool(self._rounds() if self.spec.writes_checkpoints else self.follower.newest_ms)

        occurs(
            lambda: is_working() or exits or self.worker.task_failure(),
            timeout_s=_START_S,
            interval_s=0.5,
            stop=stop,
            what=f"MirrorMaker's first {'checkpoint' if self.spec.writes_checkpoints else 'copy'}",
        )
        if not (is_working() or stop.is_set()):
            what = "checkpoint" if self.follower.newest_ms else "record"
            message = f"MirrorMaker {self.spec.release} wrote no {what}, so no fault was injected."
            raise UsageError("\n".join([message, *log_tail(self.worker.log)]))

    def baseline(self) -> None:
        """Without a fault, write the quiet topics, and let the groups commit in them."""
        shapes, random = self._shapes, self._random
        starts, passed = self.worker.task_starts("Checkpoint"), self.groups.latest(AHEAD)
        if self.spec.refreshes_topics:
            self.writer.write_compacted()
        self._await_copies(COMPACTED, {0: shapes.compacted})
        self._await_started_tasks()
        self.writer.write_late()
        kept = shapes.ends | {DELETED: shapes.ends[DELETED] - shapes.deleted}
        self._await_copies(QUIET, kept)
        if not self.spec.writes_checkpoints:
            return
        self.await_checkpoints()
        ends = {(QUIET, n): end for n, end in shapes.ends.items() if n != shapes.spare}
        for group in (AHEAD, CURRENT):
            self.groups.commit(group, ends | {(COMPACTED, 0): shapes.compacted})
        firsts = {(QUIET, DELETED): shapes.deleted}
        self.groups.commit(
            LAGGING, {p: max(random.randint(0, end), firsts.get(p, 0)) for p, end in ends.items()}
        )
        # In old releases, a task that starts keeps only the latest sync of a partition.
        if self.worker.task_starts("Checkpoint") == starts:
            many = {(QUIET, MANY): random.randint(1, shapes.ends[MANY] // 2)}
            self.groups.commit(
                IDLE, many | {p: n for p, n in passed.items() if p[0] == TRANSACTIONS}
            )
        self._due_offsets.record_group(IDLE, lambda: self.await_checkpoints(2 * _ROUNDS))

    def require_checkpoints(self) -> None:
        """After the faults, wait until every offset is due, or raise WaitTimeout."""
        due = self._due_offsets
        if not self.spec.writes_checkpoints:
            return
        if self.worker.task_starts() != due.task_starts:
            self.await_copying()
        due.catch_up(self.busy)
        self.groups.commit(IDLE, {(QUIET, self._shapes.spare): SPARE_RECORDS // 2})
        due.record_all(
            lambda: (
                self.await_checkpoints(2 * _ROUNDS) and self.worker.task_starts() == due.task_starts
            )
        )

    def await_copying(self, limit_s: float = math.inf) -> None:
        """Wait for checkpoints, and for copies of later records, or raise WaitTimeout."""
        since_ms, newest_ms = now_ms(), self.follower.newest_ms
        before = self._source_ends()

        def lagging() -> list[Place]:
            return [place for place in before if newest_ms.get(place, 0) < since_ms]

        def owed() -> str:
            ends = self._source_ends()
            grown = {place for place, end in ends.items() if end > before.get(place, end)}
            return next((place[0] for place in lagging() if place in grown), "")

        has_copied = self._await(
            "records",
            lambda: not lagging(),
            lambda: [newest_ms.get(p) for p in lagging()],
            owed,
            limit_s,
        )
        if not (has_copied and self._await_started_tasks(limit_s)):
            raise WaitTimeout("MirrorMaker had not resumed its work.")

    def await_checkpoints(self, rounds: int = _ROUNDS, limit_s: float = math.inf) -> bool:
        """Each transaction causes an offset sync, so each round has one for the group AHEAD."""
        if not self.spec.writes_checkpoints:
            return True
        due, place = self._rounds() + rounds, (TRANSACTIONS, 0)
        offset = self.groups.latest(AHEAD).get(place, 0)
        return self._await(
            "checkpoints",
            lambda: self._rounds() >= due,
            self._rounds,
            lambda: TRANSACTIONS * (self.groups.latest(AHEAD).get(place, 0) > offset),
            limit_s,
        )

    def _await_started_tasks(self, limit_s: float = math.inf) -> bool:
        starts = self.worker.task_starts()
        if is_working := self.await_checkpoints(limit_s=limit_s):
            self._due_offsets.note_starts(starts)
        return is_working

    def _await_copies(self, topic: str, counts: dict[int, int]) -> None:
        def ends() -> dict[int, int]:
            name = self.follower.remote.get(topic)
            return self.target.stable_ends(name) if name else {}

        def has_all() -> bool:
            known = ends()
            return all(known.get(number, -1) >= count for number, count in counts.items())

        if self._await("records", has_all, ends, lambda: topic):
            self.due.add(topic)

    def _await(
        self,
        lacking: Literal["records", "checkpoints"],
        is_done: Callable[[], bool],
        progress: Callable[[], object],
        owed: Callable[[], str],
        limit_s: float = math.inf,
    ) -> bool:
        """Wait for as long as `progress` changes. `owed` names a topic with work that is left."""
        state, since_s, context = progress(), time.monotonic(), self._context
        failures = 0

        def is_over() -> bool:
            nonlocal state, since_s, failures
            context.report_counts()
            if error := not self._is_stuck and self.worker.task_failure():
                context.progress.say(f"A task of MirrorMaker has failed: {error}")
                self.record(TaskFailed(time_ns=time.monotonic_ns(), error=error))
                failures += 1
                if failures > 1 and not self.spec.restarts_tasks:
                    # The violation is recorded, and another restart would not help either.
                    self._is_stuck = True
                    return True
                self.worker.instances.restart()
                occurs(lambda: not self.worker.task_failure(), timeout_s=_STUCK_S, what="its start")
            if (latest := progress()) != state or not (
                error or self.source.has_full_isr(self.busy)
            ):
                state, since_s = latest, time.monotonic()
            return is_done() or time.monotonic() > since_s + _STUCK_S

        limit_s = 0 if self._is_stuck else min(limit_s, 5 * _STUCK_S)
        what = f"MirrorMaker to write {lacking}"
        has_ended = occurs(is_over, timeout_s=limit_s, interval_s=0.5, stop=context.stop, what=what)
        if has_ended and not (is_done() or self._is_stuck) and (topic := owed()):
            self._is_stuck, still_s = True, round(time.monotonic() - since_s, 1)
            self.record(
                MirrorStuck(
                    time_ns=time.monotonic_ns(), lacking=lacking, topic=topic, still_s=still_s
                )
            )
        return is_done()

    def _rounds(self) -> int:
        return self.follower.checkpoints[AHEAD, self.follower.remote.get(TRANSACTIONS, ""), 0]

    def _source_ends(self) -> dict[Place, int]:
        return {(t, n): end for t in self.busy for n, end in self.source.stable_ends(t).items()}

    def _stop(self, watcher: Watcher) -> None:
        watcher.stop()
        self._context.note([watcher.failure] if watcher.failure else [])
