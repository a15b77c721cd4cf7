"""One Spark job that verifies one or several runs and gives each its verdict."""

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import cache
from typing import cast

from pyspark.sql import DataFrame, SparkSession

from harness.core.app.model import FEED
from harness.core.errors import HistoryUnreadable
from harness.core.verdict import Verdict
from harness.journals.faults import by_decision
from harness.journals.parsing import as_unreadable
from harness.journals.verdict import Report
from harness.journals.verdict_sections import MirrorSection
from verifiers.catalogue.matching import with_defects
from verifiers.checks.absences import RunFacts
from verifiers.checks.execution import (
    FOUND,
    FOUND_SCHEMA,
    CheckResults,
    read_violations,
    run_checkers,
)
from verifiers.checks.frame import Frames, FrameSources, Input
from verifiers.checks.selection import LEFT_OUT, NOT_CHECKED, select_checkers
from verifiers.checks.shared_frames import SharedFrames, build
from verifiers.facts.brokers.exceptions import broker_exceptions
from verifiers.facts.causes.effects import Latency, effects
from verifiers.facts.causes.loss_causes import counted_causes
from verifiers.facts.causes.matching import RunWindows
from verifiers.facts.features.app import APPLICATION
from verifiers.facts.features.feature import (
    FeatureFrames,
    FeatureInputs,
    build_features,
)
from verifiers.facts.features.mirror import MIRROR
from verifiers.facts.features.topic_limits import removals_of
from verifiers.facts.history.recorded import ANY_PARTITION, History
from verifiers.facts.history.transactions import aborted_reads, committed_reads
from verifiers.facts.replicas.batches import BATCH_SCHEMA
from verifiers.facts.replicas.comparison import Losses, ReplicaComparison, compare, located_in
from verifiers.facts.scanning import screen
from verifiers.facts.scanning.causes import METRIC, Unknown, causes, unknown_txns
from verifiers.facts.scanning.sends import Sends
from verifiers.facts.scanning.throughput import Throughput, throughputs
from verifiers.facts.situations.situation import reached
from verifiers.facts.timeline.builder import merged_rows
from verifiers.run_folder.folder import RunInput
from verifiers.run_folder.large_files import LargeFiles
from verifiers.run_folder.merged_histories import distribute
from verifiers.run_folder.retention import compacted_topics, expiring_topics
from verifiers.run_folder.schema import ABORTED_READS_SCHEMA, ENDS_SCHEMA, HISTORY_SCHEMAS
from verifiers.run_folder.sealed import Files
from verifiers.run_folder.shared_job import MEMBER, JobRun, assigned_to_members
from verifiers.spark import storage
from verifiers.spark.arrow import frame_of
from verifiers.spark.calls import releasing_later
from verifiers.spark.errors import SPARK_ERRORS, first_line, is_unreadable
from verifiers.spark.plans import keep
from verifiers.spark.session import FEW_ROWS, TINY_ROWS, in_service, is_short, tuned
from verifiers.verdict.adequacy.counts import Counted, count
from verifiers.verdict.adequacy.evidence import RunEvidence
from verifiers.verdict.adequacy.rule import apply_rules
from verifiers.verdict.app_cases import with_cases
from verifiers.verdict.checked_shares import checked_shares
from verifiers.verdict.decision import (
    evaluate_findings,
    evaluate_liveness,
    reasons_not_valid,
    verdict_of,
)
from verifiers.verdict.error_table import error_table
from verifiers.verdict.failure_keys import with_every_failure
from verifiers.verdict.fingerprint import fingerprint_ids
from verifiers.verdict.loaded_run import LoadedRun
from verifiers.verdict.own_client import OwnClientRules, own_client_rules, with_own_client_reasons


class Stopwatch(dict[str, float]):
    """The durations of finished verification steps in seconds, by name."""

    @contextmanager
    def __call__(self, what: str) -> Iterator[None]:
        begin_ns = time.monotonic_ns()
        try:
            yield
        finally:
            self[what] = round((time.monotonic_ns() - begin_ns) / 1e9, 3)


