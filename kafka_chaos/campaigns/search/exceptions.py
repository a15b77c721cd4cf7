"""The unexpected exceptions that brokers logged during a search, ranked for a reader."""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.core.support.grouping import by_key
from harness.journals.verdict import BrokerException
from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult
from verifiers.catalogue.matching import defect_of


@dataclass(frozen=True, slots=True, kw_only=True)
class RankedException:
    """One stack. `first` is its record in the first of the `runs`, and `count` covers all.

    `defect` is the entry of the catalogue that explains it in each of those runs. Without one, the
    stack is a lead.
    """

    first: BrokerException
    runs: tuple[str, ...]
    count: int
    only_in_shutdown: bool
    defect: str = ""

    def __str__(self) -> str:
        method = ".".join(self.first.frames[0].split(".")[-2:])
        when = " during shutdown" if self.only_in_shutdown else ""
        runs = f"{len(self.runs):,} run{'s' * (len(self.runs) != 1)}"
        text = f"{self.first.id} in {method}{when}: ×{self.count:,} in {runs}, first {self.runs[0]}"
        if self.defect:
            return f"{text}, matches {self.defect}"
        return text if self.first.exception else f"{text}: {self.first.message}"


def ranked_exceptions(results: Sequence[ScenarioResult]) -> list[RankedException]:
    """Return each stack once: leads first, of those programming errors, then the rarest."""
    seen = [(result, each) for result in results for each in result.broker_exceptions]
    stacks = [
        RankedException(
            first=same[0][1],
            runs=tuple(result.run for result, _ in same),
            count=sum(each.count for _, each in same),
            only_in_shutdown=all(each.only_in_shutdown for _, each in same),
            defect=min(defect_of(each, *_versions(result)) for result, each in same),
        )
        for same in by_key(seen, lambda pair: pair[1].id).values()
    ]
    return sorted(
        stacks,
        key=lambda s: (bool(s.defect), s.only_in_shutdown, s.first.rank[1:], len(s.runs), s.count),
    )


def _versions(result: ScenarioResult) -> list[str]:
    return [result.kafka, result.upgrade_to] if result.upgrade_to else [result.kafka]
