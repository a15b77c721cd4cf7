"""A user's programs during one run: what they share, and how the run follows the whole path."""

import threading
import time
from collections.abc import Collection, Sequence
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime
from itertools import product
from pathlib import Path

from harness.app_records.finder import IdFinder
from harness.cluster.protocol.admin import Admin
from harness.core.app.formats import AppSetup
from harness.core.app.model import DUMP, FEED, AppSpec
from harness.core.wait import StopOf
from harness.journals.app import APP_EVENTS, AppEvent, AppPending, AppProgress
from harness.run.app import preparation
from harness.run.app.by_ids import ByIds
from harness.run.app.by_queries import ByQueries
from harness.run.app.catch_up import CatchUp
from harness.run.app.commits import MAX_GROUPS
from harness.run.app.expiry import InputExpiry
from harness.run.app.input_gaps import permits_transactions
from harness.run.app.inputs import Inputs
from harness.run.app.ledger import Ledger
from harness.run.app.matching import Matching
from harness.run.app.named_topics import NamedTopics
from harness.run.app.other_topics import OtherTopics
from harness.run.app.own_clients import OwnClients
from harness.run.app.partitioning import check_partitioner
from harness.run.app.path_recovery import PathRecovery
from harness.run.app.progress import ProgressLedger
from harness.run.app.results import ResultWatch
from harness.run.app.session import AppSession, Shared
from harness.run.app.surroundings import Surroundings
from harness.run.app.throttle import Throttle
from harness.run.context import RunContext
from harness.run.parts import Closing
from harness.run.watcher import Watcher

_POLL_S = 0.25
_OVERRUN, _OVERRUN_S = 20, 36_000.0
"""Each fault waits for the program, so the proxy must stay for far longer than the plan."""


