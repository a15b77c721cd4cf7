"""Keeps as many lanes running as the machine has room for, and verifies them in batches."""

import math
import secrets
import time
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, replace
from functools import partial
from itertools import cycle
from pathlib import Path
from random import Random
from typing import Any

from faults.broker_kill import BrokerKill
from faults.operations.burst import Burst
from faults.partition import Partition
from faults.scheduling.targets import AllBrokers, RandomBroker
from harness.cluster.pool import open_cluster, remove
from harness.core.deployment.needs import cluster_to_start, doctor_checks
from harness.core.errors import HealFailed, KafkaChaosError, NoSpace, UsageError
from harness.core.scenario import Scenario, Step
from harness.core.wait import pause, unreported_waits
from harness.core.workload_hooks import workload_hooks
from harness.host.cpu_room import CpuRoom
from harness.journals.run_dir import SCHEMA, RunDir
from harness.provision.agent_check import require_checks
from harness.provision.client_packages import ensure_client
from harness.provision.versions import reject_unknown_versions
from harness.run.lanes.host import LaneHost, hosting
from kafka_chaos.campaigns.lanes.design import Design, Designer
from kafka_chaos.campaigns.lanes.findings import Finding, Lane, Outcome, findings_of
from kafka_chaos.campaigns.lanes.summary import LaneSummary
from kafka_chaos.campaigns.lanes.verification import Executed, not_run, verify_lanes
from kafka_chaos.campaigns.search.summary import newly_shown_by
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.campaign import (
    EXECUTED,
    RESULTS,
    Session,
    open_folder,
    owning_folder,
    reopen,
)
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.planted import reject_planted
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from kafka_chaos.campaigns.shared.verification_queue import VerificationQueue
from kafka_chaos.configuration.configure import with_topic
from kafka_chaos.configuration.setting_text import write_flags

MOST_LANES, _FEWEST_LANES = 40, 4
_TICK_S, _REPORT_S = 0.5, 30.0
_LAST_START_S, _OVERTIME_S = 35.0, 30.0
"""The last lane starts this long before the budget ends, and its deadline is that long after."""
_BATCH, _BATCH_S, _BACKLOG = 40, 90.0, 120
"""A job verifies this many lanes, or those that have waited this long."""
_JOB_S = 40.0
"""After this long, a job gets the room of the lanes that end. It has a low priority."""
_LAST_JOB_S = 200.0
"""A job that starts this close to the end only takes CPU time from lanes: no trial can follow."""
_FAILED_STARTS = 12
_BURST = Step(at_s=0, fault=Burst(hits_connections=False), target=AllBrokers(), hold_s=6)
_ON_A_BROKER = [
    Step(at_s=0, fault=fault, target=RandomBroker(), hold_s=7)
    for fault in (Partition(), BrokerKill())
]


@dataclass(frozen=True, slots=True, kw_only=True)
class LaneSearch:
    """The options of a search with lanes. The others are as in `Search`."""

    designer: Designer
    workloads: Sequence[str]
    seed: int
    known: AcceptedFindings
    stop_at_first: bool
    stop_at: frozenset[str]
    most_lanes: int


