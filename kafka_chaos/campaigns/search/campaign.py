"""The search campaign: unscripted runs until a finding is made or the budget is spent."""

import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from typing import Any

from harness.core.fault import Fault
from harness.core.settings.record import RunSettings
from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA
from kafka_chaos.campaigns.search.earlier_runs import earlier_runs, record_earlier_runs
from kafka_chaos.campaigns.search.history import Choice, History
from kafka_chaos.campaigns.search.leads import leads_of
from kafka_chaos.campaigns.search.run_choice import next_run, stored_choice
from kafka_chaos.campaigns.search.skipped_faults import skipped_faults, without_faults
from kafka_chaos.campaigns.search.summary import (
    SearchSummary,
    invalid_runs,
    newly_shown_by,
    violations,
)
from kafka_chaos.campaigns.search.turns import SearchSpace
from kafka_chaos.campaigns.shared.accepted_findings import AcceptedFindings
from kafka_chaos.campaigns.shared.campaign import (
    Campaign,
    Cell,
    Session,
    executed_in,
    open_folder,
    run_campaign,
    runs_in,
)
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.coverage import coverage_lines
from kafka_chaos.campaigns.shared.planted import reject_planted
from kafka_chaos.campaigns.shared.repetitions import (
    AGAIN,
    REPEATS,
    RETRY,
    firsts,
    numbered,
    topic_of,
    with_repetitions,
)
from kafka_chaos.campaigns.shared.resume import plain
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, scenario_cell
from kafka_chaos.campaigns.shared.shard import WHOLE, Shard
from kafka_chaos.configuration.client_settings import with_producer_keys
from kafka_chaos.configuration.configure import MakeScenario, configure
from kafka_chaos.configuration.descriptions import parse_fault
from kafka_chaos.configuration.setting_text import read_flags, write_flags
from verifiers.catalogue.matching import DEFECTS

SCENARIO = "search"
_FAILED_STARTS = 4
_SHORTEST_RUN_S = 60.0
"""The last run of a search is shortened to use the rest of the budget, if that is this long."""


@dataclass(slots=True, kw_only=True)
class Search:
    """A search and its results so far.

    Attributes:
        settings: the user's. The others are sampled for each run if `draws` is set.
        stated: those that the user's cluster decides.
        stop_at_first: end after the first finding that is not known, and its repetitions.
        stop_at: end at once, without repetitions, if one of these anomalies is found and forbidden.
            An entry may name a kind, as in `lost-write(explained)`.
        workloads: those to rotate through; empty for the one in `settings`.
        failed_checks: the `doctor` checks that this machine fails; their faults are left out.
        stored: by number, the cells that were executed before a resume.
        earlier: by purpose, the number of runs in the store's earlier searches.
    """

    settings: RunSettings
    kafka: str
    seed: int
    stated: RunSettings = field(default_factory=RunSettings)
    make: MakeScenario = configure
    draws: bool = True
    stop_at_first: bool = False
    stop_at: frozenset[str] = frozenset()
    results: Sequence[ScenarioResult] = ()
    known: AcceptedFindings = field(default_factory=AcceptedFindings)
    workloads: Sequence[str] = ()
    failed_checks: Collection[str] = ()
    shard: Shard = WHOLE
    jobs: int = 1
    stored: Mapping[int, Mapping[str, Any]] = field(default_factory=dict)
    earlier: Mapping[str, int] = field(default_factory=dict)
    _chosen: dict[int, Choice] = field(default_factory=dict)

    @property
    def swarms(self) -> bool:
        """Whether the search chooses the faults. It does not if the user has."""
        return self.draws and chooses_faults(self.settings)

    def cells(self) -> Iterator[Cell[ScenarioResult]]:
        """Yield runs, with repetitions of each run that found something new."""
        for cell in with_repetitions(
            self._attempts(),
            results=lambda: self.results,
            is_wanted=self._is_repeated,
        ):
            yield cell
            if self.stop_at_first and cell.settings.get(AGAIN) == REPEATS:
                return

    def _attempts(self) -> Iterator[Cell[ScenarioResult]]:
        """Yield new runs, and a second attempt at each that lacked evidence."""
        retried: set[int] = set()
        for number in count(1):
            for result in filter(self.known.lacks_evidence, firsts(self.results)):
                # After a resume, there are also results of runs that have not been yielded yet.
                if (earlier := int(result.settings["number"])) < number and earlier not in retried:
                    retried.add(earlier)
                    yield self._cell(earlier, is_retry=True)
            yield self._cell(number)

    def _is_repeated(self, run: ScenarioResult) -> bool:
        # With --stop-at, spend no time on repeating the version's other defects.
        if self.stop_at or run.verdict is not Verdict.INVALID or self.known.covers(run):
            return False
        return not any(
            violations(run) <= violations(earlier) and not self.known.covers(earlier)
            for earlier in invalid_runs(self.results)
            if earlier.settings["number"] < run.settings["number"]
        )

    def is_over(self) -> bool:
        return self.cannot_start or any(map(self.is_last, invalid_runs(self.results)))

    @property
    def cannot_start(self) -> bool:
        """Whether no run so far got as far as its load, so that more runs would only waste time."""
        return sum(RETRY not in each.settings for each in self.results) >= _FAILED_STARTS and all(
            result.verdict is Verdict.UNKNOWN and not result.acked for result in self.results
        )

    def is_last(self, result: ScenarioResult) -> bool:
        """Return whether a run has a new finding of one of the `stop_at` anomalies."""
        return bool(self.stop_at & newly_shown_by(result, self.known))

    def _cell(
        self, number: int, again: int | None = None, *, is_retry: bool = False
    ) -> Cell[ScenarioResult]:
        if number not in self._chosen:
            self._chosen[number] = self._choose(number)
        choice = self._chosen[number]
        seed, purpose = choice.seed, choice.purpose
        topic = topic_of(number, again) + "-retry" * is_retry
        scenario = self.make(choice.settings.replace(topic=topic))
        # The settings identify the cell, so those of a resumed one stay as they were stored.
        flags = self.stored[number]["flags"] if number in self.stored else None
        settings = {
            "number": number,
            "seed": seed,
            "flags": flags or write_flags(choice.settings),
            **({"purpose": purpose} if purpose else {}),
            **({RETRY: True} if is_retry else {}),
        }
        label = f"number {number} (repetition {again})" if again else f"number {number}"
        label += " (second attempt)" * is_retry
        workload = choice.settings.workload_name if self.workloads else ""
        return scenario_cell(
            scenario,
            settings=plain(numbered(settings, again)),
            title=" · ".join(
                filter(None, (label, workload, purpose, str(scenario.contract), f"seed {seed}"))
            ),
            seed=seed,
            shares_cluster=True,
            again=None if again else partial(self._cell, number, is_retry=is_retry),
        )

    def _choose(self, number: int) -> Choice:
        # Each job has a run in progress, and one that waits to be verified.
        verified = {
            int(result.settings["number"]): result
            for result in firsts(self.results)
            if int(result.settings["number"]) <= number - 2 * self.jobs and not result.stopped
        }
        impossible = {each.name for each in skipped_faults(self.results) if each.never_injected}
        # A key of --producer-config fixes its setting too.
        fixed = with_producer_keys(self.settings | self.stated)
        space = SearchSpace(
            make=self.make,
            settings=without_faults(fixed, impossible),
            kafka=self.kafka,
            seed=self.seed,
            shard=self.shard,
            draws=self.draws,
            swarms=self.swarms,
            workloads=self.workloads,
            failed_checks=self.failed_checks,
            jobs=self.jobs,
            impossible=impossible,
            earlier=self.earlier,
        )
        if cell := self.stored.get(number):
            settings = read_flags(cell["flags"])
            return stored_choice(space, settings, int(cell["seed"]), cell.get("purpose", ""))
        history = History(
            chosen=self._chosen,
            reached={
                n: {name for name, times in result.situations.items() if times}
                for n, result in verified.items()
            },
            with_known_findings={n for n, result in verified.items() if self.known.covers(result)},
            avoided=self._provoking(name for each in verified.values() for name in each.defects),
            avoided_in_openings=self._provoking(DEFECTS),
            leads=leads_of([verified[n] for n in sorted(verified)]),
        )
        return next_run(space, history, number)

    def _provoking(self, defects: Iterable[str]) -> set[Fault]:
        """Return the faults that provoke those of the defects that are accepted as known."""
        known = DEFECTS.keys() & defects if self.known.builtin else ()
        return {parse_fault(text) for name in known for text in DEFECTS[name].provoked_by}


