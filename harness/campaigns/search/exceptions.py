"""The unexpected exceptions that brokers logged during a search, ranked for a reader."""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.campaigns.shared.scenario_result import ScenarioResult
from harness.core.grouping import by_key
from harness.journals.verdict import BrokerException


@dataclass(frozen=True, slots=True, kw_only=True)
class RankedException:
    """One stack. `first` is its record in the first of the `runs`, and `count` covers all."""

    first: BrokerException
    runs: tuple[str, ...]
    count: int
    only_in_shutdown: bool

    def __str__(self) -> str:
        method = ".".join(self.first.frames[0].split(".")[-2:])
        when = " during shutdown" if self.only_in_shutdown else ""
        runs = f"{len(self.runs):,} run{'s' * (len(self.runs) != 1)}"
        return f"{self.first.id} in {method}{when}: ×{self.count:,} in {runs}, first {self.runs[0]}"


def ranked_exceptions(results: Sequence[ScenarioResult]) -> list[RankedException]:
    """Return each stack once: programming errors first, and then those of the fewest runs."""
    seen = [(result.run, each) for result in results for each in result.broker_exceptions]
    stacks = [
        RankedException(
            first=same[0][1],
            runs=tuple(run for run, _ in same),
            count=sum(each.count for _, each in same),
            only_in_shutdown=all(each.only_in_shutdown for _, each in same),
        )
        for same in by_key(seen, lambda pair: pair[1].id).values()
    ]
    return sorted(
        stacks,
        key=lambda s: (s.only_in_shutdown, not s.first.is_programming_error, len(s.runs), s.count),
    )