class Pipeline:
    """It connects the parts, and decides nothing. The program of --app is its only stage.

    Attributes:
        ledger: follows the run's inputs to the last outputs.
        shared: what its stages get from it.
    """

    def __init__(
        self, spec: AppSpec, setup: AppSetup, context: RunContext, duration_s: float, lane: int = 0
    ) -> None:
        self.spec, self._context = spec, context
        self.stop: threading.Event = StopOf(context.stop)
        folder, access = context.run_dir.path / "app", context.cluster.access
        (folder / "state").mkdir(parents=True)
        context.spoils_cluster = True
        around = self.around = Surroundings(spec, setup, context, folder, lane)
        self._journal, admin = APP_EVENTS.open(context.run_dir.path), Admin(access)
        self.ledger = ProgressLedger(spec) if spec.queries else Ledger(spec)
        self.other_topics = OtherTopics(spec, context, admin)
        can_transact = permits_transactions(admin, access, context.cluster.spec)
        self.stages: list[AppSession] = []
        self.watchers: list[Watcher] = []
        context.parts.add(Closing(self._close))
        clock = setup.formats.clock and setup.formats.clock.starting(datetime.now(UTC))
        formats = replace(setup.formats, seed=context.seed, clock=clock)
        formats = preparation.prepare(spec, setup.command, formats, around, context)
        self.throttle = Throttle(spec, self.ledger)
        self.recovery = PathRecovery()
        self.clients = OwnClients(
            spec=spec,
            context=context,
            admin=Admin(access),
            follow=self._follow_files,
            formats=formats,
            throttle=self.throttle,
            settings={"variables": around.variables},
            record=self.record,
        )
        self.inputs = Inputs(
            spec=spec,
            stop=self.stop,
            context=context,
            ledger=self.ledger,
            throttle=self.throttle,
            clients=self.clients,
            record=self.record,
        )
        shared = self.shared = Shared(
            inputs=self.inputs,
            around=around,
            hangs=self.recovery.hangs,
            can_transact=can_transact,
            record=self.record,
        )
        # The requests of --app-setup are not those of a program.
        for program in spec.programs:
            stage = AppSession(program, shared, context, _OVERRUN * duration_s + _OVERRUN_S)
            self.stages.append(stage)
            self.recovery.stages.append(stage.recovery)
        self.clients.settings |= around.feed_settings(setup.feed_url) if setup.feed_url else {}
        if spec.guarantee == "at-most-once" and not spec.may_lose:
            self.ledger.is_owed = self._is_owed
        self.catch_up = CatchUp(spec, self.ledger, self.throttle, context)
        self.matching = shared.matching = self._choose_matching()
        self.clients.prepared = self.matching.prepared
        shared.expiry = InputExpiry(
            spec, context, self.stages[0].commits, self.record, self.matching.save_input
        )
        self.watchers += [
            Watcher("watch of the program's output", self._follow, every_s=_POLL_S),
            Watcher("record of the program's progress", self._record_progress, every_s=1.0),
            Watcher("watch of the run's own clients", self.clients.replace_stopped, every_s=1.0),
        ]
        for stage in self.stages if context.cluster.spec.is_prefixed else ():
            create = NamedTopics(Admin(access), stage.traffic, len(context.cluster.brokers))
            self.watchers += [Watcher("creation of topics", create.create_missing, every_s=0.5)]

    def _choose_matching(self) -> Matching:
        if not isinstance(self.ledger, ProgressLedger):
            return ByIds(
                app=self.inputs,
                ledger=self.ledger,
                recovery=self.recovery,
                catch_up=self.catch_up,
                may_get_again=self._may_get_again,
                find_pending=self._find_pending,
                record=self.record,
                check_placement=self._check_placement,
            )
        results = ResultWatch(
            app=self.inputs,
            context=self._context,
            formats=self.clients.formats,
            ledger=self.ledger,
            recovery=self.recovery,
            throttle=self.throttle,
            endpoint=self.around.endpoint,
            record=self.record,
            dump_problem=lambda: self.clients.dump.get("problem", ""),
        )
        self._context.parts.add(Closing(results.close))
        return ByQueries(
            results=results, follow_reads=self.follow_reads, check_placement=self._check_placement
        )

    @property
    def ledgers(self) -> list[Ledger]:
        """That of the path, and those of the stages. A single program shares the first."""
        return list(dict.fromkeys([self.ledger, *(stage.ledger for stage in self.stages)]))

    def record(self, event: AppEvent) -> None:
        self._journal.append(event)
        self.ledger.note(event)

    def follow_reads(self) -> None:
        """Call this before the instances start."""
        for stage in self.stages:
            stage.follow_reads()

    def close_programs(self) -> None:
        for watcher in (
            *(each for stage in self.stages for each in stage.watchers),
            *self.watchers,
        ):
            watcher.stop()
            self._context.note([watcher.failure] if watcher.failure else [])
        with ExitStack() as stack:
            for stage in self.stages:
                stack.callback(stage.instances.close)

    # -- between its parts -------------------------------------------------------------------------

    def _follow_files(self, files: Sequence[Path]) -> None:
        for ledger in self.ledgers:
            ledger.follow(files)

    def _follow(self) -> None:
        for ledger in self.ledgers:
            ledger.refresh()
        self.throttle.adjust()

    def _record_progress(self) -> None:
        ledger, now_ns = self.ledger, time.monotonic_ns()
        self.record(AppProgress(time_ns=now_ns, arrived=ledger.arrived, waiting=ledger.waiting))

    def _is_owed(self, value: int) -> bool:
        return any(not s.spec.may_lose and s.ledger.waiting_input(value) for s in self.stages)

    def _may_get_again(self, values: Collection[int]) -> set[int]:
        """Return the inputs that wait in a stage which has not committed past them."""
        for stage in self.stages:
            stage.commits.list_groups()
        return {
            value
            for stage, value in product(self.stages, values)
            if (own := stage.ledger.waiting_input(value))
            and stage.commits.may_get_again(own.place, own.offset)
        }

    def _check_placement(self) -> None:
        def is_read(topic: str) -> bool:
            return topic not in self.spec.links and bool(self.stages[0].watch.reads_of(topic))

        if self.clients.formats.partitioner is None and self.spec.input != FEED:
            # A dump's requests look like the program's.
            is_certain = DUMP not in self.spec.outputs
            check_partitioner(self.spec, self._context, is_read, is_certain=is_certain)

    def _find_pending(self) -> list[AppPending]:
        groups = [group for stage in self.stages for group in stage.commits.groups[:MAX_GROUPS]]
        finder = IdFinder(self.clients.formats, self._context.run_id)
        return list(self.other_topics.pending(groups, self.ledger.arrived, finder))

    def _close(self) -> None:
        try:
            self.close_programs()
        finally:
            self._journal.close()
