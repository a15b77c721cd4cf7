"""Run a campaign: a series of runs, each verified while the next one is in progress.

The settings and results are stored in a folder next to the run folders, so that an interrupted or
killed campaign can be resumed.
"""

import json
import logging
import math
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence, Sized
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Generic, Protocol, TypeVar

from harness.cluster.docker import cleanup
from harness.cluster.pool import ClusterPool
from harness.core.errors import (
    ClusterBroken,
    EnvironmentBroken,
    HealFailed,
    KafkaChaosError,
    NoSpace,
    UsageError,
)
from harness.core.settings.record import FORMAT
from harness.core.support.progress import Progress
from harness.core.version import DEFAULT_KAFKA
from harness.core.wait import StopOf, pause
from harness.host.owner import is_owned, owning
from harness.journals.run_dir import (
    Journal,
    RunDir,
    canonical_json,
    read_lines,
    read_object,
    write_atomically,
)
from harness.journals.run_info import salvage_info
from harness.run.context import Run
from harness.run.runner import KeepCluster, Runner
from kafka_chaos.campaigns.shared.budget import Budget
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.jobs import Jobs
from kafka_chaos.campaigns.shared.resume import NothingToResume, Settings, has_settings
from kafka_chaos.campaigns.shared.shard import WHOLE, Shard
from kafka_chaos.campaigns.shared.verification_queue import Interpret, VerificationQueue
from kafka_chaos.configuration.upgrade import upgrade_campaign, upgrade_result

log = logging.getLogger(__name__)

_SETTINGS, _OWNER = "matrix.json", "owner"
EXECUTED, RESULTS = "made.jsonl", "runs.jsonl"
_MAX_BACKOFF_S = 30.0
RUNS_PER_CLUSTER = 3
"""The number of consecutive sampled runs that share a cluster."""


class Result(Protocol):
    """The result of a cell. `str()` gives a line for the console."""

    @property
    def settings(self) -> Mapping[str, Any]: ...

    @property
    def run(self) -> str:
        """The name of the run's folder; empty if the run was not executed or not verified."""

    @property
    def seconds(self) -> float:
        """The duration, including verification."""

    @property
    def stopped(self) -> bool:
        """Whether the run ended early. A resumed campaign runs its cell again."""

    def document(self) -> dict[str, Any]: ...


class CampaignSummary(Protocol):
    """The results of a campaign so far."""

    def write(self, folder: Path) -> None:
        """Write the summary pages into the campaign's folder."""


R = TypeVar("R", bound=Result)
S = TypeVar("S", bound=CampaignSummary)
T = TypeVar("T")


@dataclass(frozen=True, slots=True, kw_only=True)
class RunFailure:
    """Why a cell has no verified run.

    `by_machine` means that an environment error prevented the run, and `stopped` that the campaign
    was stopped before the run had a verdict.
    """

    reason: str
    seconds: float
    by_machine: bool = False
    stopped: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Cell(Generic[R]):
    """One run of a campaign.

    Attributes:
        settings: identifies the cell, as plain JSON. `title` is for display only.
        shares_cluster: whether the run may reuse the previous run's cluster.
        interpret: builds the result from the verified run, in the verifier process.
        without_run: builds the result if there is no verified run.
        again: builds the cell of the nth repetition; None if the run is never repeated.
        may_shorten: False if the run needs all its steps, as a checklist does. It gets no deadline.
    """

    settings: Mapping[str, Any]
    title: str
    run: Run
    seed: int
    shares_cluster: bool
    interpret: Interpret[R]
    without_run: Callable[[RunFailure], R]
    again: "Callable[[int], Cell[R]] | None" = None
    may_shorten: bool = True

    @property
    def key(self) -> str:
        return key_of(self.settings)


@dataclass(frozen=True, slots=True, kw_only=True)
class Campaign(Generic[R, S]):
    """What a campaign runs, and how its results are read and summarised.

    Attributes:
        cells: the runs in order; may be endless.
        summarize: receives all results so far, in cell order.
        is_over: checked after each result; True starts no further run.
        is_last: checked as soon as a result exists; True also stops the run in progress.
        waits: verify each run before choosing the next, which depends on the result.
        shortens_runs: give each run a deadline, so that a slow one cannot exceed the budget.
        shortest_run_s: see `Budget`.
    """

    cells: Iterable[Cell[R]]
    read: Callable[[Mapping[str, Any]], R]
    summarize: Callable[[Sequence[R], CampaignState], S]
    results_file: str = RESULTS
    is_over: Callable[[], bool] = lambda: False
    is_last: Callable[[R], bool] = lambda _: False
    waits: bool = False
    shortens_runs: bool = False
    shortest_run_s: float = math.inf