def run_lanes(search: LaneSearch, session: Session) -> LaneSummary:
    """Run lanes until the search is over or the budget is spent.

    Raises:
        UsageError: nothing can be run or resumed, or the store is not writable.
        HealFailed: a fault may still be active, so the search was aborted.
    """
    begin_s, say = time.monotonic(), session.progress.say
    episodes, first = _episodes(search)
    reject_unknown_versions(first.cluster, first.client, say=say)
    asked = {
        "schema": SCHEMA,
        "seed": search.seed,
        "kafka": first.cluster.kafka,
        "lanes": True,
        "default_kafka": session.default_kafka,
        "shard": session.shard.setting,
        "flags": write_flags(search.designer.given),
    }
    folder = open_folder(session, f"*-search-{search.seed}{session.shard.suffix}", asked)
    with owning_folder(folder), closing(_Lanes(search, session, folder, begin_s)) as lanes:
        with ExitStack() as stack:
            session.progress.phase("start")
            if first.client:
                ensure_client(first.client, say=say)
            if first.cluster.backend.engine == "docker":
                require_checks(doctor_checks(first), say=say)
            spec = cluster_to_start(first).behind_gateway()
            cluster = open_cluster(spec, run=folder.name, folder=folder, say=say)
            if session.keep_cluster != "always" or spec.backend.manages_pods:
                stack.callback(remove, cluster, say)
            stack.callback(cluster.save_logs)
            host = stack.enter_context(
                hosting(
                    cluster,
                    folder,
                    episodes,
                    seed=search.seed,
                    stop=session.stop,
                    say=say,
                )
            )
            host.real.end_s = lanes.end_s
            session.progress.phase("lanes")
            with unreported_waits():
                lanes.run(host)
        session.progress.phase("verify")
        lanes.verify(leave=0)
        if isinstance(host.failure, KafkaChaosError) and not isinstance(host.failure, HealFailed):
            say(f"The search ends early. {host.failure}")
        elif host.failure:
            raise host.failure
        is_complete = not (host.failure or session.stop.is_set())
        summary = lanes.summarize(CampaignState.ENDED if is_complete else CampaignState.STOPPED)
    say(f"search summary: {folder}")
    return summary


def _episodes(search: LaneSearch) -> tuple[Iterator[Sequence[Step]], Scenario]:
    """Return the real faults that the cluster supports, and a scenario that has them all."""
    design = Design(workload=search.workloads[0], choices={}, steps=())
    for step in (_BURST, *_ON_A_BROKER):
        with suppress(UsageError):
            search.designer.scenario(wider := replace(design, steps=(*design.steps, step)))
            design = wider
    bursts = [_BURST] * (_BURST in design.steps)
    episodes = [[*bursts, step] for step in _ON_A_BROKER if step in design.steps]
    return cycle(episodes or [bursts]), search.designer.scenario(design)


