"""The share of a campaign's time that was spent under load and under fault."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from kafka_chaos.campaigns.shared.scenario_result import ScenarioResult


@dataclass(frozen=True, slots=True, kw_only=True)
class TimeSpent:
    """Time since a campaign started or was resumed. `under_fault_s` counts confirmed faults."""

    runs: int
    elapsed_s: float
    load_s: float
    under_fault_s: float

    @classmethod
    def of(
        cls,
        results: Sequence[ScenarioResult],
        elapsed_s: float,
        *,
        earlier: Collection[str] = (),
    ) -> "TimeSpent":
        """Sum up the results, except the runs in `earlier`, which preceded the resume."""
        current = [result for result in results if result.run not in earlier]
        return cls(
            runs=len(current),
            elapsed_s=elapsed_s,
            load_s=sum(result.measured.load_s for result in current),
            under_fault_s=sum(result.measured.under_fault_s for result in current),
        )

    @property
    def under_load(self) -> float | None:
        return self._share(self.load_s)

    @property
    def under_fault(self) -> float | None:
        return self._share(self.under_fault_s)

    @property
    def runs_an_hour(self) -> float:
        """Runs per hour, including repetitions."""
        return 3600 * self.runs / self.elapsed_s if self.elapsed_s else 0.0

    def _share(self, seconds: float) -> float | None:
        return seconds / self.elapsed_s if self.elapsed_s and self.runs else None

    def __str__(self) -> str:
        if self.under_load is None or self.under_fault is None:
            return ""
        return f"{self.under_load:.0%} of the time under load, {self.under_fault:.0%} under fault"

    def document(self) -> dict[str, float | None]:
        """Return the shares as JSON; null if there were no runs."""
        shares = {"under_load_share": self.under_load, "under_fault_share": self.under_fault}
        return {name: None if share is None else round(share, 3) for name, share in shares.items()}
