"""Finds the clients that make no progress on a healthy cluster, and kills them."""

import math
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import get_args

from harness.core.errors import KafkaChaosError
from harness.core.fault import Fault
from harness.core.fault_hooks import fault_hooks
from harness.core.support.grouping import by_key
from harness.core.wait import occurs
from harness.history.work import ClientWork
from harness.journals.clients import STUCK_CLIENTS, Outage, StuckClient, TaskKind
from harness.journals.internal_topics import INTERNAL_TOPICS
from harness.processes.stacks import cpu_waits_ns
from harness.run.client_process import ClientProcess
from harness.run.client_tasks import ClientSample, ClientTasks, Task
from harness.run.context import RunContext
from harness.run.injector import Injector
from harness.run.watcher import Watcher

_EVERY_S = 0.5
_MAX_STEP_S = 2.0
"""A longer time between two samples counts as this, because nothing is known about it."""
_REPORT_S = 1.5
"""A client's counters can be this old."""
_SUSPECT_S = 3.0
"""The cluster's health is queried only while a task has made no progress for this long."""
_SUPPLY_SHARE = 1 / 3
"""A client has work only if it got new work within this share of its limit."""
_SIGHTINGS, _SIGHTINGS_S = 3, 10.0
"""After the last heal, the logs' ends must be sampled this often, within this time."""
_END_LIMITS = 1.75
"""The longest wait for progress, in limits. The cluster may become healthy late."""
_DUMPS_AT_ONCE = 4


@dataclass(slots=True, kw_only=True)
class Standstill:
    """A task since its last progress, at `since_s`.

    `waited_s` is the time in which it had work, since the cluster was last disturbed.
    """

    task: Task
    work: ClientWork
    since_s: float
    supplied_s: float | None = None
    waited_s: float = 0.0

    def has_work(self, now_s: float) -> bool:
        if self.task.supply is None:
            return True
        limit_s = _SUPPLY_SHARE * self.work.limit_s
        return self.supplied_s is not None and now_s - self.supplied_s <= limit_s


class Standstills:
    """Measures for how long each task has made no progress."""

    def __init__(self) -> None:
        self.all: list[Standstill] = []
        self.sampled_s = 0.0

    def update(
        self,
        tasks: Iterable[Task],
        work: Mapping[int, ClientWork],
        now_s: float,
        is_healthy: Callable[[ClientWork], bool],
    ) -> None:
        known = {(s.task.process, s.task.kind, s.task.partition): s for s in self.all}
        current, step_s = [], min(now_s - self.sampled_s, _MAX_STEP_S)
        for task in tasks:
            still = known.get((task.process, task.kind, task.partition))
            if still is None or still.task.done != task.done:
                supplied_s = now_s if still is None else None
                still = Standstill(
                    task=task, work=work[task.process], since_s=now_s, supplied_s=supplied_s
                )
            elif still.task.supply != task.supply:
                still.task, still.supplied_s = task, now_s
            if now_s - still.since_s >= _SUSPECT_S and still.has_work(now_s):
                still.waited_s = still.waited_s + step_s if is_healthy(still.work) else 0.0
            else:
                still.waited_s = 0.0
            current.append(still)
        self.all, self.sampled_s = current, now_s

    def beyond(self, share: float) -> dict[int, list[Standstill]]:
        """Return, by process, the tasks that have waited for this share of their limits."""
        late = (still for still in self.all if still.waited_s >= share * still.work.limit_s)
        return by_key(late, lambda still: still.task.process)