class _Lanes:
    """A lane waits, runs, waits for its batch, is verified, and then has an outcome."""

    def __init__(self, search: LaneSearch, session: Session, folder: Path, begin_s: float) -> None:
        self._search, self._session, self._folder, self._begin_s = search, session, folder, begin_s
        self.end_s = begin_s + (session.budget_s or math.inf)
        with ExitStack() as stack:
            documents, self._journal = reopen(folder / RESULTS)
            stack.callback(self._journal.close)
            executed, self._executed_journal = reopen(folder / EXECUTED)
            stack.callback(self._executed_journal.close)
            self._outcomes = [Outcome(ScenarioResult.read(each)) for each in documents]
            lanes = [Lane.read(each["settings"]) for each in (*documents, *executed)]
            stored = (search.designer.settings(lane.design) for lane in lanes)
            reject_planted(folder, stored, search.designer.given)
            self._journals = stack.pop_all()
        self._earlier = frozenset(each.result.run for each in self._outcomes)
        self._number = max((lane.number for lane in lanes), default=0)
        self._least_number = self._number + len(search.workloads)
        """Each workload gets a lane, however short the budget is."""
        self._waiting = deque[Lane]()
        self._running: dict[Future[Executed | ScenarioResult], Lane] = {}
        self._unverified: list[Executed] = []
        self._open: list[Lane] = []
        """The lanes that are planned or have started, and have no outcome yet."""
        self._queue = VerificationQueue[Sequence[Executed], list[ScenarioResult]](session.master)
        self._job_began_s = 0.0
        self._findings: list[Finding] = []
        self._most_at_once, self._token = 0, secrets.token_hex(2)
        self._resume(executed)

    def _resume(self, executed: Sequence[Mapping[str, Any]]) -> None:
        """Queue the lanes that have no verdict, and plan those that need another attempt."""
        store = self._folder.parent
        latest = {each.lane.number: each for each in self._outcomes if not each.lane.again}
        for line in executed:
            path, lane = store / line["run"], Lane.read(line["settings"])
            if line["run"] not in self._earlier and path.is_dir():
                scenario = self._search.designer.scenario(lane.design)
                ended = Executed.of(lane, scenario, RunDir.open(path), line["seconds"], store)
                self._unverified.append(ended)
                self._open.append(lane)
                latest.pop(0 if lane.again else lane.number, None)
        attempts = (each.next_attempt(self._search.known) for each in latest.values())
        self._plan([lane for lane in attempts if lane])
        self._plan_trials()

    def run(self, host: LaneHost) -> None:
        room, reported_s = CpuRoom(), time.monotonic()
        with ThreadPoolExecutor(self._search.most_lanes, "lane") as threads:
            try:
                while self._may_start(host) or self._running:
                    is_starved = self._queue and time.monotonic() > self._job_began_s + _JOB_S
                    has_room = room.sample() and not is_starved
                    has_room |= len(self._running) < _FEWEST_LANES
                    if has_room and self._may_start(host) and (lane := self._next(host)):
                        self._running[threads.submit(self._execute, host, lane)] = lane
                        room.take()
                    self._most_at_once = max(self._most_at_once, len(self._running))
                    self._collect()
                    self.verify(leave=1)
                    if self._is_over():
                        host.stop.set()
                    if time.monotonic() > reported_s + _REPORT_S:
                        reported_s = time.monotonic()
                        self._report()
                    pause(_TICK_S)
            finally:
                host.stop.set()

    def _may_start(self, host: LaneHost) -> bool:
        has_time = time.monotonic() < self.end_s - _LAST_START_S
        return (has_time or self._number < self._least_number) and not host.stop.is_set()

    def _is_over(self) -> bool:
        search, results = self._search, [each.result for each in self._outcomes]
        if len(results) >= _FAILED_STARTS and not any(
            each.run for each in results[-_FAILED_STARTS:]
        ):
            return True
        new = [each for each in self._findings if not each.is_known]
        if search.stop_at_first:
            return any(each.trials and not self._is_tried(each) for each in new)
        return any(search.stop_at & newly_shown_by(each, search.known) for each in results)

    def _next(self, host: LaneHost) -> Lane | None:
        """Return the lane to start now, if any. Trials get at most half of the room."""
        gate, search = host.real.gate, self._search
        backlog = len(self._open) - len(self._waiting) - len(self._running)
        if len(self._running) >= search.most_lanes or backlog > _BACKLOG:
            return None
        trials = sum(bool(lane.again) for lane in self._running.values())
        for lane in self._waiting if 2 * trials <= len(self._running) else ():
            if gate.admits(stays=lane.real == "none"):
                self._waiting.remove(lane)
                return lane
        if not gate.admits(stays=False):
            return None
        self._number += 1
        random = Random(f"{search.seed}{self._session.shard.suffix}/{self._number}")  # noqa: S311 (seeded)
        design = search.designer.draw(
            random, search.workloads[self._number % len(search.workloads)]
        )
        seed = self._session.shard.next_seed(random)
        self._open.append(Lane(number=self._number, seed=seed, design=design))
        return self._open[-1]

    def _execute(self, host: LaneHost, lane: Lane) -> Executed | ScenarioResult:
        scenario, began_s = self._search.designer.scenario(lane.design), time.monotonic()
        name = f"{lane.number}-{lane.again}" + "-retry" * lane.is_retry
        topic = f"{workload_hooks(scenario.workload).topic}-{self._token}-{name}"
        try:
            run_dir = host.execute(
                with_topic(scenario, topic),
                lane.seed,
                self._folder / "lanes",
                real=lane.real,
                deadline_s=max(self.end_s, began_s + _LAST_START_S) + _OVERTIME_S,
            )
        except (NoSpace, HealFailed):
            raise
        except KafkaChaosError as error:
            return not_run(lane, scenario, error, is_stopped=host.stop.is_set())
        return Executed.of(lane, scenario, run_dir, time.monotonic() - began_s, self._folder.parent)

    def _collect(self) -> None:
        for future in [each for each in self._running if each.done()]:
            del self._running[future]
            if isinstance(ended := future.result(), Executed):
                self._executed_journal.append(ended.document(), sync=True)
                self._unverified.append(ended)
            else:
                self._record([ended])

    def verify(self, *, leave: int) -> None:
        """Record the verdicts that exist, and start the next job. With `leave` 0, await all."""
        self._take_verdicts(leave)
        waited_s = time.monotonic() - min((e.ended_s for e in self._unverified), default=math.inf)
        has_trials = any(lane.again for lane in self._running.values())
        is_urgent = any(each.is_suspect for each in self._unverified) and not has_trials
        is_due = len(self._unverified) >= _BATCH or waited_s > _BATCH_S or is_urgent
        may_stop = self._search.stop_at or self._search.stop_at_first
        is_due &= bool(may_stop) or time.monotonic() < self.end_s - _LAST_JOB_S
        if self._unverified and (is_due or not leave) and not self._queue:
            batch, self._unverified, self._job_began_s = self._unverified, [], time.monotonic()
            self._queue.add_task(batch, partial(verify_lanes, batch, self._session.master))
            self._take_verdicts(leave)

    def _take_verdicts(self, leave: int) -> None:
        for batch, results in self._queue.finished(leave=leave):
            if isinstance(results, KafkaChaosError):
                self._record([each.unverified(results) for each in batch])
            else:
                self._record(results)

    def _record(self, results: Sequence[ScenarioResult]) -> None:
        known, listed = self._search.known, {each.name for each in self._findings}
        for outcome in map(Outcome, results):
            lane = outcome.lane
            self._outcomes.append(outcome)
            self._journal.append(outcome.result.document())
            self._open = [each for each in self._open if _key(each) != _key(lane)]
            # A lane that could not be executed twice waits for a resume.
            if not lane.is_retry and (attempt := outcome.next_attempt(known)):
                self._plan([attempt])
        self._plan_trials()
        for finding in (each for each in self._findings if each.name not in listed):
            self._session.progress.say(f"lane {finding.lanes[0].lane.number}: {finding.name}")
        self.summarize(CampaignState.RUNNING)

    def _plan_trials(self) -> None:
        self._findings = findings_of(self._outcomes, self._search.known)
        # With --stop-at, no time is spent on other findings.
        for finding in () if self._search.stop_at else self._findings:
            if not (self._is_tried(finding) or finding.lanes[0].lane.again):
                fitted = self._search.designer.fitted
                self._plan([replace(t, design=fitted(t.design)) for t in finding.next_trials()])

    def _is_tried(self, finding: Finding) -> bool:
        return any(
            lane.again and lane.number == finding.lanes[0].lane.number for lane in self._open
        )

    def _plan(self, lanes: Sequence[Lane]) -> None:
        self._waiting += lanes
        self._open += lanes

    def _report(self) -> None:
        count = len(self._findings)
        self._session.progress.say(
            f"{len(self._running)} lanes running · {len(self._outcomes):,} verified · "
            f"{count} finding{'s' * (count != 1)}"
        )

    def summarize(self, state: CampaignState) -> LaneSummary:
        results = [each.result for each in self._outcomes]
        summary = LaneSummary(
            seed=self._search.seed,
            kafka=next((r.kafka for r in results), ""),
            results=results,
            elapsed_s=time.monotonic() - self._begin_s,
            earlier=self._earlier,
            state=state,
            known=self._search.known,
            store=self._session.store,
            findings=self._findings,
            most_at_once=self._most_at_once,
        )
        summary.write(self._folder)
        return summary

    def close(self) -> None:
        self._queue.close()
        self._journals.close()


def _key(lane: Lane) -> tuple[int, int, bool]:
    return lane.number, lane.again, lane.is_retry
