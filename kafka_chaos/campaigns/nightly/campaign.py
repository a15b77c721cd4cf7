"""The nightly campaign: runs of many contracts and seeds within a time budget, and a summary."""

import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import count, cycle
from pathlib import Path
from random import Random
from typing import Any

from harness.core.deployment.spec import ClusterSpec
from harness.core.settings.record import RunSettings
from harness.core.support.progress import Say
from harness.core.verdict import Verdict
from harness.journals.run_dir import SCHEMA, canonical_json, write_atomically
from kafka_chaos.campaigns.matrix.contracts import combine
from kafka_chaos.campaigns.nightly.finding_history import NightFinding, findings_of
from kafka_chaos.campaigns.nightly.index_page import write_index
from kafka_chaos.campaigns.nightly.junit import write_junit
from kafka_chaos.campaigns.nightly.known_findings import KnownFindings, gaps_of_night
from kafka_chaos.campaigns.nightly.prune import is_passing, prune_run
from kafka_chaos.campaigns.nightly.run_log import CONTROL, NightLog, NightRun, read_nights
from kafka_chaos.campaigns.nightly.run_titles import title
from kafka_chaos.campaigns.nightly.shard_groups import join_shards
from kafka_chaos.campaigns.nightly.user_matrix import NightMatrix
from kafka_chaos.campaigns.shared.campaign import (
    Campaign,
    Cell,
    Session,
    campaigns_in,
    open_folder,
    run_campaign,
    runs_in,
    stored_settings,
)
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.pages import render
from kafka_chaos.campaigns.shared.repetitions import (
    firsts,
    numbered,
    repetitions,
    topic_of,
    with_repetitions,
)
from kafka_chaos.campaigns.shared.resume import on_default_kafka
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, scenario_cell, tally_of
from kafka_chaos.campaigns.shared.shard import WHOLE, Shard
from kafka_chaos.campaigns.shared.time_spent import TimeSpent
from kafka_chaos.configuration.cluster_choice import choose_cluster
from kafka_chaos.configuration.configure import DEFAULT_SCENARIO, MakeScenario, configure
from kafka_chaos.configuration.setting_text import write_flags
from verifiers.facts.situations.situation import SITUATIONS
from verifiers.verdict.fingerprint import Fingerprint

_FOLDER = "*-nightly-{seed}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Night:
    """A nightly campaign of one Kafka version and workload under every contract.

    The workload and duration of `settings` do not apply to the control. The other fields and the
    methods are as in `NightMatrix`.
    """

    settings: RunSettings = field(default_factory=RunSettings)
    seed: int | None = None
    make: MakeScenario = configure

    def __post_init__(self) -> None:
        if self.settings.has("kafka_dist", "kafka_patch"):
            # The label is stored, so that --resume notices a changed file.
            build, _ = choose_cluster(ClusterSpec(), self.settings.cluster)
            labelled = self.settings.replace(
                kafka=build.kafka, kafka_dist=build.kafka_dist, kafka_patch=build.kafka_patch
            )
            object.__setattr__(self, "settings", labelled)

    def asked(self) -> dict[str, Any]:
        return {"flags": write_flags(self.settings), "seed": self.seed}

    def reject(self) -> None:
        self.contracts()

    def cells(
        self, before: Sequence[NightRun] = (), shard: Shard = WHOLE
    ) -> Iterator[Cell[ScenarioResult]]:
        """Yield the control, then cycle through the contracts with new seeds."""
        del before  # Every campaign covers all six contracts.
        random = Random(self.seed)  # noqa: S311 (a schedule, not a secret)
        contracts = cycle(shard.part_of(self.contracts()))
        for number in count(1):
            contract = {"acks": "1", "min_isr": 2} if number == 1 else next(contracts)
            yield self._cell(number, contract, shard.next_seed(random))

    def _cell(
        self, number: int, contract: Mapping[str, Any], seed: int, again: int | None = None
    ) -> Cell[ScenarioResult]:
        # The control scenario has a fixed contract, workload and duration.
        is_control = number == 1
        name = CONTROL if is_control else DEFAULT_SCENARIO
        workload = None if is_control else self.settings.workload_name
        settings = numbered(
            {"scenario": name, **contract, "seed": seed, "workload": workload}, again
        )
        own = self.settings.without("workload_name", "duration_s") if is_control else self.settings
        return scenario_cell(
            self.make(own.replace(scenario=name, topic=topic_of(number, again), **contract)),
            settings=settings,
            title=title(settings),
            seed=seed,
            shares_cluster=True,
            # A control's anomaly is expected, so the run is never repeated.
            again=None if is_control else partial(self._cell, number, contract, seed),
        )

    def contracts(self) -> list[dict[str, Any]]:
        """Return the contracts that the workload supports; raise UsageError if there are none."""
        dimensions: dict[str, Sequence[Any]] = {"acks": ("all", "1", "0"), "min_isr": (2, 1)}
        scenarios, _ = combine(self.settings, dimensions, self.make, seed=0)
        contracts = (scenario.contract for scenario in scenarios)
        return [{"acks": each.acks, "min_isr": each.min_isr} for each in contracts]