class ProgressWatch:
    """Writes stuck-clients.jsonl.

    `faults` and `moves` return when the last fault or membership change ended, in ns on the
    monotonic clock, or the current time during one. `outage` returns the fault beside which the
    clients must work.
    """

    def __init__(self, context: RunContext) -> None:
        self.faults: Callable[[], int] = lambda: 0
        self.moves: Callable[[], int] = lambda: 0
        self.outage: Callable[[], Fault | None] = lambda: None
        self._context = context
        self._tasks = {topic: ClientTasks() for topic in context.topics}
        self._standstills = Standstills()
        self._cpu_waits: dict[int, tuple[float, Mapping[int, int]]] = {}
        self._sightings = 0
        self._first_sighting_s = 0.0
        self._reported: set[int] = set()
        self._killing = ThreadPoolExecutor(_DUMPS_AT_ONCE, thread_name_prefix="stacks")
        self.watcher = Watcher("progress watch", self.poll, every_s=_EVERY_S)

    def start(self, injector: Injector) -> None:
        neighbours = self._context.neighbours
        self.faults = lambda: max(injector.disturbed_ns(), neighbours.disturbed_ns())
        self.outage = lambda: injector.outage
        injector.await_work = partial(self.await_pause, math.inf)
        # An empty file shows that the clients were watched.
        STUCK_CLIENTS.append(self._context.run_dir.path, [])
        self.watcher.start()

    def poll(self) -> None:
        now_s, previous_ns = time.monotonic(), self._standstills.sampled_s * 1e9
        clients = {
            client.spec.process: client
            for client in tuple(self._context.clients)
            if client.is_running and not client.was_asked_to_stop and "work" in client.counts
            if client.spec.process not in self._reported
        }
        samples = [_sample(client) for client in clients.values()]
        is_quiet = self.faults() < previous_ns
        tasks, has_leaders = [], True
        for topic, own in by_key(samples, lambda sample: sample.topic).items():
            ends = self._context.cluster.stable_ends(topic) if is_quiet else {}
            has_leaders &= bool(ends)
            tasks += self._tasks.setdefault(topic, ClientTasks()).update(own, ends)
        if (outage := self.outage()) and (
            offline := fault_hooks(outage).offline_partition
        ) is not None:
            producers = {sample.process for sample in samples if sample.is_producer}
            tasks = [t for t in tasks if t.process not in producers and t.partition != offline]
        self._sightings = self._sightings + 1 if has_leaders else 0
        if has_leaders and self._first_sighting_s < self.faults() / 1e9:
            self._first_sighting_s = now_s
        is_suspect = any(now_s - still.since_s >= _SUSPECT_S for still in self._standstills.all)
        is_healthy = is_suspect and has_leaders and self._has_full_isr()
        # A fault may have begun during the requests.
        is_healthy &= self.faults() < previous_ns
        is_settled = self.moves() < previous_ns
        self._standstills.update(
            tasks,
            {sample.process: sample.work for sample in samples},
            now_s,
            lambda work: is_healthy and (is_settled or not work.group),
        )
        suspects = self._standstills.beyond(0.1)
        self._context.neighbours.note(self, samples, is_suspect=bool(suspects))
        self._cpu_waits = {
            process: self._cpu_waits.get(process) or (now_s, cpu_waits_ns(clients[process].pid))
            for process in suspects
        }
        for process, late in self._standstills.beyond(1.0).items():
            self._report(clients[process], late)

    def await_pause(self, limit_s: float) -> None:
        """Delay a fault, which might end a hang, until each client has done work or is stuck."""
        healed_ns = self.faults()
        self._await_work(
            max(healed_ns / 1e9, time.monotonic() - 2 * _REPORT_S),
            limit_s,
            unless=lambda: self.faults() != healed_ns,
            what="every client to make progress before the next fault",
        )

    def await_progress(self) -> None:
        """After the last heal, wait until each client has done work or is stuck, and then stop."""
        began_s = time.monotonic()

        def is_futile() -> bool:
            is_late = time.monotonic() > began_s + self._context.wait_limit_s
            return is_late and not any(still.waited_s for still in self._standstills.all)

        idle = self._await_work(
            max(self.faults() / 1e9, began_s - 2 * _REPORT_S),
            math.inf,
            unless=is_futile,
            what="every client to make progress after the last healing",
        )
        self.watcher.stop()
        late = self._standstills.beyond(0.5)
        for client in self._context.clients:
            if client.spec.process in late and client.spec.process not in self._reported:
                self._report(client, late[client.spec.process])
        if (unknown := idle - self._reported) and not self._context.stop.is_set():
            self._context.note(
                [
                    f"Client {min(unknown)} made no progress after the last "
                    "healing, and the cluster "
                    "was not healthy for long enough to tell whether the client is stuck."
                ]
            )
        self.close()

    def _await_work(
        self, since_s: float, limit_s: float, *, unless: Callable[[], bool], what: str
    ) -> set[int]:
        """Return the clients that still have work, and have done none of it since a time."""
        began_s = time.monotonic()

        def idle() -> set[int]:
            # The records of a fault's time become tasks only once the leaders respond again.
            after_s = max(since_s, self._first_sighting_s) + _REPORT_S
            return {
                still.task.process
                for still in self._standstills.all
                if still.since_s < after_s - 2 * still.work.pause_s
                and still.has_work(self._standstills.sampled_s)
            }

        def is_decided() -> bool:
            waits_s = 0 if self._sightings >= _SIGHTINGS else _SIGHTINGS_S
            return self._standstills.sampled_s >= began_s + waits_s and not idle()

        longest_s = max((still.work.limit_s for still in self._standstills.all), default=0.0)
        occurs(
            lambda: unless() or is_decided(),
            timeout_s=min(_END_LIMITS * longest_s, limit_s),
            stop=self._context.stop,
            what=what,
        )
        return idle()

    def close(self) -> None:
        """Stop watching, and wait until the stuck clients have been killed."""
        self.watcher.stop()
        self._context.neighbours.forget(self)
        self._killing.shutdown()
        self._context.note([self.watcher.failure] if self.watcher.failure else [])

    def _has_full_isr(self) -> bool:
        with suppress(KafkaChaosError):
            return self._context.cluster.has_full_isr([*self._context.topics, *INTERNAL_TOPICS])
        return False

    def _report(self, client: ClientProcess, late: Sequence[Standstill]) -> None:
        process, run = client.spec.process, self._context.run_dir.path
        # The tasks of a hung client expire a few samples apart.
        own = self._standstills.beyond(0.5)[process]
        kind = min((still.task.kind for still in own), key=get_args(TaskKind).index)
        worst = max(late, key=lambda still: still.waited_s)
        partitions = {still.task.partition for still in own if still.task.kind == kind}
        stuck = StuckClient(
            time_ns=time.monotonic_ns(),
            process=process,
            topic=_sample(client).topic,
            task=kind,
            partitions=() if None in partitions else tuple(sorted(p or 0 for p in partitions)),
            since_ns=round(worst.since_s * 1e9),
            waited_s=round(worst.waited_s, 1),
            limit_s=worst.work.limit_s,
            cpu_wait_share=self._cpu_wait_share(client),
            stacks=str(client.stacks_file.relative_to(run)),
            beside=_beside(self.outage()),
            peers_share=self._context.neighbours.working_share(self, worst.waited_s / 2),
        )
        STUCK_CLIENTS.append(run, [stuck])
        self._reported.add(process)
        self._context.progress.say(
            f"Client {process} has made no progress ({kind}) for {stuck.waited_s:.0f} s on a "
            f"healthy cluster, and is killed. Its stacks are in {stuck.stacks}."
        )
        self._killing.submit(client.kill_stuck)

    def _cpu_wait_share(self, client: ClientProcess) -> float:
        from_s, before = self._cpu_waits[client.spec.process]
        waits_ns = (ns - before.get(id_, 0) for id_, ns in cpu_waits_ns(client.pid).items())
        return round(max(waits_ns, default=0) / 1e9 / max(time.monotonic() - from_s, _EVERY_S), 2)


def _beside(outage: Fault | None) -> Outage | None:
    if outage is None:
        return None
    return "broker-down" if fault_hooks(outage).offline_partition is None else "partition-offline"


def _sample(client: ClientProcess) -> ClientSample:
    counts = client.counts
    return ClientSample(
        process=client.spec.process,
        is_producer=client.spec.role == "producer",
        counts=counts,
        topic=str(client.spec.settings.get("topic", "")),
        work=ClientWork(**counts["work"]),
    )
