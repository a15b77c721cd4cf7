"""Finds the Kafka release that introduced or fixed a finding."""

import time
from collections.abc import Generator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from harness.core.deployment.needs import cluster_for_workload
from harness.core.errors import UsageError
from harness.core.fault import unmet_requirement
from harness.core.scenario import Scenario
from harness.core.version import (
    BUILD_MARK,
    FIRST_KRAFT,
    FIRST_WITH_LARGE_SEGMENTS,
    FIRST_WITHOUT_ZOOKEEPER,
    SMALLEST_SEGMENT,
    numbers,
)
from harness.journals.run_dir import SCHEMA
from kafka_chaos.campaigns.narrowing.trials import (
    Tally,
    TargetFinding,
    Trials,
    still_missed,
    write_summary,
)
from kafka_chaos.campaigns.shared.campaign import Campaign, Cell, Session, open_folder, run_campaign
from kafka_chaos.campaigns.shared.campaign_state import CampaignState
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult, scenario_cell
from kafka_chaos.configuration.configure import with_topic
from kafka_chaos.configuration.mirror_settings import check_mirror
from workloads.mirror import Mirrored

MISSED = 0.05
"""The accepted probability of declaring a release good although it has the finding."""
MOST = 12
"""The most runs of one release, however rare the finding is."""
_RELEASE_PROPERTIES = ("inter.broker.protocol.version", "log.message.format.version")
"""Broker properties whose value is a version, which another release may not accept."""
_SEGMENT = "log.segment.bytes"


@dataclass(frozen=True, slots=True, kw_only=True)
class Release:
    """The experiment on one release. Releases are numbered in the order tried; 0 is the bad one."""

    number: int
    kafka: str
    scenario: Scenario