@dataclass(frozen=True, slots=True, kw_only=True)
class NightSummary:
    """The results of a nightly campaign so far.

    Attributes:
        elapsed_s: the time since the campaign started or was resumed.
        earlier: the folder names of the runs made before it was resumed.
        name: the name of the campaign's folder.
        before: the runs of earlier campaigns in the store.
    """

    seed: int
    budget_s: float | None
    results: Sequence[ScenarioResult]
    elapsed_s: float = 0.0
    earlier: frozenset[str] = frozenset()
    name: str = ""
    before: Sequence[NightRun] = ()
    known: KnownFindings = field(default_factory=KnownFindings)
    state: CampaignState = CampaignState.ENDED

    @property
    def verdict(self) -> Verdict:
        """The worst verdict, ignoring known findings; at least UNKNOWN if there are `gaps`."""
        return self.known.verdict_of_night(self.results, self.state)

    @property
    def heading(self) -> str:
        return self.known.heading(self.verdict, self.results)

    @property
    def gaps(self) -> list[str]:
        """The reasons why the campaign cannot be VALID even if no run found anything."""
        return gaps_of_night(self.results, self.state)

    @property
    def runs(self) -> list[NightRun]:
        """The runs of this campaign and of all earlier ones."""
        tonight = [
            NightRun(night=self.name, result=result, night_state=self.state)
            for result in self.results
        ]
        return [*self.before, *tonight]

    @property
    def findings(self) -> list[NightFinding]:
        """The findings of this campaign and of all earlier ones, new findings first."""
        return findings_of(self.runs, night=self.name, known=self.known)

    @property
    def tally(self) -> str:
        """The headline: verdict counts, use of time and situations reached."""
        runs = tally_of(self.results)
        if not self.results:
            return runs
        reached = sum(bool(each["count"]) for each in self.situations.values())
        situations = f"{reached} of {len(self.situations)} situations reached"
        return " · ".join(filter(None, (runs, str(self.time_spent), situations)))

    @property
    def time_spent(self) -> TimeSpent:
        return TimeSpent.of(self.results, self.elapsed_s, earlier=self.earlier)

    @property
    def situations(self) -> dict[str, dict[str, Any]]:
        """The `runs`, `count` and `faults` of each situation, the most often reached first."""
        totals: dict[str, dict[str, Any]] = {
            name: {
                "runs": sum(bool(result.situations.get(name)) for result in self.results),
                "count": sum(result.situations.get(name, 0) for result in self.results),
                "faults": sorted(
                    {f for result in self.results for f in result.reached_under.get(name, ())}
                ),
            }
            for name in SITUATIONS
        }
        return dict(sorted(totals.items(), key=lambda item: (-item[1]["runs"], item[0])))

    def lines(self) -> list[str]:
        titles = [title(result.settings) for result in self.results]
        width = max(map(len, titles), default=0)
        verdict_width = max([8, *(len(result.ended) for result in self.results)])
        rows = [
            f"{result.ended:<{verdict_width}} "
            f"{text:<{width}} {result.seconds:5,.0f} s  {result.found}"
            for text, result in zip(titles, self.results, strict=True)
        ]
        return [f"{self.heading}  {self.tally}", *rows, *self.gaps, *self.notes()]

    def notes(self) -> list[str]:
        """Return one line per finding, known.yaml status and environment error."""
        tonight = [
            f"{'known' if finding.known else finding.state} finding {finding.fingerprint.id} "
            f"(forbidden by the contract) in {finding.tonight:,} run{'s' * (finding.tonight != 1)}"
            f"{self._reproduced(finding.fingerprint)}: {finding.fingerprint.text}"
            f"{finding.fingerprint.matches}"
            for finding in self.findings
            if finding.tonight
        ]
        errors = Counter(
            reason for result in self.results if result.by_machine for reason in result.reasons
        )
        not_run = [
            f"not run, {count:,} time{'s' * (count != 1)}: {reason}"
            for reason, count in errors.items()
        ]
        return [*tonight, *self.known.notes(self.runs, night=self.name), *not_run]

    def _reproduced(self, fingerprint: Fingerprint) -> str:
        repeated = [
            repetition
            for run in firsts(self.results)
            if fingerprint in run.fingerprints
            for repetition in repetitions(run, self.results)
        ]
        count = sum(fingerprint in repetition.fingerprints for repetition in repeated)
        return f", reproduced in {count} of {len(repeated)} repetitions" if repeated else ""

    def document(self) -> dict[str, Any]:
        return {
            "schema": SCHEMA,
            "night": self.name,
            "verdict": self.verdict.name,
            "state": self.state.value,
            "gaps": self.gaps,
            "findings": [each.document(night=self.name) for each in self.findings if each.tonight],
            "told": self.notes(),
            "seed": self.seed,
            "budget_s": self.budget_s,
            "elapsed_s": round(self.elapsed_s, 1),
            **self.time_spent.document(),
            "situations": self.situations,
            "runs": [result.in_summary() for result in self.results],
        }

    def write(self, folder: Path) -> None:
        """Write summary.json, summary.md and junit.xml."""
        write_atomically(folder / "summary.json", canonical_json(self.document()))
        write_atomically(folder / "summary.md", render("night.md.j2", summary=self, title=title))
        tonight = [run for run in self.runs if run.night == self.name]
        write_junit(tonight, self.known, folder / "junit.xml", gaps=self.gaps)