@dataclass(frozen=True, slots=True, kw_only=True)
class JobContext:
    """What a job needs besides its runs.

    `scratch` is an empty folder that all workers can access, and `progress` receives messages.
    `exact` compares every record, however long the history is, and ignores the conditions under
    which checkers may be skipped.
    """

    spark: SparkSession
    scratch: str
    progress: Callable[[str], None]
    stopwatch: Stopwatch
    exact: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Verification:
    """One job over at least one run.

    `files` are the Parquet files of all histories, and `batches` is the folder for the batch
    headers of their replicas.
    """

    members: Mapping[JobRun, LoadedRun]
    files: Files
    batches: str
    context: JobContext

    @property
    def _rows(self) -> int:
        return sum(loaded.history.rows for loaded in self.members.values())

    @property
    def _may_screen(self) -> bool:
        return not self.context.exact and TINY_ROWS <= self._rows < FEW_ROWS

    def _is_read_often(self, dataset: str) -> bool:
        """Return whether many queries will read a dataset. After the screen, few read records."""
        is_plain = not self.files["txn"] and not any(
            m.run.group or compacted_topics(m.run) or expiring_topics(m.run) for m in self.members
        )
        return not (dataset in screen.DATASETS and self._may_screen and is_plain)

    def reports(self) -> list[Report | HistoryUnreadable]:
        """Verify all runs, write the results into their folders, and return their verdicts.

        A run whose results cannot be evaluated or written gets an error instead. Damaged input that
        fails the whole job raises HistoryUnreadable, and a lost Spark master EnvironmentBroken.
        """
        rows = self._rows
        if rows >= FEW_ROWS:
            self.context.progress(f"Verifying {rows:,} rows of history.")
        with (
            in_service(self.context.spark),
            _unreadable_named([LargeFiles.of(member.run.path).home for member in self.members]),
            releasing_later(self.context.spark),
            tuned(self.context.spark, rows=rows),
            ExitStack() as cleanup,
        ):
            history = self._history(cleanup)
            # Checking every record of a short history takes less time than comparing digests.
            digest_first = not self.context.exact and rows >= FEW_ROWS
            # These small jobs spend most of their time in planning, so they run in the background.
            with ThreadPoolExecutor(1, "throughput") as background:
                comparison_future = background.submit(self._compare)
                throughput_future = background.submit(self._throughputs, history)
                txns_future = background.submit(self._unknown_txns, history)
                has_feed = any(m.run.app and m.run.app.spec.input == FEED for m in self.members)
                of_kafka = history.without_feed() if has_feed else history
                results = self._run_checkers(
                    of_kafka, comparison_future, background, digest_first=digest_first
                )
                throughput_by_run = throughput_future.result()
                txns = txns_future.result()
        reports: list[Report | HistoryUnreadable] = []
        for member in self.members:
            measured = (*throughput_by_run[member.number], txns.get(member.number, {}))
            try:
                with as_unreadable(f"{member.run.path} could not be given a verdict"):
                    reports.append(self._report(member, results, *measured))
            except HistoryUnreadable as error:
                reports.append(error)
        return reports

    def _history(self, cleanup: ExitStack) -> History:
        recorded: dict[str, DataFrame] = {}
        for dataset, schema in HISTORY_SCHEMAS.items():
            paths = [storage.spark_name(file) for file in self.files[dataset]]
            # Spark reads all Parquet columns as nullable, so only names and types matter.
            reader = self.context.spark.read.schema(schema)
            if not paths:
                recorded[dataset] = frame_of(self.context.spark, [], schema)
            elif not is_short(self.context.spark):
                recorded[dataset] = reader.parquet(*paths)
            elif self._is_read_often(dataset):
                # Each scan of a file costs more than its rows do.
                recorded[dataset] = keep(reader.parquet(*paths))
                cleanup.callback(recorded[dataset].unpersist)
            else:
                # A single partition is grouped, joined and sorted without a shuffle.
                recorded[dataset] = reader.parquet(*paths).coalesce(1)
        reached = [row for member in self.members for row in _ends(member)]
        uncommitted = self._processes(lambda run: run.uncommitted)
        history = History(
            sends=recorded["send"],
            txns=recorded["txn"],
            polls=committed_reads(
                recorded["poll"], recorded["send"], recorded["final"], uncommitted
            ),
            final=recorded["final"],
            events=recorded["event"],
            outputs=recorded["output"],
            ends=frame_of(self.context.spark, reached, ENDS_SCHEMA),
            aborted_reads=aborted_reads(recorded["poll"], recorded["send"], uncommitted)
            if uncommitted
            else frame_of(self.context.spark, [], ABORTED_READS_SCHEMA),
            subscribed=self._processes(lambda run: run.subscribed),
            notified=self._processes(lambda run: run.notified),
            resetting_to_end=self._processes(lambda run: run.resetting_to_end),
            sharing=self._processes(lambda run: run.sharing),
            span=next(iter(self.members)).span,
            transactional=any(loaded.history.files["txn"] for loaded in self.members.values()),
            files={
                dataset: tuple(self.files[dataset])
                for dataset in ("send", "poll", "final", "output")
                # Reads of uncommitted records are left out of the polls.
                if (dataset != "poll" or not uncommitted)
                and all(map(storage.opens_in_tasks, self.files[dataset][:1]))
            },
        )
        removals = removals_of(self.context.spark, list(self.members), history)
        return replace(history, removals=removals)

    def _processes(self, chosen: Callable[[RunInput], frozenset[int]]) -> frozenset[int]:
        return frozenset(
            member.numbered(process) for member in self.members for process in chosen(member.run)
        )

    def _throughputs(self, history: History) -> dict[int, tuple[Throughput, Sends]]:
        with self.context.stopwatch("verify: draw lanes"):
            wanted = [loaded.events.sends_wanted for loaded in self.members.values()]
            return throughputs(history, list(self.members), wanted)

    def _unknown_txns(self, history: History) -> Mapping[int, Unknown]:
        """Count the transactions with an unknown outcome, by run number."""
        if not history.transactional:
            return {}
        with self.context.stopwatch("verify: explain outcomes"):
            return unknown_txns(history, list(self.members))

    def _compare(self) -> ReplicaComparison:
        with self.context.stopwatch("verify: compare replicas"):
            copied = {member: loaded.copied for member, loaded in self.members.items()}
            return compare(self.context.spark, copied, target=self.batches)

    def _count(
        self,
        history: History,
        values: DataFrame,
        log: DataFrame,
        comparison_future: Future[ReplicaComparison],
    ) -> dict[int, Counted]:
        transactional = [m.number for m, run in self.members.items() if run.history.files["txn"]]
        with self.context.stopwatch("verify: count evidence"):
            batches, members = comparison_future.result().batches, list(self.members)
            return count(history, values, log, batches, members, transactional=transactional)

    def _run_checkers(
        self,
        history: History,
        comparison_future: Future[ReplicaComparison],
        background: Executor,
        *,
        digest_first: bool,
    ) -> "_Results":
        members = list(self.members)
        with self.context.stopwatch("verify: build frames"):
            screens = self._may_screen and screen.can_screen(history)
            built = build(
                history,
                digest_first=digest_first,
                screened=screen.screen(history) if screens else None,
                progress=self.context.progress,
            )
        kept = built.kept + history.removals.kept
        try:
            compared = comparison_future.result()
            kept += compared.kept
            frames = Frames.of_runs(self._sources(built, compared))
            values, log = frames["suspect_records"], frames["known_offsets"]
            counts_future = background.submit(self._count, history, values, log, comparison_future)
            features = self._features(history, frames, compared, digest_first=digest_first)
            kept += tuple(frame for each in features.values() for frame in each.kept)
            for each in features.values():
                frames.add(each.by_name)
            with self.context.stopwatch("verify: run checkers"):
                found = self._check(frames, compared)
            anomalies = {anomaly for run in found.values() for anomaly, _ in run.counts}
            located: Mapping[int, Losses] = (
                located_in(read_violations(self.context.spark, self.context.scratch))
                if "lost-write" in anomalies
                else {}
            )
            found_rows = storage.join(self.context.scratch, FOUND)
            distribute(found_rows, members, "anomalies", FOUND_SCHEMA)
            if compared.summaries and len(members) > 1:
                self._distribute_batches(compared.batches)
            counted = counts_future.result()
        finally:
            for frame in kept:
                frame.unpersist()
        return _Results(
            found=found, counted=counted, compared=compared, located=located, features=features
        )

    def _sources(self, built: SharedFrames, compared: ReplicaComparison) -> FrameSources:
        runs = self.members.items()
        return FrameSources(
            spark=self.context.spark,
            history=built.by_name,
            replicas=compared,
            timeline=merged_rows((member, loaded.timeline) for member, loaded in runs),
            windows=[
                RunWindows(member=member, events=loaded.events, windows=loaded.windows)
                for member, loaded in runs
            ],
        )

    def _check(self, frames: Frames, compared: ReplicaComparison) -> dict[int, CheckResults]:
        context, is_empty, decisions = self.context, cache(frames.is_empty), {}
        try:
            for member, loaded in self.members.items():
                facts = RunFacts(
                    run=member.run,
                    history=loaded.history,
                    timeline=loaded.timeline,
                    events=loaded.events,
                    windows=loaded.windows,
                    replicas=compared.verdict_on(member),
                )
                decisions[member] = select_checkers(
                    Input.RUN_FOLDER, is_empty, facts, may_skip=not context.exact
                )
            circumstances = {member: each.circumstances for member, each in self.members.items()}
            return run_checkers(context.spark, frames, decisions, circumstances, context.scratch)
        finally:
            frames.unpersist()

    def _features(
        self,
        history: History,
        frames: Frames,
        compared: ReplicaComparison,
        *,
        digest_first: bool,
    ) -> dict[str, FeatureFrames]:
        inputs = FeatureInputs(
            spark=self.context.spark,
            members=list(self.members),
            history=history,
            frames=frames,
            replicas=compared,
            exact=self.context.exact,
            events={member.number: loaded.events for member, loaded in self.members.items()},
            windows={member.number: loaded.windows for member, loaded in self.members.items()},
            scratch=self.context.scratch,
            digest_first=digest_first,
            rows=self._rows,
        )
        with self.context.stopwatch("verify: build features"):
            return build_features(inputs)

    def _distribute_batches(self, batches: DataFrame) -> None:
        members, parts = list(self.members), storage.join(self.context.scratch, "parts")
        rows = assigned_to_members(batches, members)
        rows.write.partitionBy(MEMBER).parquet(storage.spark_name(parts))
        distribute(parts, members, "replicas/batches", BATCH_SCHEMA)

    def _report(
        self,
        member: JobRun,
        results: "_Results",
        throughput: Throughput,
        sends: Sends,
        txns: Unknown,
    ) -> Report:
        run, loaded = member.run, self.members[member]
        found = results.found[member.number]
        counted = results.counted[member.number]
        counts = replace(throughput.counts, final=sum(read.rows for read in counted.final.values()))
        throughput.write(run.path)
        self.context.progress(
            f"Checked {counts.sends:,} sends, {counts.read:,} reads and "
            f"{counts.final:,} final reads."
        )
        replicas = results.compared.verdict_on(member)
        located, lost_by_cause_id = results.located.get(member.number, Losses({}, {}))
        loss_causes = counted_causes(loaded.timeline.rows["loss_causes"], lost_by_cause_id)
        events = loaded.events
        events.sends = sends
        felt = effects(
            events, _latencies(throughput), {fault.id: fault.proven for fault in run.faults}
        )
        # Without a timeline, a fault that shows no effect proves nothing.
        known = felt if events.timeline.states else {}
        evidence = RunEvidence(
            run=run,
            history=loaded.history,
            counted=counted,
            counts=counts,
            events=events,
            timeline=loaded.timeline,
            found=found,
            replicas=replicas,
            windows=loaded.windows,
            figures={
                name: each.figures[member.number]
                for name, each in results.features.items()
                if member.number in each.figures
            },
        )
        checked = [name for name, each in found.decisions.items() if each.is_checked]
        evidence.checked_shares = checked_shares(
            checked, events, loaded.windows, loaded.circumstances
        )
        rule_results = apply_rules(evidence)
        measured = Report(
            run=run.info.run or run.path.name,
            scenario=run.info.scenario,
            seed=run.info.seed,
            kafka=run.kafka,
            verdict=Verdict.UNKNOWN,
            loss_causes=loss_causes,
            counts=counts,
            faults=tuple(
                replace(fault, felt=felt[fault.id].felt, signs=felt[fault.id].signs)
                for fault in run.faults
            ),
            skipped_steps=run.info.skipped_steps,
            situations=reached(events),
            adequacy={name: result.to_json() for name, result in rule_results.items()},
            checkers=found.checkers,
            not_checked={
                name: each.why
                for name, each in found.decisions.items()
                if each.state in (NOT_CHECKED, LEFT_OUT)
            },
            checked_shares=evidence.checked_shares,
            timing_s=_phases(run),
            replicas={**replicas.document, "located": located},
            timeline=loaded.timeline.document,
            metrics={METRIC: causes(sends.unknown, txns)},
            group=run.group.to_json() if run.group else {},
            mirror=cast("MirrorSection", evidence.figures.get(MIRROR, {})),
        )

        def with_verdict(own_client: OwnClientRules) -> Report:
            findings = evaluate_findings(run, found, loss_causes, loaded.circumstances, own_client)
            reasons = reasons_not_valid(run, findings, known, rule_results, replicas.reasons)
            liveness = evaluate_liveness(
                run.info.available_within_s,
                loaded.timeline.document,
                found.counts,
                throughput.widest_gap,
                findings,
            )
            decided = replace(
                measured,
                verdict=verdict_of(findings, reasons),
                reasons=tuple(reason.text for reason in reasons),
                reason_details=reasons,
                anomalies=findings,
                error_table=error_table(events, findings),
                app=with_cases(results.features[APPLICATION].app[member.number], run, findings)
                if run.app
                else {},
                liveness=liveness
                | {"outages": throughput.outages_during(by_decision(run.journal))},
            )
            return with_every_failure(decided, run.path)

        # The catalogue explains only what the contract forbids.
        report = with_defects(with_verdict({}), events)
        if own_client := own_client_rules(report, run):
            report = with_own_client_reasons(with_verdict(own_client), strict=report)
        return replace(
            report,
            fingerprints=fingerprint_ids(report, run),
            broker_exceptions=broker_exceptions(
                loaded.timeline.logs, loaded.windows, run.origin_ns
            ),
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class _Results:
    """The job's violations, counts and locations of lost records, by run number."""

    found: Mapping[int, CheckResults]
    counted: Mapping[int, Counted]
    compared: ReplicaComparison
    located: Mapping[int, Losses]
    features: Mapping[str, FeatureFrames]


def _latencies(throughput: Throughput) -> list[Latency]:
    return [
        Latency(at_ns=throughput.origin_ns + round(row.t_s * 1e9), p99_s=row.p99_ms / 1000)
        for row in throughput.rows
        if row.p99_ms is not None
    ]


def _ends(member: JobRun) -> Iterator[tuple[str, int, int, int, bool]]:
    run = member.run
    for end in run.ends:
        yield member.named(end.topic), end.partition, end.low, end.reached, end.complete
    for topic in run.final_topics:
        name, partitions = topic.name, topic.partitions
        complete = sum(end.topic == name and end.complete for end in run.ends) >= partitions
        yield member.named(name), ANY_PARTITION, 0, 0, complete


@contextmanager
def _unreadable_named(names: Sequence[str]) -> Iterator[None]:
    """Turn Spark's error about a damaged file into HistoryUnreadable."""
    try:
        yield
    except SPARK_ERRORS as error:
        if not is_unreadable(error):
            raise
        raise HistoryUnreadable(
            f"The history of {' or '.join(names)} is damaged ({first_line(error)}): restore it, or "
            "seal the raw history again."
        ) from error


def _phases(run: RunInput) -> dict[str, float]:
    seconds: dict[str, float] = {}
    for name, from_ns, to_ns in run.info.finished_phases:
        seconds[name] = round(seconds.get(name, 0.0) + (to_ns - from_ns) / 1e9, 3)
    return seconds