@dataclass(frozen=True, slots=True, kw_only=True)
class Session:
    """The options of one invocation of a campaign.

    Attributes:
        resume: continue the latest campaign that has the same settings.
        master: the Spark master; None for local mode.
        stop: set it to end early. The interrupted run is still verified.
        budget_s: after the first run, start another only if a run of median duration would be
            verified within this time. None means no limit.
        default_kafka: the version for runs that name none.
        jobs: the number of runs at a time.
        shard: this machine's part of a search or a nightly campaign.
    """

    store: Path
    resume: bool = False
    master: str | None = None
    keep_cluster: KeepCluster = "never"
    progress: Progress = field(default_factory=Progress)
    stop: threading.Event = field(default_factory=threading.Event)
    budget_s: float | None = None
    default_kafka: str = DEFAULT_KAFKA
    jobs: int = 1
    shard: Shard = WHOLE


def with_own_default_kafka(session: Session, start: Callable[[Session], T]) -> T:
    """Start a campaign, or resume it with the default Kafka version that it was started with."""
    folders = campaigns_in(session.store, "*") if session.resume else []
    defaults = dict.fromkeys(stored_settings(each).get("default_kafka") for each in folders)
    *newer, oldest = list(filter(None, defaults)) or [DEFAULT_KAFKA]
    for version in newer:
        with suppress(NothingToResume):
            return start(replace(session, default_kafka=version))
    return start(replace(session, default_kafka=oldest))


def open_folder(
    session: Session,
    name: str,
    asked: Settings,
    *,
    comparable: Callable[[Settings], Settings] = dict,
) -> Path:
    """Create a campaign's folder, or find the one to resume and clean up after its last process.

    `*` in `name` stands for the start time. `asked` holds the settings as plain JSON; a campaign
    can be resumed if its stored settings include all of them, after `comparable` has filled in
    the defaults of both.

    Raises:
        UsageError: the store is not writable, or nothing can be resumed.
        HealFailed: something that a killed process left could not be removed.
    """
    store, asked = session.store.resolve(), {**asked, "format": FORMAT}
    if session.resume:
        wanted = comparable(asked)
        for folder in campaigns_in(store, name):
            if has_settings(comparable(stored_settings(folder)), wanted):
                _remove_leftovers(folder, session)
                return folder
        raise NothingToResume(
            f"Cannot resume: no campaign in {session.store} has these settings. "
            "Run without --resume."
        )
    folder = store / name.replace("*", datetime.now(UTC).strftime("%Y%m%dT%H%M%S"), 1)
    try:
        folder.mkdir(parents=True)
    except OSError as error:
        raise UsageError(
            f"Cannot create {folder.name} in the store {session.store} ({error.strerror}). "
            "Choose another with --store."
        ) from error
    write_atomically(folder / _SETTINGS, canonical_json(asked))
    return folder


def campaigns_in(store: Path, name: str) -> list[Path]:
    """Return the campaign folders that match a glob pattern, newest first."""
    folders = sorted(store.glob(name), reverse=True)
    return [folder for folder in folders if (folder / _SETTINGS).is_file()]


def stored_settings(folder: Path) -> dict[str, Any]:
    return upgrade_campaign(read_object(folder / _SETTINGS))


def runs_in(folder: Path) -> frozenset[str]:
    """Return the names of the runs that a campaign has executed, verified or not."""
    return frozenset(str(line.get("run")) for line in read_lines(folder / EXECUTED))


def executed_in(folder: Path) -> list[dict[str, Any]]:
    """Return the settings of the cells that a campaign has executed, including stopped ones."""
    return [upgrade_result(line)["settings"] for line in read_lines(folder / EXECUTED)]


def _remove_leftovers(folder: Path, session: Session) -> None:
    owner_file = folder / _OWNER
    if not owner_file.is_file():
        return
    owner = owner_file.read_text(encoding="utf-8")
    if is_owned(owner_file):
        raise UsageError(
            f"Process {owner.partition('@')[0]} is still running the campaign in {folder}. "
            "Wait for it or stop it."
        )
    if session.keep_cluster == "never":
        cleanup.clean(owner=owner, say=session.progress.say)


def owning_folder(folder: Path) -> AbstractContextManager[None]:
    return owning(folder / _OWNER)