def last_nightly_settings(store: Path) -> dict[str, Any] | None:
    """Return the settings of the latest nightly campaign in a store, or None."""
    return next(map(stored_settings, campaigns_in(store, _FOLDER.format(seed="*"))), None)


def run_nightly(
    night: Night | NightMatrix,
    session: Session,
    *,
    known: KnownFindings | None = None,
    keeps_all: bool = True,
) -> NightSummary:
    """Run a nightly campaign until the session's budget does not allow another run.

    Passing runs are pruned as they finish unless `keeps_all` is set.

    Raises:
        UsageError: nothing can be run or resumed, or the store is not writable.
        HealFailed: a fault may still be active, so the campaign was aborted.
    """
    night.reject()
    known = known or KnownFindings()
    settings: dict[str, Any] = {
        "schema": SCHEMA,
        "default_kafka": session.default_kafka,
        "shard": session.shard.setting,
        **night.asked(),
    }
    if night.seed is None:
        del settings["seed"]
    name = _FOLDER.format(seed=settings.get("seed", "*")) + session.shard.suffix
    folder = open_folder(session, name, settings)
    seed = int(stored_settings(folder)["seed"])
    earlier = runs_in(folder)
    begin = time.monotonic()
    log = NightLog(folder.parent, folder.name)
    before = join_shards(
        [run for run in read_nights(folder.parent) if run.night < folder.name], only_complete=True
    )
    pruned = set[str]()
    verified: list[ScenarioResult] = []

    def summarize(results: Sequence[ScenarioResult], state: CampaignState) -> NightSummary:
        # A kill between the writes to runs.jsonl and nights.jsonl leaves a result without a line.
        log.add(results, state)
        verified[:] = results
        if not keeps_all:
            fresh = [result for result in results if result.run not in pruned]
            _prune_passing(fresh, folder.parent, session.progress.say)
            pruned.update(result.run for result in fresh)
        return NightSummary(
            seed=seed,
            budget_s=session.budget_s,
            results=results,
            elapsed_s=time.monotonic() - begin,
            earlier=earlier,
            name=folder.name,
            before=before,
            known=known,
            state=state,
        )

    seeded = replace(night, seed=seed, make=on_default_kafka(session.default_kafka))
    campaign = Campaign(
        cells=with_repetitions(
            seeded.cells(before, session.shard),
            results=lambda: verified,
            is_wanted=lambda run: run.verdict is Verdict.INVALID and not known.covers(run),
        ),
        read=ScenarioResult.read,
        summarize=summarize,
        shortens_runs=True,
    )
    try:
        summary = run_campaign(campaign, folder, session)
    finally:
        log.close()
    session.progress.say(f"nightly summary: {folder}")
    if summary.results:
        page = write_index(folder.parent, summary.runs, known=summary.known)
        session.progress.say(f"index of all nights: {page}")
    return summary


def _prune_passing(results: Sequence[ScenarioResult], store: Path, say: Say) -> None:
    for result in results:
        folder = store / result.run
        passes = result.run and result.verdict is Verdict.VALID and is_passing(folder)
        if passes and (failure := prune_run(folder)):
            say(failure)