def chooses_faults(settings: RunSettings) -> bool:
    return settings.scenario == SCENARIO and not settings.has("faults", "dense_faults", "steps")


def run_search(search: Search, session: Session) -> SearchSummary:
    """Run a search until it is over or the session's budget is spent.

    Raises:
        UsageError: nothing can be run or resumed, or the store is not writable.
        HealFailed: a fault may still be active, so the campaign was aborted.
    """
    settings: Mapping[str, Any] = {
        "schema": SCHEMA,
        "seed": search.seed,
        "kafka": search.kafka,
        "default_kafka": session.default_kafka,
        "draws": search.draws,
        "shard": session.shard.setting,
        "flags": write_flags(search.settings),
    }
    # It makes no difference whether the user or the user's cluster has stated a value.
    stated = write_flags(search.stated)
    folder = open_folder(
        session,
        f"*-search-{search.seed}{session.shard.suffix}",
        settings,
        comparable=lambda stored: {**stored, "flags": stated | stored.get("flags", {})},
    )
    search.shard, search.jobs = session.shard, session.jobs
    search.stored = {int(each["number"]): each for each in executed_in(folder)}
    of_runs = (read_flags(each["flags"]) for each in search.stored.values())
    reject_planted(folder, of_runs, search.settings)
    if not session.resume:
        record_earlier_runs(folder)
    search.earlier = earlier_runs(folder)
    if search.earlier and search.swarms and not session.resume:
        session.progress.say(
            "The openings continue from the earlier searches in this store. To begin with the "
            "first, choose another --store."
        )
    earlier = runs_in(folder)
    begin = time.monotonic()

    def summarize(results: Sequence[ScenarioResult], state: CampaignState) -> SearchSummary:
        search.results = results
        return SearchSummary(
            seed=search.seed,
            kafka=search.kafka,
            elapsed_s=time.monotonic() - begin,
            results=results,
            earlier=earlier,
            state=state,
            known=search.known,
        )

    campaign = Campaign(
        cells=search.cells(),
        read=ScenarioResult.read,
        summarize=summarize,
        is_over=search.is_over,
        is_last=search.is_last,
        shortens_runs=True,
        shortest_run_s=_SHORTEST_RUN_S,
    )
    summary = run_campaign(campaign, folder, session)
    if search.cannot_start:
        session.progress.say(
            "The search ends early, because none of its runs could start its load."
        )
    for line in coverage_lines(folder, (session.store / run for run in runs_in(folder))):
        session.progress.say(line)
    session.progress.say(f"search summary: {folder}")
    return summary