@dataclass(slots=True, kw_only=True)
class Bisect:
    """The state of a bisection. `releases` are oldest first; `bad` has the finding, `good` not."""

    scenario: Scenario
    seed: int
    finding: TargetFinding
    releases: Sequence[str]
    bad: str
    good: str
    tried: dict[str, Release] = field(default_factory=dict)
    trials: Trials[Release] = field(init=False)

    def __post_init__(self) -> None:
        """Set up the trials; UsageError unless `bad` and `good` are two of the releases."""
        self.trials = Trials(finding=self.finding, cell=self._cell, missed=MISSED, most=MOST)
        for version in (self.bad, self.good):
            if version not in self.releases:
                raise UsageError(
                    f"There is no Kafka {version} to bisect with; there are "
                    f"{', '.join(self.releases)}."
                )
        if self.bad == self.good:
            raise UsageError(f"{self.bad} cannot be good and bad: give two different releases.")
        oldest, newest = sorted(map(self.releases.index, (self.bad, self.good)))
        self.scenario = compatible_with(self.scenario, self.releases[oldest : newest + 1])

    def cells(self) -> Iterator[Cell[ScenarioResult]]:
        """Yield runs of the bad release, the good one, and then those halfway between."""
        return self.trials.cells(self._candidates())

    def _cell(self, release: Release, settings: Mapping[str, Any]) -> Cell[ScenarioResult]:
        topic = f"bisect-{release.number}-{settings['trial']}"
        return scenario_cell(
            with_topic(release.scenario, topic),
            settings={**settings, "kafka": release.kafka, "seed": self.seed},
            title=f"Kafka {release.kafka}, run {settings['trial']}",
            seed=self.seed,
            shares_cluster=True,
        )

    def _candidates(self) -> Generator[Release, bool, None]:
        if not (yield self._next(self.bad)):
            return
        yield self._next(self.good)
        if not self.is_without(self.good):
            return
        while between := self.between:
            yield self._next(between[len(between) // 2])

    def _next(self, kafka: str) -> Release:
        if kafka not in self.tried:
            scenario = on_release(self.scenario, kafka)
            self.tried[kafka] = Release(number=len(self.tried), kafka=kafka, scenario=scenario)
        return self.tried[kafka]

    def shows(self, kafka: str) -> bool | None:
        """Return whether a release reproduces the finding; None if that is undecided."""
        release = self.tried.get(kafka)
        return None if release is None else self.trials.shows(release.number)

    def is_without(self, kafka: str) -> bool:
        """Return whether enough runs of a release were clean."""
        return self.shows(kafka) is False and kafka not in self.unclear

    @property
    def unclear(self) -> list[str]:
        """The releases whose runs were inconclusive."""
        return [
            kafka
            for kafka, release in self.tried.items()
            if self.trials.is_unclear(release.number) and not self.shows(kafka)
        ]

    def tally(self, kafka: str) -> Tally:
        """Return a release's tally so far."""
        release = self.tried.get(kafka)
        return Tally() if release is None else self.trials.of(release.number)

    @property
    def bounds(self) -> tuple[str, str]:
        """The closest known bad and good releases."""
        order = [*self.releases] if self._looks_for_fix else [*reversed(self.releases)]
        order = order[order.index(self.bad) : order.index(self.good) + 1]
        bad = max((v for v in order if self.shows(v)), key=order.index, default=self.bad)
        after = order[order.index(bad) + 1 :]
        good = next((v for v in after if self.is_without(v)), self.good)
        return bad, good

    @property
    def _looks_for_fix(self) -> bool:
        return self.releases.index(self.bad) < self.releases.index(self.good)

    @property
    def between(self) -> list[str]:
        """The releases between the bounds, except inconclusive ones."""
        bad, good = sorted(map(self.releases.index, self.bounds))
        return [kafka for kafka in self.releases[bad + 1 : good] if kafka not in self.unclear]

    @property
    def answer(self) -> str:
        """The result so far, as a sentence."""
        if self.shows(self.bad) is False:
            return f"{self.finding} was not reproduced: {self.tally(self.bad)} runs on {self.bad}."
        if self.shows(self.good):
            return f"{self.good} shows {self.finding} too: {self.tally(self.good)} runs."
        bad, good = self.bounds
        if not self.is_answered:
            return f"Not done: the boundary for {self.finding} is between {bad} and {good}."
        skipped = f" Runs on {', '.join(self.unclear)} were inconclusive." if self.unclear else ""
        if self._looks_for_fix:
            return (
                f"{good} is the first release without {self.finding}; {bad} is the last with it."
                f"{skipped}"
            )
        return (
            f"{bad} is the first release with {self.finding}; {good} is the last without it."
            f"{skipped}"
        )

    @property
    def is_answered(self) -> bool:
        """Whether the bad and good bounds are adjacent."""
        return bool(self.shows(self.bad)) and self.is_without(self.good) and not self.between


def compatible_with(scenario: Scenario, releases: Sequence[str]) -> Scenario:
    """Return the scenario with broker properties that all of these releases accept.

    If one release has a limit, it applies to all, so that only the version differs between runs.
    """
    if all(numbers(kafka) < FIRST_WITH_LARGE_SEGMENTS for kafka in releases):
        return scenario
    config = dict(scenario.cluster.config)
    if _SEGMENT in config:
        config[_SEGMENT] = str(max(int(config[_SEGMENT]), SMALLEST_SEGMENT))
    return replace(scenario, cluster=replace(scenario.cluster, config=tuple(config.items())))


def on_release(scenario: Scenario, kafka: str) -> Scenario:
    """Return the scenario on another release, without the settings that release may lack.

    With a mirror, it is the release of MirrorMaker, and the clusters stay as they are.

    Raises:
        UsageError: the release cannot provide the contract or a step, or the user supplied the
            cluster.
    """
    if isinstance(scenario.workload, Mirrored):
        workload = replace(scenario.workload, mirror_maker=kafka)
        check_mirror(changed := replace(scenario, workload=workload))
        return changed
    if not scenario.cluster.has_built_in_image:
        raise UsageError(
            "Cannot bisect: the run used your own brokers, so their version cannot be changed."
        )
    if BUILD_MARK in kafka:
        raise UsageError(f"Cannot bisect from {kafka}, which is not a release: set --bad.")
    version, cluster = numbers(kafka), scenario.cluster
    metadata = cluster.metadata
    if (metadata == "kraft" and version < FIRST_KRAFT) or (
        metadata == "zookeeper" and version >= FIRST_WITHOUT_ZOOKEEPER
    ):
        metadata = None
    spec = replace(
        cluster,
        kafka=kafka,
        kafka_dist=None,
        kafka_dist_sha512=None,
        kafka_patch=None,
        kafka_patch_sha512=None,
        metadata=metadata,
        features=(),
        config=tuple(
            (key, value) for key, value in cluster.config if key not in _RELEASE_PROPERTIES
        ),
    )
    for step in scenario.schedule.steps(0, scenario.duration_s):
        if reason := unmet_requirement(step.fault, cluster_for_workload(spec, scenario.workload)):
            raise UsageError(f"Cannot repeat the run's steps on Kafka {kafka}. {reason}")
    return replace(scenario, cluster=spec, contract=scenario.contract.kept_by(kafka))


@dataclass(frozen=True, slots=True, kw_only=True)
class BisectSummary:
    """The result of a bisection so far. `elapsed_s` counts from its start or resumption."""

    run: str
    bisect: Bisect
    runs: int
    elapsed_s: float
    state: CampaignState = CampaignState.ENDED

    @property
    def doubt(self) -> float:
        """The probability that the good bound has the finding and all its runs missed it."""
        bisect = self.bisect
        return still_missed(bisect.tally(bisect.bad).rate, bisect.tally(bisect.bounds[1]).clean)

    def lines(self) -> list[str]:
        bisect = self.bisect
        lines = [bisect.answer]
        for kafka in bisect.releases:
            if kafka in bisect.tried:
                lines.append(f"  {kafka}  reproduced in {bisect.tally(kafka)} runs")
        if bisect.is_answered:
            _, good = bisect.bounds
            lines.append(
                f"  If {good} reproduced it as often as {bisect.bad}, all its runs would have "
                f"missed it with a probability of {self.doubt:.2g}."
            )
        lines.append(f"  {self.runs} runs, {self.elapsed_s / 60:.0f} min")
        return [*lines, *self.state.notes, *bisect.trials.gaps]

    def document(self) -> dict[str, Any]:
        bisect = self.bisect
        bad, good = bisect.bounds
        return {
            "schema": SCHEMA,
            "state": self.state.value,
            "run": self.run,
            "anomaly": bisect.finding.anomaly,
            "kinds": sorted(bisect.finding.kinds),
            "seed": bisect.seed,
            "answered": bisect.is_answered,
            "answer": bisect.answer,
            "gaps": bisect.trials.gaps,
            "bad": bad,
            "good": good,
            "doubt": self.doubt if bisect.is_answered else None,
            "releases": [
                {"kafka": kafka, "shown": tally.shown, "made": tally.made, "unclear": tally.unclear}
                for kafka in bisect.releases
                if kafka in bisect.tried
                for tally in [bisect.tally(kafka)]
            ],
            "runs": self.runs,
            "elapsed_s": round(self.elapsed_s, 1),
        }

    def write(self, folder: Path) -> None:
        """Write summary.json and summary.md."""
        write_summary(folder, self.document(), self.lines())


def run_bisect(bisect: Bisect, run: str, session: Session) -> BisectSummary:
    """Bisect until the bounds are adjacent or the session's budget is spent.

    Raises:
        UsageError: there is nothing to resume, or the store is not writable.
        HealFailed: a fault may still be active; no further run was started.
    """
    settings = {
        "schema": SCHEMA,
        "run": run,
        "anomaly": bisect.finding.anomaly,
        "bad": bisect.bad,
        "good": bisect.good,
    }
    folder = open_folder(session, f"*-bisect-{run}", settings)
    begin = time.monotonic()

    def summarize(results: Sequence[ScenarioResult], state: CampaignState) -> BisectSummary:
        bisect.trials.results = results
        return BisectSummary(
            run=run,
            bisect=bisect,
            runs=len(results),
            elapsed_s=time.monotonic() - begin,
            state=state,
        )

    campaign = Campaign(
        cells=bisect.cells(), read=ScenarioResult.read, summarize=summarize, waits=True
    )
    summary = run_campaign(campaign, folder, session)
    session.progress.say(f"the summary is in {folder}")
    return summary