def run_campaign(campaign: Campaign[R, S], folder: Path, session: Session) -> S:
    """Run every cell that has no result yet, and rewrite the summary after each result.

    A run that completed but was not verified is verified without being run again.

    Raises:
        UsageError: a cell cannot be run as configured.
        HealFailed: a fault may still be active, so the campaign was aborted.
    """
    with owning_folder(folder):
        runs = _Runs(campaign, folder, session)
        try:
            runs.execute_missing()
            runs.jobs.close(say=session.progress.say)
            runs.take_results(leave=0)
        except BaseException:
            runs.abandon()
            raise
        finally:
            runs.close()
    return runs.write_summary(CampaignState.ENDED)


class _Runs(Generic[R, S]):
    """Tracks a campaign's executed runs, queued verifications and results."""

    def __init__(self, campaign: Campaign[R, S], folder: Path, session: Session) -> None:
        self._campaign, self._folder, self._session = campaign, folder, session
        self.jobs: Jobs[Cell[R]] = Jobs(session.jobs)
        self._stop = StopOf(session.stop)
        self._queue: VerificationQueue[tuple[Cell[R], float], R] = VerificationQueue(session.master)
        executed, self._executed_journal = reopen(folder / EXECUTED)
        self._executed = {key_of(line["settings"]): line for line in executed}
        results, self._journal = reopen(folder / campaign.results_file)
        # Cells without a verified run are retried.
        verified = [result for result in map(campaign.read, results) if result.run]
        self._results = {key_of(r.settings): r for r in verified if not r.stopped}
        self._stopped = [result for result in verified if result.stopped]
        self._unverified: dict[str, Cell[R]] = {}
        self._order: dict[str, int] = {}
        self._budget = Budget(total_s=session.budget_s, shortest_run_s=campaign.shortest_run_s)

    def write_summary(self, state: CampaignState = CampaignState.RUNNING) -> S:
        if self._session.stop.is_set():
            state = CampaignState.STOPPED
        last = len(self._order) + 1
        results = sorted(
            [*self._stopped, *self._results.values()],
            key=lambda result: self._order.get(key_of(result.settings), last),
        )
        summary = self._campaign.summarize(results, state)
        summary.write(self._folder)
        return summary

    def execute_missing(self) -> None:
        """Execute the missing runs while the budget allows."""
        if self._results or self._stopped:
            # The choice of the next cell may depend on earlier results.
            self.write_summary()
        cells = self._campaign.cells
        total = f" of {len(cells)}" if isinstance(cells, Sized) else ""
        for number, cell in enumerate(cells, start=1):
            self._order[cell.key] = number
            if cell.key in self._results:
                continue
            # A user's Compose file or brokers may not be usable twice at once.
            is_exclusive = self._campaign.waits or not cell.run.cluster.is_ours
            self._take_runs(leave=0 if is_exclusive else self.jobs.count - 1)
            if self._stop.is_set() or self._campaign.is_over():
                break
            if not self._budget.fits_another_run(
                waiting=len(self._queue), may_shorten=cell.may_shorten
            ):
                break
            self._session.progress.say(f"run {number}{total}: {cell.title}")
            self._start(cell, number)
            self._take_runs(leave=0 if is_exclusive else self.jobs.count - 1)
            # Keep at most one verification pending per job, so that results do not lag behind.
            self.take_results(leave=0 if self._campaign.waits else self.jobs.count)
        self._take_runs(leave=0)

    def _start(self, cell: Cell[R], number: int) -> None:
        """Start a cell's run, unless a complete one only has to be verified."""
        self._unverified[cell.key] = cell
        executed = self._executed.get(cell.key)
        if executed is not None and (self._session.store / executed["run"] / "run.json").is_file():
            if all(result.run != executed["run"] for result in self._stopped):
                self._verify(cell, executed)
            if not executed.get("stopped"):
                self._budget.runs_s.append(0.0)
                return
        self.jobs.start(cell, lambda pool: self._runner(cell, number, pool).execute())

    def _take_runs(self, *, leave: int) -> None:
        """Queue finished runs for verification, waiting until at most `leave` are in progress."""
        for job in self.jobs.finished(leave=leave):
            cell, outcome = job.item, job.outcome
            if isinstance(outcome, NoSpace | HealFailed | UsageError):
                raise outcome
            self._budget.runs_s.append(job.seconds)
            if isinstance(outcome, KafkaChaosError):
                # One cluster that fails to start must not end the campaign.
                self._fail(cell, "executed", outcome, seconds=job.seconds)
                if self._session.budget_s is not None:
                    # Back off, so that immediate retries do not use up the budget.
                    backoff_s = min(_MAX_BACKOFF_S, self._session.budget_s / 20)
                    pause(backoff_s, self._session.stop)
                    self._budget.runs_s[-1] += backoff_s
                continue
            info, _ = salvage_info(outcome.meta())
            self._budget.startups_s.append(info.startup_s)
            executed = {
                "format": FORMAT,
                "settings": cell.settings,
                "run": outcome.name,
                "seconds": round(job.seconds, 1),
                "stopped": info.stopped,
            }
            self._executed_journal.append(executed, sync=True)
            self._verify(cell, executed)

    def _verify(self, cell: Cell[R], executed: Mapping[str, Any]) -> None:
        run_dir = RunDir.open(self._session.store / executed["run"])
        seconds = executed.get("seconds", 0.0)
        self._queue.add(
            (cell, seconds), run_dir, cell.interpret, seconds=seconds, on_result=self._stop_if_last
        )

    def _stop_if_last(self, result: R) -> None:
        if self._campaign.is_last(result):
            self._stop.set()

    def _runner(self, cell: Cell[R], number: int, pool: ClusterPool) -> Runner:
        progress = self._session.progress
        if self.jobs.count > 1:
            # The clock and the counters on the console belong to a single run.
            progress = Progress(
                say=lambda text: self._session.progress.say(f"run {number}: {text}")
            )
        deadline_s = self._budget.deadline_s(jobs=self.jobs.count)
        return Runner(
            run=cell.run,
            seed=cell.seed,
            store=self._session.store,
            keep_cluster=self._session.keep_cluster,
            progress=progress,
            stop=self._stop,
            pool=pool if cell.shares_cluster else ClusterPool(),
            deadline_s=deadline_s
            if self._campaign.shortens_runs and cell.may_shorten
            else math.inf,
        )

    def take_results(self, *, leave: int) -> None:
        """Record finished verifications, waiting until at most `leave` are pending."""
        for (cell, run_s), result in self._queue.finished(leave=leave):
            if isinstance(result, KafkaChaosError):
                self._fail(cell, "verified", result, seconds=run_s)
            else:
                self._budget.verifications_s.append(result.seconds - run_s)
                self._record(cell, result)

    def _fail(self, cell: Cell[R], verb: str, error: KafkaChaosError, *, seconds: float) -> None:
        reason = f"The run could not be {verb}: {error}"
        log.warning("%s: %s", cell.title, reason)
        # A cluster that does not start may be a Kafka defect, so it is not an environment error.
        by_machine = (
            verb == "executed"
            and isinstance(error, EnvironmentBroken)
            and not isinstance(error, ClusterBroken)
        )
        failure = RunFailure(
            reason=reason,
            seconds=round(seconds, 1),
            by_machine=by_machine,
            stopped=self._stop.is_set(),
        )
        self._record(cell, cell.without_run(failure))

    def _record(self, cell: Cell[R], result: R) -> None:
        self._unverified.pop(cell.key, None)
        if result.stopped:
            self._stopped.append(result)
        else:
            self._results[cell.key] = result
        self._journal.append(result.document(), sync=True)
        self._session.progress.say(f"{cell.title}: {result}")
        self.write_summary()

    def abandon(self) -> None:
        """After an error or a second signal, record the unverified runs without waiting."""
        self._stop.set()
        reason = "The campaign ended before this run was verified."
        for cell in self._unverified.values():
            result = cell.without_run(RunFailure(reason=reason, seconds=0.0, stopped=True))
            self._stopped.append(result)
            self._journal.append(result.document(), sync=True)
        self.write_summary(CampaignState.STOPPED)

    def close(self) -> None:
        """Remove the clusters and stop the verifier process."""
        self.jobs.close(say=self._session.progress.say)
        self._queue.close()
        self._journal.close()
        self._executed_journal.close()


def key_of(settings: Mapping[str, Any]) -> str:
    """Return a key for a cell's settings that survives a round trip through JSON."""
    return json.dumps(settings, sort_keys=True)


def reopen(path: Path) -> tuple[list[dict[str, Any]], Journal[Mapping[str, Any]]]:
    """Return the lines of a JSON lines file and a journal for appending; drop a partial line."""
    documents = [upgrade_result(line) for line in read_lines(path)]
    lines = (json.dumps(each, sort_keys=True, ensure_ascii=False) for each in documents)
    write_atomically(path, "".join(f"{line}\n" for line in lines))
    return documents, Journal(path)
